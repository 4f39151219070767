// The Gangs view: running and waiting ranks, and those that `springtide gang plan` places, on the topology.

import { h } from "preact";
import { absentJob, forgetAbsentJob } from "ui/answers.js";
import { allNodes, data, sum } from "ui/data.js";
import { revealed } from "ui/focus.js";
import { cellAnswer, groupingSelect, heatmap, legend } from "ui/heatmap.js";
import { memoize, view } from "ui/state.js";
import {
  abbreviate,
  emptyView,
  figures,
  isFound,
  jobName,
  link,
  list,
  muted,
  nodeLink,
  number,
  panel,
  search,
  searchText,
  swatch,
  table,
  time,
} from "ui/widgets.js";

const LEGEND = {
  blue: "Previous node",
  orange: "Moved",
  sky: "No earlier run known",
  busy: "Other pods",
  idle: "Free",
  unhealthy: "Unhealthy",
  offline: "Not ready or cordoned",
};
const MISSES = {
  Fault: "the rank had a fault there",
  NodeGone: "it left the cluster",
  NodeUnavailable: "it is unavailable",
  NodeBusy: "it is busy",
  ImageGone: "it no longer lists the image",
  Topology: "it does not suit the job's topology",
};

export function gangsView() {
  const all = collectJobs(data.gangs);
  const recent = recentPanel(data.gangs.recent);
  const named = all.find((each) => each.job === view.job);
  if (named) forgetAbsentJob();
  const absent = view.job && !named && absentJob(view.job, "running or waiting gangs");
  if (!all.length) {
    if (absent || recent) return [absent, recent];
    return emptyView(
      "The input has no gangs",
      "Gangs are read from pods and their PodGroups, or from job manifests.",
      !data.status.isLive && "kubectl get nodes,pods,podgroups -A -o json | springtide ui -f -",
    );
  }
  const jobs = all.filter((each) => each.job.includes(withoutKind(searchText())));
  const selected = view.job ? named : jobs[0];
  const item = (each) =>
    link(
      { job: each.job, node: "", device: "" },
      [each.job, " ", h("small", null, jobState(each))],
      each === selected,
    );
  const evictions = data.gangs.plan?.evictions ?? [];
  return h(
    "div",
    { class: "split reversed" },
    h(
      "div",
      { class: "side menu" },
      panel(
        "Gangs",
        search("Job name"),
        list("Jobs", jobs, item),
        !jobs.length && muted("No job matches."),
      ),
    ),
    h(
      "div",
      null,
      selected ? revealed(view.job, ranksPanel(selected)) : absent,
      recent,
      selected && topologyPanel(selected),
      evictions.length > 0 &&
        panel(
          "Planned evictions",
          table("Evictions", evictions, {
            Pod: (each) => each.pod,
            Node: (each) => nodeLink(each.node),
            Why: (each) => each.message,
          }),
        ),
    ),
  );
}

/** The name of a gang has no kind, but the commands print one, as in `job/NAME`. */
const withoutKind = (text) => text.replace(/^\w*(job|set|group|deployment)[/ ]/, "");

function recentPanel({ entries, problems }) {
  if (!entries.length && !problems.length) return null;
  const found = entries.filter((each) =>
    [each.workload, each.evictedFor].some((label) => isFound(label, searchText())),
  );
  const lost = (each) => `${each.isAssumed ? "~" : ""}${number(each.lostDeviceHours)}`;
  return panel(
    "Recent evictions",
    problems.map((text) => h("p", { class: "callout" }, text)),
    table("Evicted workloads", found, {
      Time: (each) => time(Date.parse(each.time) / 1000),
      Evicted: { value: (each) => each.workload, show: (each) => jobName(each.workload) },
      For: { value: (each) => each.evictedFor, show: (each) => jobName(each.evictedFor) },
      Reason: (each) => each.reason,
      Pods: (each) => each.pods,
      Devices: (each) => each.devices,
      "Lost device hours": { value: (each) => each.lostDeviceHours, show: lost },
    }),
    found.length < entries.length && muted(`The search hides ${entries.length - found.length}.`),
    found.some((each) => each.isAssumed) && muted("~ is assumed: the job states no checkpoint."),
  );
}

function jobState({ reason, evictedFor, running, ranks }) {
  if (reason) return reason;
  if (ranks.length > running) return "Can start";
  if (evictedFor) return "Evicted";
  return running ? "Running" : "Waiting";
}

const collectJobs = memoize(({ running, waiting, plan }) => {
  const planned = new Map(plan?.jobs.map((each) => [each.job, each]));
  return Object.entries(running)
    .map(([job, bound]) => {
      const report = planned.get(job) ?? { job, ranks: [] };
      const placed = report.ranks.map((each) => ({ ...each, isPlanned: true }));
      const ranks = [...bound, ...placed].sort((a, b) => a.rank - b.rank);
      const { ranks: unbound = [], evictedFor, message } = waiting[job] ?? {};
      const placedPods = new Set(placed.map((each) => each.pod));
      return {
        pending: sum(unbound, (each) => each.pod !== ""),
        ...report,
        // What the scheduler says has happened. A plan is only what may.
        message: message || (report.message && `Predicted: ${report.message}`),
        evictedFor,
        running: bound.length,
        ranks,
        unplaced: unbound.filter((each) => !placedPods.has(each.pod)),
      };
    })
    .sort((a, b) => b.pending - a.pending || b.unplaced.length - a.unplaced.length);
});

const hasReturned = (rank) => rank.previousNode === rank.node && !rank.miss;

function rankColor(rank) {
  if (!rank.previousNode) return "sky";
  return hasReturned(rank) ? "blue" : "orange";
}

function returnText(rank) {
  if (!rank.previousNode) return "Not known";
  if (hasReturned(rank)) return "Yes";
  return `No, left ${rank.previousNode}${rank.miss ? `: ${MISSES[rank.miss]}` : ""}`;
}

function ranksPanel({ job, policy, message, evictedFor, running, pending, ranks, unplaced }) {
  const known = sum(ranks, (each) => each.previousNode !== "");
  return panel(
    "Ranks",
    h("h3", null, job, " ", h("small", null, policy)),
    evictedFor && !message?.includes(evictedFor) && muted(`Evicted for ${evictedFor}.`),
    message && h("p", { class: "callout" }, message),
    figures({
      Running: number(running),
      Pending: number(pending),
      "Can be placed": pending && number(ranks.length - running),
      "On their previous node": known && `${sum(ranks, hasReturned)} of ${known}`,
    }),
    table("Ranks of the job", ranks, {
      Rank: (each) => each.rank,
      Pod: (each) => each.pod,
      Node: (each) => nodeLink(each.node),
      State: (each) => (each.isPlanned ? "Planned" : "Running"),
      "On previous node": (each) => [swatch(rankColor(each)), returnText(each)],
    }),
    table("Waiting ranks", unplaced, {
      Rank: (each) => each.rank,
      Pod: (each) => each.pod,
      State: (each) => (each.pod ? "Waiting" : "No pod yet"),
      "Previous node": (each) => each.previousNode && nodeLink(each.previousNode),
    }),
    ranks.length > 0 &&
      !known &&
      !data.status.isLive &&
      muted("To see which ranks returned, pass an earlier dump with --previous."),
  );
}

const scene = memoize((nodes, { job, ranks, unplaced }) => {
  const [namespace] = job.split("/");
  const byNode = Map.groupBy(ranks, (each) => each.node);
  const byHome = Map.groupBy(unplaced, (each) => each.previousNode);
  // Without chips, the plan names only the node.
  const holds = (rank, device) =>
    rank.isPlanned
      ? !rank.chips.length || rank.chips.some((chip) => chip.split("-vir")[0] === device.id)
      : device.shares.some((share) => share.pod === `${namespace}/${rank.pod}`);
  return {
    nodes: nodes.filter((node) => node.devices.length || byNode.has(node.name)),
    color: (node, device) => {
      const rank = byNode
        .get(node.name)
        ?.find((each) => !device || (each.rank !== null && holds(each, device)));
      if (rank) return rankColor(rank);
      return device.shares.length ? "busy" : "idle";
    },
    mark: faultMark,
    label: ({ name }) => {
      const numbers = byNode.get(name)?.map((each) => each.rank ?? "–");
      if (numbers) return [h("b", null, `Rank ${abbreviate(numbers, 4)} `), name];
      const absent = byHome.get(name)?.map((each) => each.rank ?? "–");
      return [absent && h("b", null, `Had rank ${abbreviate(absent, 4)} `), name];
    },
  };
});

function topologyPanel(job) {
  const here = job.ranks.filter((each) => each.node === view.node).map((each) => each.pod);
  const status = view.node && [
    nodeLink(view.node),
    `: ${abbreviate(here) || "no pods of this job"}`,
  ];
  return h(
    "div",
    null,
    panel(
      "Topology",
      legend(LEGEND),
      h("div", { class: "toolbar" }, groupingSelect()),
      heatmap(scene(allNodes(), job)),
    ),
    cellAnswer(status && panel("Node", h("p", null, status))),
  );
}

function faultMark(node, device) {
  if (device?.isUnhealthy) return "unhealthy";
  return (device?.allocation === "Unavailable" || node.status === "Cordoned") && "offline";
}
