// Measured use from Prometheus: a chart over time, and the device-hours of each namespace.

import { h } from "preact";
import { legend } from "ui/heatmap.js";
import { bar, gib, muted, number, panel, plural, table, time, viewLink } from "ui/widgets.js";

const NAMESPACES_MAX = 5;
const at = (text) => time(Date.parse(text) / 1000, { withDay: true });

export function measuredPanels({ measured }) {
  if (!measured) return null;
  return [
    panel("Measured use", muted(measured.summary), chart(measured)),
    panel("Device-hours by namespace", namespaces(measured.namespaces)),
  ];
}

function chart({ start, end, periods }) {
  const top = Math.ceil(Math.max(...periods.map((each) => each.allocated ?? 0))) || 1;
  const part = (color, devices) =>
    h("i", { style: `--fill:var(--${color});height:${(100 * devices) / top}%` });
  const column = ({ start, end, allocated, used }) => {
    const figures =
      allocated === null ? "no samples" : `${number(used)} of ${number(allocated)} devices used`;
    const title = `${at(start)} to ${at(end)}: ${figures}`;
    const style = `flex-grow:${Date.parse(end) - Date.parse(start)}`;
    return h(
      "span",
      { role: "img", title, style, class: allocated === null ? "gap" : undefined },
      allocated !== null && [part("free", allocated - used), part("allocated", used)],
    );
  };
  return [
    h(
      "div",
      { class: "history", role: "group", "aria-label": "Devices over time" },
      h("small", null, plural(top, "device")),
      h("div", null, periods.map(column)),
      h("p", null, h("small", null, at(start)), h("small", null, at(end))),
    ),
    legend({ allocated: "Used", free: "Allocated, not used" }),
    periods.some((each) => each.allocated === null) && muted("Hatched periods have no samples."),
  ];
}

const hours = (field) => (row) => (row.allocatedHours < 100 ? row[field] : Math.round(row[field]));

function namespaces(rows) {
  const use = (row) => (row.allocatedHours ? row.usedHours / row.allocatedHours : null);
  const columns = {
    Namespace: {
      show: ({ name }) => viewLink({ view: "usage", rows: "workloads", q: `/${name}/` }, name),
    },
    Allocated: hours("allocatedHours"),
    Used: hours("usedHours"),
    Use: {
      value: use,
      show: (row) =>
        h(
          "span",
          { class: "gauge" },
          bar({ allocated: use(row), free: 1 - use(row) }, 1),
          `${Math.round(100 * use(row))}%`,
        ),
    },
    "Memory in use": {
      value: (row) => (row.memoryMib ? row.memoryUsedMib : null),
      show: (row) => [gib(row.memoryUsedMib), muted(`of ${gib(row.memoryMib)}`)],
    },
  };
  return table("Device-hours", rows, columns, { size: NAMESPACES_MAX });
}
