// The Capacity view: the reports of `plan`, `consolidate` and `headroom`, and the autoscaler.

import { h } from "preact";
import { data, isExported } from "ui/data.js";
import { nodeCards, planReport } from "ui/plan.js";
import { quotaBar } from "ui/waiting.js";
import { whatIf } from "ui/what_if.js";
import {
  abbreviate,
  atLeast,
  badge,
  bar,
  details,
  emptyView,
  hourly,
  muted,
  number,
  paged,
  panel,
  percent,
  plural,
  table,
} from "ui/widgets.js";

const CARDS_MAX = 5;
const ACTIVITIES = {
  InProgress: ["Scaling up", "info"],
  Backoff: ["Backoff", "error"],
  Unhealthy: ["Unhealthy", "error"],
};

export function capacityView() {
  const { plan, autoscaler } = data;
  if (plan && !plan.input.nodes && !plan.groups.length) {
    return emptyView(
      "The input has no nodes or node groups",
      "Add a dump of the cluster's nodes and pods, or a NodeGroups file.",
      "springtide ui cluster.json --groups groups.yaml",
    );
  }
  const section = (title, report, show) =>
    panel(title, report ? show(report) : muted("Computing…"));
  return [
    h(
      "div",
      { class: "halves" },
      section("Scale-down", data.consolidation, (report) => [
        unseenWork(report),
        consolidation(report),
      ]),
      section("Scale-up", plan, planReport),
    ),
    autoscaler && panel("Autoscaler", autoscalerState(autoscaler)),
    !isExported && panel("What if", whatIf()),
    section("Headroom", data.headroom, headroom),
  ];
}

/** `consolidate` reads no samples, so a node on which only they show work may seem empty. */
function unseenWork({ removable, replaceable }) {
  if (!data.workingNodes.length || !(removable.length || replaceable.length)) return null;
  const nodes = abbreviate(data.workingNodes);
  const text = `Prometheus shows work on ${nodes} that this result leaves out. Find out what it is before you remove nodes.`;
  return h("p", { class: "warning" }, text);
}

function autoscalerState({ source, status, activity, isStale }) {
  const count = (value) => value ?? 0;
  return [
    isStale &&
      h("p", { class: "warning" }, "This status is old. Check that the autoscaler is running."),
    table("Groups of the autoscaler", status.nodeGroups ?? [], {
      Group: (each) => each.name,
      "Scale-up": (each) =>
        badge(...(ACTIVITIES[each.scaleUp?.status] ?? ["No activity", "neutral"])),
      Ready: (each) => count(each.health?.nodeCounts?.registered?.ready),
      Target: (each) => count(each.health?.cloudProviderTarget),
      Upcoming: (each) => count(each.scaleUp?.upcoming),
      Unneeded: (each) => count(each.scaleDown?.candidates),
      Min: (each) => count(each.health?.minSize),
      Max: (each) => each.health?.sizeLimit ?? count(each.health?.maxSize),
    }),
    paged("Activity", activity, (shown) => shown.map((text) => h("p", null, text))),
    muted(`From ${source}${status.time ? `, written ${status.time}` : ""}.`),
  ];
}

function headroom(report) {
  return [
    muted("How many more pods can start now, without new nodes."),
    table("Headroom by queue", report.queues, {
      Queue: (each) => [each.queue, each.problem && muted(each.problem)],
      Quota: quotaBar,
      "Devices that fit": (each) => each.fits,
      "Can start": (each) => each.canStart,
    }),
    table("Headroom by pod size", report.asks, {
      Pod: (each) =>
        each.source === "Ladder" ? each.text : [each.name, " ", h("small", null, each.text)],
      "More fit": {
        value: (each) => each.more,
        show: (each) => `${each.isAtLeast ? "≥ " : ""}${number(each.more)}`,
      },
      "Limited by": (each) => each.denied || each.limits[0]?.reason,
    }),
    report.asksLeftOut > 0 && muted(`Less common pod sizes not evaluated: ${report.asksLeftOut}.`),
  ];
}

/** The first table of `consolidate`: the groups with devices, and then the others. */
function groupSavings({ pools, atListPrices }) {
  const count = ({ removable, nodes, added }) =>
    `${number(removable)} of ${number(nodes)}${added ? `, add ${number(added)}` : ""}`;
  const saving = ({ monthlySaving, unpricedNodes, prepaidNodes }) =>
    (unpricedNodes && !monthlySaving ? "unknown" : atLeast(monthlySaving, unpricedNodes > 0, 0)) +
    (prepaidNodes ? ` (${number(prepaidNodes)} prepaid)` : "");
  const changing = pools.filter((each) => each.removable || each.added);
  const rows = changing.toSorted((a, b) => b.hasDevices - a.hasDevices);
  const title = atListPrices ? "List price per month" : "Saves per month";
  const columns = {
    Group: {
      show: (each) => [each.name || "No group", !each.hasDevices && [" ", h("small", null, "CPU")]],
    },
    Remove: { value: (each) => each.removable, show: count },
    [title]: { value: (each) => each.monthlySaving, show: saving },
  };
  return table("Groups to scale down", rows, columns, { size: 20 });
}

function consolidation(report) {
  const card = ({ name, group, moves, utilization, price, isPrepaid, needsOrder }) => ({
    name,
    remark: [
      moves.length > 0 && bar({ allocated: utilization }, 1),
      [
        group,
        moves.length ? `${percent(utilization)} requested` : "No moves",
        isPrepaid ? "prepaid" : price !== null && hourly(price),
        needsOrder && "drain last, one pod at a time",
      ]
        .filter(Boolean)
        .join(" · "),
    ],
    pods: moves.map(({ pod, node }) => [pod, h("small", null, `→ ${node}`)]),
  });
  const reasons = [...Map.groupBy(report.kept, (each) => each.reason).values()];
  const columns = {
    Staying: (nodes) => (nodes.length > 1 ? plural(nodes.length, "node") : nodes[0].name),
    "Why, for example": ([first]) => first.message || first.reason,
  };
  const cheaper = {
    Replace: (node) => node.name,
    With: (node) => node.newGroup,
    "Cheaper by": (node) => hourly(node.saving),
  };
  const rules = {
    Rule: ({ reason, nodes, monthlyCost, unpricedNodes }) =>
      `${reason} keeps ${plural(nodes.length, "node")}` +
      (monthlyCost ? `, for ${atLeast(monthlyCost, unpricedNodes > 0, 0)} per month` : ""),
    "To lift it": (rule) => rule.remedy,
  };
  const holds = new Set(report.pools.map((pool) => pool.heldBy).filter(Boolean));
  const { removable } = report;
  const cards = nodeCards("Removable nodes", removable, card);
  return [
    h("p", { class: "lead" }, report.summary),
    groupSavings(report),
    [...holds].map((cause) => h("p", { class: "warning" }, `But ${cause}.`)),
    removable.length > CARDS_MAX
      ? details(`The ${plural(removable.length, "node")} and their moves`, cards)
      : cards,
    table("Cheaper nodes", report.replaceable, cheaper, { size: 4 }),
    table("What each rule costs", report.ruleCosts, rules, { size: 4 }),
    table("Nodes that stay", reasons, columns, { size: 4 }),
  ];
}
