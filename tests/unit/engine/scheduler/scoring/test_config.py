"""Scoring configuration of a profile."""

import json
from typing import Any

from springtide.engine.scheduler.profiles import build_scheduler
from springtide.engine.scheduler.scoring.config import WEIGHTS, ScoringConfig
from springtide.model.plugin_arguments import ResourceSpec, ShapePoint
from springtide.model.pod_affinity import SpreadConstraint
from springtide.model.preferences import PreferredNodes
from springtide.wire.kubescheduler import CONSTRUCTION_VALIDATORS, from_json
from tests.support.builders.records import term

HEADER = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}


def configured(**profile: Any) -> ScoringConfig:
    document = {**HEADER, "profiles": [{"schedulerName": "a", **profile}]}
    decoded = from_json(json.dumps(document).encode())
    (only,) = build_scheduler(decoded, CONSTRUCTION_VALIDATORS).profiles
    return only.scoring


def with_args(name: str, **args: Any) -> ScoringConfig:
    return configured(pluginConfig=[{"name": name, "args": args}])


def test_empty_profile_has_the_default_scoring() -> None:
    config = configured()

    assert dict(config.weights) == dict(WEIGHTS)
    assert set(config.pre_score or ()) < dict(WEIGHTS).keys()
    assert ScoringConfig(weights=config.weights, pre_score=config.pre_score) == config


def test_weights_are_those_of_the_profile() -> None:
    plugins = {
        "score": {"disabled": [{"name": "*"}], "enabled": [{"name": "ImageLocality", "weight": 7}]}
    }

    assert configured(plugins=plugins).weights == (("ImageLocality", 7),)


def test_strategy_and_balance_are_read() -> None:
    fit = with_args(
        "NodeResourcesFit",
        scoringStrategy={"type": "MostAllocated", "resources": [{"name": "cpu", "weight": 3}]},
    )
    balanced = with_args(
        "NodeResourcesBalancedAllocation", resources=[{"name": "example.com/gpu", "weight": 1}]
    )

    assert fit.strategy.type == "MostAllocated"
    assert fit.strategy.resources == (ResourceSpec("cpu", 3),)
    assert balanced.balanced == (ResourceSpec("example.com/gpu", 1),)


def test_added_preferences_are_read() -> None:
    expression = {"key": "zone", "operator": "In", "values": ["a"]}
    preferred = [{"weight": 5, "preference": {"matchExpressions": [expression]}}]

    config = with_args(
        "NodeAffinity",
        addedAffinity={"preferredDuringSchedulingIgnoredDuringExecution": preferred},
    )

    assert config.preferred_nodes == (PreferredNodes(5, term("zone", "In", "a")),)


def test_default_constraints_replace_those_of_kubernetes() -> None:
    constraints = [
        {"maxSkew": 2, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"},
        {"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"},
    ]

    config = with_args("PodTopologySpread", defaultingType="List", defaultConstraints=constraints)

    assert config.default_spread == (
        SpreadConstraint(max_skew=2, topology_key="zone", is_hard=False),
        SpreadConstraint(max_skew=1, topology_key="rack"),
    )
    assert not config.is_system_spread


def test_affinity_and_volumes_are_read() -> None:
    affinity = with_args(
        "InterPodAffinity", hardPodAffinityWeight=0, ignorePreferredTermsOfExistingPods=True
    )
    volumes = with_args("VolumeBinding", shape=[{"utilization": 0, "score": 0}])

    assert affinity.required_affinity_weight == 0
    assert affinity.ignores_existing_preferences
    assert volumes.storage_shape == (ShapePoint(0, 0),)
