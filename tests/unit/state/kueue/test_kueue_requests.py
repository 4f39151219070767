"""What Kueue charges for one pod."""

import pytest

from springtide.engine.kueue.requests import charged_requests
from tests.support.builders.kueue import GPU, configuration, workload

SHARE, CREDIT = "example.com/share", "example.com/credit"


def charge(decoded):
    (pod_set,) = decoded.kueue.workloads[0].pod_sets
    return dict(charged_requests(pod_set.spec, decoded.kueue_config))


def requesting(limits):
    item = workload("w", "q")
    item["spec"]["podSets"][0]["template"]["spec"]["containers"][0]["resources"] = {
        "limits": limits
    }
    return item


@pytest.mark.parametrize(
    ("rule", "excluded", "expected"),
    [
        ({"outputs": {CREDIT: 1}}, [], {GPU: 2, SHARE: 3, CREDIT: 6}),
        ({"outputs": {CREDIT: 1}}, [SHARE, GPU], {CREDIT: 6}),
        ({"outputs": {CREDIT: 1}, "strategy": "Replace"}, [], {GPU: 2, CREDIT: 6}),
        ({"outputs": {GPU: -1}}, [], {GPU: 2, SHARE: 3}),
    ],
)
def test_transformation_multiplies_only_its_outputs_and_precedes_exclusions(
    read, rule, excluded, expected
):
    rules = [{"input": SHARE, "multiplyBy": GPU, **rule}]
    config = configuration(
        resources={"transformations": rules, "excludeResourcePrefixes": excluded}
    )

    assert charge(read(config, requesting({GPU: 2, SHARE: 3}))) == expected


@pytest.mark.parametrize(("limits", "cpu_milli"), [({"cpu": 2}, 2000), ({}, 500)])
def test_limit_goes_before_the_default_request_of_a_limit_range(read, limits, cpu_milli):
    defaults = {
        "apiVersion": "v1",
        "kind": "LimitRange",
        "metadata": {"name": "defaults", "namespace": "ml"},
        "spec": {"limits": [{"type": "Container", "defaultRequest": {"cpu": "500m"}}]},
    }

    assert charge(read(configuration(), defaults, requesting(limits))) == {"cpu": cpu_milli}
