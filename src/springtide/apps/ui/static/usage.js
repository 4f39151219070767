// The Usage view: the lists of `springtide usage`.

import { h } from "preact";
import { data } from "ui/data.js";
import { legend } from "ui/heatmap.js";
import { memoize, view } from "ui/state.js";
import {
  abbreviate,
  atLeast,
  badge,
  bar,
  emptyView,
  gib,
  isFound,
  jobName,
  muted,
  nodeLink,
  number,
  panel,
  search,
  searchText,
  segments,
  table,
  viewLink,
} from "ui/widgets.js";

const PAGE_SIZE = 15;
const LISTS = {
  namespaces: "Namespace",
  workloads: "Workload",
  queues: "Queue",
  nodes: "Node",
  models: "Model",
};
const STATES = { allocated: "Allocated", free: "Idle", lost: "Unavailable" };
const STATUSES = {
  NotReady: ["Not ready", "error"],
  Degraded: ["Degraded", "warning"],
  Cordoned: ["Cordoned", "neutral"],
};

export const statusBadge = (status) => STATUSES[status] && badge(...STATUSES[status]);
const devicesBar = ({ allocated, idle, unavailable, devices }) =>
  bar({ allocated, free: idle, lost: unavailable }, devices);

export function usageView() {
  const { usage } = data;
  if (!usage.nodes.length) return noDevices();
  const name = Object.hasOwn(LISTS, view.rows) ? view.rows : "namespaces";
  const hasDevices = name === "nodes" || name === "models";
  const rows = matching(usage[name], searchText());
  const choices = Object.entries(LISTS).map(([key, title]) => [
    { rows: key, sort: "", q: "" },
    [`${title}s `, h("small", null, number(usage[key].length))],
    key === name,
  ]);
  return [
    h("div", { class: "toolbar" }, segments("Rows", choices), search("Name, model or status")),
    panel(
      `Usage by ${LISTS[name].toLowerCase()}`,
      hasDevices && legend(STATES),
      table(
        `${LISTS[name]}s`,
        rows,
        hasDevices ? deviceColumns(name) : consumerColumns(name, usage[name][0]?.devices),
        { size: PAGE_SIZE, isSortable: true },
      ),
      !rows.length &&
        muted(
          usage[name].length ? "Nothing matches." : `No ${LISTS[name].toLowerCase()} has a device.`,
        ),
      !hasDevices && rows.length > 0 && muted("A shared device and its cost count in part."),
    ),
  ];
}

export const noDevices = () =>
  emptyView(
    data.usage.input.nodes ? "No node has accelerators" : "The input has no nodes",
    "Devices are read from nodes and, with DRA, from ResourceSlices and ResourceClaims.",
    "kubectl get nodes,pods -A -o json | springtide ui -f -",
  );

const matching = memoize((rows, text) =>
  rows.filter((row) =>
    [row.name, row.group, row.status, ...(row.models ?? [])].some(
      (each) => each && isFound(each, text),
    ),
  ),
);

/** `known` is the field with the part of the price that is known. Nodes have none. */
function cost(field, known) {
  const value = (row) =>
    row.price === null && !row.knownPrice ? null : (row[field] ?? (row[known] || null));
  return { value, show: (row) => atLeast(value(row), row[field] === null) };
}

function consumerColumns(name, largest) {
  const show = {
    namespaces: (row) => viewLink({ rows: "workloads", q: `/${row.name}/` }, row.name),
    workloads: (row) => jobName(row.name),
  }[name];
  return {
    [LISTS[name]]: { value: (row) => row.name, show },
    Devices: {
      value: (row) => row.devices,
      show: ({ devices }) =>
        h("span", { class: "gauge" }, bar({ allocated: devices }, largest), number(devices)),
    },
    Pods: (row) => row.pods,
    "Device memory": { value: (row) => row.memoryMib || null, show: (row) => gib(row.memoryMib) },
    "Cost per hour": cost("price", "knownPrice"),
    Models: { value: (row) => row.models[0], show: (row) => abbreviate(row.models, 1) },
  };
}

function deviceColumns(name) {
  const isNode = name === "nodes";
  const node = (row) => [
    nodeLink(row.name),
    " ",
    statusBadge(row.status),
    muted([row.group, ...row.models].join(" · ")),
    row.problem && muted(`${row.problem} ${row.remedy}`),
  ];
  return {
    [LISTS[name]]: { value: (row) => row.name, show: isNode ? node : undefined },
    Devices: { show: devicesBar },
    Allocated: (row) => row.allocated,
    Idle: (row) => row.idle,
    Unavailable: (row) => row.unavailable,
    Memory: {
      value: (row) => (row.memoryMib ? row.memoryAllocatedMib : null),
      show: (row) => [gib(row.memoryAllocatedMib), muted(`of ${gib(row.memoryMib)}`)],
    },
    "Cost per hour": cost("price", "knownPrice"),
    "Of that, idle": cost("idlePrice", "knownIdlePrice"),
  };
}
