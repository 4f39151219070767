"""What keeps a node for a limited time does so until just before its limit, and no longer."""

import pytest

from springtide.base.timestamps import parse_timestamp
from springtide.edge.machine import MachineWallClock
from tests.support.builders.gpu_clusters import hami_node, node_groups
from tests.support.builders.scale_down import report_of, running_pod
from tests.support.builders.statuses import NOON, at


def with_pod(**fields):
    return [hami_node("a-1", 1), running_pod(**fields)]


def system_pod(since):
    return with_pod(meta={"namespace": "kube-system", "creationTimestamp": since})


def terminating(since, **spec):
    return with_pod(owner="", meta={"deletionTimestamp": since}, **spec)


def undisruptable(since):
    node, pod = with_pod(meta={"annotations": {"karpenter.sh/do-not-disrupt": "10m"}})
    return [node, pod | {"status": {"phase": "Running", "startTime": since}}]


def being_deleted(since):
    taint = {"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}
    taint["value"] = str(int(parse_timestamp(since)))
    return [hami_node("a-1", 1) | {"spec": {"taints": [taint]}}]


LIMITS = {
    "system pod": (3600, system_pod, "UnmovableKubeSystemPod"),
    "default grace period": (60, terminating, "NotReplicated"),
    "own grace period": (
        330,
        lambda since: terminating(since, terminationGracePeriodSeconds=300),
        "NotReplicated",
    ),
    "do not disrupt": (600, undisruptable, "NotSafeToEvictAnnotation"),
    "deletion taint": (300, being_deleted, "CurrentlyBeingDeleted"),
}


@pytest.mark.parametrize(("seconds", "build", "reason"), LIMITS.values(), ids=LIMITS)
def test_a_node_is_kept_until_the_limit(monkeypatch, seconds, build, reason):
    monkeypatch.setattr(MachineWallClock, "unix_s", lambda _: parse_timestamp(NOON))
    others = [node_groups(a={}), hami_node("a-2", 1), running_pod("bare", "a-2", owner="")]

    for age_s, expected in ((seconds - 1, reason), (seconds + 1, None)):
        kept = report_of("consolidate", [*others, *build(at(-age_s / 60))])["kept"]

        assert {node["name"]: node["reason"] for node in kept}.get("a-1") == expected
