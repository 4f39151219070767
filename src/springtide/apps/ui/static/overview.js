// The Overview: the waste, and what needs attention.

import { h } from "preact";
import { data } from "ui/data.js";
import { legend } from "ui/heatmap.js";
import { measuredPanels } from "ui/measured.js";
import { STATES } from "ui/states.js";
import { reservedDevices, tidePanel } from "ui/tide.js";
import { underWayPanel } from "ui/under_way.js";
import { billTiles, doubtList, wasteList } from "ui/waste.js";
import {
  atLeast,
  bar,
  emptyView,
  muted,
  number,
  panel,
  plural,
  viewLink,
  withCode,
} from "ui/widgets.js";

const ROWS_MAX = 5;
const SEVERITIES = { error: "Critical", warning: "Warning", info: "Note" };

export function overview() {
  const { usage } = data;
  if (!usage.input.nodes && !data.waitingCount) {
    return emptyView(
      "The input has no nodes",
      "Pass a dump of the cluster, or -A to watch it live.",
      "kubectl get nodes,pods -A -o json | springtide ui -f -",
    );
  }
  return [
    billTiles(usage.bill, reservedDevices(data.tide)),
    data.tide && tidePanel(data.tide),
    data.underWay && underWayPanel(data.underWay),
    h(
      "div",
      { class: "halves" },
      panel("Waste", wasteList(usage)),
      h(
        "div",
        { class: "stack" },
        panel("Needs attention", attention(data.attention)),
        usage.notWaste.length > 0 && panel("Not waste", doubtList(usage)),
      ),
      measuredPanels(usage),
      panel("Devices by model", models(usage)),
      usage.namespaces.length > 0 && panel("Top namespaces", namespaces(usage)),
    ),
  ];
}

/** A negative price is a saving, which only the user's own prices can promise. */
function priceText({ price, isAtLeast, atListPrices }) {
  const amount = atLeast(Math.abs(price), isAtLeast, 0);
  if (price > 0) return `costs ${amount} per month`;
  return atListPrices ? `${amount} less per month at list prices` : `saves ${amount} per month`;
}

function attention(items) {
  const isUpdating = data.isSwitching || data.status.updating.length > 0;
  const item = ({ severity, title, detail, remedy, link, price, isAtLeast, atListPrices }) =>
    h(
      "li",
      { class: severity },
      h("i", { role: "img", "aria-label": SEVERITIES[severity] }, severity === "info" ? "i" : "!"),
      h("h3", null, viewLink(link, title)),
      price ? h("small", null, priceText({ price, isAtLeast, atListPrices })) : null,
      h("p", { class: "muted clamped", title: detail }, detail),
      remedy && h("p", { class: "remedy clamped", title: remedy }, withCode(remedy)),
    );
  return [
    items.length > 0 && h("ol", { class: "findings" }, items.map(item)),
    isUpdating && muted("Checking the waiting jobs, the scale-up and the scale-down…"),
    !isUpdating &&
      !items.length &&
      h(
        "div",
        { class: "calm" },
        h("h3", null, "Nothing found"),
        muted("No job is stuck, no device node is broken, and no further node is needed."),
      ),
  ];
}

function barRow(name, figure, bar) {
  return h("li", null, h("span", null, name), h("small", null, figure), bar);
}

function models({ models: rows, bill }) {
  if (!rows.length) return muted("No GPU or NPU was counted.");
  const row = ({ name, devices }) => {
    const counts = data.modelStates[name];
    const parts = Object.entries(STATES).map(([state, { color }]) => [color, counts[state]]);
    return barRow(
      viewLink({ view: "devices", type: name }, name),
      `${number(counts.Idle ?? 0)} of ${number(devices)} idle`,
      bar(Object.fromEntries(parts), devices),
    );
  };
  const largest = rows.toSorted((a, b) => b.devices - a.devices);
  const colors = bill.states.map(({ state }) => [STATES[state].color, STATES[state].label]);
  return [
    h("ul", { class: "bars", "aria-label": "Models" }, largest.slice(0, ROWS_MAX).map(row)),
    legend(Object.fromEntries(colors)),
    more("models", rows),
  ];
}

function namespaces({ namespaces: rows }) {
  const row = (each) =>
    barRow(
      viewLink({ view: "usage", rows: "workloads", q: `/${each.name}/` }, each.name),
      [
        plural(each.devices, "device"),
        each.knownPrice > 0 && ` · ${atLeast(each.knownPrice, each.price === null)} per hour`,
      ],
      bar({ allocated: each.devices }, rows[0].devices),
    );
  return [
    h("ul", { class: "bars", "aria-label": "Namespaces" }, rows.slice(0, ROWS_MAX).map(row)),
    more("namespaces", rows),
  ];
}

const more = (name, rows) =>
  rows.length > ROWS_MAX &&
  h("p", null, viewLink({ view: "usage", rows: name }, `All ${number(rows.length)} ${name}`));
