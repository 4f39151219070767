// The Waiting view: the jobs and the stuck pods of `springtide why`, with its answers.

import { h } from "preact";
import { absentJob, adviceList, forgetAbsentJob } from "ui/answers.js";
import { data, fetchJob, isExported } from "ui/data.js";
import { reveal, revealed } from "ui/focus.js";
import { cellAnswer, groupingSelect, heatmap } from "ui/heatmap.js";
import { memoize, redraw, view } from "ui/state.js";
import {
  abbreviate,
  badge,
  bar,
  details,
  emptyView,
  isFound,
  jobName,
  link,
  list,
  muted,
  nodeLink,
  number,
  panel,
  plural,
  search,
  searchText,
  segments,
  swatch,
  table,
  withCode,
} from "ui/widgets.js";

const REASON_COLORS = ["orange", "purple", "yellow", "red", "sky"];
const FITS = "Fits";
const TONES = {
  Stuck: "error",
  Failing: "error",
  Never: "error",
  WaitsForNodes: "warning",
  WaitsForQuota: "warning",
  WaitsForPods: "info",
  StartsAfterPreemption: "info",
  StartsAfterScaleUp: "info",
  StartsNow: "good",
};
const WANTS_MAX = 3;
// The last answer for a job on its own, and the entry of the list for which it was asked.
const alone = { key: "", verdict: null, isPending: false };

const verdictBadge = (text, verdict) => badge(text, TONES[text] ?? TONES[verdict] ?? "neutral");
const wantText = ({ pods, text }) => (text ? `${number(pods)} × ${text}` : plural(pods, "pod"));

export function waitingView() {
  const all = data.waiting;
  const asked = view.job ?? (view.pod && `Pod/${view.pod}`);
  const named = all.find((each) =>
    view.job ? each.job === view.job : each.pods.includes(view.pod),
  );
  if (named) forgetAbsentJob();
  const absent = asked && !named && absentJob(asked, "waiting jobs");
  if (!all.length) return absent || noJobs();
  const text = searchText();
  const names = (job) => [
    job.job,
    job.queue,
    ...job.pods.map((pod) => (text.includes("/") ? `Pod/${pod}` : pod)),
  ];
  const jobs = all.filter(
    (each) =>
      (!view.cause || each.cause === view.cause) && names(each).some((name) => isFound(name, text)),
  );
  // Whatever the filters hide, no other job stands in for the one that was asked about.
  const selected = asked ? named : jobs[0];
  const choice = (cause, title, count) => [
    { cause },
    [title, " ", h("small", null, number(count))],
    (view.cause ?? "") === cause,
  ];
  const causes = [...Map.groupBy(all, (each) => each.cause)].map(([cause, own]) =>
    choice(cause, cause, own.length),
  );
  return [
    h(
      "div",
      { class: "toolbar" },
      segments("Causes", [choice("", "All", all.length), ...causes]),
      search("Job, pod or queue"),
    ),
    panel("Jobs", jobs.length ? jobTable(jobs, selected) : muted("No job matches.")),
    // Both answers have the same place, so a job that starts does not take the focus again.
    selected ? jobDetails(selected, asked) : [absent],
  ];
}

function noJobs() {
  const where = isExported
    ? "pass it to `springtide why`"
    : "paste it under Capacity, or pass it to `springtide why`";
  return emptyView(
    data.why?.input.pods === 0 ? "The input has no pods" : "No job is waiting",
    withCode(`To see whether a job would start, ${where}.`),
    "springtide why -f job.yaml",
  );
}

function jobTable(jobs, selected) {
  const select = (job) => (text) =>
    link({ job, pod: "", reason: "", node: "" }, text, job === selected?.job);
  const wants = (job) =>
    h(
      "span",
      { title: job.requests.map(([count, text]) => `${number(count)} × ${text}`).join("\n") },
      abbreviate(job.wants.map(wantText), WANTS_MAX),
    );
  const onClick = () => reveal(document.querySelector(".answer"));
  // The answer below states the cause of the selected job.
  const cause = (each) =>
    each === selected ? h("button", { class: "more", onClick }, "See the answer") : each.summary;
  const columns = {
    Job: { value: (each) => each.job, show: ({ job }) => jobName(job, select(job)) },
    Wants: { show: wants },
    Age: { value: (each) => -Date.parse(each.created), show: (each) => data.ages[each.job] },
    Verdict: {
      value: (each) => each.cause,
      show: (each) => verdictBadge(each.cause, each.withoutNewNodes ?? each.verdict),
    },
    Cause: { value: (each) => each.summary, show: cause },
    "Queue quota": {
      value: (each) => each.queue,
      show: (each) => [each.queue, each.quotas.map(quotaBar)],
    },
  };
  return table("Waiting jobs", jobs, columns, {
    isSortable: true,
    isSelected: (each) => each === selected,
  });
}

export function quotaBar({ flavor, resource, used, quotaLeft, problem }) {
  const left = quotaLeft === null ? "no limit" : `${number(quotaLeft)} left`;
  return h(
    "div",
    { class: "quota", title: problem || resource },
    quotaLeft !== null && bar({ allocated: used, free: quotaLeft }, used + quotaLeft),
    h("small", null, `${flavor || resource}: ${number(used)} used, ${left}`),
  );
}

function jobDetails(job, asked) {
  const pods = new Set(job.pods);
  const entries = (data.why?.pods ?? [])
    .map((entry) => ({ ...entry, pods: entry.pods.filter((pod) => pods.has(pod)) }))
    .filter((entry) => entry.pods.length);
  const entry = entries.find((each) => each.pods.includes(view.pod)) ?? entries[0];
  const choice = (each) => [
    { job: job.job, pod: each.pods[0], reason: "" },
    abbreviate(each.pods, 1),
    each === entry,
  ];
  const verdicts = data.why ? [...data.why.jobs, ...data.why.failing.map((each) => each.why)] : [];
  const listed = verdicts.find((each) => each.job === job.job);
  const checked = job.needsCheck && !isExported && checkedVerdict(job);
  const { answer, evidence, advice } = checked || job;
  const verdict = panel(
    "Verdict",
    h("h3", null, jobName(job.job)),
    h("p", { class: "lead" }, answer || "Evaluating…"),
    evidence.length > 0 && h("p", null, evidence.join(" ")),
    adviceList(advice),
    job.needsCheck && !checked && muted(withCode(checkNote(job))),
    job.doubt && muted(["Incomplete: ", withCode(job.doubt)]),
    timeline(listed?.timeline ?? []),
    entries.length > 1 && segments("Pods", entries.slice(0, 8).map(choice)),
    entry && explanation(entry, job, advice),
  );
  return [revealed(asked, verdict), entry?.verdicts.length > 0 && rejections(entry)];
}

/**
 * Checking advice takes a plan, which `why` spends only on a job that it is asked about. So ask
 * for the selected job, one request at a time, and again only when the list says something else.
 */
function checkedVerdict({ job, answer, evidence, advice }) {
  const key = JSON.stringify([job, answer, evidence, advice]);
  if (key !== alone.key && !alone.isPending) {
    alone.isPending = true;
    fetchJob(job).then((report) => {
      Object.assign(alone, { key, verdict: report.jobs?.[0], isPending: false });
      redraw();
    });
  }
  return key === alone.key && alone.verdict;
}

function checkNote({ job }) {
  if (alone.isPending) return "Checking what would start the whole job…";
  const command = `springtide why ${job.replace(/^Pod\//, "")}`;
  return `To check what would start the whole job, run \`${command}\`.`;
}

function timeline(entries) {
  const what = ({ object, text, count }) =>
    `${object.replace(/\/(.*\/)?/, " ")}: ${text}${count > 1 ? ` (${number(count)} times)` : ""}`;
  const columns = { Time: (each) => each.time, Actor: (each) => each.actor, What: what };
  return (
    entries.length > 0 && [
      h("h3", null, "Timeline"),
      table("Timeline", entries, columns, { size: Infinity }),
    ]
  );
}

function explanation(entry, job, advice) {
  const advised = advice.map((each) => each.text.toLowerCase()).join(" ");
  const changes = entry.changes
    .map((each) => each.text)
    .filter((text) => !advised.includes(text.toLowerCase()));
  // The answer for a job of one pod is that for the pod.
  const own = [
    job.pods.length > 1 && entry.answer !== job.answer && h("p", null, entry.answer),
    !advised.includes(entry.remedy.toLowerCase()) && h("p", null, withCode(entry.remedy)),
    changes.length > 0 && [muted("Other changes that make it fit:"), list("Changes", changes)],
  ];
  return [
    own.some(Boolean) && details(`One pod on its own: ${abbreviate(entry.pods)}`, own),
    entry.groups.length > 0 &&
      details(
        `Why ${plural(entry.groups.length, "node group")} cannot help`,
        table("Node groups that do not help", entry.groups, {
          "Node group": (each) => each.group,
          Reason: (each) => [each.reason, each.detail].filter(Boolean).join(": "),
        }),
      ),
    entry.message && details("Predicted scheduler message", muted(entry.message)),
    entry.lastMessage && details("Last scheduler message", muted(entry.lastMessage)),
    entry.pods.length > 2 &&
      details(`All ${plural(entry.pods.length, "pod")}`, list("Pods", entry.pods)),
  ];
}

const reasonOf = (verdict) => (verdict.fits ? FITS : verdict.reason);

const scene = memoize((nodes, verdicts, only) => {
  const reasons = [...new Set(verdicts.filter((each) => !each.fits).map(reasonOf))];
  const colorOf = (verdict) =>
    verdict.fits ? "blue" : (REASON_COLORS[reasons.indexOf(verdict.reason)] ?? "other");
  const shown = verdicts.filter((each) => !only || reasonOf(each) === only);
  const byNode = new Map(shown.flatMap((each) => each.nodes.map((name) => [name, each])));
  return {
    nodes: nodes.filter((node) => byNode.has(node.name)).map((node) => ({ ...node, devices: [] })),
    color: (node) => colorOf(byNode.get(node.name)),
    colorOf,
    byNode,
  };
});

function rejections({ verdicts }) {
  const shown = scene(data.nodes, verdicts, view.reason);
  const selected = shown.byNode.get(view.node);
  const map = panel(
    "Result by node",
    table("Rejection reasons", verdicts, {
      Result: (each) =>
        link({ reason: reasonOf(each), node: "" }, [swatch(shown.colorOf(each)), reasonOf(each)]),
      Nodes: (each) => each.nodes.length,
      Details: (each) => each.sentence,
    }),
    h(
      "div",
      { class: "toolbar" },
      groupingSelect(),
      view.reason && link({ reason: "" }, "Show all nodes"),
    ),
    heatmap(shown, false),
  );
  const text = selected ? selected.sentence || reasonOf(selected) : "it is not among these nodes.";
  const answer = view.node && panel("Node", h("p", null, nodeLink(view.node), `: ${text}`));
  return h("div", null, map, cellAnswer(answer));
}
