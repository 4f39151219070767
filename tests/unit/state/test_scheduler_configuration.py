"""Table-driven scheduler configuration cases."""

import json
from typing import Any

import pytest

from springtide.engine.scheduler.profiles import (
    ConfiguredScheduler,
    EffectiveProfile,
    build_scheduler,
)
from springtide.model.plugin_arguments import NodeResourcesFitArgs
from springtide.model.scheduler_config import SchedulerConfiguration
from springtide.wire.documents import decode
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.kubescheduler import CONSTRUCTION_VALIDATORS
from springtide.wire.source import InputSource
from tests.support.builders.manifests import SCHEDULER_HEADER

GPU = "nvidia.com/gpu"
MANAGED = {"urlPrefix": "x", "managedResources": [{"name": GPU, "ignoredByScheduler": True}]}
BINDING = {"urlPrefix": "x", "bindVerb": "bind"}
DEFAULT_FILTERS = (
    "NodeName",
    "NodeUnschedulable",
    "TaintToleration",
    "NodeAffinity",
    "NodePorts",
    "NodeResourcesFit",
    "VolumeRestrictions",
    "NodeVolumeLimits",
    "VolumeBinding",
    "VolumeZone",
    "PodTopologySpread",
    "InterPodAffinity",
    "DynamicResources",
    "NodeDeclaredFeatures",
)


def read(**fields: Any) -> SchedulerConfiguration:
    scheduler = decode(
        [InputSource("scheduler.yaml", json.dumps({**SCHEDULER_HEADER, **fields}).encode())]
    ).scheduler
    assert scheduler is not None
    return scheduler.configuration


def configured(**fields: Any) -> ConfiguredScheduler:
    return build_scheduler(read(**fields), CONSTRUCTION_VALIDATORS)


def profile(**fields: Any) -> EffectiveProfile:
    (only,) = configured(profiles=[{"schedulerName": "a", **fields}]).profiles
    return only


def fit(**args: Any) -> dict[str, Any]:
    return {"pluginConfig": [{"name": "NodeResourcesFit", "args": args}]}


def fit_of(**args: Any) -> NodeResourcesFitArgs:
    (only,) = read(profiles=[{"schedulerName": "a", **fit(**args)}]).profiles
    fit_args = only.arguments("NodeResourcesFit")
    assert isinstance(fit_args, NodeResourcesFitArgs)
    return fit_args


def test_an_empty_configuration_is_the_default_scheduler() -> None:
    (only,) = configured().profiles

    assert only.name == "default-scheduler"
    assert only.plugins.points["filter"] == DEFAULT_FILTERS
    assert dict(only.plugins.weights)["TaintToleration"] == 3


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        pytest.param(
            {"foo": 1},
            "foo: kube-scheduler would reject this: strict decoding error: unknown",
            id="unknown field",
        ),
        pytest.param(
            {"profiles": [{"schedulerName": "a"}, {}]},
            "profiles[1].schedulerName: kube-scheduler would reject this: Required value",
            id="second profile without a name",
        ),
        pytest.param(
            {"extenders": [BINDING, BINDING]},
            "extenders: kube-scheduler would reject this: Invalid value: "
            '"found 2 extenders implementing bind"',
            id="two binding extenders",
        ),
        pytest.param(
            {"extenders": [MANAGED, MANAGED]},
            "extenders[1].managedResources[0].name: kube-scheduler would reject this: "
            f'Invalid value: "{GPU}": duplicate extender managed resource name',
            id="resource managed twice",
        ),
    ],
)
def test_invalid_configuration_is_rejected_with_its_field(
    fields: dict[str, Any], message: str
) -> None:
    with pytest.raises(InvalidDocumentError) as caught:
        read(**fields)

    assert f"{caught.value.field}: {caught.value.reason}".startswith(message)
    assert str(caught.value).startswith("scheduler.yaml")


def test_a_scored_resource_without_a_weight_weighs_one() -> None:
    strategy = fit_of(scoringStrategy={"resources": [{"name": "cpu"}]}).scoring_strategy

    assert strategy is not None
    assert [(resource.name, resource.weight) for resource in strategy.resources] == [("cpu", 1)]


def test_a_group_of_resources_cannot_contain_a_slash() -> None:
    args = fit_of(ignoredResourceGroups=["a/b"])

    error = CONSTRUCTION_VALIDATORS["NodeResourcesFit"](args)

    assert error is not None
    assert error.endswith("resource group name can't contain '/'")


def test_one_score_plugin_may_replace_all_others() -> None:
    enabled = [{"name": "NodeResourcesFit", "weight": 5}]
    score = {"disabled": [{"name": "*"}], "enabled": enabled}

    effective = profile(plugins={"score": score})

    assert effective.plugins.weights == (("NodeResourcesFit", 5),)


def test_a_filter_may_be_left_out() -> None:
    effective = profile(plugins={"filter": {"disabled": [{"name": "NodePorts"}]}})

    by_default = profile().plugins.points["filter"]
    remaining = [name for name in by_default if name != "NodePorts"]
    assert list(effective.plugins.points["filter"]) == remaining


@pytest.mark.parametrize(
    ("fields", "timeout"),
    [
        pytest.param({}, "5s", id="absent"),
        pytest.param({"httpTimeout": "0s"}, "5s", id="zero"),
        pytest.param({"httpTimeout": "1m30s"}, "1m30s", id="given"),
    ],
)
def test_extender_timeout_defaults_to_five_seconds(fields: dict[str, Any], timeout: str) -> None:
    (extender,) = configured(extenders=[{"urlPrefix": "x", **fields}]).extenders

    assert str(extender.call_timeout) == timeout


def test_extender_resources_replace_the_ignored_resources_of_every_profile() -> None:
    ignoring = {"schedulerName": "a", **fit(ignoredResources=["a.b/c"])}

    profiles = configured(profiles=[ignoring, {"schedulerName": "b"}], extenders=[MANAGED]).profiles

    assert [effective.framework.ignored_resources for effective in profiles] == [{GPU}, {GPU}]
    assert [effective.replaced for effective in profiles] == [("a.b/c",), ()]
