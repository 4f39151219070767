// The page frame: navigation, the state of the data, and problems of the input.

import { h, render } from "preact";
import { capacityView } from "ui/capacity.js";
import { data, isExported, load } from "ui/data.js";
import { devicesView } from "ui/devices.js";
import { gangsView } from "ui/gangs.js";
import { pendingView, podCount } from "ui/pending.js";
import { view } from "ui/state.js";
import { details, list, muted, number, plural, problemText, select, viewLink } from "ui/widgets.js";

// `reports` are those whose problems and notes apply to the view.
const VIEWS = [
  { name: "devices", title: "Devices", show: devicesView, reports: () => [data.headroom] },
  {
    name: "pending",
    title: "Pending pods",
    show: pendingView,
    reports: () => [data.why],
    count: () => podCount(data.why.pods),
  },
  {
    name: "capacity",
    title: "Capacity",
    show: capacityView,
    reports: () => [data.plan, data.headroom, data.consolidation],
  },
  {
    name: "gangs",
    title: "Gangs",
    show: gangsView,
    reports: () => [data.gangs.plan ?? data.why],
    count: () => Object.keys(data.gangs.running).length,
  },
];
const THEMES = [
  ["", "System"],
  ["light", "Light"],
  ["dark", "Dark"],
];
const prefersDark = matchMedia("(prefers-color-scheme: dark)");
const time = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "long" }).format;

function draw() {
  const current = VIEWS.find((each) => each.name === view.view) ?? VIEWS[0];
  const stale = staleReason();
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
      h("main", { key: current.name }, data.nodes ? content(current) : loading()),
    ],
    document.getElementById("app"),
  );
}

function staleReason() {
  if (data.isDisconnected) {
    return "The connection to springtide ui is lost; retrying. After a restart, open its new URL.";
  }
  return data.nodes && data.status.stale;
}

const loading = () =>
  h("div", { class: "empty" }, h("h2", null, "Loading…"), muted(data.status?.stale));

function header(current, stale) {
  const { status } = data;
  const tab = (each) => {
    const count = data.nodes && each.count?.();
    return viewLink(
      { view: each.name },
      [each.title, " ", count > 0 && h("small", null, number(count))],
      each === current,
    );
  };
  const mode = isExported ? "Export" : status?.isLive ? "Live" : "Snapshot";
  return h(
    "header",
    null,
    h("h1", null, "Springtide"),
    h("nav", { "aria-label": "Views" }, VIEWS.map(tab)),
    muted(
      status && [
        h("b", null, stale ? "Stale" : mode),
        ` · ${status.source} · read ${time(status.readS * 1000)}`,
      ],
    ),
    select("Theme", "theme", THEMES),
  );
}

function content(current) {
  const collect = (texts) => [...new Set(current.reports().flatMap(texts))];
  const blocking = collect((report) =>
    report.problems.filter((each) => each.isBlocking).map(problemText),
  );
  const notes = collect((report) => [
    ...report.problems.filter((each) => !each.isBlocking).map(problemText),
    ...(report.notEvaluated ?? []).map(
      (each) => `Not evaluated: ${each.field} of ${plural(each.pods, "pod")}.`,
    ),
    ...report.input.notes,
  ]);
  return [
    blocking.length > 0 &&
      h(
        "div",
        { class: "warning" },
        h("b", null, "The result is incomplete."),
        list("Problems", blocking),
      ),
    current.show(),
    notes.length > 0 && details(`Warnings and assumptions (${notes.length})`, list("Notes", notes)),
  ];
}

addEventListener("redraw", draw);
addEventListener("resize", draw);
prefersDark.addEventListener("change", draw);
draw();
load();
