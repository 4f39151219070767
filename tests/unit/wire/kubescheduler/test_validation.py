"""Validation cases that the recordings do not cover."""

import json
from typing import Any

import pytest

from springtide.wire.kubescheduler import CONSTRUCTION_VALIDATORS, from_json, validate_configuration

HEADER = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}


def errors_of(**fields: Any) -> list[str]:
    configuration = from_json(json.dumps({**HEADER, **fields}).encode())
    return [error.text for error in validate_configuration(configuration)]


def argument_errors(name: str, **args: Any) -> list[str]:
    config = {"name": name, "args": args}
    return errors_of(profiles=[{"schedulerName": "a", "pluginConfig": [config]}])


def fit_error(**args: Any) -> str | None:
    config = {"name": "NodeResourcesFit", "args": args}
    profile = {"schedulerName": "a", "pluginConfig": [config]}
    configuration = from_json(json.dumps({**HEADER, "profiles": [profile]}).encode())
    fit_args = configuration.profiles[0].arguments("NodeResourcesFit")
    return CONSTRUCTION_VALIDATORS["NodeResourcesFit"](fit_args)


def test_both_limits_of_preemption_cannot_be_zero() -> None:
    prefix = "profiles[0].pluginConfig[0].args.minCandidateNodes"

    errors = argument_errors(
        "DefaultPreemption", minCandidateNodesPercentage=0, minCandidateNodesAbsolute=0
    )

    assert errors == [
        f"{prefix}Percentage: Invalid value: 0: cannot be zero at the same time as minCandidateNodesAbsolute",
        f"{prefix}Absolute: Invalid value: 0: cannot be zero at the same time as minCandidateNodesPercentage",
    ]


def test_removed_plugin_is_rejected_at_an_extension_point_and_in_plugin_config() -> None:
    profile = {
        "schedulerName": "a",
        "plugins": {"filter": {"enabled": [{"name": "EBSLimits"}]}},
        "pluginConfig": [{"name": "CinderLimits"}],
    }
    reason = (
        'was invalid in version "v1" (KubeSchedulerConfiguration is version '
        '"kubescheduler.config.k8s.io/v1")'
    )

    assert errors_of(profiles=[profile]) == [
        f'profiles[0].plugins.filter.enabled[0]: Invalid value: "EBSLimits": {reason}',
        f'profiles[0].pluginConfig[0]: Invalid value: "CinderLimits": {reason}',
    ]


def test_queue_sort_must_be_the_same_for_all_profiles() -> None:
    plugins = {"queueSort": {"enabled": [{"name": "PrioritySort", "weight": 2}]}}

    errors = errors_of(
        profiles=[{"schedulerName": "a"}, {"schedulerName": "b", "plugins": plugins}]
    )

    assert errors == [
        (
            'profiles[1].plugins.queueSort: Invalid value: {"Enabled":[{"Name":"PrioritySort","Weight":2}]'
            ',"Disabled":null}: must be the same for all profiles'
        )
    ]


def test_one_resource_is_managed_once() -> None:
    managed = {"urlPrefix": "x", "managedResources": [{"name": "example.com/a"}]}

    assert errors_of(extenders=[managed, managed]) == [
        (
            'extenders[1].managedResources[0].name: Invalid value: "example.com/a": '
            "duplicate extender managed resource name"
        )
    ]


@pytest.mark.parametrize(
    ("args", "text"),
    [
        (
            {"ignoredResourceGroups": ["a/b"]},
            "ignoredResourceGroups[0]: Invalid value: \"a/b\": resource group name can't contain '/'",
        ),
        (
            {
                "scoringStrategy": {
                    "type": "MostAllocated",
                    "resources": [{"name": "cpu", "weight": 101}],
                }
            },
            (
                "scoringStrategy.resources[0].weight: Invalid value: 101: resource weight of cpu not in valid"
                " range (0, 100]"
            ),
        ),
        ({}, None),
    ],
)
def test_node_resources_fit_arguments_are_validated_at_construction(
    args: dict[str, Any], text: str | None
) -> None:
    assert argument_errors("NodeResourcesFit", **args) == []
    assert fit_error(**args) == text
