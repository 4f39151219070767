// The page frame: navigation, the state of the data, and problems of the input.

import { h, render } from "preact";
import { foldedNotes, incompleteNotice, isIncomplete } from "ui/answers.js";
import { capacityView } from "ui/capacity.js";
import { data, isExported, subscribe } from "ui/data.js";
import { devicesView } from "ui/devices.js";
import { keepingAnswerInSight } from "ui/focus.js";
import { gangsView } from "ui/gangs.js";
import { overview } from "ui/overview.js";
import { view } from "ui/state.js";
import { usageView } from "ui/usage.js";
import { waitingView } from "ui/waiting.js";
import { badge, DAY_S, muted, number, plural, select, time, viewLink } from "ui/widgets.js";

// A view is drawn once it has the sections that it `needs`; the `later` ones may follow.
const VIEWS = [
  {
    name: "overview",
    title: "Overview",
    show: overview,
    needs: ["usage", "modelStates", "attention", "underWay", "tide"],
    later: ["plan", "hasAdvice"],
  },
  { name: "usage", title: "Usage", show: usageView, needs: ["usage"], later: [] },
  {
    name: "devices",
    title: "Devices",
    show: devicesView,
    needs: ["usage", "modelStates", "nodes", "underWay"],
    // A waste item is shown with its advice.
    get later() {
      return view.owner ? ["hasAdvice"] : [];
    },
  },
  {
    name: "waiting",
    alias: "pending",
    title: "Waiting",
    show: waitingView,
    needs: ["waiting", "ages", "nodes"],
    later: ["why"],
    count: () => data.waitingCount,
  },
  {
    name: "capacity",
    title: "Capacity",
    show: capacityView,
    needs: ["resources", "autoscaler", "workingNodes"],
    later: ["plan", "models", "consolidation", "headroom"],
  },
  {
    name: "gangs",
    title: "Gangs",
    show: gangsView,
    needs: ["gangs", "nodes"],
    later: [],
    isEmpty: () => !data.hasGangs,
  },
];
const THEMES = [
  ["", "System"],
  ["light", "Light"],
  ["dark", "Dark"],
];
const prefersDark = matchMedia("(prefers-color-scheme: dark)");

function draw() {
  const current =
    VIEWS.find((each) => view.view && [each.name, each.alias].includes(view.view)) ?? VIEWS[0];
  subscribe(["waitingCount", "currency", "hasGangs", ...current.needs, ...current.later]);
  const stale = staleReason();
  const isReady = current.needs.every((name) => name in data);
  document.documentElement.dataset.theme = view.theme ?? (prefersDark.matches ? "dark" : "light");
  document.title = `${current.title} · Springtide`;
  render(
    [
      header(current, stale),
      h(
        "div",
        { role: "alert" },
        stale && h("p", { class: "warning" }, h("b", null, "Stale data. "), stale),
      ),
      h(
        "main",
        { key: current.name, "aria-busy": !isReady || isUpdating() },
        isReady ? content(current) : loading(),
      ),
      footer(),
    ],
    document.getElementById("app"),
  );
}

const isUpdating = () => data.isSwitching || data.status?.updating.length > 0;

function staleReason() {
  if (data.isDisconnected) {
    return "The connection to springtide ui is lost; retrying. After a restart, open its new URL.";
  }
  return "waitingCount" in data && data.status.stale;
}

const loading = () =>
  h("div", { class: "empty" }, h("h2", null, "Loading…"), muted(data.status?.stale));

function header(current, stale) {
  const { status } = data;
  const tab = (each) =>
    viewLink(
      { view: each.name },
      [each.title, " ", each.count?.() > 0 && h("small", null, number(each.count()))],
      each === current,
    );
  const mode = isExported ? "Saved copy" : status?.isLive ? "Live" : "Snapshot";
  const tabs = VIEWS.filter((each) => each === current || !each.isEmpty?.());
  const state = stale ? "Stale" : isUpdating() ? "Updating" : mode;
  return h(
    "header",
    null,
    h("h1", null, "Springtide"),
    h("nav", { "aria-label": "Views" }, tabs.map(tab)),
    isIncomplete(reportsOf(current)) && badge("Incomplete", "warning"),
    status &&
      h(
        "p",
        { class: "source muted", title: status.source },
        h("span", { class: `dot ${state.toLowerCase()}` }, state),
        [dataAge(status), status.source].map((text) => text && ` · ${text}`),
      ),
  );
}

function dataAge({ isLive, presentS }) {
  const days = Math.floor((Date.now() / 1000 - presentS) / DAY_S);
  return !isLive && presentS > 0 && days > 0 && `${plural(days, "day")} old`;
}

function footer() {
  const dated = (unixS) => time(unixS, { withDay: true, withSeconds: true });
  const origin = ({ isLive, presentS, readS }) => {
    if (isLive) return `Read ${dated(readS)}.`;
    return presentS ? `The data is from ${dated(presentS)}.` : "The data has no time.";
  };
  return h(
    "footer",
    null,
    muted(data.status && `${origin(data.status)} This page changes nothing.`),
    select("Theme", "theme", THEMES),
  );
}

/** Returns the reports that a view shows. */
const reportsOf = (current) =>
  [...current.needs, ...current.later]
    .map((name) => (name === "gangs" ? data.gangs?.plan : data[name]))
    .filter((each) => each?.problems);

function content(current) {
  const reports = reportsOf(current);
  return [current.show(), incompleteNotice(reports), foldedNotes(reports)];
}

addEventListener("redraw", () => keepingAnswerInSight(draw));
addEventListener("resize", draw);
addEventListener("visibilitychange", draw);
prefersDark.addEventListener("change", draw);
draw();
