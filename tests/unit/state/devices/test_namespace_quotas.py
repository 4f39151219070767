"""Namespace quotas block scale-up and appear in remedies."""

import json
from typing import Any

import pytest

from springtide.apps.headroom import HeadroomRequest
from springtide.apps.headroom import run as run_headroom
from springtide.apps.plan.report import PlanReport, QuotaReport
from springtide.apps.plan.run import PlanRequest, run
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run as why
from springtide.engine.explain.changes import ChangeKind
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock

Json = dict[str, Any]
CARDS = [
    {
        "id": f"GPU-{index}",
        "index": index,
        "count": 10,
        "devmem": 24576,
        "devcore": 100,
        "type": "NVIDIA-A10",
        "mode": "hami-core",
        "health": True,
    }
    for index in range(2)
]
MEM, CORES = "nvidia.com/gpumem", "nvidia.com/gpucores"
GROUP: Json = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [{"name": "g", "maxSize": 9, "nodeSelector": {"matchLabels": {"pool": "a"}}}],
}


def node(name: str = "n1", **extra: str) -> Json:
    amounts = {"cpu": "8", "memory": "64Gi", "pods": "110", **extra}
    annotations = {"hami.io/node-nvidia-register": json.dumps(CARDS)}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "annotations": annotations, "labels": {"pool": "a"}},
        "status": {"allocatable": amounts, "capacity": amounts},
    }


def quota(name: str = "gpus", namespace: str = "team", **limits: object) -> Json:
    names = {"mem": MEM, "cores": CORES}
    hard = {f"limits.{names.get(key, key)}": value for key, value in limits.items()}
    metadata = {"name": name, "namespace": namespace}
    return {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": metadata,
        "spec": {"hard": hard},
    }


def pod(name: str, *, namespace: str = "team", cpu: int = 0, **limits: int) -> Json:
    device_limits = {
        f"nvidia.com/{key.replace('_', '-')}": str(value) for key, value in limits.items()
    }
    resources = {
        "limits": device_limits,
        "requests": {**device_limits, **({"cpu": str(cpu)} if cpu else {})},
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "uid": f"uid-{namespace}-{name}"},
        "spec": {"containers": [{"name": "main", "resources": resources}]},
        "status": {"phase": "Pending"},
    }


def manifest(name: str, *, gpumem: int = 0) -> Json:
    obj = pod(name, gpu=1, gpumem=gpumem) if gpumem else pod(name, gpu=1)
    del obj["metadata"]["uid"], obj["status"]
    return obj


def running(name: str, node_name: str, allocation: str) -> Json:
    obj = pod(name, gpu=1)
    annotations = {"hami.io/vgpu-node": node_name, "hami.io/vgpu-devices-allocated": allocation}
    obj["metadata"]["annotations"] = annotations
    obj["spec"]["nodeName"] = node_name
    obj["status"]["phase"] = "Running"
    return obj


def read(*objects: Json) -> DecodedInput:
    group_documents = [obj for obj in objects if obj["kind"] == "NodeGroups"]
    others = [obj for obj in objects if obj["kind"] != "NodeGroups"]
    object_list = {"apiVersion": "v1", "kind": "List", "items": others}
    groups = [InputSource("groups.json", json.dumps(obj).encode()) for obj in group_documents]
    return decode([InputSource("in.json", json.dumps(object_list).encode()), *groups])


def planned(*objects: Json) -> PlanReport:
    return run(read(*objects), PlanRequest(), clock=FixedClock(), rng=FirstRng())


def test_no_scale_up_for_a_pod_blocked_only_by_quota() -> None:
    report = planned(node(), GROUP, quota(mem=10000), pod("p", gpu=1, gpumem=12000))

    (group,), (stuck,) = report.groups, report.stuck
    assert group.size_after == 1
    assert stuck.remedy == (
        "Blocked by the quota of namespace team, not by capacity: the pod needs 12000 "
        "nvidia.com/gpumem, and 0 of 10000 are used. Raise limits.nvidia.com/gpumem to at least "
        "12000, or reduce the pod's request."
    )
    assert report.summary.endswith("It waits for a larger quota in namespace team, not for a node.")
    assert "2/2 ResourceQuotaNotFit" in stuck.message


def test_placements_on_existing_and_new_nodes_count_against_the_quota() -> None:
    pods = [pod(f"p{index}", cpu=6, gpu=1, gpumem=4000) for index in range(5)]

    report = planned(node(), GROUP, quota(mem=13000), *pods)

    (group,), (stuck,) = report.groups, report.stuck
    assert (len(report.fitting), group.size_after - group.size_before) == (1, 2)
    assert stuck.pods == ("team/p3", "team/p4")
    assert stuck.quota == (
        QuotaReport(
            namespace="team", resource=MEM, limit=13000, used=12000, asked=4000, enough=16000
        ),
    )


def test_quota_applies_when_scaling_from_zero() -> None:
    template = {
        "capacity": {"cpu": "8", "memory": "64Gi", "pods": "110"},
        "annotations": node()["metadata"]["annotations"],
    }
    group = {"name": "g", "maxSize": 9, "template": template}
    empty = {**GROUP, "groups": [group]}
    pods = [pod(f"p{index}", cpu=6, gpu=1) for index in range(4)]

    report = planned(empty, quota(mem=50000), *pods)

    assert report.groups[0].size_after == 2
    assert [stuck.pods for stuck in report.stuck] == [("team/p2", "team/p3")]
    assert [usage.enough for usage in report.stuck[0].quota] == [3 * 24576]


def test_quota_applies_only_to_its_namespace() -> None:
    pods = [
        pod(name, namespace=namespace, gpu=1, gpumem=4000)
        for namespace in ("team", "other")
        for name in ("a", "b")
    ]

    report = planned(node(), GROUP, quota(mem=4000), *pods)

    assert {fit.pod for fit in report.fitting} == {"team/a", "other/a", "other/b"}
    assert [stuck.pods for stuck in report.stuck] == [("team/b",)]


def test_pod_that_also_lacks_capacity_gets_no_quota_remedy() -> None:
    report = planned(node(), GROUP, quota(mem=10000), pod("p", gpu=1, gpumem=30000))

    (stuck,) = report.stuck
    assert (stuck.remedy, stuck.quota) == ("", ())
    assert stuck.closest is not None
    assert stuck.closest.reason == "2/2 ResourceQuotaNotFit"
    assert stuck.closest.detail.endswith("namespace team has 10000 of 10000 nvidia.com/gpumem left")


def test_running_pods_count_even_on_unknown_nodes() -> None:
    existing = running("r1", "n1", "GPU-0,NVIDIA,3000,10:;")
    orphan = running("r2", "gone", "GPU-9,NVIDIA,2000,10:;")

    report = planned(node(), quota(mem=6000), existing, orphan, pod("p", gpu=1, gpumem=2000))

    (stuck,) = report.stuck
    assert [usage.used for usage in stuck.quota] == [5000]


def test_a_quota_that_is_overdrawn_is_noted() -> None:
    existing = running("r1", "n1", "GPU-0,NVIDIA,3000,10:;")

    report = planned(node(), quota(mem=2000, cores=10), existing)

    (note,) = report.input.notes
    assert note == (
        "Namespace team uses 3000 nvidia.com/gpumem, more than its quota of 2000, and gets no more "
        "such devices until its usage drops."
    )


def test_manifests_beyond_a_quota_would_be_denied() -> None:
    existing = running("r1", "n1", "GPU-0,NVIDIA,3000,10:;")

    report = planned(
        node(), quota(mem=6000), existing, manifest("big", gpumem=4000), manifest("part")
    )

    (denied,) = report.apart
    assert denied.pod == "team/big"
    assert denied.reason == (
        "would be denied at admission: exceeding resource quota: nvidia.com/gpumem of namespace "
        "team: 4000 requested, 3000 of 6000 used"
    )
    assert [stuck.pods for stuck in report.stuck] == [("team/part",)]


@pytest.mark.parametrize(
    ("limits", "message"),
    [
        ({"mem": "1.5"}, "1500m is not an integer, so the limit has no effect."),
        ({"mem": "16Gi"}, "16Gi is too large to have any effect."),
    ],
)
def test_ineffective_limit_is_reported(limits: Json, message: str) -> None:
    report = planned(node(), quota(**limits), pod("p", gpu=1, gpumem=2000))

    (problem,) = report.problems
    assert (problem.source, problem.object) == ("in.json", "ResourceQuota/team/gpus")
    assert problem.field == 'spec.hard["limits.nvidia.com/gpumem"]'
    assert problem.message.startswith(message)
    assert report.is_satisfied


def test_the_last_of_several_quotas_counts_and_is_named() -> None:
    report = planned(
        node(),
        quota("first", mem=1000, cores=50),
        quota("last", mem=4000, cores=50),
        pod("p", gpu=1, gpumem=2000),
    )

    (problem,) = report.problems
    assert report.is_satisfied
    assert problem.object == "ResourceQuota/team/last"
    assert problem.message.startswith("quota first in this namespace sets a different limit")


def test_unrelated_limits_are_ignored() -> None:
    other = quota()
    other["spec"]["hard"] = {f"limits.{name}": 0 for name in ("nvidia.com/gpu", "x.com/y", "cpu")}

    report = planned(node(), other, pod("p", gpu=1, gpumem=2000))

    assert (report.is_satisfied, report.problems) == (True, ())


def test_gang_blocked_only_by_quota_gets_a_quota_remedy() -> None:
    pods = [pod(f"p{index}", gpu=1, gpumem=4000) for index in range(3)]
    for member in pods:
        member["metadata"]["annotations"] = {
            "springtide.io/gang": "g",
            "springtide.io/gang-min": "3",
        }

    report = planned(node(), GROUP, quota(mem=10000), *pods)

    (gang,) = report.gangs
    assert (gang.is_met, gang.running, report.groups[0].size_after) == (False, 2, 1)
    assert "8000 of 10000 are used" in gang.remedy


def test_why_suggests_the_smallest_quota_and_the_largest_request() -> None:
    existing = running("r1", "n1", "GPU-0,NVIDIA,3000,10:;")
    decoded = read(node(), quota(mem=6000), existing, pod("p", gpu=2, gpumem=2000))

    (explanation,) = why(decoded, WhyRequest(), clock=FixedClock()).pods

    changes = {
        (change.kind, change.subject): (change.before, change.after)
        for change in explanation.changes
    }
    assert changes[ChangeKind.RAISE_QUOTA, f"limits.{MEM}"] == ("6000", "7000")
    assert changes[ChangeKind.ASK_LESS, MEM] == ("2000", "1500")
    assert changes[ChangeKind.ASK_LESS, "nvidia.com/gpu"] == ("2", "1")
    assert explanation.verdicts[0].sentence == (
        "1 of 2 devices would fit, 2 requested; 1 of 2 devices would exceed the quota; namespace "
        "team has 3000 of 6000 nvidia.com/gpumem left; devices used by team/r1"
    )


def test_why_suggests_a_quota_for_new_nodes_too() -> None:
    decoded = read(
        node(),
        GROUP,
        quota(mem=6000, cores=10),
        pod("p", cpu=8, gpu=1, gpumem=8000, gpucores=20),
        running_cpu(),
    )

    (explanation,) = why(decoded, WhyRequest(), clock=FixedClock()).pods

    (raised,) = [change for change in explanation.changes if change.kind == ChangeKind.RAISE_QUOTA]
    assert (raised.before, raised.after) == ("6000 and 10", "8000 and 20")
    assert raised.node == "a new node of g"


def running_cpu() -> Json:
    obj = pod("busy", cpu=4)
    obj["spec"]["nodeName"] = "n1"
    obj["status"]["phase"] = "Running"
    return obj


def test_headroom_is_limited_by_the_quota() -> None:
    decoded = read(
        node(), quota(mem=6000), quota("d", "default", mem=0), pod("p", gpu=1, gpumem=2000)
    )

    report = run_headroom(decoded, HeadroomRequest(), clock=FixedClock())

    from_pods = next(entry for entry in report.asks if entry.source == "Pods")
    ladder = [entry.more for entry in report.asks if entry.source == "Ladder"]
    assert from_pods.more == 3
    assert [limit.reason for limit in from_pods.limits] == ["ResourceQuotaNotFit"]
    assert ladder[0] == 16


def test_ample_quota_does_not_change_headroom() -> None:
    unlimited, ample = (
        run_headroom(
            read(node(), quota(mem=mib), pod("p", gpu=1, gpumem=2000)),
            HeadroomRequest(),
            clock=FixedClock(),
        )
        for mib in (2**31 - 1, 50000)
    )

    assert [entry.more for entry in unlimited.asks] == [entry.more for entry in ample.asks]
