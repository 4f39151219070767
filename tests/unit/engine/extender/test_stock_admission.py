"""A pod that a stock device plugin would serve without the extender is admitted, and starts."""

import pytest
from msgspec.structs import replace

from springtide.base.annotations import NODE_LOCK
from springtide.base.quantity import parse
from springtide.engine.devices.rejections import NEEDS_STOCK_PLUGIN
from springtide.engine.devices.stock_plugins import stock_resources
from springtide.engine.extender import AdmissionDecision, DeviceSchedulerSettings, SubmittedPod
from springtide.engine.extender.admission import NO_STOCK_NODE
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.quotas import NamespaceQuota
from springtide.state.registry import PlacementPolicies, build_families
from tests.support.builders.records import card, node, pod, resources
from tests.support.harness.device_scheduler import SchedulerCluster, gpu_node

GPU = "nvidia.com/gpu"
FAMILIES = build_families(None, PlacementPolicies())
PAIRED = "huawei.com/Ascend910C"
"""Admission keeps to the modules of two, in which this chip is allocated on any node."""
STOCK_RESOURCES = sorted(frozenset().union(*map(stock_resources, FAMILIES.values())) - {PAIRED})
WHOLE, SHARE = pod("p", gpu=1), pod("p", gpu=1, gpumem=1000)
NO_CARD = pod("p", others={GPU: 0})
UNCHANGED = AdmissionDecision(is_allowed=True)


def cluster_of(*names: str, settings: DeviceSchedulerSettings | None = None) -> SchedulerCluster:
    nodes = {"hami": gpu_node("hami", card()), "stock": node("stock", others={GPU: 1})}
    cluster = SchedulerCluster(settings)
    cluster.add(*(nodes[name] for name in names))
    return cluster


def review(cluster: SchedulerCluster, new_pod: Pod, privileged: str = "") -> AdmissionDecision:
    return cluster.scheduler.admit(SubmittedPod(pod=new_pod, privileged=privileged))


def admitted(cluster: SchedulerCluster, new_pod: Pod, privileged: str = "") -> Pod:
    decision = review(cluster, new_pod, privileged)
    assert decision.is_allowed, decision.message
    spec = replace(decision.spec or new_pod.spec, scheduler_name=decision.scheduler_name)
    return replace(new_pod, spec=spec, annotations=dict(decision.annotations))


@pytest.mark.parametrize(
    "settings",
    [
        DeviceSchedulerSettings(scheduler_name="s"),
        DeviceSchedulerSettings(scheduler_name="s", writes_at_bind=True, leaves_choice=True),
    ],
    ids=["extender chooses", "scheduler chooses"],
)
def test_privileged_pods_fill_the_stock_node_and_leave_hamis(
    settings: DeviceSchedulerSettings,
) -> None:
    cluster = cluster_of("hami", "stock", settings=settings)
    first, second = (admitted(cluster, pod(name, gpu=1), "main") for name in "ab")

    result = cluster.filter(first)
    assert (result.nodes or (result.node,)) == ("stock",)
    assert cluster.bind(first.uid, "stock") == ""

    assert cluster.filter(second).refusals == {
        "hami": NEEDS_STOCK_PLUGIN.text,
        "stock": f"Insufficient {GPU}",
    }
    result = cluster.filter(admitted(cluster, WHOLE))
    assert (result.nodes or (result.node,)) == ("hami",)


def test_privileged_pod_is_warned_and_waits_until_a_stock_node_joins() -> None:
    cluster = cluster_of("hami")
    assert review(cluster, WHOLE, "main").warnings == (NO_STOCK_NODE,)
    waiting = admitted(cluster, WHOLE, "main")
    assert cluster.filter(waiting).refusals == {"hami": NEEDS_STOCK_PLUGIN.text}

    cluster.add(node("stock", others={GPU: 1}))

    assert cluster.filter(waiting).node == "stock"
    assert review(cluster, WHOLE, "main").warnings == ()


def test_later_selector_does_not_take_a_privileged_pod_to_hami() -> None:
    cluster = cluster_of("hami")
    waiting = admitted(cluster, WHOLE, "main")
    annotations = {**waiting.annotations, "nvidia.com/nouse-gputype": "T4"}

    assert cluster.filter(replace(waiting, annotations=annotations)).node is None


def test_privileged_pod_follows_a_node_that_changes_its_plugin() -> None:
    cluster = cluster_of("hami", "stock")
    waiting = admitted(cluster, WHOLE, "main")
    assert cluster.filter(waiting).node == "stock"

    cluster.add(gpu_node("stock", card()))
    cluster.remove_node("hami")
    cluster.add(node("hami", others={GPU: 1}))

    assert cluster.filter(waiting, ["stock"]).refusals == {"stock": NEEDS_STOCK_PLUGIN.text}
    assert cluster.filter(waiting).node == "hami"


@pytest.mark.parametrize(("privileged", "expected"), [("main", ["stock"]), ("", ["hami", "stock"])])
def test_privileged_pod_preempts_only_on_stock_nodes(privileged: str, expected: list[str]) -> None:
    cluster = cluster_of("hami", "stock")
    victims = {}
    for name in ("hami", "stock"):
        low = admitted(cluster, pod(f"on-{name}", gpu=1))
        cluster.filter(low, [name])
        assert cluster.bind(low.uid, name) == ""
        victims[name] = [low.uid]

    urgent = admitted(cluster, WHOLE, privileged)

    assert cluster.scheduler.preempt(urgent, victims, now_s=cluster.now_s) == expected


@pytest.mark.parametrize(
    "new_pod",
    [
        SHARE,
        pod("p", gpu=1, annotations={"nvidia.com/use-gputype": "A10"}),
        replace(WHOLE, node_name="hami"),
    ],
    ids=["share", "selector", "on a HAMi node"],
)
def test_privileged_pod_that_needs_hami_is_denied(new_pod: Pod) -> None:
    decision = review(cluster_of("hami", "stock"), new_pod, "main")

    assert not decision.is_allowed
    assert "remove securityContext.privileged" in decision.message


@pytest.mark.parametrize("privileged", ["", "main"])
@pytest.mark.parametrize("name", ["stock", "not-yet-seen"])
def test_whole_device_pod_with_a_node_name_is_unchanged(name: str, privileged: str) -> None:
    cluster = cluster_of("hami", "stock")
    cluster.scheduler.lead(is_leading=False, now_s=cluster.now_s)

    assert review(cluster, replace(WHOLE, node_name=name), privileged) == UNCHANGED
    assert not review(cluster, replace(SHARE, node_name=name), privileged).is_allowed


def test_node_name_is_denied_on_a_hami_node_even_before_it_registers() -> None:
    cluster = cluster_of("hami", "stock")
    labels = {"app.kubernetes.io/component": "hami-device-plugin"}
    cluster.create(pod("plugin", labels=labels, on="stock"))

    for name in ("hami", "stock"):
        decision = review(cluster, replace(WHOLE, node_name=name))
        assert decision.message.startswith("pod has node assigned")


def test_limit_of_zero_keeps_a_pod_off_no_node() -> None:
    cluster = cluster_of("hami")

    assert review(cluster, replace(NO_CARD, node_name="hami"), "main") == UNCHANGED
    assert review(cluster, NO_CARD, "main").warnings == ()
    assert cluster.filter(admitted(cluster, NO_CARD, "main")).passes


def test_cores_are_added_only_without_stock_nodes_and_always_taken_on_hamis() -> None:
    cluster = cluster_of("hami", "stock")

    assert review(cluster_of("hami"), WHOLE).spec is not None
    assert review(cluster, WHOLE).spec is None
    assert cluster.filter(admitted(cluster, WHOLE), ["hami"]).node == "hami"
    assert cluster.used("hami") == {"GPU-0": (1, 24576, 100)}


@pytest.mark.parametrize(("cores", "is_allowed"), [("100", True), ("99", False)])
def test_quota_counts_the_cores_that_are_not_added(cores: str, *, is_allowed: bool) -> None:
    cluster = cluster_of("hami", "stock")
    limits = (("nvidia.com/gpucores", parse(cores)),)
    cluster.scheduler.update_quota(NamespaceQuota(namespace="default", name="q", limits=limits))

    assert review(cluster, WHOLE).is_allowed is is_allowed


def test_node_selector_rules_out_hami_nodes_but_no_stock_node() -> None:
    settings = DeviceSchedulerSettings(scheduler_name="s", node_selector={"gpu": "on"})
    cluster = cluster_of("hami", "stock", settings=settings)

    assert cluster.filter(admitted(cluster, WHOLE), ["hami"]).node is None
    assert cluster.filter(admitted(cluster, WHOLE)).node == "stock"


@pytest.mark.parametrize("resource", STOCK_RESOURCES)
@pytest.mark.parametrize(
    ("init", "sidecar", "main", "total"),
    [(0, 0, 3, 3), (0, 0, 400, 400), (7, 0, 1, 7), (2, 1, 2, 3)],
    ids=["odd", "time-sliced", "init container", "sidecar"],
)
def test_pod_takes_of_a_stock_node_what_the_kubelet_counts(
    resource: str, init: int, sidecar: int, main: int, total: int
) -> None:
    def container(name: str, count: int) -> Container:
        amounts = resources({resource: count})
        return Container(name=name, requests=amounts, limits=amounts, is_sidecar=name == "sidecar")

    spec = PodSpec(
        init_containers=(container("init", init), container("sidecar", sidecar)),
        containers=(container("main", main),),
    )
    cluster = SchedulerCluster(families=FAMILIES)
    cluster.add(node("small", others={resource: total - 1}))
    cluster.add(node("stock", others={resource: total}, annotations={NODE_LOCK: "left over"}))

    assert cluster.filter(admitted(cluster, replace(WHOLE, spec=spec))).node == "stock"
    assert cluster.bind(WHOLE.uid, "stock") == ""
