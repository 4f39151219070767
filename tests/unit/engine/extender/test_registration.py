"""New, malformed and removed registrations, and unresponsive plugins."""

import pytest
from msgspec.structs import replace

from springtide.base.quantity import parse
from springtide.engine.devices.family import DeviceRegistration
from springtide.engine.extender import DeviceSchedulerSettings, PatchNode
from springtide.engine.extender.plugin_health import PluginHealth, PluginHealthResult, check_health
from springtide.model.node import Node
from tests.support.builders.records import card, cards, pod
from tests.support.harness.device_scheduler import NOW_S, SchedulerCluster, gpu_node, stored

HANDSHAKE, REGISTER = "hami.io/node-handshake", "hami.io/node-nvidia-register"
NVIDIA = DeviceRegistration(
    common_word="NVIDIA", annotations=("register",), handshake="shake", count="gpu", is_counted=True
)
GENERIC = DeviceRegistration(
    common_word="DCU", annotations=("register",), handshake="shake", count="dcu"
)
FRESH, OLD = "Requesting_2026-01-01 00:04:30", "Requesting_2025-12-31 00:00:00"
FAR = "Requesting_2128-12-02 00:00:00"
NPUS = '[{"id":"NPU-0","count":4,"devmem":32768,"devcore":30,"type":"Ascend910A","health":true}]'


def verdict(
    kind: DeviceRegistration,
    handshake: str | None,
    *,
    count: int,
    text: str = "x",
    previous: PluginHealth | None = None,
) -> PluginHealthResult:
    annotations = {"register": text} | ({} if handshake is None else {"shake": handshake})
    amounts = ((kind.count, parse(str(count))),) if count else ()
    node = Node(name="n", annotations=annotations, allocatable=amounts)
    return check_health(kind, node, previous or PluginHealth(), now_s=NOW_S, timeout_s=60)


@pytest.mark.parametrize(
    ("handshake", "count", "is_available", "needs_handshake"),
    [
        pytest.param(FAR, 0, False, False, id="requested in the future"),
        pytest.param("Requesting", 0, False, False, id="requested without a time"),
        pytest.param("Requesting_not-a-timestamp", 0, False, False, id="not a time"),
        pytest.param(OLD, 0, False, False, id="handshake expired"),
        pytest.param(OLD, 8, True, False, id="handshake expired, with allocatable devices"),
        pytest.param(None, 0, True, True, id="no handshake"),
        pytest.param("Reported_2026", 0, True, True, id="reported"),
        pytest.param("Unknown", 8, True, True, id="unknown"),
        pytest.param("Deleted", 0, True, True, id="deleted without a time"),
    ],
)
def test_generic_plugin_becomes_available_unless_it_is_uncounted_with_a_pending_handshake(
    handshake: str | None, count: int, *, is_available: bool, needs_handshake: bool
) -> None:
    result = verdict(GENERIC, handshake, count=count)

    assert (result.health.is_available, result.needs_handshake) == (is_available, needs_handshake)


@pytest.mark.parametrize(
    ("handshake", "count", "is_available"),
    [(FAR, 0, True), (FRESH, 0, True), (OLD, 0, False), (OLD, 8, True), ("Requesting_", 0, True)],
)
def test_generic_plugin_stays_available_until_handshake_timeout_with_zero_count(
    handshake: str, count: int, *, is_available: bool
) -> None:
    result = verdict(GENERIC, handshake, count=count, previous=PluginHealth(is_available=True))

    assert result.health.is_available is is_available


@pytest.mark.parametrize(
    ("before", "count", "text", "handshake", "is_available"),
    [
        pytest.param(0, 0, "x", None, True, id="0 to 0, no handshake"),
        pytest.param(2, 0, "x", FRESH, False, id="2 to 0"),
        pytest.param(0, 2, "x", OLD, True, id="0 to 2"),
        pytest.param(2, 2, "y", OLD, True, id="2 to 2, registered again"),
        pytest.param(2, 2, "x", FRESH, True, id="2 to 2"),
        pytest.param(2, 3, "x", OLD, True, id="2 to 3"),
    ],
)
def test_cards_are_available_while_the_kubelet_counts_them(
    before: int, count: int, text: str, handshake: str | None, *, is_available: bool
) -> None:
    previous = PluginHealth(
        count=before, registered="x" if before else None, is_available=before > 0
    )

    result = verdict(NVIDIA, handshake, count=count, text=text, previous=previous)

    assert result.health.is_available is is_available


def test_vanished_cards_stay_unavailable_until_counted_or_reregistered() -> None:
    vanished = verdict(
        NVIDIA, OLD, count=0, previous=PluginHealth(count=2, registered="x", is_available=True)
    ).health

    unchanged = verdict(NVIDIA, None, count=0, previous=vanished)
    counted = verdict(NVIDIA, None, count=1, previous=vanished)
    reregistered = verdict(NVIDIA, None, count=0, text="y", previous=vanished)

    assert (unchanged.health.is_available, unchanged.needs_handshake) == (False, False)
    assert counted.health.is_available
    assert reregistered.health.is_available


@pytest.mark.parametrize("kind", [NVIDIA, GENERIC], ids=["counted", "generic"])
@pytest.mark.parametrize("handshake", [None, "Reported_2026", FRESH])
def test_devices_are_unavailable_from_the_start_while_the_kubelet_lists_zero(
    kind: DeviceRegistration, handshake: str | None
) -> None:
    annotations = {"register": "x"} | ({"shake": handshake} if handshake else {})
    node = Node(name="n", annotations=annotations, allocatable=((kind.count, parse("0")),))

    health = check_health(kind, node, PluginHealth(), now_s=NOW_S, timeout_s=60).health

    assert not health.is_available
    assert verdict(kind, handshake, count=8, previous=health).health.is_available


def test_handshake_is_requested_once_and_times_out_after_a_minute() -> None:
    cluster = SchedulerCluster(DeviceSchedulerSettings(utc_offset_s=8 * 3600))

    cluster.add(gpu_node("n1", card("GPU-a"), count=0))
    at_first = cluster.filter(stored(pod("p", gpu=1)))
    cluster.wait(61)
    later = cluster.filter(stored(pod("q", gpu=1)))

    request = PatchNode(name="n1", annotations={HANDSHAKE: "Requesting_2026-01-01 08:05:00"})
    assert cluster.patches("n1") == [request]
    assert at_first.node == "n1"
    assert later.refusals == {"n1": "node unregistered"}
    assert cluster.rebuilt().ledger.rows == {}


def test_returning_cards_trigger_a_handshake_so_that_rejected_pods_retry() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card("a")))
    cluster.annotate("n1", {HANDSHAKE: OLD})
    before = len(cluster.patches("n1"))
    registered = cluster.nodes["n1"]

    cluster.add(replace(registered, allocatable=()))
    after_loss = len(cluster.patches("n1"))
    cluster.add(registered)

    assert (before, after_loss) == (1, 1)
    assert cluster.patches("n1")[-1].annotations == {HANDSHAKE: "Requesting_2026-01-01 00:05:00"}
    assert len(cluster.patches("n1")) == after_loss + 1


def test_startup_does_not_repeat_a_pending_handshake() -> None:
    cluster = SchedulerCluster()

    cluster.add(gpu_node("n1", card("a"), annotations={HANDSHAKE: OLD}))

    assert cluster.patches("n1") == []


def test_follower_requests_no_handshake_until_it_leads() -> None:
    cluster = SchedulerCluster()
    cluster.scheduler.is_leading = False
    cluster.add(gpu_node("n1", card("GPU-a")))
    as_follower = cluster.patches("n1")

    cluster.now_s += 60
    cluster.execute_all(cluster.scheduler.lead(is_leading=True, now_s=cluster.now_s))

    assert as_follower == []
    assert len(cluster.patches("n1")) == 1


def test_unregistered_nodes_get_no_handshake() -> None:
    cluster = SchedulerCluster()

    cluster.add(gpu_node("n1"), gpu_node("n2", card("GPU-a")))

    assert cluster.patches("n1") == []
    assert [patch.annotations.keys() for patch in cluster.patches("n2")] == [{HANDSHAKE}]


def test_a_node_that_was_marked_as_deleted_comes_back_by_itself() -> None:
    cluster = SchedulerCluster()

    for mark in ("Deleted_2026-01-01 00:00:00", "Deleted"):
        cluster.add(gpu_node("n1", card("GPU-a"), annotations={HANDSHAKE: mark}))
        result = cluster.filter(stored(pod(mark.lower(), gpu=1, gpumem=1000)))

        assert result.node == "n1"


def test_a_node_that_is_not_known_is_unregistered() -> None:
    cluster = SchedulerCluster()

    result = cluster.filter(stored(pod("p", gpu=1)), ["nowhere"])

    assert result.refusals == {"nowhere": "node unregistered"}


def test_broken_registration_keeps_the_devices_until_the_node_fails() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card("GPU-a")))

    cluster.annotate("n1", {"hami.io/node-nvidia-register": "no json"})
    broken = cluster.filter(stored(pod("p", gpu=1, gpumem=100)))
    missing = gpu_node("n1", count=10)
    cluster.add(missing)
    absent = cluster.filter(stored(pod("q", gpu=1, gpumem=100)))
    cluster.add(gpu_node("n1", count=0))
    failed = cluster.filter(stored(pod("r", gpu=1, gpumem=100)))

    assert (broken.node, absent.node) == ("n1", "n1")
    assert failed.refusals == {"n1": "node unregistered"}


def test_malformed_first_registration_is_the_rejection_reason() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card("GPU-a"), annotations={"hami.io/node-nvidia-score": "[null]"}))

    result = cluster.filter(stored(pod("p", gpu=1)))
    cluster.annotate("n1", {"hami.io/node-nvidia-score": None})
    fixed = cluster.filter(stored(pod("p", gpu=1)))

    assert result.refusals["n1"].startswith("device registration malformed: ")
    assert fixed.node == "n1"


def test_never_available_device_type_is_not_cleaned_up() -> None:
    cluster = SchedulerCluster()

    cluster.add(gpu_node("n1", card("GPU-a"), count=0, annotations={HANDSHAKE: OLD}))

    assert cluster.patches("n1") == []
    assert cluster.scheduler.ledger.count == 0


def test_empty_registration_removes_the_devices() -> None:
    cluster = SchedulerCluster()
    chips, handshake = "hami.io/node-register-Ascend910A", "hami.io/node-handshake-Ascend910A"
    annotations = {chips: NPUS, handshake: "Reported_2026"}
    cluster.add(gpu_node("n1", card("GPU-a"), annotations=annotations))
    npu = stored(pod("q", others={"huawei.com/Ascend910A": 1}))
    before = cluster.filter(npu)

    cluster.annotate("n1", {chips: "[]"})
    after = cluster.filter(npu)
    gpu = cluster.filter(stored(pod("p", gpu=1, gpumem=100)))

    assert before.node == "n1"
    assert after.refusals == {"n1": "node unregistered"}
    assert gpu.node == "n1"


def test_counted_cards_stay_until_the_kubelet_counts_none() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card("GPU-a")))

    cluster.annotate("n1", {REGISTER: "[]"})
    counted = cluster.filter(stored(pod("p", gpu=1, gpumem=100)))
    cluster.add(gpu_node("n1", count=0, annotations={REGISTER: "[]"}))
    uncounted = cluster.filter(stored(pod("q", gpu=1, gpumem=100)))

    assert counted.node == "n1"
    assert uncounted.refusals == {"n1": "node unregistered"}


def test_uncounted_chips_stay_out_after_a_restart_until_their_plugin_reports() -> None:
    cluster = SchedulerCluster()
    annotations = {
        "hami.io/node-register-Ascend910A": NPUS,
        "hami.io/node-handshake-Ascend910A": FRESH,
    }
    cluster.add(gpu_node("n1", annotations=annotations))
    npu = stored(pod("p", others={"huawei.com/Ascend910A": 1}))

    before = cluster.filter(npu)
    cluster.annotate("n1", {"hami.io/node-handshake-Ascend910A": "Reported_2026"})
    after = cluster.filter(npu)

    assert before.refusals == {"n1": "node unregistered"}
    assert after.node == "n1"


def test_nodes_that_the_selector_does_not_name_have_no_devices() -> None:
    cluster = SchedulerCluster(DeviceSchedulerSettings(node_selector={"gpu": "on"}))
    cluster.add(gpu_node("n1", card("GPU-a")))

    result = cluster.filter(stored(pod("p", gpu=1)))

    assert result.refusals == {"n1": "node unregistered"}


def test_row_of_a_removed_node_is_reused() -> None:
    cluster = SchedulerCluster()
    cluster.add(*(gpu_node(name, card(f"GPU-{name}")) for name in ("n1", "n2")))
    cluster.filter(stored(pod("p", gpu=1)), ["n1"])
    cluster.remove_node("n1")

    cluster.add(gpu_node("n3", *cards(2)))
    result = cluster.filter(stored(pod("q", gpu=2)))

    assert cluster.scheduler.ledger.rows == {"n2": 1, "n3": 0}
    assert result.node == "n3"
    cluster.scheduler.ledger.check()


def test_a_card_that_is_cordoned_takes_no_further_pods() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card("GPU-a")))

    cluster.annotate("n1", {"hami.io/device-cordon": "GPU-a"})
    result = cluster.filter(stored(pod("p", gpu=1)))

    assert result.refusals == {"n1": "1/1 CardCordoned"}
