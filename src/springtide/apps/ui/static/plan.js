// The report of `springtide plan`, with new nodes drawn as cards.

import { h } from "preact";
import {
  abbreviate,
  details,
  figures,
  money,
  muted,
  number,
  paged,
  plural,
  table,
} from "ui/widgets.js";

const CARDS_SHOWN = 6;
const PODS_SHOWN = 4;

/** `describe` returns a node's `name`, `remark` and `pods`, and the text for an `empty` one. */
export function nodeCards(label, nodes, describe, kind = "") {
  const card = ({ name, remark, pods, empty }) =>
    h(
      "li",
      null,
      h("b", null, name),
      remark && muted(remark),
      pods.slice(0, PODS_SHOWN).map((pod) => h("span", { class: "pod" }, pod)),
      pods.length > PODS_SHOWN && muted(`and ${number(pods.length - PODS_SHOWN)} more`),
      !pods.length && empty && muted(empty),
    );
  const cards = (shown) =>
    h("ul", { class: `cards ${kind}`, "aria-label": label }, shown.map(describe).map(card));
  return paged(label, nodes, cards, CARDS_SHOWN);
}

/** Merges the items that have the same text, as the tables of `plan` do. */
const merged = (items, name, text) =>
  [...Map.groupBy(items, text)].map(([why, own]) => ({ names: own.flatMap(name), why }));

/** Counts pods by workload. One without a workload keeps its name. */
function byWorkload(pods, workloadOf) {
  return [...Map.groupBy(pods, (pod) => workloadOf.get(pod) ?? pod)].map(([name, own]) =>
    workloadOf.has(own[0])
      ? `${name.replace(/^[^/]*\//, "")} (${plural(own.length, "pod")})`
      : name,
  );
}

function causes(label, heading, rows, workloadOf = new Map()) {
  const names = (each) => abbreviate(byWorkload(each.names, workloadOf), 1);
  return table(label, rows, { [heading]: names, Why: (each) => each.why }, { size: 4 });
}

function obstacle({ remedy, closest, message }) {
  if (remedy || !closest) return remedy || message;
  return `Closest is ${closest.group}: ${[closest.reason, closest.detail].filter(Boolean).join(", ")}`;
}

const reusedCard = ({ name, evicted, starting }) => ({
  name,
  remark: `For ${abbreviate(starting, 1)}`,
  pods: evicted.map((pod) => `Evict ${pod}`),
  empty: "Cordon it during the moves",
});

export function planReport(plan) {
  const grows = (group) => group.sizeAfter > group.sizeBefore;
  const grown = plan.groups.filter(grows);
  const added = grown.flatMap((group) => group.nodes);
  const card = (node) => ({ ...node, empty: "No pod yet" });
  const why = (each) => each.why;
  const workloadOf = new Map(
    Object.entries(plan.workloads ?? {}).flatMap(([name, pods]) => pods.map((pod) => [pod, name])),
  );
  const others = merged(
    plan.groups.filter((each) => !grows(each)),
    (each) => each.name,
    why,
  );
  return [
    plan.moves && [
      h("p", { class: "lead" }, plan.moves.summary),
      nodeCards("Nodes to reuse", plan.moves.nodes, reusedCard),
    ],
    h("p", { class: "lead" }, plan.moves ? `Without moves: ${plan.summary}` : plan.summary),
    (plan.pending > 0 || grown.length > 0) &&
      figures({
        "Pending pods": number(plan.pending),
        "Fit now": number(plan.fitting.length),
        "New nodes": number(grown.reduce((n, each) => n + each.sizeAfter - each.sizeBefore, 0)),
        "Cost per hour": plan.price !== undefined && money(plan.price),
      }),
    table("Groups to scale up", grown, {
      Group: (each) => each.name,
      Nodes: ({ sizeBefore, sizeAfter }) => h("b", null, `${sizeBefore} → ${sizeAfter}`),
      Why: why,
    }),
    nodeCards("New nodes", added, card, "new"),
    causes(
      "Pods that stay pending",
      "Still pending",
      merged(plan.stuck, (each) => each.pods, obstacle),
      workloadOf,
    ),
    causes(
      "Gangs",
      "Gang",
      merged(plan.gangs, (each) => each.gang, why),
    ),
    causes(
      "Pods not planned",
      "Not planned",
      merged(
        plan.apart,
        (each) => each.pod,
        (each) => each.reason,
      ),
      workloadOf,
    ),
    plan.pending > 0 &&
      others.length > 0 &&
      details("Why the other groups were not chosen", causes("Groups not chosen", "Group", others)),
  ];
}
