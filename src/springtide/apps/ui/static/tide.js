// Devices over time, with purchases and evictions. The report is TideReport in ui/tide.py.

import { h } from "preact";
import { data } from "ui/data.js";
import { redraw } from "ui/state.js";
import {
  details,
  deviceCount,
  list,
  number,
  panel,
  plural,
  swatch,
  time as utcTime,
} from "ui/widgets.js";

// From the bottom up, as Band in ui/tide_bands.py.
const BANDS = [
  ["Inference", "held by a service, such as a Deployment or a StatefulSet."],
  ["Training", "held by a Job, the job of a known operator, or a gang of bare pods."],
  [
    "Reserved",
    "free, but kept for an evicted job or a booking. The rest of the page counts it as idle.",
  ],
  ["Idle", "free."],
  ["Other", "starting, unavailable, perhaps in use, or held by a notebook or an unknown kind."],
].map(([name, meaning], index) => ({ name, meaning, index, color: `tide-${name.toLowerCase()}` }));
const SYMBOLS = { purchase: "+", eviction: "×" };
const WIDTH = 1000;
/** The present has a width of its own, so that a change shows at once. */
const PRESENT_WIDTH = 15;
const MARKS_SHOWN = 3;
const HOUR_S = 3600;

const edge = { report: undefined, atS: 0, drawnMs: 0, isMoving: false, timer: undefined };

export const reservedDevices = (report) =>
  report?.samples.at(-1)[1][BANDS.findIndex((band) => band.name === "Reserved")] ?? 0;

export function tidePanel(report) {
  const { samples, marks } = report;
  const startS = samples[0][0];
  const spanS = Math.max(advanceEdge(report) - startS, 1);
  const x = (atS) => (Math.max(atS - startS, 0) / spanS) * (WIDTH - PRESENT_WIDTH);
  const time = timeFormat(spanS);
  const top = Math.round(Math.max(...samples.map(([, devices]) => stacked(devices))));
  const peak = (band) => Math.max(...samples.map(([, devices]) => devices[band.index]));
  const current = (band) => deviceCount(samples.at(-1)[1][band.index]);
  const bands = BANDS.filter((band) => band.name !== "Other" || peak(band) > 0);
  const summary = bands.map(
    (band) => `${band.name}: ${current(band)}, at most ${deviceCount(peak(band))}.`,
  );
  const key = (band) =>
    h("span", null, swatch(band.color), `${band.name} `, h("b", null, current(band)));
  const pin = (mark) =>
    h(
      "span",
      { class: "pin", style: `left:${(100 * x(mark.firstS)) / WIDTH}%`, title: markText(mark) },
      symbol(mark),
    );
  const line = (mark) => [symbol(mark), h("small", null, period(mark, time)), " ", markText(mark)];
  const times = [
    time(startS),
    spanS >= 10 && time(startS + (spanS * WIDTH) / 2 / (WIDTH - PRESENT_WIDTH)),
    edge.isMoving ? "now" : time(edge.atS),
  ];
  return panel(
    "Devices over time",
    h("div", { class: "legend" }, bands.map(key)),
    h(
      "div",
      {
        class: "tide",
        role: "img",
        "aria-label": `Devices since ${time(startS)}. ${summary.join(" ")}`,
      },
      axis("amounts", [number(top), top % 2 === 0 && number(top / 2), "0"]),
      h("div", { class: "plot" }, areas(samples, bands.filter(peak), x, top), marks.map(pin)),
      axis("times", times),
    ),
    h(
      "div",
      { class: "tide-notes" },
      list("Purchases and evictions", marks.toReversed(), line, MARKS_SHOWN),
      details(
        "What counts as what",
        bands.map((band) => h("p", null, h("b", null, band.name), `: ${band.meaning}`)),
      ),
    ),
  );
}

/** Returns the cluster's present, and asks for the next frame. The browser's date may be wrong. */
function advanceEdge(report) {
  const nowMs = performance.now();
  if (report !== edge.report) edge.atS = report.nowS;
  else if (edge.isMoving) edge.atS += (nowMs - edge.drawnMs) / 1000;
  const isMoving = !data.isDisconnected && !data.status.stale;
  Object.assign(edge, { report, drawnMs: nowMs, isMoving });
  clearTimeout(edge.timer);
  const stepS = Math.max((edge.atS - report.samples[0][0]) / WIDTH, 1);
  if (isMoving && !document.hidden) edge.timer = setTimeout(redraw, stepS * 1000);
  return edge.atS;
}

const stacked = (devices, count) => devices.slice(0, count).reduce((sum, each) => sum + each);

/** Each area reaches down to zero, and the lower bands cover it. */
function areas(samples, bands, x, top) {
  const area = ({ index, color }) => {
    const steps = samples.map(
      ([atS, devices]) => `H${x(atS)}V${top - stacked(devices, index + 1)}`,
    );
    const d = `M0 ${top}${steps.join("")}H${WIDTH}V${top}`;
    return h("path", { d, style: `--fill:var(--${color})` });
  };
  const frame = { viewBox: `0 0 ${WIDTH} ${top}`, preserveAspectRatio: "none" };
  return h("svg", frame, bands.toReversed().map(area));
}

function axis(name, labels) {
  const items = labels.map((text) => h("small", null, text));
  return h("div", { class: name }, items);
}

const timeFormat = (spanS) => (unixS) =>
  utcTime(unixS, { withDay: spanS > 12 * HOUR_S, withSeconds: spanS < HOUR_S });

const symbol = ({ kind }) => h("i", { class: `mark ${kind}`, "aria-hidden": true }, SYMBOLS[kind]);

const period = ({ firstS, lastS }, time) =>
  lastS - firstS < 60 ? time(firstS) : `${time(firstS)} – ${time(lastS)}`;

function markText({ kind, count, subjects, hasMore, evictedFor }) {
  const join = (names) => names.join(", ") + (hasMore ? " and others" : "");
  if (kind === "purchase") {
    const pools = subjects.every(Boolean) ? ` to ${join(subjects)}` : "";
    return `${plural(count, "node")} added${pools}`;
  }
  const spoken = (label) => label.replace("/", " ");
  const jobs = join(subjects.map(spoken));
  const cause = evictedFor && ` for ${spoken(evictedFor)}`;
  return count > 1 ? `${number(count)} evictions of ${jobs}${cause}` : `${jobs} evicted${cause}`;
}
