// The Devices view: the state and allocation of each device, and the details of the selected one.

import { h } from "preact";
import { allNodes, data, sum } from "ui/data.js";
import { cellAnswer, groupingSelect, heatmap, legend, selection } from "ui/heatmap.js";
import { memoize, view } from "ui/state.js";
import { belongsTo, countsAs, STATES } from "ui/states.js";
import { noDevices, statusBadge } from "ui/usage.js";
import { findItem, itemList } from "ui/waste.js";
import {
  badge,
  gib,
  link,
  muted,
  number,
  panel,
  search,
  searchText,
  select,
  swatch,
  table,
  withCode,
} from "ui/widgets.js";

const LISTED_NODES_MAX = 12;
const LEVELS = {
  level1: "Running: ≤ 25%",
  level2: "≤ 50%",
  level3: "≤ 75%",
  level4: "< 100%",
  level5: "Full",
};
const LEVEL_COLORS = Object.keys(LEVELS);
const MARKS = {
  ...Object.fromEntries(
    Object.values(STATES).flatMap((each) => (each.isMarked ? [[each.color, each.label]] : [])),
  ),
  unhealthy: "Unavailable: unhealthy",
  partly: "Partly not running",
  flagged: "Running, but unhealthy",
  draining: "Its pod is draining",
  stranded: "Stranded",
};
const HIDDEN = { hidden: "Hidden by the filters" };
const OTHER_FILTERS = new Map([
  ["Allocated", (device) => device.allocation === "Allocated"],
  ["Stranded", (device) => device.stranded !== ""],
  ["Unhealthy", (device) => device.isUnhealthy],
]);

export function devicesView() {
  const { usage } = data;
  const { models, bill } = usage;
  if (!models.length) return noDevices();
  const nodes = withDrains(allNodes(), data.underWay?.draining);
  const isShared = hasShares(nodes);
  const metric = view.color === "cores" ? "cores" : "memory";
  // An item that is gone matches no device.
  const item = view.owner && (findItem(usage, view.kind, view.owner, view.on) ?? null);
  // The commands print a name with its kind, as in `pod/NAME`.
  const text = searchText().replace(/^(pod|node)[/ ]/, "");
  const shown = scene(nodes, metric, text, view.type, showFilter(view.show, bill), item);
  return [
    h(
      "div",
      { class: "toolbar" },
      search("Node, device or pod"),
      groupingSelect(),
      isShared &&
        select("Color by", "color", [
          ["", "Memory"],
          ["cores", "Cores"],
        ]),
      select("Model", "type", [["", "All"], ...models.map(({ name }) => [name, name])]),
      select("Show", "show", showOptions(bill)),
    ),
    h(
      "div",
      { class: "split" },
      h(
        "div",
        null,
        view.owner && itemPanel(item),
        panel(
          isShared ? `States and allocated ${metric}` : "States",
          legend({ ...legendEntries(nodes, isShared), ...(shown.hasHidden && HIDDEN) }),
          heatmap(shown),
        ),
        podsPanel(shown),
      ),
      h(
        "div",
        { class: "side" },
        cellAnswer(devicePanel(nodes, selection(shown))),
        panel(
          "Models",
          table("Devices by model", models, {
            Model: ({ name }) => link({ type: name }, name),
            Devices: (each) => each.devices,
            Idle: (each) => data.modelStates[each.name].Idle ?? 0,
          }),
        ),
      ),
    ),
  ];
}

/** Gives each device the names of its pods that are `draining`. */
const withDrains = memoize((nodes, workloads = []) => {
  const keyOf = ({ workload }, { pod }) => `${workload.split("/")[1]}/${pod}`;
  const keys = new Set(workloads.flatMap((each) => each.pods.map((pod) => keyOf(each, pod))));
  const hosts = new Set(workloads.flatMap((each) => each.pods.map((pod) => pod.node)));
  const marked = (device) => ({
    ...device,
    draining: device.shares.map((share) => share.pod).filter((pod) => keys.has(pod)),
  });
  return nodes.map((node) =>
    hosts.has(node.name) ? { ...node, devices: node.devices.map(marked) } : node,
  );
});

const hasShares = memoize((nodes) =>
  nodes.some((node) => node.devices.some(({ total }) => total.cores > 0 || total.slots !== 1)),
);

/** Offers the states that occur, and the selected one even if its last device has left it. */
function showOptions({ states }) {
  const names = Object.keys(STATES).filter(
    (name) => name === view.show || states.some((each) => each.state === name),
  );
  return [
    ["", "All"],
    ["Wasted", "Wasted"],
    ...names.map((name) => [name, STATES[name].label]),
    ...[...OTHER_FILTERS.keys()].map((name) => [name, name]),
  ];
}

const showFilter = memoize((show, { states }) => {
  if (Object.hasOwn(STATES, show)) return (device) => countsAs(device, show);
  if (show !== "Wasted") return OTHER_FILTERS.get(show);
  const wasted = states.filter((each) => each.isWaste);
  return (device) => wasted.some(({ state }) => countsAs(device, state));
});

function itemFilter(item) {
  if (item === undefined) return () => true;
  const names = new Set(item?.nodes);
  return (node, device) => names.has(node.name) && belongsTo(device, item);
}

function itemPanel(item) {
  return panel(
    "Only the devices of this item",
    item ? itemList([item]) : muted(`The overview no longer lists ${view.owner} for this reason.`),
    h("p", null, link({ kind: "", owner: "", on: "" }, "Show all devices")),
  );
}

const legendEntries = memoize((nodes, isShared) => {
  const marks = new Set();
  for (const node of nodes) for (const device of node.devices) marks.add(markOf(device));
  const occurs = (state) => data.usage.bill.states.some((each) => each.state === state);
  return {
    ...(occurs("Running") && (isShared ? LEVELS : { level5: "Running" })),
    ...(occurs("Idle") && { idle: "Idle" }),
    ...Object.fromEntries(Object.entries(MARKS).filter(([mark]) => marks.has(mark))),
  };
});

/** A cell has one mark. That of its state comes first, because the overview counts the states. */
function markOf(device) {
  const { state, isUnhealthy } = device;
  if (state === "Unavailable" && isUnhealthy) return "unhealthy";
  if (STATES[state].isMarked) return STATES[state].color;
  if (countsAs(device, "NotRunning")) return "partly";
  if (isUnhealthy) return "flagged";
  if (device.draining?.length) return "draining";
  return device.stranded && "stranded";
}

/** The pod of such a cell is a guess, and naming it could blame one that works on another card. */
const isOwnerless = (device) => device.state === "Unused" && !device.use.isCertain;
const knownShares = (device) => (isOwnerless(device) ? [] : device.shares);

/** Names the pods of the devices that are shown, if their nodes are few. */
function podsPanel({ nodes, matches }) {
  if (nodes.length > LISTED_NODES_MAX) return null;
  const rows = nodes.flatMap((node) => {
    const shares = node.devices.flatMap((device) =>
      matches(node, device) ? knownShares(device) : [],
    );
    return [...Map.groupBy(shares, (each) => each.pod)].map(([pod, own]) => ({ node, pod, own }));
  });
  const memory = ({ own }) => sum(own, (each) => each.memory) || null;
  return (
    rows.length > 0 &&
    panel(
      "Pods",
      table("Pods on these devices", rows, {
        Pod: ({ pod, own }) => [pod, own[0].problem && muted(own[0].problem)],
        Node: (each) => each.node.name,
        Devices: (each) => each.own.length,
        "Device memory": { value: memory, show: (each) => gib(memory(each)) },
      }),
    )
  );
}

const scene = memoize((nodes, metric, text, type, filter, item) => {
  const isOfItem = itemFilter(item);
  const matches = (node, device) =>
    (!type || device.type === type) &&
    (!filter || filter(device)) &&
    isOfItem(node, device) &&
    (!text || node.name.includes(text) || device.text.includes(text));
  const shown = nodes.filter((node) => node.devices.some((device) => matches(node, device)));
  // The link of a tile or an item leads to a device with its fault, without another click.
  const [node] = filter || item ? shown : [];
  return {
    nodes: shown,
    matches,
    hasHidden: shown.some((node) => !node.devices.every((device) => matches(node, device))),
    first: node && {
      node: node.name,
      device: node.devices.findIndex((device) => matches(node, device)),
    },
    color: (node, device) => (matches(node, device) ? levelColor(device, metric) : "panel"),
    mark: (node, device) => (matches(node, device) ? markOf(device) : "hidden"),
    label: (node) => [nodeBadge(node), " ", node.name],
  };
});

/** A device that does not report the metric is colored by one that it does report. */
function levelColor({ total, used, state }, metric) {
  if (state !== "Running") return "idle";
  const fraction = total[metric]
    ? used[metric] / total[metric]
    : total.cores
      ? used.cores / total.cores
      : used.slots / (total.slots || 1);
  return fraction >= 1 ? "level5" : LEVEL_COLORS[Math.max(Math.ceil(fraction * 4) - 1, 0)];
}

function devicePanel(nodes, selected) {
  const node = nodes.find((each) => each.name === selected.node);
  const device = node?.devices[selected.device];
  if (!selected.node) return panel("Device", muted("Select a cell to see its state and its pods."));
  if (!device) {
    const text = node ? "has no such device" : "is not among the nodes";
    return panel("Device", h("p", null, `${selected.node} ${text}.`));
  }
  const { total, used, use } = device;
  const allocated = (label, metric, unit) => meter(label, used[metric], total[metric], unit);
  return panel(
    "Device",
    h("h3", null, [node.name, device.id].filter(Boolean).join(" · ")),
    muted([device.type, node.group, node.zone, node.superPod].filter(Boolean).join(" · ")),
    stateLine(device),
    device.shares.filter((share) => share.problem).map(holderFault),
    node.problem && h("p", null, nodeBadge(node), ` ${node.problem} ${node.remedy}`),
    device.isUnhealthy && device.state !== "Starting" && muted("Unhealthy or out of service."),
    device.draining?.map((pod) => h("p", null, swatch("draining"), `${pod} is draining.`)),
    device.stranded && h("p", null, swatch("stranded"), device.stranded),
    allocated("Memory allocated", "memory", " MiB"),
    allocated("Cores allocated", "cores"),
    total.slots > 1 && allocated("Slots allocated", "slots"),
    use && measuredUse(use),
    table("Pods on the device", knownShares(device), {
      Pod: (each) => each.pod,
      MiB: total.memory && ((each) => each.memory),
      Cores: total.cores && ((each) => each.cores),
    }),
    !device.shares.length && muted("No pods."),
    isOwnerless(device) && muted("It is not known which of the node's pods uses it."),
    !device.id &&
      !use?.isCertain &&
      !isOwnerless(device) &&
      muted("This device plugin reports only counts, so the cell of a pod is a guess."),
  );
}

const nodeBadge = (node) =>
  node.isStarting ? badge("Starting", "info") : statusBadge(node.status);

function stateLine(device) {
  const { label, color, meaning } = STATES[device.state];
  let text = meaning;
  if (device.isDisputed) text = "Prometheus shows work, although no pod should run on it.";
  else if (markOf(device) === "partly") text += " Another holder's part is wasted.";
  // In the map, the light blue of the overview's idle devices is a level of allocation.
  const mark = swatch(device.state === "Idle" ? "idle" : color);
  return h("p", { class: "state" }, mark, h("b", null, `${label}.`), ` ${text}`);
}

const holderFault = ({ pod, problem, remedy }) =>
  h(
    "div",
    { class: "fault" },
    h("p", null, h("b", null, pod), `: ${problem}`),
    remedy && h("p", { class: "remedy" }, withCode(remedy)),
  );

function measuredUse({ work, peak, memoryUsed, memory, isCertain }) {
  return [
    h("h3", null, "Measured"),
    h("p", null, work),
    peak !== null && gauge("Peak use", peak, `${number(100 * peak)}%`),
    memoryUsed !== null &&
      (meter("Memory in use", memoryUsed, memory, " MiB") ||
        h("p", null, `Memory in use: ${number(memoryUsed)} MiB`)),
    !isCertain && muted("These samples are of one of the node's cards, but maybe not of this one."),
  ];
}

const meter = (label, amount, total, unit = "") =>
  total > 0 && gauge(label, amount / total, `${number(amount)} of ${number(total)}${unit}`);

const gauge = (label, fraction, text) =>
  h("p", { class: "meter", style: `--used:${100 * fraction}%` }, h("span", null, label), text);
