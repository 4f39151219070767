// The Overview: the totals of `springtide usage`, and what needs attention.

import { h } from "preact";
import { data } from "ui/data.js";
import { legend } from "ui/heatmap.js";
import { devicesBar, STATES } from "ui/usage.js";
import {
  bar,
  emptyView,
  hourly,
  money,
  muted,
  number,
  panel,
  percent,
  plural,
  tiles,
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
      "kubectl get nodes,pods -A -o json | springtide ui",
    );
  }
  return [
    totals(usage),
    h(
      "div",
      { class: "columns" },
      panel("Needs attention", attention(data.attention)),
      h(
        "div",
        null,
        panel("Devices by model", models(usage.models)),
        usage.namespaces.length > 0 && panel("Top namespaces", namespaces(usage)),
      ),
    ),
  ];
}

function totals({ total, nodes, monthlyIdlePrice }) {
  const part = (count) => total.usable > 0 && `${percent(count / total.usable)} of usable`;
  const troubled = nodes.filter((node) => node.unavailable > 0).length;
  const isPriced = monthlyIdlePrice !== null;
  return tiles([
    ["Usable", number(total.usable), `of ${plural(total.devices, "device")}`],
    ["Allocated", number(total.allocated), part(total.allocated), "allocated"],
    ["Idle", number(total.idle), part(total.idle), "free"],
    ["Unavailable", number(total.unavailable), `on ${plural(troubled, "node")}`, "lost"],
    [
      "Idle cost",
      isPriced ? money(monthlyIdlePrice, 0) : "Unknown",
      isPriced ? "per month" : "a node has no price",
    ],
  ]);
}

function attention(items) {
  const isUpdating = data.isSwitching || data.status.updating.length > 0;
  const item = ({ severity, title, detail, remedy, link, price }) =>
    h(
      "li",
      { class: severity },
      h("i", { role: "img", "aria-label": SEVERITIES[severity] }, severity === "info" ? "i" : "!"),
      h("h3", null, viewLink(link, title)),
      price
        ? h(
            "small",
            null,
            `${price < 0 ? "saves" : "costs"} ${money(Math.abs(price), 0)} per month`,
          )
        : null,
      h("p", { class: "muted clamped", title: detail }, detail),
      h("p", { class: "remedy clamped", title: remedy }, withCode(remedy)),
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
        muted(
          "No job is stuck, no device node is broken, and no scale-up or scale-down is planned.",
        ),
      ),
  ];
}

function barRow(name, figure, bar) {
  return h("li", null, h("span", null, name), h("small", null, figure), bar);
}

function models(rows) {
  if (!rows.length) return muted("No GPU or NPU was counted.");
  const row = (each) =>
    barRow(
      viewLink({ view: "devices", type: each.name }, each.name),
      `${number(each.idle)} of ${number(each.devices)} idle`,
      devicesBar(each),
    );
  const largest = rows.toSorted((a, b) => b.devices - a.devices);
  return [
    h("ul", { class: "bars", "aria-label": "Models" }, largest.slice(0, ROWS_MAX).map(row)),
    legend(STATES),
    more("models", rows),
  ];
}

function namespaces({ namespaces: rows }) {
  const row = (each) =>
    barRow(
      viewLink({ view: "usage", rows: "workloads", q: `/${each.name}/` }, each.name),
      [plural(each.devices, "device"), each.price !== null && ` · ${hourly(each.price)}`],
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
