// The Waiting view: the jobs that have unscheduled pods, and the report of `springtide why`.

import { h } from "preact";
import { data } from "ui/data.js";
import { groupingSelect, heatmap } from "ui/heatmap.js";
import { memoize, view } from "ui/state.js";
import {
  abbreviate,
  badge,
  bar,
  details,
  emptyView,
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
  "Held up": "error",
  Never: "error",
  WaitsForNodes: "warning",
  WaitsForQuota: "warning",
  WaitsForPods: "info",
  StartsAfterPreemption: "info",
  StartsAfterScaleUp: "info",
  StartsNow: "good",
};
const AGE_UNITS = [
  ["d", 86_400],
  ["h", 3_600],
  ["min", 60],
];

const verdictBadge = (text, verdict) => badge(text, TONES[text] ?? TONES[verdict] ?? "neutral");

export function waitingView() {
  const all = data.waiting;
  if (!all.length) {
    return emptyView(
      data.why?.input.pods === 0 ? "The input has no pods" : "No job is waiting",
      "To see whether a job would start, paste it under Capacity, or add it to the input.",
      "springtide ui cluster.json job.yaml",
    );
  }
  const text = searchText();
  const jobs = all.filter(
    (each) =>
      (!view.cause || each.cause === view.cause) &&
      [each.job, each.queue, ...each.pods].some((name) => name.toLowerCase().includes(text)),
  );
  const selected =
    jobs.find((each) => each.job === view.job || each.pods.includes(view.pod)) ?? jobs[0];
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
    selected && jobDetails(selected),
  ];
}

function jobTable(jobs, selected) {
  const select = (job) => (text) => link({ job, pod: "", reason: "" }, text, job === selected.job);
  const requests = (job) =>
    job.requests.slice(0, 3).map(([count, text]) => h("p", null, `${number(count)} × ${text}`));
  const columns = {
    Job: { value: (each) => each.job, show: ({ job }) => jobName(job, select(job)) },
    "Pods and requests": { show: requests },
    Age: { value: ageS, show: (each) => formatAge(ageS(each)) },
    Verdict: {
      value: (each) => each.cause,
      show: (each) => verdictBadge(each.cause, each.verdict),
    },
    Cause: { value: (each) => each.summary },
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

function ageS({ created }) {
  const nowS = data.status.isLive ? Date.now() / 1000 : data.status.readS;
  return created ? Math.max(0, nowS - Date.parse(created) / 1000) : null;
}

function formatAge(seconds) {
  const [unit, size] = AGE_UNITS.find(([, size]) => seconds >= size) ?? ["s", 1];
  return `${Math.floor(seconds / size)} ${unit}`;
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

function jobDetails(job) {
  const pods = new Set(job.pods);
  const entries = (data.why?.pods ?? [])
    .map((entry) => ({ ...entry, pods: entry.pods.filter((pod) => pods.has(pod)) }))
    .filter((entry) => entry.pods.length);
  const entry = entries.find((each) => each.pods.includes(view.pod)) ?? entries[0];
  const choice = (each) => [
    { pod: each.pods[0], reason: "" },
    abbreviate(each.pods, 1),
    each === entry,
  ];
  return [
    panel(
      "Verdict",
      h("h3", null, jobName(job.job)),
      h("p", { class: "lead" }, job.answer || "Evaluating…"),
      job.evidence.length > 0 && h("p", null, job.evidence.join(" ")),
      adviceList(job.advice),
      job.doubt && muted(["Incomplete: ", withCode(job.doubt)]),
      entries.length > 1 && segments("Pods", entries.slice(0, 8).map(choice)),
      entry && explanation(entry, job),
    ),
    entry?.verdicts.length > 0 && rejections(entry),
  ];
}

function adviceList(advice) {
  const item = ({ text, command }) =>
    h("li", null, withCode(text), command && [" ", h("code", null, command)]);
  return (
    advice.length > 0 &&
    h("div", { class: "callout" }, h("ol", { "aria-label": "What would help" }, advice.map(item)))
  );
}

function explanation(entry, job) {
  const changes = entry.changes.map((each) => each.text);
  return [
    h("h3", null, "One pod on its own ", h("small", null, abbreviate(entry.pods))),
    entry.answer !== job.answer && h("p", null, entry.answer),
    entry.remedy !== job.remedy && entry.remedy && h("p", null, withCode(entry.remedy)),
    changes.length > 0 && muted("Changes that make it fit, in the order to try them:"),
    list("Changes", changes),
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
  return panel(
    "Result by node",
    table("Rejection reasons", verdicts, {
      Result: (each) =>
        link({ reason: reasonOf(each) }, [swatch(shown.colorOf(each)), reasonOf(each)]),
      Nodes: (each) => each.nodes.length,
      Details: (each) => each.sentence,
    }),
    h(
      "div",
      { class: "toolbar" },
      groupingSelect(),
      view.reason && link({ reason: "" }, "Show all nodes"),
      h(
        "span",
        { role: "status" },
        selected && [nodeLink(view.node), `: ${selected.sentence || reasonOf(selected)}`],
      ),
    ),
    heatmap(shown, false),
  );
}
