"""Per-node and per-device rejection details."""

from msgspec.structs import replace

from springtide.engine.explain.device_results import DeviceResult, devices_on
from springtide.model.device import Device
from springtide.model.node import Node
from springtide.model.pod import Pod
from tests.support.builders.records import card, cards, node, pod, term
from tests.support.harness.explain import ExplainCluster, running_pod

HELD = "; devices used by default/r"


def descriptions(pending: Pod, *nodes: Node, placed: tuple[Pod, ...] = ()) -> list[str]:
    """Return the explanations of the rejecting nodes."""
    verdicts = ExplainCluster(nodes, placed).explain(pending).verdicts
    return [verdict.description for verdict in verdicts if verdict.rejection is not None]


def device_results(pending: Pod, target: Node, placed: tuple[Pod, ...] = ()) -> list[DeviceResult]:
    """Return the devices of the only node."""
    cluster = ExplainCluster([target], placed)
    explanation = cluster.explain(pending)
    return list(devices_on(cluster.explain_input.tables, explanation.pod_class, 0))


# Nodes


def test_nodes_with_the_same_rejection_are_grouped_with_the_largest_free_amount() -> None:
    holder = running_pod("r", "n1", card="GPU-0", gpumem=20_000)
    nodes = [node(f"n{index}", cards=cards(1)) for index in (1, 2)]

    verdicts = ExplainCluster(nodes, [holder]).explain(pod(gpu=1, gpumem=30_000)).verdicts

    assert [(verdict.rows, verdict.description) for verdict in verdicts] == [
        ((0, 1), "the only device lacks memory: largest free is 24 GiB, 30000 MiB requested")
    ]


def test_nodes_of_different_sizes_are_not_all_given_the_largest_count() -> None:
    nodes = [node(f"n{count}", cards=cards(count)) for count in (1, 2)]

    (text,) = descriptions(pod(gpu=4, gpumem=10), *nodes)

    assert text.startswith("a node has at most 2 devices")


def test_feasible_nodes_come_first_without_a_description() -> None:
    nodes = [node("n1", cpu=1), node("n2", cpu=4)]

    verdicts = ExplainCluster(nodes).explain(pod(cpu=2)).verdicts

    assert [
        (verdict.rows, verdict.rejection is None, verdict.description) for verdict in verdicts
    ] == [
        ((1,), True, ""),
        ((0,), False, "cpu: largest free is 1 of 1, 2 requested"),
    ]


def test_two_container_pod_is_explained_by_exact_placement() -> None:
    base = pod(gpu=1, gpumem=20_000)
    containers = tuple(replace(base.spec.containers[0], name=name) for name in "ab")
    pending = replace(base, spec=replace(base.spec, containers=containers))

    explanation = ExplainCluster([node(cards=cards(1))]).explain(pending)

    assert not explanation.fits
    assert explanation.verdicts[0].description.startswith("the only device lacks memory")


# Devices


def test_each_device_reports_its_first_failed_check() -> None:
    devices = [
        card("sick", is_healthy=False),
        card("other", model="NVIDIA-T4"),
        card("small", memory=100),
        card("good"),
    ]
    pending = pod(gpu=2, gpumem=1000, annotations={"nvidia.com/use-gputype": "A10"})

    results = device_results(pending, node(cards=devices))

    assert [(result.device.id, result.reason) for result in results] == [
        ("sick", "CardNotHealth"),
        ("other", "CardTypeMismatch"),
        ("small", "CardInsufficientMemory"),
        ("good", "AllocatedCardsInsufficientRequest"),
    ]


def test_suitable_devices_on_a_feasible_node_have_no_reason() -> None:
    results = device_results(pod(gpu=1, gpumem=1000), node(cards=[card("a"), card("b", memory=10)]))

    assert [result.reason for result in results] == ["", "CardInsufficientMemory"]


def test_too_few_devices_is_reported_for_every_device() -> None:
    results = device_results(pod(gpu=3, gpumem=10), node(cards=cards(2)))

    assert [result.reason for result in results] == ["NodeInsufficientDevice"] * 2


def test_devices_are_not_listed_if_a_plugin_rejects_the_node() -> None:
    results = device_results(pod(gpu=1, gpumem=10, cpu=99), node(cards=cards(2)))

    assert results == []


def test_each_device_reports_its_usage() -> None:
    holder = running_pod("r", "n1", card="GPU-1", gpumem=5000, gpucores=30)

    results = device_results(pod(gpu=1, gpumem=90_000), node("n1", cards=cards(2)), (holder,))

    assert [(result.use.memory_mib, result.use.cores, result.use.slots) for result in results] == [
        (0, 0, 0),
        (5000, 30, 1),
    ]


# Descriptions of devices


def describe(pending: Pod, *devices: Device, placed: tuple[Pod, ...] = ()) -> str:
    """Return the explanation for a single node with these devices."""
    (description,) = descriptions(pending, node("n1", cards=devices), placed=placed)
    return description


def test_percentage_request_is_described_in_percent() -> None:
    holder = running_pod("r", "n1", card="a", gpumem=6144)

    whole = describe(pod(gpu=1), card("a"), placed=(holder,))
    part = describe(
        pod(gpu=1, others={"nvidia.com/gpumem-percentage": 80}), card("a"), placed=(holder,)
    )

    assert (
        whole
        == "the only device lacks memory: largest free is 75%, a whole device requested" + HELD
    )
    assert part == "the only device lacks memory: largest free is 75%, 80% requested" + HELD


def test_description_of_a_used_device_includes_its_size() -> None:
    holder = running_pod("r", "n1", card="a", gpumem=4096)

    description = describe(pod(gpu=1, gpumem=22_000), card("a"), placed=(holder,))

    assert (
        description
        == "the only device lacks memory: largest free is 20 GiB of 24 GiB, 22000 MiB requested"
        + HELD
    )


def test_several_reasons_are_joined_in_one_description() -> None:
    description = describe(
        pod(gpu=1, gpumem=1000, gpucores=60), card("a", memory=10), card("b", cores=50)
    )

    assert description == (
        "1 of 2 devices lacks cores: largest free is 50, 60 requested; 1 of 2 devices lacks "
        "memory: largest free is 10 MiB, 1000 MiB requested"
    )


def test_each_device_reason_has_a_description() -> None:
    typed = {"nvidia.com/use-gputype": "H100"}
    named = {"nvidia.com/use-gpuuuid": "other"}
    shared = running_pod("r", "n1", card="a", gpumem=1, gpucores=1)
    full = running_pod("r", "n1", card="a", gpumem=1, gpucores=100)

    assert describe(pod(gpu=1, gpumem=10, annotations=typed), card("a", model="NVIDIA-T4")) == (
        "the only device is of a type or mode that the pod does not accept: NVIDIA-T4"
    )
    assert describe(pod(gpu=1, gpumem=10, annotations=named), card("a")) == (
        "the only device is excluded by the pod's UUID filter"
    )
    assert describe(
        pod(gpu=1, gpumem=10), card("a", is_healthy=False), card("b", is_healthy=False)
    ) == ("both devices are unhealthy")
    assert describe(pod(gpu=1, gpumem=10), card("a", slots=1), placed=(shared,)) == (
        "the only device has reached the limit of containers per device (1)" + HELD
    )
    assert describe(pod(gpu=1, gpumem=10, gpucores=100), card("a"), placed=(shared,)) == (
        "the only device lacks cores: largest free is 99, 100 requested" + HELD
    )
    assert (
        describe(pod(gpu=1, gpumem=10), card("a"), placed=(full,))
        == "the only device has no free cores" + HELD
    )
    assert describe(pod(gpu=2, gpumem=10), card("a"), card("b", is_healthy=False)) == (
        "1 of 2 devices would fit, 2 requested; 1 of 2 devices is unhealthy"
    )
    assert (
        describe(pod(gpu=2, gpumem=10), card("a"))
        == "the node has 1 device of type NVIDIA-A10, 2 requested"
    )


def test_used_device_rejects_an_exclusive_request() -> None:
    shared = running_pod("r", "n1", card="a", gpumem=1)
    exclusive = {"hami.io/gpu-scheduler-policy": "mutex"}

    description = describe(
        pod(gpu=1, gpumem=10, annotations=exclusive), card("a"), placed=(shared,)
    )

    assert description == "the only device is in use, and the pod requires exclusive access" + HELD


def test_node_without_devices_reports_missing_registration() -> None:
    (description,) = descriptions(pod(gpu=1, gpumem=10), node())

    assert description == "no NVIDIA device is registered"


# Descriptions of rules


def test_each_scheduler_plugin_has_a_description() -> None:
    selector = {"zone": "a"}

    assert descriptions(pod(cpu=2, memory="2Gi"), node(cpu=1, memory="1Gi")) == [
        "cpu: largest free is 1 of 1, 2 requested; memory: largest free is 1Gi of 1Gi, 2Gi requested"
    ]
    assert descriptions(pod(others={"example.com/x": 1}), node()) == ["no node has example.com/x"]
    assert descriptions(pod(), node(pods=0)) == ["the limit of 0 pods per node is reached"]
    assert descriptions(pod(selector=selector), node(labels={"zone": "b"})) == [
        "the pod requires zone=a; the node's label is b"
    ]
    assert descriptions(pod(selector=selector), node()) == [
        "the pod requires zone=a; the node's label is not set"
    ]
    assert descriptions(pod(terms=(term("zone", "Exists"),)), node()) == [
        "the labels match no term of the required node affinity: zone Exists"
    ]
    assert descriptions(pod(), node(is_unschedulable=True)) == [
        "the node is cordoned; run kubectl uncordon"
    ]


def test_describes_a_resource_that_only_other_nodes_have() -> None:
    nodes = [node("n1"), node("n2", others={"example.com/x": 1}, is_unschedulable=True)]

    messages = descriptions(pod(others={"example.com/x": 1}), *nodes)

    assert "the node has no example.com/x, 1 requested" in messages


def test_invalid_request_is_described_with_the_remedy() -> None:
    explanation = ExplainCluster([node(cards=cards(1))]).explain(
        pod(gpu=1, others={"nvidia.com/gpumem": "16Gi"})
    )

    assert [verdict.description for verdict in explanation.verdicts] == [
        "the unit is MiB; use 16384"
    ]
    assert explanation.changes == ()
