// The Overview's panel of what the autoscaler, the gang scheduler and the replicas are doing now.

import { h } from "preact";
import {
  abbreviate,
  badge,
  jobName,
  list,
  muted,
  nodeLink,
  number,
  panel,
  plural,
  time,
  viewLink,
} from "ui/widgets.js";

const ROWS = 2;

export function underWayPanel({ newNodes, evicted, draining, omitted }) {
  const part = (title, items, show) =>
    items.length > 0 && h("div", null, h("h3", null, title), list(title, items, show, ROWS));
  return panel(
    "Under way",
    h(
      "div",
      { class: "under-way" },
      part("New nodes", newNodes, growingGroup),
      part("Evicted jobs", evicted, evictedJob),
      part("Draining replicas", draining, drainingWorkload),
    ),
    omitted > 0 && muted(`${number(omitted)} more are not listed.`),
  );
}

const headline = (...content) => h("p", { class: "headline" }, content);
const withoutKind = (label) => label.split("/").slice(-2).join("/");

function growingGroup({ group, count, names, detail, jobs }) {
  const job = (label) => [
    "For ",
    jobName(label, (text) => viewLink({ view: "waiting", job: label }, text)),
  ];
  const amount = count === null ? "Scaling up" : `${plural(count, "node")} coming`;
  return [
    headline(viewLink({ view: "capacity" }, group)),
    muted(names.length ? `${amount}: ${abbreviate(names)}` : amount),
    list(`Jobs that wait for ${group}`, jobs, job, ROWS),
    detail && h("p", { class: "muted clamped", title: detail }, detail),
  ];
}

function evictedJob({ workload, job, evictedFor, evictedS, homes }) {
  return [
    headline(jobName(workload, (text) => viewLink({ view: "gangs", job }, text))),
    muted(`Evicted for ${withoutKind(evictedFor)}${evictedS ? ` (${time(evictedS)})` : ""}`),
    homes.length
      ? list(`Previous nodes of ${job}`, homes, home, ROWS)
      : muted("Its previous nodes are not known."),
  ];
}

function home({ node, isHeld, isGone, users, leaving }) {
  if (isGone) return `${node} has left the cluster`;
  const names = [
    ...users.map(withoutKind),
    ...leaving.map((label) => `${withoutKind(label)} (leaving)`),
  ];
  return [
    nodeLink(node),
    " ",
    isHeld && [badge("Reserved", "info"), " "],
    h(
      "span",
      { class: "state" },
      names.length ? `used by ${abbreviate(names)}` : "no device in use",
    ),
  ];
}

function drainingWorkload({ workload, current, desired, pods }) {
  const wish =
    desired === null || desired === current ? "" : `; its spec asks for ${number(desired)}`;
  return [
    headline(jobName(workload)),
    muted(`${number(pods.length)} of ${plural(current, "replica")} draining${wish}`),
    list(`Draining replicas of ${workload}`, pods, drainingPod, ROWS),
  ];
}

function drainingPod({ pod, node, work, deadlineS }) {
  const left = work
    ? `${plural(work.requests, "request")} left (${time(work.countedS)})`
    : "work left not known";
  return [
    `${pod}: `,
    h("span", { class: "state" }, left),
    node && muted(["On ", nodeLink(node)]),
    deadlineS > 0 && muted(`Grace period ends ${time(deadlineS)}`),
  ];
}
