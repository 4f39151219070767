"""The what-if form answers about the pods that were entered, on the model that was chosen."""

import json

import pytest

from bench import clusters
from springtide.apps.headroom.synthetic_pods import InvalidAskError
from springtide.apps.ui.reports import ReportBuilder
from springtide.apps.ui.what_if import NewPods
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.builders import manifests

GPU, PRODUCT = "nvidia.com/gpu", "nvidia.com/gpu.product"


@pytest.fixture
def builder():
    return ReportBuilder(PlacementPolicies(), group_by_label="", previous=DecodedInput())


def node(name, labels, gpus=1):
    item = manifests.node(**{GPU: str(gpus)})
    item["metadata"] = {"name": name, "labels": {"kubernetes.io/hostname": name, **labels}}
    return item


def cluster(builder, *items):
    text = json.dumps({"kind": "List", "items": items}).encode()
    return builder.with_groups(decode([InputSource("test", text)]))


def names(builder, decoded):
    return [model.name for model in builder.simulate("models", decoded)]


def test_pods_that_fit_start_now_although_another_teams_pod_never_does(builder):
    other = manifests.pod("other", requests={GPU: "64"})
    decoded = cluster(builder, node("a", {}, gpus=8), other)

    result = builder.explain_pods(decoded, NewPods("gpu=2", 4))

    assert [(job.verdict, len(job.pending)) for job in result.jobs] == [("StartsNow", 4)]
    assert not builder.plan(decoded, NewPods("gpu=2", 4)).is_satisfied
    assert not builder.explain_pods(decoded, NewPods("gpu=2", 5)).jobs[0].starts_now


@pytest.mark.parametrize(("model", "starts"), [("", True), ("L40S", True), ("L4", False)])
def test_model_is_chosen_by_its_whole_name(builder, model, starts):
    decoded = cluster(builder, node("a", {PRODUCT: "L4"}), node("b", {PRODUCT: "L40S"}, gpus=2))

    assert names(builder, decoded) == ["L4", "L40S"]
    assert builder.explain_pods(decoded, NewPods("gpu=1", 2, model)).jobs[0].starts_now is starts


def test_instance_type_names_the_model_of_a_node_without_its_label(builder):
    types = {"a": "g4dn.xlarge", "b": "g5.xlarge"}
    nodes = (node(name, {"node.kubernetes.io/instance-type": kind}) for name, kind in types.items())
    decoded = cluster(builder, *nodes)

    a10g, t4 = names(builder, decoded)

    for model, expected in (a10g, "b"), (t4, "a"):
        (placed,) = builder.plan(decoded, NewPods("gpu=1", 1, model)).fitting
        assert placed.node == expected


def test_each_model_of_a_cluster_with_and_without_hami_gets_its_own_node(builder):
    shared = [clusters.node(row, 2, images=0) for row in range(2)]
    decoded = cluster(builder, *shared, node("plain", {PRODUCT: "L4"}))

    plans = [builder.plan(decoded, NewPods("gpu=1", 1, name)) for name in names(builder, decoded)]

    assert [plan.fitting[0].node for plan in plans] == [
        "plain",
        *(item["metadata"]["name"] for item in reversed(shared)),
    ]


def test_unknown_model_is_refused_with_the_known_ones(builder):
    decoded = cluster(builder, node("a", {PRODUCT: "L4"}))

    with pytest.raises(InvalidAskError, match=r"model: .* 'H100'; use one of L4"):
        builder.explain_pods(decoded, NewPods("gpu=1", 1, "H100"))


def test_model_can_be_chosen_although_one_of_its_nodes_offers_no_device(builder):
    decoded = cluster(builder, node("a", {PRODUCT: "L4"}), node("b", {PRODUCT: "L4"}, gpus=0))

    assert builder.explain_pods(decoded, NewPods("gpu=1", 1, "L4")).jobs[0].starts_now
