"""Scheduler profile construction and start-up errors."""

import gzip
import json
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any

import pytest

from springtide.engine.scheduler.framework.framework import NEEDS_PRE_FILTER, Framework
from springtide.engine.scheduler.profiles import (
    ConfiguredScheduler,
    EffectiveProfile,
    SchedulerSetupError,
    build_scheduler,
)
from springtide.model.plugin_arguments import DefaultPreemptionArgs
from springtide.model.pod import Container, HostPort, PodSpec
from springtide.model.pod_affinity import SpreadConstraint
from springtide.model.scheduler_config import Extender, ExtenderTLSConfig, SchedulerConfiguration
from springtide.wire.kubescheduler import CONSTRUCTION_VALIDATORS, from_json
from tests.support.builders.manifests import fit
from tests.support.harness.filter_plugins import container, filter_nodes, large_node, pod

FOLDER = Path(__file__).parents[3] / "recorded" / "kube"
HEADER = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
STRIDE = 3


def scheduler_with(**fields: Any) -> ConfiguredScheduler:
    config = from_json(json.dumps({**HEADER, **fields}).encode())
    return build_scheduler(config, CONSTRUCTION_VALIDATORS)


def profile(**fields: Any) -> EffectiveProfile:
    (only,) = scheduler_with(profiles=[{"schedulerName": "a", **fields}]).profiles
    return only


def tls_error(missing: tuple[str, ...] = (), **tls: Any) -> str:
    extender = Extender(tls_config=ExtenderTLSConfig(**tls))
    with pytest.raises(SchedulerSetupError) as caught:
        build_scheduler(
            SchedulerConfiguration(extenders=(extender,)),
            CONSTRUCTION_VALIDATORS,
            missing_files=missing,
        )
    return caught.value.text.removeprefix("couldn't build extenders: ")


def managing(*names: str) -> list[dict[str, Any]]:
    managed = [{"name": name, "ignoredByScheduler": True} for name in names]
    return [{"urlPrefix": "x", "managedResources": managed}]


def recorded_profiles() -> Iterator[Any]:
    for path in sorted(FOLDER.glob("filters-*.jsonl.gz")):
        with gzip.open(path, "rt", encoding="utf-8") as lines:
            matching = (line for line in lines if '"filter_order"' in line)
            yield from map(json.loads, islice(matching, 0, None, STRIDE))


@pytest.mark.exhaustive
def test_filters_and_weights_of_recorded_profiles_are_as_recorded() -> None:
    mismatches = {
        case["id"]: only.plugins
        for case in recorded_profiles()
        for only in build_scheduler(
            from_json(json.dumps(case["config"]).encode()), CONSTRUCTION_VALIDATORS
        ).profiles
        if list(only.plugins.points["filter"]) != case["expect"]["filter_order"]
        or dict(only.plugins.weights) != case["expect"].get("score_weights", {})
    }

    assert mismatches == {}


# Profile plugins


def test_a_profile_ignores_its_resources_and_groups() -> None:
    effective = profile(pluginConfig=fit(ignoredResources=["a.b/c"], ignoredResourceGroups=["d.e"]))

    framework = Framework(effective.framework)

    assert [framework.checks_resource(name) for name in ("a.b/c", "d.e/f", "g.h/i")] == [
        False,
        False,
        True,
    ]


def test_what_extenders_manage_replaces_what_a_profile_ignores() -> None:
    profiles = [
        {"schedulerName": "a", "pluginConfig": fit(ignoredResources=["a.b/c", "a.b/d"])},
        {"schedulerName": "b"},
    ]

    scheduler = scheduler_with(profiles=profiles, extenders=managing("a.b/d", "a.b/e"))

    assert [sorted(effective.framework.ignored_resources) for effective in scheduler.profiles] == [
        ["a.b/d", "a.b/e"],
        ["a.b/d", "a.b/e"],
    ]
    assert [effective.replaced for effective in scheduler.profiles] == [("a.b/c",), ()]


def test_filters_run_in_profile_order() -> None:
    plugins = {"filter": {"enabled": [{"name": "NodePorts"}]}}
    spec = PodSpec(containers=(container({"cpu": "1Ti"}),), node_selector=(("a", "b"),))

    effective = profile(plugins=plugins)
    by_default = filter_nodes(pod(spec), [large_node()])

    assert Framework(effective.framework).plugins[0].name == "NodePorts"
    assert filter_nodes(pod(spec), [large_node()], config=effective.framework) == by_default


def test_disabled_plugin_rejects_nothing() -> None:
    large = PodSpec(containers=(container({"cpu": "1Ti"}),))
    without = profile(plugins={"multiPoint": {"disabled": [{"name": "NodeResourcesFit"}]}})

    (rejection,) = filter_nodes(pod(large), [large_node()])
    (accepted,) = filter_nodes(pod(large), [large_node()], config=without.framework)

    assert rejection is not None
    assert accepted is None
    assert not Framework(without.framework).checks_resource("cpu")


def test_node_affinity_still_filters_without_its_pre_filter() -> None:
    plugins = {"preFilter": {"disabled": [{"name": "NodeAffinity"}]}}
    chosen = PodSpec(node_selector=(("a", "b"),))

    rejections = filter_nodes(
        pod(chosen),
        [large_node(), large_node("b", {"a": "b"})],
        config=profile(plugins=plugins).framework,
    )

    assert [rejection and rejection.rule for rejection in rejections] == ["NodeAffinity", None]


@pytest.mark.parametrize("name", ["VolumeZone", "NodeVolumeLimits", "NodeDeclaredFeatures"])
def test_plugins_without_pre_filter_pass_unrelated_pods(name: str) -> None:
    config = profile(plugins={"preFilter": {"disabled": [{"name": name}]}}).framework

    assert filter_nodes(pod(), [large_node()], config=config) == [None]


@pytest.mark.parametrize("name", sorted(NEEDS_PRE_FILTER))
def test_plugins_that_need_pre_filter_fail_without_it(name: str) -> None:
    config = profile(plugins={"preFilter": {"disabled": [{"name": name}]}}).framework

    (rejection,) = filter_nodes(pod(), [large_node()], config=config)

    assert rejection is not None
    assert f'reading "PreFilter{name}" from cycleState: not found' in rejection.text


def test_fully_disabled_plugin_needs_no_pre_filter() -> None:
    point = {"disabled": [{"name": "NodePorts"}]}
    config = profile(plugins={"preFilter": point, "filter": point}).framework
    spec = PodSpec(containers=(Container(name="c", host_ports=(HostPort(port=80),)),))

    assert filter_nodes(pod(spec), [large_node()], config=config) == [None]


# What keeps a scheduler from starting


def test_extenders_that_may_fail_are_called_last() -> None:
    extenders = [
        {"urlPrefix": "a", "ignorable": True},
        {"urlPrefix": "b"},
        {"urlPrefix": "c", "ignorable": True},
        {"urlPrefix": "d"},
    ]

    assert [
        extender.url_prefix for extender in scheduler_with(extenders=extenders).extenders
    ] == list("bdac")


@pytest.mark.parametrize(
    ("fields", "text", "path"),
    [
        (
            {"plugins": {"filter": {"enabled": [{"name": "Mine"}]}}},
            (
                "initializing profiles: creating profile for scheduler name a: "
                'FilterPlugin "Mine" does not exist'
            ),
            ("profiles", 0, "plugins", "filter", "enabled", 0),
        ),
        (
            {"pluginConfig": fit(scoringStrategy={"type": "Foo"})},
            (
                "initializing profiles: creating profile for scheduler name a: initializing plugin "
                '"NodeResourcesFit": scoringStrategy.type: Unsupported value: "Foo": supported values: '
                '"LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"'
            ),
            ("profiles", 0, "pluginConfig"),
        ),
    ],
)
def test_invalid_profile_is_reported_with_its_path(
    fields: dict[str, Any], text: str, path: tuple[str | int, ...]
) -> None:
    with pytest.raises(SchedulerSetupError) as caught:
        profile(**fields)

    assert (caught.value.text, caught.value.path) == (text, path)


def test_extenders_cannot_ignore_resources_without_node_resources_fit() -> None:
    without = {"multiPoint": {"disabled": [{"name": "NodeResourcesFit"}]}}

    with pytest.raises(
        SchedulerSetupError, match="can't find NodeResourcesFitArgs in plugin config"
    ):
        scheduler_with(
            profiles=[{"schedulerName": "a", "plugins": without}], extenders=managing("a.b/c")
        )


def test_invalid_extender_tls_config_is_rejected() -> None:
    both = "specifying a root certificates file with the insecure flag is not allowed"

    assert tls_error(insecure=True, ca_file="/ca") == both
    assert tls_error(("/ca",), ca_file="/ca") == "open /ca: no such file or directory"
    assert tls_error(("/key",), cert_file="/cert", key_file="/key").startswith("open /key: ")
    assert tls_error(ca_data=b"foo").endswith("unable to parse bytes as PEM block")
    assert tls_error(cert_data=b"foo", key_file="/key").endswith("PEM data in certificate input")
    assert tls_error(cert_file="/cert", key_data=b"foo").endswith("PEM data in key input")


def test_post_filters_and_preemption_args_follow_the_profile() -> None:
    plain = profile()
    args = {"minCandidateNodesPercentage": 1, "minCandidateNodesAbsolute": 2}
    few = profile(pluginConfig=[{"name": "DefaultPreemption", "args": args}])
    off = {"postFilter": {"disabled": [{"name": "DefaultPreemption"}]}}
    without = profile(plugins=off)

    assert plain.framework.preemption == DefaultPreemptionArgs(10, 100)
    assert plain.framework.post_filters == ("DynamicResources", "DefaultPreemption")
    assert few.framework.preemption == DefaultPreemptionArgs(1, 2)
    assert without.framework.post_filters == ("DynamicResources",)


def test_default_constraints_get_defaults_for_omitted_fields() -> None:
    args = {
        "defaultingType": "List",
        "defaultConstraints": [
            {"maxSkew": 2, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"},
            {
                "maxSkew": 1,
                "topologyKey": "host",
                "whenUnsatisfiable": "ScheduleAnyway",
                "nodeAffinityPolicy": "Ignore",
                "nodeTaintsPolicy": "Honor",
            },
        ],
    }

    effective = profile(pluginConfig=[{"name": "PodTopologySpread", "args": args}])

    assert effective.framework.default_spread == (
        SpreadConstraint(max_skew=2, topology_key="zone"),
        SpreadConstraint(
            max_skew=1,
            topology_key="host",
            is_hard=False,
            honors_affinity=False,
            honors_taints=True,
        ),
    )


def test_the_built_in_default_constraints_exclude_no_node() -> None:
    assert not any(constraint.is_hard for constraint in profile().framework.default_spread)
