"""`why` names device faults, substitute resources and the claims behind volume rejections."""

import pytest
from msgspec.structs import replace

from springtide.apps.why.report import PodWhy
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run
from springtide.base.taints import Taint
from springtide.engine.explain.changes import ChangeKind
from springtide.model.node import Node
from springtide.model.pod import Pod, StatusReason
from springtide.model.storage import CsiNode
from springtide.wire.documents import DecodedInput
from tests.support.builders import dra, storage
from tests.support.builders.records import (
    anti_affinity_to,
    cards,
    node,
    pod,
    spread,
    term,
)
from tests.support.fakes.clock import FixedClock

GPU = "nvidia.com/gpu"
PRESENT = {"nvidia.com/gpu.present": "true"}
INSTANCE_TYPE = "node.kubernetes.io/instance-type"
ZONE = "topology.kubernetes.io/zone"


def explained(nodes: list[Node], *pods: Pod, **objects) -> PodWhy:
    decoded = DecodedInput(nodes=tuple(nodes), pods=pods, has_all_kinds=True, **objects)
    return run(decoded, WhyRequest(), clock=FixedClock()).pods[0]


def sentences(result: PodWhy) -> str:
    return " | ".join(verdict.sentence for verdict in result.verdicts)


def changes(result: PodWhy, kind: ChangeKind) -> list[str]:
    return [change.text for change in result.changes if change.kind is kind]


def degraded(healthy: int, **options) -> Node:
    whole = node("gpu-1", others={GPU: 8}, **options)
    return replace(whole, allocatable=node(others={GPU: healthy}).allocatable)


def daemon(name: str, waiting: str = "", *, on: str = "gpu-1") -> Pod:
    return replace(
        pod(name, daemon_of=name, on=on),
        phase="Running",
        ready="False" if waiting else "True",
        status_reason=StatusReason(reason=waiting) if waiting else None,
    )


def test_unhealthy_devices_are_counted_and_their_repair_is_advised():
    result = explained([degraded(7)], pod(gpu=6), pod("other", gpu=2, on="gpu-1"))

    assert f"1 of 8 {GPU} on gpu-1 is unhealthy" in sentences(result)
    assert result.changes[0].text == f"repair the 1 unhealthy {GPU} of node gpu-1"


@pytest.mark.parametrize(
    ("faulty", "others"),
    [
        (degraded(7), [pod("other", gpu=1, on="gpu-1")]),
        (node("gpu-1", labels={**PRESENT, "nvidia.com/gpu.count": "4"}), []),
    ],
)
def test_a_repair_that_would_not_make_the_pod_fit_is_not_advised(faulty, others):
    assert changes(explained([faulty], pod(gpu=8), *others), ChangeKind.RESTORE_NODE) == []


def test_the_repair_of_a_tainted_node_is_advised_only_with_the_toleration():
    faulty = degraded(7, taints=[Taint(key="team", effect="NoSchedule")])

    assert changes(explained([faulty], pod(gpu=8)), ChangeKind.RESTORE_NODE) == [
        f"tolerate the taint team:NoSchedule, and repair the 1 unhealthy {GPU} of node gpu-1"
    ]


@pytest.mark.parametrize(
    ("resource", "label", "plugin"),
    [
        (GPU, "cloud.google.com/gke-accelerator=nvidia-l4", "nvidia-gpu-device-plugin-small-cos-a"),
        (GPU, "nvidia.com/gpu.present=true", "nvidia-device-plugin-daemonset-a"),
        (GPU, f"{INSTANCE_TYPE}=p5.48xlarge", "nvdp-nvidia-device-plugin-a"),
        ("amd.com/gpu", "feature.node.kubernetes.io/amd-gpu=true", "amdgpu-device-plugin-a"),
        ("aws.amazon.com/neuroncore", f"{INSTANCE_TYPE}=inf2.xlarge", "neuron-device-plugin-a"),
        ("huawei.com/Ascend910", "accelerator=huawei-Ascend910", "ascend-device-plugin-a"),
    ],
)
def test_the_failing_plugin_pod_is_named_among_cpu_nodes(resource, label, plugin):
    result = explained(
        [node("cpu-1"), node("gpu-1", labels=dict([label.split("=")]))],
        pod(others={resource: 1}),
        daemon(plugin, "CrashLoopBackOff"),
        daemon("rdma-device-plugin-a", "ErrImagePull"),
    )

    assert sentences(result).endswith(
        f"devices (label {label}) but advertises none: "
        f"pod default/{plugin} is not ready (CrashLoopBackOff)"
    )
    assert (result.changes[0].kind, result.changes[0].node) == (ChangeKind.RESTORE_NODE, "gpu-1")


def test_a_failing_driver_is_blamed_before_the_plugin_that_waits_for_it():
    result = explained(
        [degraded(0)],
        pod(gpu=1),
        daemon("nvidia-device-plugin-daemonset-a", "PodInitializing"),
        daemon("nvidia-driver-daemonset-a", "ImagePullBackOff"),
    )

    assert result.changes[0].text == "fix pod default/nvidia-driver-daemonset-a on node gpu-1"


@pytest.mark.parametrize(
    ("labels", "pods", "expected"),
    [
        (PRESENT, [], "the input has no device plugin pod on it"),
        ({**PRESENT, "nvidia.com/gpu.deploy.operands": "false"}, [], "turns the plugin off"),
        (PRESENT, [daemon("nvidia-device-plugin-a")], "runs but reports no healthy device"),
        ({}, [daemon("nvidia-device-plugin-a", "Error")], "is not ready (Error)"),
        ({}, [daemon("nvidia-device-plugin-a")], f"no node has {GPU}"),
    ],
)
def test_a_node_that_advertises_nothing_is_described_by_its_plugin(labels, pods, expected):
    result = explained([node("gpu-1", labels=labels)], pod(gpu=1), *pods)

    assert sentences(result).endswith(expected)


CHECK = "check the driver and the device plugin on node gpu-1"
RUN = "run the NVIDIA device plugin on node gpu-1"


@pytest.mark.parametrize(
    ("others", "pods", "status", "repair"),
    [
        ([], [], "the input has no device plugin pod on it", RUN),
        ([node("gpu-2", others={GPU: 1})], [], "other nodes advertise theirs", CHECK),
        (
            [node("gpu-2", others={GPU: 1})],
            [daemon("nvidia-device-plugin-a", on="gpu-2")],
            "the input has no device plugin pod on it",
            RUN,
        ),
    ],
)
def test_a_missing_plugin_pod_is_no_cause_if_working_nodes_show_none(others, pods, status, repair):
    result = explained([node("gpu-1", labels=PRESENT), *others], pod(gpu=2), *pods)

    assert status in sentences(result)
    assert result.changes[0].text.startswith(repair)


def test_a_node_with_only_unhealthy_devices_is_not_said_to_lack_a_plugin():
    result = explained([degraded(0)], pod(gpu=1))

    assert sentences(result).endswith("advertises none: all are unhealthy")
    assert result.changes[0].text == CHECK


def test_a_plugin_that_fails_on_a_cpu_node_is_not_blamed_for_full_gpu_nodes():
    nodes = [node("cpu-1"), node("gpu-1", others={GPU: 1})]

    result = explained(nodes, pod(gpu=2), daemon("nvidia-device-plugin-a", "Error", on="cpu-1"))

    assert "plugin" not in sentences(result)


def test_the_failing_plugin_of_an_unregistered_hami_node_is_named():
    nodes = [node("gpu-1"), node("gpu-2", cards=cards(1, memory=1000))]

    result = explained(nodes, pod(gpu=1, gpumem=2000), daemon("hami-device-plugin-a", "Error"))

    assert "on gpu-1, pod default/hami-device-plugin-a is not ready (Error)" in sentences(result)


def test_dra_node_is_not_reported_as_lacking_a_plugin():
    objects = dra.objects(dra.resource_slice(dra.dra_device("gpu-0"), node="gpu-1"))

    result = explained([node("gpu-1", labels=PRESENT)], pod(gpu=1), device_objects=objects)

    assert "gpu-1 offers its devices to ResourceClaims" in sentences(result)
    assert result.changes == ()


@pytest.mark.parametrize(
    ("requested", "offered"),
    [
        (GPU, "nvidia.com/mig-1g.10gb"),
        ("nvidia.com/mig-1g.10gb", GPU),
        ("nvidia.com/mig-1g.10gb", "nvidia.com/mig-3g.40gb"),
        (GPU, "nvidia.com/gpu.shared"),
        ("nvidia.com/gpu.shared", GPU),
    ],
)
def test_free_devices_under_another_name_are_named_and_advised(requested, offered):
    result = explained(
        [node("gpu-1", others={offered: 4}, labels=PRESENT)],
        pod(others={requested: 1}),
        pod("other", others={offered: 1}, on="gpu-1"),
    )

    assert sentences(result) == f"no node has {requested}; offered instead: {offered} (3 free)"
    assert [change.text for change in result.changes] == [
        f"request {offered} instead of {requested}"
    ]


def test_an_accelerator_that_nothing_offers_points_to_pools_without_nodes():
    result = explained([node("cpu-1")], pod(gpu=1))

    assert result.remedy.startswith(f"No node or node group in the input offers {GPU}. If a")
    assert "its device plugin" in result.remedy
    assert "create such a group" in result.remedy
    assert "No single change" not in result.chain


BOUND = storage.bound_claim("data", "pv")
UNBOUND = storage.unbound_claim("data")


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (
            [BOUND, storage.volume("pv", zone="b")],
            "is bound to volume pv, which needs zone In (b); the node's label is a",
        ),
        (
            [BOUND, storage.volume("pv", labels={ZONE: "b"})],
            f"is bound to volume pv, which needs {ZONE} In (b); the node's label is a",
        ),
        (
            [UNBOUND, storage.delayed_binding_class(zones=["b"])],
            "has StorageClass fast, which needs zone In (b); the node's label is a",
        ),
        (
            [UNBOUND, storage.delayed_binding_class(provisioner="kubernetes.io/no-provisioner")],
            "is unbound, and StorageClass fast has no matching volume there",
        ),
        (
            [UNBOUND, replace(storage.delayed_binding_class(), binding_mode="Immediate")],
            "is unbound: StorageClass fast has not provisioned its volume",
        ),
        (
            [replace(UNBOUND, selected_node="other"), storage.delayed_binding_class()],
            "is being provisioned for node other",
        ),
        ([UNBOUND], "is unbound, and StorageClass fast is not in the input"),
        ([BOUND], "is bound to volume pv, which is not in the input"),
        ([storage.bound_claim("other", "pv")], "is not in the input"),
    ],
)
def test_a_volume_rejection_names_the_claim(objects, expected):
    result = explained(
        [node(labels={"zone": "a", ZONE: "a"})],
        storage.pod_using("data"),
        storage=storage.storage_of(*objects),
    )

    assert sentences(result) == f"claim default/data {expected}"


def test_a_node_is_advised_only_in_a_zone_that_has_none():
    objects = storage.storage_of(BOUND, storage.volume("pv", zone="b"))
    full = node("b", pods=0, labels={"zone": "b"})

    without = explained([node(labels={"zone": "a"})], storage.pod_using("data"), storage=objects)

    assert without.remedy.startswith("Add a node with zone In (b), where the volume of claim")
    assert explained([full], storage.pod_using("data"), storage=objects).remedy == ""


def test_the_attach_limit_is_named():
    objects = storage.storage_of(
        BOUND, storage.volume("pv"), CsiNode("node", ((storage.DRIVER, 0),))
    )

    result = explained([node()], storage.pod_using("data"), storage=objects)

    assert sentences(result).endswith(f"attach limit: 0 for {storage.DRIVER}")


def requiring(feature: str) -> Pod:
    return replace(pod(), spec=replace(pod().spec, required_features=(feature,)))


def pinned_to(name: str) -> Pod:
    by_label = term("metadata.name", "In", name)
    return pod(terms=(replace(by_label, expressions=(), fields=by_label.expressions),))


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        ([pod(ports=[80, 81]), pod("web", ports=[80], on="node")], "uses the host port TCP 80"),
        ([pod(neighbours=spread("rack"))], "spreads over rack, and the node has no such"),
        (
            [
                pod(labels={"app": "a"}),
                pod("b", neighbours=anti_affinity_to("zone", "a"), on="node"),
            ],
            "has a required anti-affinity to this pod's labels",
        ),
        ([requiring("Swap")], "the kubelet does not declare Swap"),
        ([pinned_to("gone")], "the pod requires metadata.name In (gone)"),
    ],
)
def test_every_filter_has_a_sentence(pods, expected):
    assert expected in sentences(explained([node(labels={"zone": "a"})], *pods))


@pytest.mark.parametrize(
    ("gates", "is_advised"),
    [
        (("example.com/wait",), True),
        (("kueue.x-k8s.io/admission",), False),
        (("example.com/wait", "kueue.x-k8s.io/topology"), False),
    ],
)
def test_lifting_is_not_advised_for_the_gate_of_a_queue(gates, is_advised):
    gated = replace(pod(), spec=replace(pod().spec, scheduling_gates=gates))

    result = explained([node()], gated)

    assert bool(changes(result, ChangeKind.LIFT_GATES)) is is_advised
    assert not result.fits
