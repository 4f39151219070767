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
POLICY_ANNOTATION = {"hami.io/gpu-scheduler-policy": f"mutex,{NAME}"}


def pending_pod(number: int, annotations: dict[str, str]) -> dict[str, Any]:
    limits = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "1000"}
    container = {"name": "main", "resources": {"limits": limits, "requests": limits}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"p{number}", "uid": f"{number}", "annotations": annotations},
        "spec": {"containers": [container]},
        "status": {"phase": "Pending"},
    }


@pytest.mark.parametrize(
    ("policies", "annotations", "versions"),
    [
        (PlacementPolicies(), {}, 0),
        (PlacementPolicies(node=NAME), {}, 1),
        (PlacementPolicies(device=NAME), {}, 1),
        (PlacementPolicies(), POLICY_ANNOTATION, 1),
    ],
)
def test_policy_is_seeded_only_if_a_default_or_a_pod_selects_it(
    policies: PlacementPolicies, annotations: dict[str, str], versions: int
) -> None:
    families = build_families(None, policies)
    pods = {
        "apiVersion": "v1",
        "kind": "List",
        "items": [pending_pod(n, annotations) for n in range(PODS)],
    }
    snapshot = assemble(decode([InputSource("pods.json", json.dumps(pods).encode())]), families)
    policy = FragmentationPolicy(families)

    seed_policies(PolicyTable({NAME: policy}), snapshot, families, policies)

    assert policy.version == versions
    assert NAME in POLICIES
