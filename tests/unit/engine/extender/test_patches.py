"""Reservations written in one patch at bind time, and patch failures."""

from msgspec.structs import replace

from springtide.base.annotations import BIND_PHASE, BIND_TIME, NODE, NODE_LOCK, RESERVED_AT
from springtide.engine.extender import (
    CommandFailed,
    CreateBinding,
    DeviceSchedulerSettings,
    FailureKind,
    PatchNode,
    PatchPod,
)
from springtide.engine.extender.node_lock import encode
from springtide.model.pod import Pod
from tests.support.builders.records import card, pod
from tests.support.harness.device_scheduler import (
    LOST,
    NOW_S,
    SchedulerCluster,
    gpu_node,
    missing,
    server_error,
    stored,
)

AT_BIND = DeviceSchedulerSettings(scheduler_name="hami-scheduler", writes_at_bind=True)
AT_FILTER = DeviceSchedulerSettings(scheduler_name="hami-scheduler")
WORK = "hami.io/vgpu-devices-to-allocate"
P = "default/p"


def two_nodes(settings: DeviceSchedulerSettings = AT_BIND) -> SchedulerCluster:
    """Return a cluster of two nodes with a card each, of which one takes a whole pod."""
    cluster = SchedulerCluster(settings)
    for name in ("n1", "n2"):
        cluster.add(gpu_node(name, card(f"GPU-{name}", memory=1000)))
    cluster.performed.clear()
    return cluster


def whole(name: str) -> Pod:
    """Return a pod that takes all memory of a card."""
    return stored(pod(name, gpu=1, gpumem=1000))


def pod_patches(cluster: SchedulerCluster) -> list[PatchPod]:
    return [each for each in cluster.performed if isinstance(each, PatchPod)]


def restarted(cluster: SchedulerCluster) -> None:
    cluster.live = cluster.rebuilt()


def test_a_filter_holds_the_devices_and_writes_nothing() -> None:
    cluster = two_nodes()

    answer = cluster.filter(whole("p"), ["n1"])

    assert answer.node == "n1"
    assert answer.patch is None
    assert pod_patches(cluster) == []
    assert cluster.used("n1") == {"GPU-n1": (1, 1000, 0)}
    assert cluster.events() == [
        "FilteringSucceed: find fit node(n1), 0 nodes not fit, 1 nodes fit(n1:0.00)"
    ]


def test_a_bind_writes_everything_in_one_patch_once_the_node_is_locked() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    cluster.now_s += 3

    error = cluster.bind(P, "n1")

    assert error == ""
    kinds = [type(each) for each in cluster.performed if not hasattr(each, "reason")]
    assert kinds[:3] == [PatchNode, PatchPod, CreateBinding]
    (patch,) = pod_patches(cluster)
    assert patch.labels == {NODE: "n1"}
    assert patch.annotations == {
        NODE: "n1",
        RESERVED_AT: str(int(NOW_S)),
        WORK: "GPU-n1,NVIDIA,1000,0:;",
        "hami.io/vgpu-devices-allocated": "GPU-n1,NVIDIA,1000,0:;",
        BIND_PHASE: "allocating",
        BIND_TIME: str(int(NOW_S) + 3),
    }


def test_a_bind_that_nobody_holds_devices_for_is_told_to_schedule_again() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    restarted(cluster)

    error = cluster.bind(P, "n1")

    assert error == "pod default/p has no devices reserved on node n1; it will be rescheduled"
    assert cluster.events()[-1] == f"BindingFailed: {error}"
    assert cluster.used("n1") == {}
    assert NODE_LOCK not in cluster.nodes["n1"].annotations
    assert cluster.filter(cluster.pods[P], ["n1"]).node == "n1"


def test_what_was_written_by_another_scheduler_is_bound_as_it_is() -> None:
    cluster = two_nodes(AT_FILTER)
    cluster.filter(whole("p"), ["n1"])
    before = cluster.pods[P].annotations
    cluster.settings = AT_BIND
    restarted(cluster)
    cluster.performed.clear()

    error = cluster.bind(P, "n1")

    assert error == ""
    (patch,) = pod_patches(cluster)
    assert patch.annotations.keys() == {BIND_PHASE, BIND_TIME}
    assert before.items() <= cluster.pods[P].annotations.items()


def test_a_pod_that_is_deleted_before_its_bind_leaves_nothing() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    cluster.delete(P)

    error = cluster.bind(P, "n1")

    assert error == 'pod "gone" not found'
    assert cluster.used("n1") == {}
    assert cluster.quota("default") == {}
    assert not any(isinstance(each, PatchNode | PatchPod) for each in cluster.performed)


def test_a_patch_that_fails_releases_the_lock_and_the_devices() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    cluster.bind_faults[PatchPod] = [server_error()]

    failed = cluster.bind(P, "n1")
    locks = cluster.nodes["n1"].annotations.get(NODE_LOCK)
    held, left = cluster.used("n1"), dict(cluster.pods[P].annotations)
    cluster.filter(cluster.pods[P], ["n1"])
    again = cluster.bind(P, "n1")

    assert failed == "apiserver 500"
    assert locks is None
    assert left == {}
    assert held == {}
    assert again == ""
    assert cluster.pods[P].annotations[WORK] == "GPU-n1,NVIDIA,1000,0:;"


def test_a_patch_of_a_pod_that_is_gone_releases_the_lock() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    cluster.bind_faults[PatchPod] = [missing("pod", "p")]

    error = cluster.bind(P, "n1")

    assert error == 'pods "p" not found'
    assert NODE_LOCK not in cluster.nodes["n1"].annotations


def test_a_pod_that_is_filtered_twice_is_bound_to_its_second_node_only() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    cluster.filter(cluster.pods[P], ["n2"])

    first = cluster.bind(P, "n1")
    cluster.filter(cluster.pods[P], ["n2"])
    second = cluster.bind(P, "n2")

    assert first == (
        "pod default/p has its devices reserved on node n2, not on n1; it will be rescheduled"
    )
    assert second == ""
    assert cluster.used("n1") == {}
    assert cluster.pods[P].annotations[WORK] == "GPU-n2,NVIDIA,1000,0:;"


def test_what_a_failed_bind_has_written_is_overwritten_when_another_node_is_chosen() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    cluster.fail_bind_without_cleanup(P, "n1")
    left = dict(cluster.pods[P].annotations)

    answer = cluster.filter(cluster.pods[P], ["n2"])
    restarted(cluster)

    assert left[NODE] == "n1"
    assert answer.patch is not None
    assert cluster.used("n1") == {}
    assert cluster.used("n2") == {"GPU-n2": (1, 1000, 0)}
    assert cluster.bind(P, "n2") == ""


def test_what_a_failed_bind_has_written_counts_though_the_caller_has_not_seen_it() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    unseen = cluster.pods[P]
    cluster.fail_bind_without_cleanup(P, "n1")

    answer = cluster.live.filter(unseen, ["n2"], now_s=cluster.now_s)

    assert answer.patch is not None
    assert answer.patch.annotations[NODE] == "n2"


def test_what_a_failed_bind_has_written_is_taken_off_when_no_node_is_left() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    cluster.fail_bind_without_cleanup(P, "n1")

    cluster.filter(cluster.pods[P], [])

    assert not cluster.pods[P].annotations.keys() & {NODE, RESERVED_AT, WORK}
    assert cluster.used("n1") == {}


def test_a_patch_that_was_made_though_its_answer_was_lost_is_made_again() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    cluster.bind_faults[PatchPod] = [CommandFailed(fault=FailureKind.OTHER, message=LOST)]

    lost = cluster.bind(P, "n1")
    cluster.filter(cluster.pods[P], ["n1"])
    again = cluster.bind(P, "n1")

    assert lost == LOST
    assert again == ""
    assert cluster.used("n1") == {"GPU-n1": (1, 1000, 0)}


def test_nothing_is_bound_by_a_process_that_has_lost_the_lead_while_it_waited() -> None:
    cluster = two_nodes()
    cluster.create(stored(pod("holder", gpu=1, gpumem=100)))
    cluster.annotate("n1", {NODE_LOCK: encode(NOW_S, ("default", "holder"))})
    cluster.filter(whole("p"), ["n1"])
    waiting = cluster.bind(P, "n1")
    cluster.live.is_entitled = False

    cluster.annotate("n1", {NODE_LOCK: None})

    assert waiting is None
    assert cluster.answers[P] == "this replica is no longer the leader; the pod will be rescheduled"
    assert NODE_LOCK not in cluster.nodes["n1"].annotations
    assert pod_patches(cluster) == []


def test_devices_that_another_scheduler_has_given_away_meanwhile_are_not_bound() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])
    text = "GPU-n1,NVIDIA,1000,0:;"
    notes = {NODE: "n1", RESERVED_AT: str(int(NOW_S)), WORK: text}
    notes["hami.io/vgpu-devices-allocated"] = text
    cluster.create(replace(whole("other"), annotations=notes, node_name="n1", phase="Running"))

    error = cluster.bind(P, "n1")

    assert error == (
        "device GPU-n1 of node n1 was allocated to another pod; the pod will be rescheduled"
    )
    assert NODE_LOCK not in cluster.nodes["n1"].annotations
    assert cluster.pods[P].node_name == ""


def test_a_reservation_that_nobody_binds_is_over_after_a_while() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])

    cluster.wait(AT_BIND.reservation_timeout_s + 2)

    assert cluster.used("n1") == {}
    assert cluster.live.tracking.expired == 1


def test_a_pod_whose_bind_failed_before_loses_the_mark_of_it_at_the_bind() -> None:
    cluster = two_nodes()
    notes = {BIND_PHASE: "failed", BIND_TIME: "1", WORK: ";"}
    cluster.create(replace(whole("p"), annotations=notes))

    cluster.filter(cluster.pods[P], ["n1"])
    error = cluster.bind(P, "n1")

    assert error == ""
    assert cluster.pods[P].annotations[BIND_PHASE] == "allocating"
    assert cluster.pods[P].annotations[WORK] == "GPU-n1,NVIDIA,1000,0:;"


def test_a_pod_that_somebody_else_binds_unwritten_is_told_what_to_configure() -> None:
    cluster = two_nodes()
    cluster.filter(whole("p"), ["n1"])

    cluster.change(P, node_name="n1")

    assert cluster.events()[-1].startswith(
        "BindingFailed: the pod was bound before its allocation was written"
    )
    assert "reservationWrittenAt" in cluster.events()[-1]
    assert cluster.used("n1") == {}


IN_BINDING = replace(AT_BIND, annotates_in_binding=True)


def schedule(cluster, name, node):
    cluster.filter(cluster.create(whole(name)), [node])
    assert cluster.bind(f"default/{name}", node) == ""
    return cluster.pods[f"default/{name}"]


def test_two_writes_leave_the_same_pod_as_a_separate_patch():
    cluster = two_nodes(replace(IN_BINDING, records_success=False))

    assert schedule(cluster, "p", "n1") == schedule(two_nodes(), "p", "n1")
    kinds = [type(each).__name__ for each in cluster.performed]
    assert kinds == ["PatchNode", "CreateBinding", "AnswerBind"]


def test_failures_are_recorded_without_success_events():
    cluster = two_nodes(replace(IN_BINDING, records_success=False))
    cluster.filter(whole("p"), ["n1"])
    cluster.faults[CreateBinding] = [server_error()] * 2

    error = cluster.bind(P, "n1")

    assert cluster.events() == [f"BindingFailed: {error}"]


def test_pods_get_the_node_label_if_the_api_server_does_not_copy_it():
    cluster = two_nodes(IN_BINDING)
    cluster.binding_copies_labels = False

    first, second = schedule(cluster, "p", "n1"), schedule(cluster, "q", "n2")

    assert (first.labels[NODE], second.labels[NODE]) == ("n1", "n2")
    assert [bool(each.annotations) for each in pod_patches(cluster)] == [False, True]


def test_a_failed_combined_binding_is_repeated_in_two_steps():
    cluster = two_nodes(IN_BINDING)
    cluster.faults[CreateBinding] = [server_error()]

    assert schedule(cluster, "p", "n1") == schedule(two_nodes(), "p", "n1")
    bindings = [each for each in cluster.performed if isinstance(each, CreateBinding)]
    assert [bool(each.version) for each in bindings] == [True, False]
