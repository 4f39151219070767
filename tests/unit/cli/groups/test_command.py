"""Node group discovery through the CLI. Every plan is also checked for order and round trip."""

import json
from pathlib import Path

import pytest
import yaml

from springtide.model.node_labels import (
    AKS_POOL,
    EKS_POOL,
    GKE_POOL,
    INSTANCE_TYPE,
    KARPENTER_POOL,
    ZONE,
)
from tests.support.builders.pools import (
    GPU,
    added,
    daemon_pod,
    eksctl,
    machine_node,
    machines,
    node,
    node_groups,
    node_pool,
    notes,
    pods,
    status_map,
    text_status,
    yaml_status,
)
from tests.support.fakes.list_server import api_server, kubeconfig

CASES = Path(__file__).resolve().parents[3] / "cases"


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("case", "code", "phrases"),
    [
        ("groups-from-labels", 0, ["1 node to a10", "1 → 2", "maximum size is unknown"]),
        ("group-selector-typo", 1, ["selector pool=gpus matches no node; did you mean pool=gpu?"]),
        ("profile-type-without-vendor", 0, ["1 node to t4", "0 → 1"]),
        ("huge-min-size", 2, ["cluster.yaml", "minSize", "at most 15000"]),
    ],
)
def test_cases(cli, case, code, phrases):
    actual, text = cli("plan", CASES / case)
    assert actual == code
    assert [phrase for phrase in phrases if phrase not in text] == []


def test_eksctl_file_sets_the_sizes(report):
    case = CASES / "groups-from-eksctl"
    result = report("plan", case / "cluster.yaml", "--groups", str(case / "eksctl.yaml"))
    assert added(result) == {"a10": 1}
    assert (result["groups"][0]["minSize"], result["groups"][0]["maxSize"]) == (1, 4)
    assert "unknown" not in notes(result)


@pytest.mark.parametrize("sizes", [[{"zeroOrMax": True}], [{"minSize": 9000}, {"minSize": 9000}]])
def test_other_ways_to_force_too_many_nodes_are_rejected(cli, sizes):
    common = {"maxSize": 10**9, "instanceType": "g5.xlarge"}
    groups = [{"name": f"g{index}", **common, **size} for index, size in enumerate(sizes)]
    assert cli("plan", [node_groups(*groups), *pods(1)])[0] == 2


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "label",
    [
        EKS_POOL,
        GKE_POOL,
        AKS_POOL,
        KARPENTER_POOL,
        "alpha.eksctl.io/nodegroup-name",
        "alibabacloud.com/nodepool-id",
        "kops.k8s.io/instancegroup",
        INSTANCE_TYPE,
    ],
)
def test_pool_labels(plan, label):
    nodes = [node("a", {label: "gpu"}), node("b", {label: "cpu"}, gpus=0)]
    assert added(plan([*nodes, *pods(3)])) == {"gpu": 2}


def test_group_by_label_applies_to_every_command(cli, plan, report):
    objects = [
        node("a", {"team": "red", EKS_POOL: "gpu"}),
        *pods(1, nodeName="a", name="r"),
        *pods(1),
    ]
    flags = ("--group-by-label", "team")
    assert added(plan(objects, *flags)) == {"red": 1}
    assert "adding 1 node to red" in cli("why", objects, *flags)[1]
    assert '"red"' in json.dumps(report("headroom", objects, *flags))
    assert "Did you mean team?" in cli("plan", objects, "--group-by-label", "teams")[1]


@pytest.mark.exhaustive
def test_group_by_label_keeps_the_maximum_of_the_pool(plan):
    objects = [node("a", {"team": "red", EKS_POOL: "gpu"}), eksctl(maxSize=2), *pods(5)]
    assert added(plan(objects, "--group-by-label", "team")) == {"red": 1}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "label",
    [
        {"node-role.kubernetes.io/control-plane": ""},
        {"eks.amazonaws.com/compute-type": "fargate"},
        {"type": "virtual-kubelet"},
    ],
)
def test_control_plane_and_virtual_nodes_are_in_no_group(cli, plan, label):
    special = node("a", {INSTANCE_TYPE: "big", **label})
    (group,) = plan([special, node("b", {INSTANCE_TYPE: "big"}), *pods(3)])["groups"]
    assert (group["sizeBefore"], group["sizeAfter"]) == (1, 2)
    assert cli("groups", [special])[0] == 1


ZONAL = [node(zone, {EKS_POOL: "gpu", ZONE: zone}) for zone in "abc"]


@pytest.mark.exhaustive
def test_multi_zone_pool_scales_in_the_required_zones(plan):
    assert added(plan([*ZONAL, *pods(3, nodeSelector={ZONE: "b"})])) == {"gpu-b": 2}
    spread = {
        "maxSkew": 1,
        "topologyKey": ZONE,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "p"}},
    }
    result = plan([*ZONAL, *pods(9, topologySpreadConstraints=[spread])])
    assert added(result) == {"gpu-a": 2, "gpu-b": 2, "gpu-c": 2}


@pytest.mark.exhaustive
def test_zones_share_the_maximum_of_their_pool(plan):
    assert sum(added(plan([*ZONAL, eksctl(maxSize=5), *pods(20)])).values()) == 2


@pytest.mark.exhaustive
def test_mixed_pool_offers_each_instance_type(plan):
    nodes = [
        node(name, {KARPENTER_POOL: "gpu", INSTANCE_TYPE: name}, gpus=gpus)
        for name, gpus in [("a1", 1), ("a4", 4)]
    ]
    assert added(plan([*nodes, *pods(2, {GPU: "4"})])) == {"gpu-a4": 1}


@pytest.mark.exhaustive
def test_template_is_a_fully_started_node_with_its_daemons(plan):
    labels = {KARPENTER_POOL: "gpu"}
    taints = [{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}]
    nodes = [node("a", labels, gpus=0), node("b", labels, gpus=2, taints=taints)]
    assert added(plan([*nodes, daemon_pod("b", "1"), *pods(2, {GPU: "1", "cpu": "4"})])) == {
        "gpu": 2
    }


@pytest.mark.exhaustive
def test_bare_metal_hami_nodes_are_grouped_by_hardware(plan):
    nodes = [node(name, {"gpu": "on"}, hami_mib=mib) for name, mib in [("a", 16000), ("b", 40000)]]
    result = plan([*nodes, *pods(2, {GPU: "1", "nvidia.com/gpumem": "30000"})])
    assert added(result) == {"gpu-like-b": 1}
    assert "No node group label" in notes(result)


def test_node_that_lost_a_gpu_does_not_block_its_pool(plan):
    nodes = [
        node(f"n{index}", {EKS_POOL: "gpu"}, gpus=gpus, hami_mib=16000)
        for index, gpus in enumerate([1, 2, 2])
    ]
    assert added(plan([*nodes, *pods(3, {GPU: "2"})])) == {"gpu": 1}


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "taints", [{"ml": "true:NoSchedule"}, [{"key": "ml", "value": True, "effect": "NoSchedule"}]]
)
def test_empty_eksctl_group_has_its_labels_taints_and_daemons(plan, taints):
    config = eksctl(
        instanceType="g5.12xlarge", minSize=0, maxSize=9, labels={"tier": 1}, taints=taints
    )
    tolerations = [{"key": "ml", "value": "true"}]
    agent = daemon_pod("a", "4")
    agent["spec"]["tolerations"] = tolerations
    pending = pods(4, {GPU: "1", "cpu": "11"}, nodeSelector={"tier": "1"}, tolerations=tolerations)
    assert added(plan([config, *pods(1)])) == {}
    assert added(plan([config, *pending])) == {"gpu": 1}
    assert added(plan([config, node("a", {}, gpus=0), agent, *pending])) == {"gpu": 2}


def test_definitions_without_a_usable_group_are_named(report):
    assert "defines no node group" in notes(
        report("plan", [eksctl() | {"managedNodeGroups": None}])
    )
    assert "not in the catalog: z9.big" in notes(report("plan", [eksctl(instanceType="z9.big")]))


G5 = ("karpenter.k8s.aws/instance-family", "In", "g5")


@pytest.mark.exhaustive
def test_node_pool_launches_types_and_zones_that_have_no_node(plan):
    pool = node_pool(G5, (ZONE, "In", "a", "b"), ("karpenter.k8s.aws/instance-cpu", "Lte", "48"))
    assert added(plan([pool, *pods(1, {GPU: "4"}, nodeSelector={ZONE: "b"})])) == {
        "gpu-g5.12xlarge-b": 1
    }
    assert added(plan([pool, *pods(1, {GPU: "8"})])) == {}


@pytest.mark.exhaustive
def test_node_pool_offers_memory_optimized_types(plan):
    pool = node_pool(("karpenter.k8s.aws/instance-family", "In", "m5", "r5"))
    assert added(plan([pool, *pods(1, {"memory": "600Gi"})])) == {"gpu-r5.24xlarge": 1}


def test_node_pool_limits_hold_in_plan_and_why(cli, plan):
    full = [
        node("a", {KARPENTER_POOL: "gpu", INSTANCE_TYPE: "g5.2xlarge"}),
        *pods(1, name="r", nodeName="a"),
    ]
    types = (INSTANCE_TYPE, "In", "g5.xlarge", "g5.2xlarge")
    assert sum(added(plan([*full, node_pool(types, limits={GPU: 3}), *pods(5)])).values()) == 2
    _, text = cli("why", [*full, node_pool(types, limits={"cpu": "8"}), *pods(1)])
    assert 'exceeded quota: "gpu"' in text
    assert "more node to group" not in text


@pytest.mark.exhaustive
def test_type_that_a_node_pool_no_longer_allows_does_not_scale(plan):
    old = node("a", {KARPENTER_POOL: "gpu", INSTANCE_TYPE: "g4dn.xlarge"})
    result = plan([old, node_pool((INSTANCE_TYPE, "In", "g5.xlarge")), *pods(2)])
    assert added(result) == {"gpu-g5.xlarge": 1}


@pytest.mark.exhaustive
def test_cluster_api_membership(plan):
    objects = [machine_node("a", "gpu-x7k2p"), *pods(5)]
    assert added(plan(objects)) == {"gpu": 4}
    assert added(plan([machines(), *objects])) == {"gpu": 1}
    pool = machines("MachinePool", providerIDList=["azure:///vm/0"])
    assert added(plan([pool, node("a", {}, providerID="azure:///vm/0"), *pods(5)])) == {"gpu": 1}


@pytest.mark.exhaustive
def test_cluster_api_scales_from_zero_in_its_own_cluster_only(plan):
    hints = {"cpu": "8", "memory": "32G", "gpu-type": GPU, "gpu-count": "2", "labels": "a=b,c=d"}
    objects = [machine_node("a", "gpu-small-x7k2p"), *pods(1, {GPU: "2"}, nodeSelector={"c": "d"})]
    assert added(plan([machines(hints=hints), *objects])) == {"gpu": 1}
    assert added(plan([machines(hints=hints | {"taints": "ml:NoSchedule"}), *objects])) == {}
    assert added(plan([machines(hints=hints, clusterName="other"), *objects])) == {}


def test_cluster_api_reads_the_machine_template(plan):
    template = {
        "apiVersion": "infrastructure.cluster.x-k8s.io/v1beta2",
        "kind": "AWSMachineTemplate",
        "metadata": {"name": "g5", "namespace": "fleet"},
        "spec": {"template": {"spec": {"instanceType": "g5.12xlarge"}}},
    }
    deployment = machines(
        template={"spec": {"infrastructureRef": {"kind": "AWSMachineTemplate", "name": "g5"}}}
    )
    assert added(plan([deployment, template, *pods(4)])) == {"gpu": 1}


@pytest.mark.exhaustive
@pytest.mark.parametrize("status", [yaml_status, text_status])
@pytest.mark.parametrize(
    "name",
    [
        "eks-gpu-11111111-2222-3333-4444-555555555555",
        "eksctl-prod-nodegroup-gpu-NodeGroup-1ABC",
        "aks-gpu-12345678-vmss",
        "gpu.prod.example.com",
    ],
)
def test_autoscaler_status_sets_the_maximum(plan, status, name):
    config_map = status({name: 3, "gpu-spare": 9}, target=2)
    result = plan([node("a", {EKS_POOL: "gpu"}), config_map, *pods(9)], is_complete=False)
    assert added(result) == {"gpu": 2}
    assert "unknown: gpu-spare" in notes(result)


@pytest.mark.exhaustive
def test_gke_has_a_maximum_for_each_zone(plan):
    nodes = [node(f"gke-prod-gpu-{zone}1-wxyz", {GKE_POOL: "gpu", ZONE: zone}) for zone in "ab"]
    url = "https://www.googleapis.com/compute/v1/projects/p/zones/{0}/instanceGroups/gke-prod-gpu-{0}1-grp"
    status = yaml_status({url.format("a"): 2, url.format("b"): 4})
    assert added(plan([*nodes, status, *pods(9)])) == {"gpu-a": 1, "gpu-b": 3}


@pytest.mark.parametrize(
    ("broken", "phrase"),
    [
        (eksctl(maxSize="many"), "managedNodeGroups[0].maxSize"),
        (eksctl(minSize=3, maxSize=1), "exceeds the maximum"),
        (eksctl(taints={"a": "b:NoShedule"}), 'did you mean "NoSchedule"'),
        (node_pool(limits={"memory": "1TB"}), '"1TB" is not a quantity'),
        (node_pool(("cpu", "Gt")), "exactly one integer"),
        (machines(maximum="ten"), "not a node count"),
        (status_map("{"), "data.status"),
    ],
)
def test_invalid_definition_is_reported_and_fails(cli, broken, phrase):
    code, text = cli("plan", [*ZONAL, broken, *pods(4)])
    assert code == 1
    assert phrase in text
    assert cli("groups", [*ZONAL, broken])[0] == 2


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("amounts", "nodes"),
    [
        ({GPU: "1", "cpu": "3920m", "memory": "14162Mi"}, 4),
        ({"cpu": "3921m"}, 0),
        ({"memory": "14163Mi"}, 0),
        ({GPU: "1", "nvidia.com/gpumem": "11000"}, 2),
        ({GPU: "1", "nvidia.com/gpumem": "24000"}, 0),
    ],
)
def test_instance_type_alone_describes_a_group(report, amounts, nodes):
    groups = node_groups({"name": "a10", "maxSize": 9, "instanceType": "g5.xlarge"})
    assert added(report("plan", [groups, *pods(4, amounts)])).get("a10", 0) == nodes


def test_misspelt_pool_kind_is_named(cli):
    code, text = cli("plan", [*ZONAL, eksctl() | {"kind": "clusterconfig"}, *pods(4)])
    assert code == 1
    assert 'write "ClusterConfig"' in text


def test_unknown_instance_type_suggests_the_nearest(cli):
    code, text = cli("plan", [node_groups({"name": "a", "maxSize": 1, "instanceType": "g5.xlarg"})])
    assert code == 2
    assert 'did you mean "g5.xlarge"' in text


def test_names_cannot_break_out_of_the_comments(cli):
    name = "x\nkind: Pod\x1b[2J"
    _, text = cli("groups", [node("a", {EKS_POOL: name})])
    assert "\x1b" not in text
    assert yaml.safe_load(text)["groups"][0]["name"] == name


LIMITED = [
    node("a", {AKS_POOL: "acme"}),
    yaml_status({"aks-acme-12345678-vmss": 3}),
    node_pool((INSTANCE_TYPE, "In", "g5.xlarge"), limits={GPU: 3}),
    machine_node("b", "gpu-x7k2p"),
    machines(),
    *pods(12),
]


@pytest.mark.exhaustive
@pytest.mark.parametrize("flags", [[], ["--anonymise"]])
def test_snapshot_keeps_the_groups_and_their_limits(cli, report, tmp_path, flags):
    path = tmp_path / "snapshot.json"
    cli("snapshot", LIMITED, "--output-file", str(path), *flags)
    assert sorted(added(report("plan", path)).values()) == [1, 2, 3]
    assert ("acme" in path.read_text()) == (not flags)


@pytest.mark.exhaustive
def test_live_cluster_has_the_groups_of_its_dump(report, tmp_path):
    with api_server(LIMITED) as server:
        live = report("plan", [], "--kubeconfig", kubeconfig(tmp_path / "config", server.url))
    assert live["groups"] == report("plan", LIMITED)["groups"]


def test_snapshot_omits_bootstrap_scripts(cli, report):
    config = eksctl(instanceType="g5.xlarge", maxSize=3, preBootstrapCommands=["login s3cret"])
    _, text = cli("snapshot", [config, *pods(5)])
    assert "s3cret" not in text
    assert added(report("plan", json.loads(text)["items"])) == {"gpu": 3}


def test_anonymized_snapshot_keeps_the_instance_type(cli, report):
    groups = node_groups({"name": "a10", "maxSize": 9, "instanceType": "g5.12xlarge"})
    pending = pods(5, nodeSelector={INSTANCE_TYPE: "g5.12xlarge"})
    _, text = cli("snapshot", [groups, *pending], "--anonymise")
    assert [*added(report("plan", json.loads(text)["items"])).values()] == [2]
