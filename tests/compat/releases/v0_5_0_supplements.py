"""The supplements of 0.5.0. `freezing/anonymized_0_5_0.py` describes their snapshots."""

import json
from functools import partial

from tests.compat.checks.inject_effects import effects_on_charts, effects_on_outputs
from tests.compat.checks.printed_objects import printed_objects
from tests.compat.checks.reports import new_nodes
from tests.compat.checks.why_answers import cause_keys
from tests.compat.checks.zonal_prices import zonal_prices
from tests.compat.freezing.builders import aged, ready_node
from tests.compat.freezing.writers_0_5_0 import FIXTURES, GANG_MARK, GANG_SCHEDULER
from tests.compat.harness.clock import until
from tests.compat.harness.etcd import stored_etcd
from tests.compat.harness.files import read_json
from tests.compat.harness.loopback import serving
from tests.compat.harness.objects import GPU, bound_pod, name_of, pending_pod
from tests.compat.harness.release import job
from tests.compat.harness.sidecars import round_of, run_etcd_member
from tests.compat.harness.stored_clusters import stored_check, without_fields
from tests.compat.releases import v0_4_0

INJECT = "replicas inject -f inputs/chat.yaml --image sidecar:1 --server vllm"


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


def etcd_victims(workspace, *omitted):
    """`chat-1` restarts. The lock of `chat-0` stays, so no member writes a new status."""
    with (
        stored_etcd(workspace, FIXTURES, *omitted) as etcd,
        run_etcd_member(workspace, FIXTURES, etcd, 1) as member,
    ):
        has_read = until(lambda: round_of(member))
        victims = round_of(member).get("victims", []) if has_read else None
    return {stored_check("the victims in etcd", omitted): victims}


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


def work_seconds(workspace):
    """Two training pods run for the whole day, because the service's peak fits beside them."""
    case = "gang simulate inputs/ample-room.yaml --days 1 --job-time 0s --pull-time 0s"
    _, report = workspace.report(*case.split(), cwd=FIXTURES)
    runs = report["workloads"]["training"]
    return {"json: workSeconds of an undisturbed job": runs["preferred"]["workSeconds"]}


def unmeasured_nodes(workspace):
    """Prometheus has samples of the node `n`, and none of its copy `silent`."""
    node, pod = read_json(v0_4_0.FIXTURES / "inputs/labelled.json")["items"]
    text = json.dumps([node, pod]).replace('"n"', '"silent"').replace("runs", "unseen")
    flags = ["-f", workspace.list_file(json.loads(text))]
    flags += ["--prometheus-token-file", workspace.token_file]
    flags += ["--prometheus-headers-file", "inputs/headers.txt"]
    with serving(v0_4_0.respond_as_prometheus) as url:
        _, report = workspace.report(
            *v0_4_0.measured_case(url).split(), *flags, cwd=v0_4_0.FIXTURES
        )
    return {"json: measured.unmeasuredNodes": report["measured"]["unmeasuredNodes"]}


def demos(workspace):
    """`return` and `replicas`, and so the whole tour, simulate for too long."""
    names = ["scale-up", "reports", "eks-gpu", "warm-group", "card-memory", "cold-zero"]
    names += ["device-claims", "gang", "namespace-quota", "npu-modules"]
    seen = {}
    for name, done in workspace.batch({name: ["demo", name] for name in names}).items():
        seen[f"cli: demo {name} runs"] = {"exit": done.returncode, "hasOutput": bool(done.stdout)}
    return seen


SUPPLEMENTS = {
    "objects": [
        job(
            printed_objects,
            FIXTURES,
            INJECT,
            f"{INJECT} --config configs/inject.yaml",
            f"{INJECT} --config configs/inject.yaml --metrics-api keda",
            "replicas manifest --config ../0.4.0/configs/chat.yaml -n game --metrics-api keda",
        )
    ],
    "inject": [
        # 0.6.0 holds these three.
        job(effects_on_charts, "names default", "annotates default", "bucket"),
        job(effects_on_outputs, FIXTURES),
    ],
    "prices": [job(zonal_prices, FIXTURES, "stored/prices-by-group.csv")],
    "stored": [
        job(etcd_victims),
        job(etcd_victims, "victims"),
        job(anonymized_fields),
        job(scheduler_taint),
    ],
    "values": [
        job(cause_keys, "queued", "waits_for_room", "never_fits", "device_container_crashes"),
        job(work_seconds),
        job(unmeasured_nodes),
    ],
    "demos": [job(demos)],
}
