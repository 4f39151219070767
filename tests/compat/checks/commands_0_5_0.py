"""What commands make of the stored data of 0.5.0, which `freezing/anonymized_0_5_0.py` describes."""

import json
from functools import partial

from tests.compat.checks.reports import new_nodes
from tests.compat.freezing.builders import aged, ready_node
from tests.compat.freezing.writers_0_5_0 import FIXTURES, GANG_MARK, GANG_SCHEDULER
from tests.compat.harness.files import read_json
from tests.compat.harness.objects import GPU, bound_pod, name_of, pending_pod
from tests.compat.harness.stored_clusters import without_fields


def anonymized(name):
    return read_json(FIXTURES / f"stored/{name}.anonymised.json.gz")["items"]


def anonymized_fields(workspace):
    """Each report runs on a snapshot, and on a control in which one field is missing."""
    commands, readers = {}, {}

    def add(subject, items, control, command, read):
        check = f"stored: {subject} in an anonymized snapshot"
        readers[check] = read
        for variant, objects in (("with", items), ("without", control)):
            commands[check, variant] = [*command.split(), "-f", workspace.list_file(objects)]

    for name, field, command, read in (
        ("gang-mark", GANG_MARK, "plan", partial(count_of, "fitting")),
        ("preempt", "preempt", "gang plan", partial(count_of, "evictions")),
        ("reclaim", "reclaim", "gang plan", partial(count_of, "evictions")),
        ("helm", "helm.sh/hook", "why", verdicts),
        ("argo-cd", "argocd.argoproj.io/hook", "why", verdicts),
    ):
        items = anonymized(name)
        add(field, items, without_fields(items, field), command, read)

    # The hold would have expired by now.
    items = aged(anonymized("held-node"), 0)
    control = json.loads(json.dumps(items).replace("evicted for ", ""))
    add("the prefix of an evicted pod's message", items, control, "gang plan", placed_ranks)

    items = anonymized("operators")
    for kind, field in (
        ("RayJob", "jobStatus"),
        ("RayService", "applicationStatuses"),
        ("InferenceService", "modelStatus"),
    ):
        (workload,) = (item for item in items if item["kind"] == kind)
        command = f"why -n {workload['metadata']['namespace']} {kind}/{name_of(workload)}"
        add(f"{kind}'s {field}", items, without_fields(items, field), command, has_failure)

    seen = {check: {} for check in readers}
    for (check, variant), (_, report) in workspace.reports(commands).items():
        seen[check][variant] = readers[check](report)
    return seen


def count_of(field, report):
    return {field: len(report[field])}


def verdicts(report):
    return sorted(answer["verdict"] for answer in report["jobs"])


def placed_ranks(report):
    return {"ranks": sum(len(each["ranks"]) for each in report["jobs"])}


def has_failure(report):
    return {"hasFailure": bool(report["jobs"][0].get("failure"))}


def scheduler_taint(workspace):
    """The taint is on a full node of a group that may grow, and so on its new nodes too.

    Only under our key is its value the name of a scheduler.
    """
    group = {"name": "gpu", "maxSize": 2, "nodeSelector": {"matchLabels": {"pool": "gpu"}}}
    groups = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}
    keys = ("springtide.io/scheduler", "example.com/scheduler")
    commands = {}
    for key in keys:
        taint = {"key": key, "value": GANG_SCHEDULER, "effect": "NoSchedule"}
        node = ready_node("n", {GPU: "2"}, {"pool": "gpu"})
        node["spec"]["taints"] = [taint]
        full = [node, groups, bound_pod("holder", {GPU: "2"}, "n", tolerations=[taint])]
        other = pending_pod("other", {GPU: "2"})
        own = pending_pod("own", {GPU: "2"}, tolerations=[taint], schedulerName=GANG_SCHEDULER)
        commands[key, "own"] = ["plan", workspace.list_file([*full, own])]
        commands[key, "other"] = ["plan", workspace.list_file([*full, other])]
        commands[key, "advice"] = ["why", "-f", workspace.list_file([node, other])]
    reports = {case: report for case, (_, report) in workspace.reports(commands).items()}
    seen = {}
    for key in keys:
        seen[f"stored: the taint {key}"] = {
            "newNodesIfTolerated": new_nodes(reports[key, "own"]),
            "newNodesOtherwise": new_nodes(reports[key, "other"]),
            "advisesSchedulerName": "schedulerName" in json.dumps(reports[key, "advice"]),
        }
    return seen
