"""A new node of a pool may not have the devices of its running nodes, or of the catalog."""

import pytest

from springtide.model.accelerators import HAMI_DRIVER
from springtide.model.node_labels import AKS_POOL, GKE_POOL, INSTANCE_TYPE, ZONE
from tests.support.builders.pools import (
    GPU,
    added,
    aks,
    custom,
    gke,
    node,
    node_groups,
    pods,
    problems,
)
from tests.support.harness.companion import HAMI_PLUGIN

SHARE = {GPU: "1", "nvidia.com/gpumem": "10000"}
SYSTEM = node("system", {AKS_POOL: "system"}, gpus=0)
T4 = {AKS_POOL: "gpu", INSTANCE_TYPE: "Standard_NC4as_T4_v3"}
SHARED = node("a", T4 | {"gpu": "on"}, hami_mib=15360)
MIG, SLICES = "nvidia.com/mig.config", "nvidia.com/device-plugin.config"
HAMI_CLASS = custom("resource.k8s.io/v1", "DeviceClass", HAMI_DRIVER, {})


def manifest(amounts):
    (pod,) = pods(1, amounts)
    del pod["metadata"]["uid"]
    pod["spec"]["containers"][0]["image"] = "app"
    return pod


@pytest.mark.parametrize(
    ("pools", "is_named"), [([aks()], True), ([aks(nodeLabels={"gpu": "on"})], False), ([], False)]
)
def test_label_for_hami_counts_as_set_by_hand_only_if_the_definition_lacks_it(cli, pools, is_named):
    code, text = cli("plan", [SHARED, HAMI_PLUGIN, *pools, *pods(2, SHARE)])

    assert ("requires gpu=on, which node group gpu does not set" in text) == is_named
    assert code == is_named


def test_empty_pool_that_gets_the_stock_plugin_serves_only_whole_gpus(report):
    cluster, tolerations = [SYSTEM, HAMI_PLUGIN, gke()], [{"operator": "Exists"}]

    shared = report("plan", [*cluster, *pods(1, SHARE, tolerations=tolerations)])

    assert (added(shared), "requires gpu=on" in str(shared)) == ({}, True)
    assert added(report("plan", [*cluster, *pods(1, tolerations=tolerations)])) == {"gpu": 1}


@pytest.mark.parametrize("gpus", ["1", "4"])
@pytest.mark.parametrize("label", [MIG, SLICES])
def test_label_that_divides_the_gpus_of_an_empty_pool_makes_a_plan_incomplete(report, label, gpus):
    result = report("plan", [SYSTEM, aks(nodeLabels={label: "small"}), *pods(2, {GPU: gpus})])

    assert f"has the label {label}=small" in problems(result)


@pytest.mark.parametrize(
    "known",
    [
        [aks(nodeLabels={MIG: "all-disabled"})],
        [aks(nodeLabels={MIG: "small"}), node("a", T4 | {MIG: "small"})],
        [
            node_groups(
                {
                    "name": "gpu",
                    "maxSize": 2,
                    "instanceType": T4[INSTANCE_TYPE],
                    "template": {"labels": {MIG: "small"}, "capacity": {GPU: 7}},
                }
            )
        ],
    ],
    ids=["disabled", "running", "stated"],
)
def test_plan_is_complete_if_the_number_of_devices_is_known(report, known):
    result = report("plan", [SYSTEM, *known, *pods(2)])

    assert (bool(added(result)), result["problems"]) == (True, [])


@pytest.mark.parametrize(
    ("cluster", "amounts", "is_named"),
    [
        ([HAMI_CLASS], SHARE, True),
        ([HAMI_CLASS], {GPU: "1"}, True),
        ([HAMI_CLASS], {"cpu": "1"}, False),
        ([HAMI_CLASS, SHARED], SHARE, False),
        ([], SHARE, False),
    ],
)
def test_manifest_that_hami_dra_would_rewrite_is_incomplete(report, cluster, amounts, is_named):
    result = report("why", [SYSTEM, *cluster, manifest(amounts)])

    assert ("HAMi-DRA" in problems(result)) == is_named


@pytest.mark.parametrize(("label", "names"), [(AKS_POOL, ["gpu"]), (GKE_POOL, ["gpu-a", "gpu-b"])])
def test_groups_splits_only_a_pool_that_scales_each_zone_by_itself(report, label, names):
    nodes = [node(zone, {label: "gpu", ZONE: zone}) for zone in "ab"]

    document = report("groups", nodes)

    assert [group["name"] for group in document["groups"]] == names


@pytest.mark.parametrize(("gpus", "has_type"), [(1, True), (4, False)])
def test_groups_prints_the_type_of_running_nodes_unless_their_gpus_are_divided(
    report, gpus, has_type
):
    (group,) = report("groups", [node("a", T4, gpus=gpus)])["groups"]

    assert ("instanceType" in group) == has_type
