"""ResourceQuotas as model records."""

from typing import Any

from springtide.model.quotas import NamespaceQuota
from tests.support.builders.decoded import read
from tests.support.builders.records import resources


def quota(name: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": name, "namespace": "team"} if name else {},
        "spec": {"hard": {}},
    }


def test_limits_of_extended_resources_are_read_as_they_are_written() -> None:
    hard = {
        "limits.nvidia.com/gpumem": "16Gi",
        "limits.nvidia.com/gpucores": 400,
        "requests.nvidia.com/gpu": "4",
        "limits.cpu": "10",
        "pods": "5",
    }
    status = {"hard": {"limits.nvidia.com/gpumem": "1"}, "used": {}}

    decoded = read({**quota("gpus"), "spec": {"hard": hard}, "status": status})

    limits = resources({"nvidia.com/gpucores": 400, "nvidia.com/gpumem": "16Gi"})
    rest = resources({"requests.nvidia.com/gpu": "4", "limits.cpu": "10", "pods": "5"})
    assert decoded.quotas == (
        NamespaceQuota(namespace="team", name="gpus", limits=limits, hard=rest),
    )
    assert (decoded.counts, decoded.problems) == ({"ResourceQuota": 1}, ())


def test_quota_without_hard_limits_has_no_limits() -> None:
    bare = quota("bare")
    del bare["spec"]

    assert [item.limits for item in read(bare, quota("none")).quotas] == [(), ()]


def test_malformed_quota_is_skipped_and_the_rest_are_decoded() -> None:
    malformed = {**quota("odd"), "spec": {"hard": {"limits.nvidia.com/gpumem": "many"}}}

    decoded = read(quota(""), malformed, quota("gpus"), quota("gpus"))

    assert [item.name for item in decoded.quotas] == ["gpus"]
    assert [(problem.object, problem.field) for problem in decoded.problems] == [
        ("ResourceQuota at items[0]", "metadata.name"),
        ("ResourceQuota/team/odd", 'spec.hard["limits.nvidia.com/gpumem"]'),
        ("ResourceQuota/team/gpus", ""),
    ]
