// The bill by state, and the items of `springtide usage`: the waste, and what is not waste.

import { h } from "preact";
import { data } from "ui/data.js";
import { KINDS, STATES } from "ui/states.js";
import {
  abbreviate,
  atLeast,
  badge,
  deviceCount,
  jobName,
  money,
  muted,
  paged,
  percent,
  plural,
  swatch,
  viewLink,
  withCode,
} from "ui/widgets.js";

const ITEMS_MAX = 7;
const DOUBTS_MAX = 3;

function monthly({ monthlyPrice, unpricedDevices }) {
  if (unpricedDevices && !monthlyPrice) return "no price";
  return `${atLeast(monthlyPrice, unpricedDevices > 0, 0)} per month`;
}

/** Shows the wasted total, the states that add up to it, and then the other states. */
export function billTiles({ states, wasted, total }, reserved) {
  const stateTile = ({ state, cost, isWaste }) =>
    tile({
      show: state,
      label: STATES[state].label,
      color: STATES[state].color,
      figure: deviceCount(cost.devices),
      remark: [
        total.monthlyPrice > 0 && monthly(cost),
        state === "Idle" && reserved > 0 && `${deviceCount(reserved)} of them reserved`,
      ]
        .filter(Boolean)
        .join("; "),
      isWaste,
    });
  const share = `of ${plural(total.devices, "device")}`;
  const bound = wasted.unpricedDevices > 0 && h("small", null, "at least ");
  const hasPrice = wasted.monthlyPrice > 0;
  const totalTile = tile({
    show: "Wasted",
    label: hasPrice ? "Wasted per month" : "Wasted",
    figure: hasPrice
      ? [bound, money(wasted.monthlyPrice, 0)]
      : percent(wasted.devices / (total.devices || 1)),
    remark: `${deviceCount(wasted.devices)} ${share}`,
  });
  const wasteFirst = states.toSorted((a, b) => b.isWaste - a.isWaste);
  return h("dl", { class: "tiles" }, totalTile, wasteFirst.map(stateTile));
}

function tile({ show, label, color, figure, remark, isWaste }) {
  const link = viewLink({ view: "devices", show }, figure, false, `${label}: show these devices`);
  return h(
    "div",
    { class: isWaste ? "wasted" : undefined },
    h("dt", null, color && swatch(color), label),
    h("dd", null, link),
    h("dd", { class: "muted" }, remark),
  );
}

export function wasteList({ summary, waste, bill }) {
  const { unpricedDevices } = bill.wasted;
  return [
    h("p", { class: "lead" }, summary),
    paged("waste", waste, itemList, ITEMS_MAX),
    waste.length > 0 && !data.hasAdvice && muted("Checking which nodes can go…"),
    unpricedDevices > 0 &&
      muted(
        withCode(
          `The costs leave out ${plural(unpricedDevices, "device")} without a price. ` +
            "Pass `--prices` or `--spot-discount`.",
        ),
      ),
  ];
}

export const doubtList = ({ notWaste }) => [
  muted("These devices work, or may work. They are not in the wasted total."),
  paged("notWaste", notWaste, itemList, DOUBTS_MAX),
];

export function itemList(items) {
  const { bill } = data.usage;
  const row = (item) => {
    const { kind, owner, cost, models, problem, remedy } = item;
    const link = (text) => viewLink({ view: "devices", kind, owner, on: item.nodes[0] }, text);
    return h(
      "li",
      null,
      h("h3", null, badge(...KINDS[kind]), " ", jobName(owner, link)),
      h("b", null, bill.total.monthlyPrice > 0 && monthly(cost)),
      muted(`${deviceCount(cost.devices)} × ${abbreviate(models)}: ${problem}`),
      remedy && h("p", { class: "remedy" }, withCode(remedy)),
    );
  };
  return h("ol", { class: "findings waste" }, items.map(row));
}

/** Returns the item of a link. A pool can have several of a kind, which differ in their nodes. */
export function findItem({ waste, notWaste }, kind, owner, node) {
  const items = [...waste, ...notWaste].filter(
    (each) => each.kind === kind && each.owner === owner,
  );
  return items.find((each) => each.nodes.includes(node)) ?? items[0];
}
