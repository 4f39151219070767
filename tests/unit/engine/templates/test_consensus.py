"""`plan` expects of a new node only what the nodes of its group have in common."""

import pytest

from tests.support.builders.gpu_clusters import GPU, MIG, node_groups, plain_node, stored
from tests.support.builders.scale_down import invoke, running_pod

ZONE = "topology.kubernetes.io/zone"
DESCRIBED = {"template": {"capacity": {"cpu": "32", "memory": "128Gi", GPU: "8"}}}


def plan_on_full_nodes(nodes, gpus=1, group=None, **spec):
    running = [running_pod(name := node["metadata"]["name"], name, {"cpu": 32}) for node in nodes]
    pod = stored("web", {GPU: gpus, "cpu": 1}, **spec)
    pod["metadata"]["labels"] = {"app": "pending"}
    return invoke("plan", [*nodes, *running, pod, node_groups(a=group or {})], "--warnings")


def labelled(*labels):
    return [plain_node(f"a-{index}", {GPU: 8}, item) for index, item in enumerate(labels)]


def in_zones(*zones):
    terms = [{"matchExpressions": [{"key": ZONE, "operator": "In", "values": zones}]}]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    return {"affinity": {"nodeAffinity": required}}


@pytest.mark.parametrize(
    ("shapes", "group"),
    [
        ([{MIG: 56}, {GPU: 8}, {GPU: 8}], {}),
        ([{MIG: 56}, {GPU: 8}], {}),
        ([{MIG: 56}, {MIG: 56}, {GPU: 8}], DESCRIBED),
        ([{GPU: 32}, {GPU: 8}, {GPU: 8}], {}),
    ],
    ids=["majority", "tie", "described", "time-sliced"],
)
def test_a_reconfigured_node_is_reported_and_does_not_define_its_group(shapes, group):
    nodes = [plain_node(f"a-{index}", shape) for index, shape in enumerate(shapes)]

    result = plan_on_full_nodes(nodes, 8, group)

    assert result.exit_code == 0
    assert "but a-0 has" in " ".join(result.output.split())


def test_one_time_sliced_node_promises_no_extra_gpus():
    nodes = [plain_node(f"a-{index}", {GPU: gpus}) for index, gpus in enumerate((32, 8, 8))]

    assert plan_on_full_nodes(nodes, 16).exit_code == 1


def test_nodes_that_await_their_device_plugin_are_no_majority():
    nodes = [plain_node("a-0"), plain_node("a-1"), plain_node("a-2", {GPU: 8}, {"gpu": "h100"})]

    assert plan_on_full_nodes(nodes, nodeSelector={"gpu": "h100"}).exit_code == 0


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("labels", "exit_code"),
    [
        ([{"team": "x"}, {"team": "x"}], 0),
        ([{"team": "x"}], 0),
        ([{"team": "x"}, {}], 1),
        ([{"team": "x"}, {"team": "y"}], 1),
        ([{"topology.topolvm.io/node": "a-0"}], 1),
        ([{"openebs.io/nodename": "a-0"}], 1),
        ([{"topology.hostpath.csi/node": "i-0abc"}], 1),
        ([{ZONE: "east"}, {ZONE: "east"}], 0),
        ([{ZONE: "east"}, {ZONE: "east"}, {ZONE: "west"}], 1),
    ],
)
def test_a_new_node_has_only_the_labels_that_all_nodes_share(labels, exit_code):
    assert plan_on_full_nodes(labelled(*labels), nodeSelector=labels[0]).exit_code == exit_code


SPREAD = {
    "maxSkew": 1,
    "topologyKey": ZONE,
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"app": "pending"}},
}


@pytest.mark.parametrize(
    "spec", [in_zones("east", "west"), {"topologySpreadConstraints": [SPREAD]}]
)
def test_a_group_in_several_zones_serves_pods_that_accept_each_of_them(spec):
    assert plan_on_full_nodes(labelled({ZONE: "east"}, {ZONE: "west"}), **spec).exit_code == 0


def test_the_rejection_of_a_pod_that_needs_one_zone_names_the_other():
    result = plan_on_full_nodes(labelled({ZONE: "east"}, {ZONE: "west"}), **in_zones("east"))

    assert f"a new node may have {ZONE}=west" in " ".join(result.output.split())
