"""Binding: the node lock, step order and failures at each step."""

from collections.abc import Sequence
from functools import partial

import pytest
from msgspec.structs import replace

from springtide.engine.extender import (
    CommandFailed,
    CommandResult,
    Commands,
    CreateBinding,
    DeviceSchedulerSettings,
    FailureKind,
    PatchNode,
    PatchPod,
    ReadNode,
    ReadPod,
)
from springtide.engine.extender.kubelet_admissions import DELETION_GRACE_S
from springtide.engine.extender.node_lock import (
    LockStatus,
    MalformedLock,
    NodeLock,
    encode,
    parse,
    status,
)
from springtide.model.pod import GangLink, Pod
from tests.support.builders.records import card, pod
from tests.support.harness.device_scheduler import (
    LOST,
    NOW_S,
    SchedulerCluster,
    gpu_node,
    server_error,
    stored,
)

LOCK = "hami.io/mutex.lock"
WAIT_FOR_LOCK = DeviceSchedulerSettings(scheduler_name="hami-scheduler")
NO_WAIT = DeviceSchedulerSettings(scheduler_name="hami-scheduler", single_wait_s=0)
CONFLICT = CommandFailed(fault=FailureKind.CONFLICT, message="the object has been modified")


def gpu_pod(name: str, *, is_member: bool = False) -> Pod:
    links = (GangLink(api="scheduling.x-k8s.io", name="gang"),) if is_member else ()
    return replace(stored(pod(name, gpu=1, gpumem=1000)), gang_links=links)


def reserved_cluster(
    *pods: Pod,
    settings: DeviceSchedulerSettings = WAIT_FOR_LOCK,
    lock: str | None = None,
    extra_node: str = "",
) -> SchedulerCluster:
    """Return a cluster in which these pods have devices reserved on n1."""
    cluster = SchedulerCluster(settings)
    for name in ("n1", *filter(None, [extra_node])):
        cluster.add(gpu_node(name, card(f"GPU-{name}")))
    for pending in pods:
        assert cluster.filter(pending, ["n1"]).node == "n1"
    if lock is not None:
        cluster.annotate("n1", {LOCK: lock})
    cluster.executed.clear()
    return cluster


def perform_one(cluster: SchedulerCluster, commands: Commands) -> CommandResult:
    """Perform the only command."""
    (command,) = commands
    outcome = cluster.execute(command)
    assert outcome is not None
    return outcome


def names(commands: Sequence[object]) -> list[str]:
    return [type(command).__name__ for command in commands]


def test_a_bind_locks_the_node_marks_the_pod_and_creates_the_binding() -> None:
    cluster = reserved_cluster(gpu_pod("p"))

    error = cluster.bind("default/p", "n1")

    assert error == ""
    assert names(cluster.executed) == [
        "PatchNode", "PatchPod", "CreateBinding", "RecordEvent", "AnswerBind",
    ]  # fmt: skip
    assert cluster.nodes["n1"].annotations[LOCK] == "2026-01-01T00:05:00Z,default,p"
    bound = cluster.pods["default/p"]
    assert bound.node_name == "n1"
    assert bound.annotations["hami.io/bind-phase"] == "allocating"
    assert bound.annotations["hami.io/bind-time"] == str(int(NOW_S))
    assert cluster.events() == ["BindingSucceed: Successfully binding node [n1] to default/p"]


def test_binds_on_one_node_are_serialized_by_the_plugin_lock() -> None:
    pods = [gpu_pod(name) for name in "abc"]
    cluster = reserved_cluster(*pods)

    first = [cluster.bind(pending.uid, "n1") for pending in pods]
    cluster.allocate("n1")
    second = dict(cluster.bind_results)
    cluster.allocate("n1")

    assert first == ["", None, None]
    assert second == {"default/a": "", "default/b": ""}
    assert cluster.bind_results["default/c"] == ""
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,c")
    assert not any(isinstance(command, ReadNode) for command in cluster.executed)


def test_bind_of_a_deleted_pod_frees_its_devices() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    cluster.delete("default/p")

    error = cluster.bind("default/p", "n1")

    assert error == 'pod "gone" not found'
    assert cluster.used("n1") == {}


def test_bind_to_a_deleted_node_frees_its_devices() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    cluster.remove_node("n1")

    error = cluster.bind("default/p", "n1")

    assert error is not None
    assert "not found" in error
    assert cluster.events() == ["BindingFailed: failed to get node n1"]
    assert cluster.quota("default") == {}


def test_bind_without_wait_fails_at_once_on_lock_contention() -> None:
    holder = gpu_pod("holder")
    cluster = reserved_cluster(
        holder, gpu_pod("p"), settings=NO_WAIT, lock=encode(NOW_S, ("default", "holder"))
    )

    error = cluster.bind("default/p", "n1")

    assert error == "node n1 has been locked within 5m0s: node lock contention"
    assert not any(isinstance(command, PatchNode) for command in cluster.executed)
    assert cluster.used("n1") == {"GPU-n1": (1, 1000, 0)}


def test_a_member_of_a_group_gets_the_lock_when_it_is_free() -> None:
    cluster = reserved_cluster(
        gpu_pod("holder"),
        gpu_pod("p", is_member=True),
        settings=NO_WAIT,
        lock=encode(NOW_S, ("default", "holder")),
    )

    at_first = cluster.bind("default/p", "n1")
    cluster.annotate("n1", {LOCK: None})

    assert at_first is None
    assert cluster.bind_results["default/p"] == ""


def test_group_member_bind_fails_after_the_lock_timeout() -> None:
    settings = DeviceSchedulerSettings(lock_wait_s=0.3)
    cluster = reserved_cluster(
        gpu_pod("holder"),
        gpu_pod("p", is_member=True),
        settings=settings,
        lock=encode(NOW_S, ("default", "holder")),
    )
    cluster.bind("default/p", "n1")

    cluster.wait(0.4)

    message = "timed out after 300ms waiting for node n1 to be unlocked: node lock contention"
    assert cluster.bind_results["default/p"] == message
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,holder")


def test_an_api_server_that_fails_is_not_contention() -> None:
    cluster = reserved_cluster(gpu_pod("p", is_member=True))
    cluster.failures[PatchNode] = [server_error("apiserver 500") for _ in range(9)]

    error = cluster.bind("default/p", "n1")

    assert error == (
        "failed to set node lock (node=n1, retry strategy="
        "{Duration:100ms Factor:2 Jitter:0.5 Steps:5 Cap:0s}): apiserver 500"
    )
    assert len(cluster.patches("n1")) == 5
    pauses = [command.after_s for command in cluster.executed if isinstance(command, ReadNode)]
    assert pauses == [0.1, 0.2, 0.4, 0.8]


@pytest.mark.parametrize(
    ("step", "lock_states"), [(PatchNode, [True] * 5), (CreateBinding, [True, False])]
)
def test_multi_family_pod_takes_one_lock_and_releases_it_on_failure(
    step: type, lock_states: list[bool]
) -> None:
    cluster = SchedulerCluster(WAIT_FOR_LOCK)
    chips = (
        '[{"id":"NPU-0","count":4,"devmem":32768,"devcore":30,"type":"Ascend910A","health":true}]'
    )
    cluster.add(
        gpu_node("n1", card("GPU-a"), annotations={"hami.io/node-register-Ascend910A": chips})
    )
    mixed = stored(pod("p", gpu=1, gpumem=100, others={"huawei.com/Ascend910A": 1}))
    assert cluster.filter(mixed).node == "n1"
    cluster.executed.clear()
    cluster.bind_failures[step] = [server_error() for _ in range(5)]

    error = cluster.bind("default/p", "n1")

    patches = [patch.annotations for patch in cluster.patches("n1") if LOCK in patch.annotations]
    assert error is not None
    assert error.endswith("apiserver 500")
    assert [patch[LOCK] is not None for patch in patches] == lock_states
    assert LOCK not in cluster.nodes["n1"].annotations


def test_lock_of_a_live_pod_is_respected() -> None:
    cluster = reserved_cluster(
        gpu_pod("a"), gpu_pod("p"), lock=encode(NOW_S - 299, ("default", "a"))
    )

    error = cluster.bind("default/p", "n1")
    cluster.wait(2)

    assert error is None
    assert cluster.bind_results["default/p"] == ""
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,p")


def test_a_lock_whose_owner_does_not_exist_is_taken_over() -> None:
    cluster = reserved_cluster(
        gpu_pod("p"), lock=encode(NOW_S - DELETION_GRACE_S, ("default", "nobody"))
    )

    error = cluster.bind("default/p", "n1")

    assert error == ""
    assert any(isinstance(command, ReadPod) for command in cluster.executed)


@pytest.mark.parametrize("age_s", [100, 299, 600])
def test_a_lock_with_the_pods_own_name_is_renewed(age_s: int) -> None:
    cluster = reserved_cluster(
        gpu_pod("p"), gpu_pod("next"), lock=encode(NOW_S - age_s, ("default", "p"))
    )

    first = cluster.bind("default/p", "n1")
    cluster.wait(2)
    second = cluster.bind("default/next", "n1")

    assert (first, second) == ("", None)
    assert cluster.nodes["n1"].annotations[LOCK] == encode(NOW_S, ("default", "p"))


@pytest.mark.parametrize(
    ("phase", "age_s", "expected"),
    [("Pending", 1199, None), ("Pending", 1201, ""), ("Running", 301, "")],
)
def test_a_lock_lasts_longer_while_its_owner_waits_for_the_device_plugin(
    phase: str, age_s: int, expected: str | None
) -> None:
    cluster = reserved_cluster(gpu_pod("slow"))
    cluster.bind("default/slow", "n1")
    cluster.update_pod("default/slow", phase=phase)
    cluster.wait(age_s)
    cluster.filter(gpu_pod("next"))

    assert cluster.bind("default/next", "n1") == expected


def test_a_filter_does_not_move_a_pod_whose_bind_has_a_request_in_flight() -> None:
    cluster = reserved_cluster(gpu_pod("p"), extra_node="n2")
    locking = cluster.scheduler.bind(
        uid="default/p", namespace="default", name="p", node="n1", now_s=NOW_S
    )

    again = cluster.filter(gpu_pod("p"), ["n2"])
    cluster.execute_all(locking)

    assert again.error == "pod default/p is already being bound"
    assert cluster.bind_results == {"default/p": ""}
    assert (cluster.used("n1"), cluster.used("n2")) == ({"GPU-n1": (1, 1000, 0)}, {})


def test_a_pod_that_may_be_bound_keeps_its_devices_and_lock_until_it_can_be_read() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    cluster.delivers_events = False
    cluster.failures = {CreateBinding: [server_error(LOST)], ReadPod: [server_error()] * 8}

    assert cluster.bind("default/p", "n1") == ""
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,p")
    assert cluster.used("n1") == {"GPU-n1": (1, 1000, 0)}


def test_a_pod_of_another_scheduler_is_not_bound() -> None:
    cluster = reserved_cluster()
    cluster.create(pod("plain"))

    assert "belongs to scheduler default-scheduler" in str(cluster.bind("default/plain", "n1"))
    assert not cluster.pods["default/plain"].node_name


def test_a_lock_that_another_pod_took_first_is_preserved() -> None:
    cluster = reserved_cluster(gpu_pod("a"), gpu_pod("p"), settings=NO_WAIT)
    other_lock = encode(NOW_S, ("default", "a"))
    node = cluster.nodes["n1"]
    cluster.nodes["n1"] = replace(node, annotations={**node.annotations, LOCK: other_lock})
    cluster.versions["n1"] += 1

    error = cluster.bind("default/p", "n1")

    assert error is not None
    assert error.endswith("node lock contention")
    assert len(cluster.patches("n1")) == 1
    assert cluster.nodes["n1"].annotations[LOCK] == other_lock


def test_lock_is_acquired_although_the_patch_response_was_lost() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    node = cluster.nodes["n1"]
    annotations = {**node.annotations, LOCK: encode(NOW_S, ("default", "p"))}
    cluster.failures[PatchNode] = [server_error("connection reset")]
    cluster.nodes["n1"] = replace(node, annotations=annotations)
    cluster.versions["n1"] += 1

    error = cluster.bind("default/p", "n1")

    assert error == ""
    assert len(cluster.patches("n1")) == 1


@pytest.mark.parametrize("step", [PatchPod, CreateBinding])
def test_a_step_that_fails_releases_the_lock_and_the_reservation(step: type) -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    cluster.failures[step] = [server_error()]

    error = cluster.bind("default/p", "n1")

    assert error == "apiserver 500"
    assert LOCK not in cluster.nodes["n1"].annotations
    assert cluster.used("n1") == {}
    assert not cluster.rebuilt().ledger.holdings
    assert cluster.events() == ["BindingFailed: apiserver 500"]
    assert cluster.filter(gpu_pod("p")).node == "n1"
    assert cluster.bind("default/p", "n1") == ""


def test_binding_with_a_lost_response_succeeds_if_the_pod_is_bound() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    cluster.failures[CreateBinding] = [server_error("connection reset")]
    cluster.pods["default/p"] = replace(cluster.pods["default/p"], node_name="n1")

    error = cluster.bind("default/p", "n1")

    assert error == ""
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,p")
    assert cluster.used("n1") == {"GPU-n1": (1, 1000, 0)}


def test_failed_binding_is_undone_if_the_pod_cannot_be_read() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    cluster.failures[CreateBinding] = [server_error("connection reset")]
    cluster.failures[ReadPod] = [server_error("still away")]

    error = cluster.bind("default/p", "n1")

    assert error == "connection reset"
    assert LOCK not in cluster.nodes["n1"].annotations


def test_bind_fails_if_the_lock_owner_cannot_be_read() -> None:
    cluster = reserved_cluster(gpu_pod("p"), lock=encode(NOW_S - 1, ("default", "nobody")))
    cluster.failures[ReadPod] = [server_error("apiserver 500")]

    error = cluster.bind("default/p", "n1")

    assert error == "apiserver 500"
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,nobody")


def test_bind_fails_if_the_node_is_deleted_during_locking() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    cluster.failures[PatchNode] = [CommandFailed(fault=FailureKind.NOT_FOUND, message="gone")]

    error = cluster.bind("default/p", "n1")

    assert error is not None
    assert error.endswith(": gone")
    assert len(cluster.patches("n1")) == 1


def test_failed_lock_release_keeps_the_original_error() -> None:
    for step in (ReadNode, PatchNode):
        cluster = reserved_cluster(gpu_pod("p"))
        cluster.bind_failures[CreateBinding] = [server_error("first")]
        locked = cluster.scheduler.bind(
            uid="default/p", namespace="default", name="p", node="n1", now_s=NOW_S
        )
        marking = cluster.scheduler.outcome("default/p", perform_one(cluster, locked), now_s=NOW_S)
        cluster.failures[step] = [server_error("second") for _ in range(9)]

        cluster.execute_all(marking)

        assert cluster.bind_results["default/p"] == "first"


def test_lock_taken_over_by_another_pod_is_not_released() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    other_lock = encode(NOW_S, ("default", "other"))
    cluster.failures[CreateBinding] = [server_error()]
    locking = cluster.scheduler.bind(
        uid="default/p", namespace="default", name="p", node="n1", now_s=NOW_S
    )
    marking = cluster.scheduler.outcome("default/p", perform_one(cluster, locking), now_s=NOW_S)
    cluster.annotate("n1", {LOCK: other_lock})

    cluster.execute_all(marking)

    assert cluster.bind_results["default/p"] == "apiserver 500"
    assert cluster.nodes["n1"].annotations[LOCK] == other_lock


def test_lock_release_is_retried_on_conflict() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    cluster.failures[CreateBinding] = [server_error()]
    commands = cluster.scheduler.bind(
        uid="default/p", namespace="default", name="p", node="n1", now_s=NOW_S
    )
    marking = cluster.scheduler.outcome("default/p", perform_one(cluster, commands), now_s=NOW_S)
    cluster.failures[PatchNode] = [CONFLICT, CONFLICT]

    cluster.execute_all(marking)

    assert cluster.bind_results["default/p"] == "apiserver 500"
    assert LOCK not in cluster.nodes["n1"].annotations


def test_lock_on_one_node_does_not_block_another_node() -> None:
    cluster = reserved_cluster(gpu_pod("a"), gpu_pod("b"), extra_node="n2")
    elsewhere = gpu_pod("c")
    cluster.filter(elsewhere, ["n2"])
    cluster.bind("default/a", "n1")

    waiting = cluster.bind("default/b", "n1")
    error = cluster.bind("default/c", "n2")

    assert (waiting, error) == (None, "")


def test_dead_holders_lose_the_lock_and_live_ones_keep_it() -> None:
    old = encode(NOW_S - 30, ("default", "p-old"))
    for owner_state in ("deleted", "Failed", "Succeeded"):
        cluster = reserved_cluster(gpu_pod("p-new"), lock=old)
        if owner_state != "deleted":
            cluster.create(replace(gpu_pod("p-old"), phase=owner_state))

        assert cluster.bind("default/p-new", "n1") == "", owner_state

    cluster = reserved_cluster(gpu_pod("p-old"), gpu_pod("p-new"), settings=NO_WAIT, lock=old)
    rejected = cluster.bind("default/p-new", "n1")
    lock = cluster.nodes["n1"].annotations[LOCK]
    again = cluster.bind("default/p-old", "n1")

    assert rejected is not None
    assert rejected.endswith("node lock contention")
    assert lock == old
    assert again == ""


def test_bind_continues_as_soon_as_the_lock_owner_fails() -> None:
    cluster = reserved_cluster(gpu_pod("a"), gpu_pod("b"))
    cluster.bind("default/a", "n1")
    waiting = cluster.bind("default/b", "n1")

    cluster.update_pod("default/a", phase="Failed")

    assert waiting is None
    assert cluster.bind_results["default/b"] == ""


@pytest.mark.parametrize("order", ["ab", "ba"])
def test_owner_of_a_stale_lock_binds_first(order: str) -> None:
    pods = {name: gpu_pod(name) for name in "ab"}
    cluster = reserved_cluster(*pods.values(), lock="2026-01-01T00:04:00Z,default,b")

    for name in order:
        cluster.bind(pods[name].uid, "n1")
    first = dict(cluster.bind_results)
    cluster.allocate("n1")

    assert first == {"default/b": ""}
    assert cluster.bind_results == {"default/a": "", "default/b": ""}
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,a")


def test_lock_owner_that_arrives_during_the_node_read_binds_first() -> None:
    pods = {name: gpu_pod(name) for name in "ab"}
    cluster = reserved_cluster(*pods.values(), lock="2026-01-01T00:04:00Z,default,b")
    begin = partial(cluster.scheduler.bind, namespace="default", node="n1", now_s=NOW_S)
    record = cluster.scheduler.nodes.get("n1")
    assert record is not None
    record.version = ""

    reading = begin(uid="default/a", name="a")
    queued = begin(uid="default/b", name="b")
    cluster.execute_all(reading)

    assert queued == ()
    assert cluster.bind_results == {"default/b": ""}


def test_lock_whose_owner_moved_to_another_node_is_taken_over() -> None:
    cluster = reserved_cluster(
        gpu_pod("p"), lock="2026-01-01T00:04:00Z,default,other", extra_node="n2"
    )
    cluster.create(gpu_pod("other"))
    waiting = cluster.bind("default/p", "n1")

    cluster.filter(cluster.pods["default/other"], ["n2"])
    cluster.bind("default/other", "n2")
    cluster.wait(1)

    assert waiting is None
    assert cluster.bind_results == {"default/p": "", "default/other": ""}
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,p")


def test_crossed_stale_locks_do_not_deadlock() -> None:
    cluster = reserved_cluster(gpu_pod("p"), lock="2026-01-01T00:04:00Z,default,q", extra_node="n2")
    cluster.annotate("n2", {LOCK: "2026-01-01T00:04:00Z,default,p"})
    cluster.filter(gpu_pod("q"), ["n2"])

    errors = [cluster.bind("default/p", "n1"), cluster.bind("default/q", "n2")]

    assert errors == ["", ""]
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,p")
    assert cluster.nodes["n2"].annotations[LOCK].endswith(",default,q")


def test_a_lock_is_not_taken_from_a_pod_that_turns_out_to_be_on_its_node() -> None:
    cluster = reserved_cluster(gpu_pod("p"), lock="2026-01-01T00:04:00Z,default,q", extra_node="n2")
    late = cluster.create(gpu_pod("q"))
    cluster.filter(late, ["n2"])
    cluster.delivers_events = False
    cluster.update_pod("default/q", node_name="n1")

    waiting = cluster.bind("default/p", "n1")

    assert waiting is None
    assert cluster.nodes["n1"].annotations[LOCK].endswith(",default,q")


def test_bind_to_an_unreserved_node_is_rejected_and_cleans_up() -> None:
    cluster = reserved_cluster(gpu_pod("p"), extra_node="n2")

    error = cluster.bind("default/p", "n2")

    assert error is not None
    assert "reserved on node n1, not on n2" in error
    assert not any(isinstance(command, CreateBinding) for command in cluster.executed)
    assert cluster.used("n1") == {}
    assert not cluster.rebuilt().ledger.holdings
    assert cluster.pods["default/p"].annotations == {}


def test_bind_without_a_reservation_is_rejected() -> None:
    cluster = reserved_cluster()
    cluster.create(gpu_pod("p"))

    error = cluster.bind("default/p", "n1")

    assert error is not None
    assert "no devices reserved on node n1" in error


def test_a_pod_without_devices_is_bound_without_a_lock() -> None:
    cluster = reserved_cluster(lock=encode(NOW_S, ("default", "x")))
    cluster.filter(pod("plain"))

    error = cluster.bind("default/plain", "n1")

    assert error == ""
    assert cluster.patches("n1") == []


def test_pod_deleted_while_waiting_leaves_the_queue() -> None:
    pods = [gpu_pod(name) for name in "abc"]
    cluster = reserved_cluster(*pods)
    for pending in pods:
        cluster.bind(pending.uid, "n1")

    cluster.delete("default/b")
    error = cluster.bind_results["default/b"]
    cluster.allocate("n1")

    assert error == 'pod "b" not found'
    assert cluster.bind_results["default/c"] == ""


def test_a_pod_that_is_filtered_again_while_it_waits_is_bound_once() -> None:
    cluster = reserved_cluster(gpu_pod("a"), gpu_pod("b"))
    cluster.bind("default/a", "n1")
    cluster.bind("default/b", "n1")

    cluster.filter(cluster.pods["default/b"], ["n1"])
    cluster.bind("default/b", "n1")
    cluster.allocate("n1")

    assert cluster.bind_results["default/b"] == ""
    created = [command.name for command in cluster.executed if isinstance(command, CreateBinding)]
    assert created == ["a", "b"]


def test_duplicate_bind_reports_the_state_of_the_first() -> None:
    cluster = reserved_cluster(gpu_pod("a"), gpu_pod("b"), extra_node="n2")
    cluster.bind("default/a", "n1")
    cluster.bind("default/b", "n1")

    waiting = cluster.bind("default/b", "n1")

    assert waiting == "pod default/b is already being bound"
    assert cluster.bind("default/a", "n1") == ""
    assert cluster.bind("default/a", "n2") == 'pod "a" not found'


def test_reservation_does_not_expire_during_a_bind() -> None:
    settings = DeviceSchedulerSettings(reservation_timeout_s=10)
    cluster = reserved_cluster(gpu_pod("a"), gpu_pod("b"), settings=settings)
    cluster.bind("default/a", "n1")
    cluster.bind("default/b", "n1")

    cluster.wait(20)

    assert cluster.used("n1") == {"GPU-n1": (2, 2000, 0)}
    cluster.wait(10)
    cluster.wait(1)
    assert cluster.bind_results["default/b"].startswith("timed out after 28s")
    assert cluster.used("n1") == {"GPU-n1": (1, 1000, 0)}


def test_a_node_whose_version_is_not_known_is_read_before_it_is_locked() -> None:
    cluster = reserved_cluster(gpu_pod("p"))
    cluster.scheduler.update_node(cluster.nodes["n1"], now_s=NOW_S)

    error = cluster.bind("default/p", "n1")

    assert error == ""
    assert names(cluster.executed)[:2] == ["ReadNode", "PatchNode"]


@pytest.mark.exhaustive
def test_binds_beyond_the_queue_limit_of_a_node_are_rejected() -> None:
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card("GPU-a", slots=3000, memory=10**6)))
    pods = [stored(pod(f"p{index}", gpu=1, gpumem=1)) for index in range(1026)]
    for pending in pods:
        cluster.filter(pending)

    errors = [cluster.bind(pending.uid, "n1") for pending in pods]

    assert errors[0] == ""
    assert errors[1:-1] == [None] * 1024
    assert str(errors[-1]).startswith("too many pods are waiting for node n1")
    cluster.wait(30)
    assert len(cluster.bind_results) == 1026


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("2026-01-01T00:05:00Z,team,p", NodeLock(acquired_s=NOW_S, owner=("team", "p"))),
        ("2026-01-01T08:05:00+08:00,team,p", NodeLock(acquired_s=NOW_S, owner=("team", "p"))),
        ("2026-01-01T00:05:00Z", NodeLock(acquired_s=NOW_S)),
    ],
)
def test_parse_returns_the_lock_time_and_owner(value: str, expected: NodeLock) -> None:
    assert parse(value) == expected


@pytest.mark.parametrize(
    "value", ["", "now", "2026-01-01T00:05:00", "2026-01-01T00:05:00Z,a", "a,b,c,d"]
)
def test_parse_reports_a_malformed_lock(value: str) -> None:
    result = parse(value)

    assert isinstance(result, MalformedLock)
    assert result.error.startswith(("malformed lock annotation: ", "parsing time "))


def test_malformed_lock_fails_one_bind_and_is_removed() -> None:
    cluster = reserved_cluster(gpu_pod("a"), gpu_pod("b"), gpu_pod("c"))
    for name in "abc":
        cluster.bind(f"default/{name}", "n1")

    cluster.update_pod("default/a", phase="Running")
    cluster.annotate("n1", {LOCK: "x,y"})

    error = "malformed lock annotation: expected 3 parts, got 2 from x,y"
    assert cluster.bind_results == {"default/a": "", "default/b": error, "default/c": ""}


@pytest.mark.parametrize(
    ("acquired_s", "owner", "expected"),
    [
        (NOW_S - 301, ("team", "other"), LockStatus.EXPIRED),
        (NOW_S - 299, ("team", "other"), LockStatus.OTHERS),
        (NOW_S - 301, ("team", "p"), LockStatus.OWN),
        (NOW_S - 1, None, LockStatus.OTHERS),
    ],
)
def test_lock_status_depends_on_owner_and_age(
    acquired_s: float, owner: tuple[str, str] | None, expected: LockStatus
) -> None:
    result = status(
        NodeLock(acquired_s=acquired_s, owner=owner), ("team", "p"), now_s=NOW_S, timeout_s=300
    )

    assert result is expected
