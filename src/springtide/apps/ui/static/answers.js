// The answers of `springtide why` on one question, and the problems and notes of any report.

import { h } from "preact";
import { data, fetchJob, isExported } from "ui/data.js";
import { revealed } from "ui/focus.js";
import { redraw } from "ui/state.js";
import {
  badge,
  details,
  jobName,
  list,
  muted,
  paged,
  panel,
  plural,
  withCode,
} from "ui/widgets.js";

const PAUSE_MS_MIN = 1_000;
/** Asking again about a job gets at most this part of the server's time. */
const LOAD_MAX = 0.2;
let absent = {};

const problemText = ({ source, object, field, message }) =>
  [source, object, field, message].filter(Boolean).join(": ");
const distinct = (reports, texts) => [...new Set(reports.flatMap(texts))];
const problems = (reports, isBlocking) =>
  distinct(reports, (report) =>
    report.problems.filter((each) => each.isBlocking === isBlocking).map(problemText),
  );

export const isIncomplete = (reports) => problems(reports, true).length > 0;

export function incompleteNotice(reports, id = "Problems") {
  return (
    isIncomplete(reports) &&
    h(
      "div",
      { class: "warning" },
      h("b", null, "The result is incomplete."),
      list(id, problems(reports, true), withCode, 3),
    )
  );
}

function assumptions(report) {
  return [
    ...(report.notEvaluated ?? []).map(
      (each) => `Not evaluated: ${each.field} of ${plural(each.pods, "pod")}.`,
    ),
    ...(report.input.usedNotes ?? report.input.notes),
    ...(report.priceSources ?? []).map((source) => `Prices: ${source}.`),
  ];
}

const folded = (title, texts, id = title) =>
  texts.length > 0 && details(`${title} (${texts.length})`, list(id, texts, withCode));

export function foldedNotes(reports, id = "Notes") {
  const texts = [...problems(reports, false), ...distinct(reports, assumptions)];
  return folded("Warnings and assumptions", texts, id);
}

export function adviceList(advice) {
  const item = ({ text, command }) =>
    h("li", null, withCode(text), command && [" ", h("code", null, command)]);
  return (
    advice.length > 0 &&
    h("div", { class: "callout" }, h("ol", { "aria-label": "What would help" }, advice.map(item)))
  );
}

const lead = (text) => h("p", { class: "lead" }, text);
const answer = ({ headline, evidence, advice }) => [
  lead(withCode(headline)),
  evidence.length > 0 && h("p", null, withCode(evidence.join(" "))),
  adviceList(advice),
];

/** Shows Answers of ui/answers.py. As in `why`, only the warnings are left to a second look. */
export function whyAnswers(report) {
  return [
    isIncomplete([report]) && h("p", null, badge("Incomplete", "warning")),
    paged("Answers", report.answers, (shown) => shown.map(answer), 20),
    incompleteNotice([report], "Problems of the answer"),
    report.notes.map((text) => muted(withCode(text))),
    folded("Warnings", problems([report], false)),
  ];
}

/** Says what has become of a job that a link names, and that is not among the `listed` ones. */
export function absentJob(name, listed) {
  const content = panel(
    "Verdict",
    h("h3", null, name.split("/").length > 2 ? jobName(name) : name),
    muted(`It is not among the ${listed}.`),
    isExported ? savedFate(name) : fate(followJob(name)),
  );
  return revealed(name, content);
}

function savedFate(name) {
  const held = data.usage.workloads.find((each) => `/${each.name}`.endsWith(`/${name}`));
  if (held) return lead(`It has ${plural(held.devices, "device")}.`);
  return lead("This saved copy does not say what has become of it.");
}

function fate(report) {
  if (!report) return muted("Looking for it…");
  if (report.error) return h("p", { class: "warning" }, report.error);
  if (!report.missing) return whyAnswers(report);
  return [lead("It was not found, and may have been deleted."), muted(withCode(report.missing))];
}

/** Returns the latest answer on a job, and asks again if the cluster has been read since. */
function followJob(name) {
  if (absent.name !== name) absent = { name };
  const own = absent;
  if (own.isBusy || own.readS === data.status.readS) return own.report;
  Object.assign(own, { isBusy: true, readS: data.status.readS });
  const startedMs = performance.now();
  fetchJob(name).then((report) => {
    own.report = report;
    redraw();
    const pauseMs = Math.max(PAUSE_MS_MIN, (performance.now() - startedMs) / LOAD_MAX);
    setTimeout(() => {
      own.isBusy = false;
      if (own.readS !== data.status.readS) redraw();
    }, pauseMs);
  });
  return own.report;
}

/** An answer from before a job was listed again would be about an earlier run. */
export function forgetAbsentJob() {
  absent = {};
}
