"""Policies observe the cluster's pods before the first decision."""

import json
from typing import Any

import pytest

from springtide.engine.placement.policy import PolicyTable
from springtide.policies.fragmentation import NAME, FragmentationPolicy
from springtide.state.assemble import assemble
from springtide.state.cluster_state import seed_policies
from springtide.state.registry import POLICIES, PlacementPolicies, build_families
from springtide.wire.documents import decode
from springtide.wire.source import InputSource

PODS = 64
NAMED = {"hami.io/gpu-scheduler-policy": f"mutex,{NAME}"}


def waiting(number: int, notes: dict[str, str]) -> dict[str, Any]:
    limits = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "1000"}
    container = {"name": "main", "resources": {"limits": limits, "requests": limits}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"p{number}", "uid": f"{number}", "annotations": notes},
        "spec": {"containers": [container]},
        "status": {"phase": "Pending"},
    }


@pytest.mark.parametrize(
    ("policies", "notes", "versions"),
    [
        (PlacementPolicies(), {}, 0),
        (PlacementPolicies(node=NAME), {}, 1),
        (PlacementPolicies(device=NAME), {}, 1),
        (PlacementPolicies(), NAMED, 1),
    ],
)
def test_pods_are_counted_if_anybody_asks_for_a_policy_that_counts(
    policies: PlacementPolicies, notes: dict[str, str], versions: int
) -> None:
    kinds = build_families(None, policies)
    pods = {"apiVersion": "v1", "kind": "List", "items": [waiting(n, notes) for n in range(PODS)]}
    picture = assemble(decode([InputSource("pods.json", json.dumps(pods).encode())]), kinds)
    policy = FragmentationPolicy(kinds)

    seed_policies(PolicyTable({NAME: policy}), picture, kinds, policies)

    assert policy.version == versions
    assert NAME in POLICIES
