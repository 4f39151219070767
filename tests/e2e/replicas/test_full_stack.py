"""Full stack: HPAs scale real members to the exact count as load changes."""

import time
from collections.abc import Iterator
from typing import Final

import msgspec
import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.objects import PODS
from tests.e2e.support.replicas.autoscaling import EXPECTED, STATEFUL, metric_value
from tests.e2e.support.replicas.inference_workload import SLOTS, InferenceWorkload
from tests.e2e.support.replicas.stack import FullStack, full_stack
from tests.e2e.support.replicas.stack_manifests import DOWN
from tests.e2e.support.replicas.stack_workload import STABLE_S, StackWorkload, assert_stable
from tests.support.fakes.inference_server import Stream
from tests.support.fakes.kubernetes.api_objects import Body
from tests.support.harness.guard import MARK
from tests.support.harness.polling import consistently, eventually

OUTAGE_S: Final = 33.0
REFRESH_S: Final = 6.0
"""Members refresh the member list every five seconds."""
COST: Final = "controller.kubernetes.io/pod-deletion-cost"
KILLED_CODE: Final = -9
MANUALLY_DELETED: Final = "chat-1"
"""The only pod that is deleted manually while serving."""

# The limit includes the start of the stack and of a workload.
pytestmark = [pytest.mark.linux, pytest.mark.timeout(400)]


@pytest.fixture(scope="module")
def stack(planes: PlaneFactory, tmp_path_factory: pytest.TempPathFactory) -> Iterator[FullStack]:
    """The full stack for three StatefulSets and a Deployment."""
    folder = tmp_path_factory.mktemp("chain")
    with full_stack(
        planes,
        folder,
        chat={},
        fifth={"start": 5},
        llm={"factory": InferenceWorkload},
        town={"kind": "Deployment"},
    ) as running:
        yield running


@pytest.fixture(scope="module")
def chat(stack: FullStack) -> Iterator[StackWorkload]:
    """A StatefulSet of two members, shared by the tests in order."""
    workload = stack.workloads["chat"]
    workload.load = 150
    workload.deploy(2, "--allow-scale-down")
    yield workload
    serving = {change.pod for change in stack.watch.deletions("chat-") if change.ready == "1"}
    workload.delete()
    assert serving <= {MANUALLY_DELETED}, "a controller deleted a serving pod"


@pytest.fixture(scope="module")
def town(stack: FullStack) -> Iterator[StackWorkload]:
    """A Deployment whose members coordinate."""
    workload = stack.workloads["town"]
    workload.load = 350
    workload.deploy(4, "--allow-scale-down")
    yield workload
    workload.delete()


def deletion_costs(workload: StackWorkload) -> dict[str, str]:
    pods: list[Body] = workload.stack.plane.request(
        "GET", f"{PODS}?labelSelector=app%3D{workload.name}"
    )["items"]
    return {
        pod["metadata"]["name"]: pod["metadata"].get("annotations", {}).get(COST, "")
        for pod in pods
    }


class ScaleDownStep(msgspec.Struct, frozen=True):
    """One moment of a scale-down: the labels, both metrics and the desired replicas."""

    labels: tuple[str, ...]
    expected: str
    floor: str
    replicas: int


def record_steps(
    workload: StackWorkload, pods: tuple[str, ...], *, until: int
) -> list[ScaleDownStep]:
    """Return the distinct steps of a scale-down."""
    steps: list[ScaleDownStep] = []

    def poll() -> int:
        desired, _, _ = workload.replicas()
        labels = workload.pod_labels()
        plane = workload.stack.plane
        step = ScaleDownStep(
            tuple(labels.get(pod, "") for pod in pods),
            metric_value(plane, EXPECTED, workload.name),
            metric_value(plane, STATEFUL, workload.name),
            desired,
        )
        if not steps or steps[-1] != step:
            steps.append(step)
        return desired

    eventually(poll, lambda desired: desired == until)
    return steps


# The next test needs a minute to pass between two deletion costs, so its Deployment starts now.
@pytest.mark.usefixtures("town")
def test_inference_recipe_scales_on_its_queue_and_cuts_off_no_stream(stack: FullStack) -> None:
    llm = stack.workloads["llm"]
    llm.deploy(1, "--allow-scale-down")
    first = llm.endpoints()["llm-0"]
    completed = []

    def serve_and_get(poll):
        """Send a short request to every endpoint of the Service, then poll."""
        completed.extend(Stream(address).finish() for address in llm.endpoints().values())
        return poll()

    # A queue of 12 behind 8 running requests needs two more replicas.
    burst = [Stream(first) for _ in range(SLOTS + 12)]
    llm.wait_for_replicas(3)
    completed.extend(stream.finish() for stream in burst)
    eventually(lambda: llm.leader()[1].get("why", ""), lambda why: "blocked; keeping 3" in why)
    assert "Members 2, 3 are not serving yet" in llm.leader()[1]["why"]
    assert list(llm.endpoints()) == ["llm-0"]

    burst = [Stream(first) for _ in range(SLOTS + 12)]
    for pod in ("llm-1", "llm-2"):
        llm.server(pod).load()
    endpoints = eventually(llm.endpoints, lambda pods: len(pods) == 3)
    streams = {pod: Stream(endpoints[pod]) for pod in ("llm-1", "llm-2")}
    eventually(llm.valid_inputs, ["hpa_inflight_requests", "vllm:kv_cache_usage_perc"].__eq__)
    completed.extend(stream.finish() for stream in burst)
    eventually(lambda: serve_and_get(llm.endpoints), lambda pods: list(pods) == ["llm-0"])
    # A sidecar that is killed while it drains comes back above the desired count.
    stack.kubelet.pods["llm-2"].restart_sidecar()
    eventually(lambda: metric_value(stack.plane, EXPECTED, "llm"), lambda text: text == "1")
    for pod, replicas in (("llm-2", 3), ("llm-1", 2)):
        consistently(lambda: serve_and_get(llm.replicas)[0], replicas.__eq__, for_s=STABLE_S)
        completed.append(streams[pod].finish())
        eventually(lambda: serve_and_get(llm.replicas), ((replicas - 1,) * 3).__eq__)
    deleted = [change.pod for change in stack.watch.deletions("llm-")]
    llm.delete()

    assert all(completed)
    assert deleted == ["llm-2", "llm-1"]


def test_deployment_scale_down_deletes_only_the_drained_pod(
    stack: FullStack, town: StackWorkload
) -> None:
    town.scale_by_load(4)
    town.load = 220
    since_s = time.monotonic()

    costs = eventually(
        lambda: deletion_costs(town), lambda by_pod: "-1000" in by_pod.values(), timeout_s=90
    )
    town.wait_for_replicas(3)
    assert_stable(town, 3)

    (drained,) = (pod for pod, cost in costs.items() if cost == "-1000")
    deletions = stack.watch.deletions("town-", since_s=since_s)
    assert [(change.pod, change.short) for change in deletions] == [(drained, "T0R0 deleted")]
    assert sorted(costs.values()) == ["-1000", "1000", "1000", "1000"]


def test_wrong_victim_freezes_a_deployment_until_an_operator_thaws_it(
    stack: FullStack, town: StackWorkload
) -> None:
    count, _, _ = town.replicas()
    town.scale_by_load(count)
    # A member must have been observed before its loss can be detected.
    eventually(
        lambda: set(deletion_costs(town).values()), lambda costs: costs == {"1000"}, timeout_s=90
    )
    assert_stable(town, count, for_s=REFRESH_S)
    since_s = time.monotonic()

    # Only state that outlasts the hook is lost.
    for pod in town.running.values():
        pod.application.auto_drain = False
    # The HPA would undo a manual scale.
    stack.kubectl("delete", "hpa/town")
    stack.kubectl("scale", "deployment/town", f"--replicas={count - 1}")
    # The victim changes its labels a moment later, which is a further entry.
    victim, *later = eventually(lambda: stack.watch.deletions("town-", since_s=since_s), bool)
    assert all(change.pod == victim.pod for change in later)
    _, status = eventually(
        town.leader,
        lambda leader: "deleted while serving" in str(leader[1].get("complaints")),
        timeout_s=120,
    )
    town.apply("--allow-scale-down")
    # Two pods may briefly report the load while one takes it over, which adds members.
    eventually(town.replicas, lambda counts: min(counts) >= count, timeout_s=90)
    town.load = DOWN * (count - 1) - 20
    frozen = eventually(
        lambda: town.leader()[1].get("why", ""), lambda why: "Scale-down is blocked" in why
    )
    consistently(lambda: town.replicas()[0], lambda desired: desired >= count, for_s=6)
    frozen_count = town.leader()[1]["round"]["expect"]
    town.command("resume", "--operator=test")
    eventually(
        lambda: town.leader()[1].get("round", {}).get("expect"),
        lambda expected: expected == count - 1,
    )
    town.delete()

    assert victim.ready == "1"
    assert any(victim.pod in complaint["message"] for complaint in status["complaints"])
    assert f"{victim.pod} was deleted while serving" in frozen
    assert frozen_count >= count


@pytest.mark.smoke
def test_stateful_members_are_deleted_only_after_they_drain(
    stack: FullStack, chat: StackWorkload
) -> None:
    """The steps of one scale-down from 6 to 4, with real members."""
    chat.scale_by_load(6)
    chat.application("chat-4").auto_drain = False
    since_s = time.monotonic()

    chat.load = 300
    steps = record_steps(chat, ("chat-4", "chat-5"), until=5)
    chat.wait_for_replicas(5)
    assert_stable(chat, 5)
    first_deleted = [change.pod for change in stack.watch.deletions("chat-", since_s=since_s)]
    chat.application("chat-4").holds_state = False
    chat.wait_for_replicas(4)
    assert_stable(chat, 4)

    assert first_deleted == ["chat-5"]
    deletions = stack.watch.deletions("chat-", since_s=since_s)
    assert [(change.pod, change.short) for change in deletions] == [
        ("chat-5", "T0R0 deleted"),
        ("chat-4", "T0R0 deleted"),
    ]
    # Members leave the Target, then Ready once drained; only then does the metric fall.
    assert ScaleDownStep(("T0R1", "T0R1"), "6", "6", 6) in steps
    assert ScaleDownStep(("T0R1", "T0R0"), "6", "5", 6) in steps
    assert {step.expected for step in steps} <= {"4", "6"}
    assert steps[-1].floor == "5"
    assert (stack.kubelet.prestop_codes["chat-5"][-1], stack.kubelet.exit_codes["chat-5"][-1]) == (
        200,
        0,
    )


def test_manually_deleted_member_drains_without_affecting_others(
    stack: FullStack, chat: StackWorkload
) -> None:
    chat.scale_by_load(4)
    before, since_s = chat.leader()[1]["round"]["generation"], time.monotonic()
    application = chat.application(MANUALLY_DELETED)

    stack.kubectl("delete", "pod", MANUALLY_DELETED, "--wait=false")
    eventually(
        lambda: [change.short for change in stack.watch.changes(MANUALLY_DELETED, since_s=since_s)],
        lambda labels: "T1R1" in labels,
    )
    assert_stable(chat, 4)

    assert (
        stack.kubelet.prestop_codes[MANUALLY_DELETED][-1],
        stack.kubelet.exit_codes[MANUALLY_DELETED][-1],
    ) == (200, 0)
    assert not application.holds_state
    assert {change.pod for change in stack.watch.changes("chat-", since_s=since_s)} == {
        MANUALLY_DELETED
    }
    assert chat.leader()[1]["round"]["generation"] == before
    assert chat.pod_labels() == {f"chat-{ordinal}": "T1R1" for ordinal in range(4)}


def test_members_keep_serving_during_a_partition_and_reconcile_afterwards(
    stack: FullStack, chat: StackWorkload
) -> None:
    chat.scale_by_load(4)
    stack.cut(is_cut=True)
    chat.load = 220
    cut_off = consistently(
        lambda: [
            (status["isTarget"], status["isReady"])
            for status in map(chat.status, chat.running)
            if status
        ],
        lambda flags: flags == [(True, True)] * 4,
        for_s=OUTAGE_S,
    )
    during = chat.replicas()
    stack.cut(is_cut=False)
    why = eventually(lambda: chat.leader()[1].get("why", ""), lambda text: "an outage" in text)
    chat.wait_for_replicas(3)

    assert len(cut_off) == 4
    assert during == (4, 4, 4)
    assert "The load needs 3 replicas; the desired count was 4." in why


def test_killed_member_blocks_scale_down_until_drained_or_released(
    stack: FullStack, chat: StackWorkload
) -> None:
    chat.scale_by_load(3)
    codes = stack.kubelet.exit_codes.setdefault("chat-2", [])
    before = len(codes)
    pod = stack.kubelet.pods["chat-2"]

    pod.kill()
    chat.load = 100
    assert_stable(chat, 3, for_s=8)
    lost = "Index 3 was lost and may hold state: chat-2 did not drain."
    eventually(chat.leader, lambda leader: lost in str(leader[1].get("complaints")))
    pod.restart()
    pod.application.auto_drain = False
    eventually(lambda: chat.pod_labels()["chat-2"], lambda labels: labels == "T0R1")
    eventually(lambda: metric_value(stack.plane, EXPECTED, "chat"), lambda text: text == "2")
    # It is killed again as it hands over, and comes back with nothing.
    pod.kill()
    assert_stable(chat, 3, for_s=6)
    pod.restart()
    eventually(lambda: chat.pod_labels()["chat-2"], lambda labels: labels == "T0R0")
    assert_stable(chat, 3, for_s=6)
    floor = metric_value(stack.plane, STATEFUL, "chat")
    released = chat.command("release-protection", "3", "--operator=test")
    chat.wait_for_replicas(2)

    assert floor == "3"
    assert "test released index 3" in released
    assert codes[before:] == [KILLED_CODE, KILLED_CODE, 0]


def test_workload_with_start_ordinal_5_scales_down_once_allowed(
    stack: FullStack,
) -> None:
    fifth = stack.workloads["fifth"]
    fifth.load = 250
    fifth.deploy(3)
    stack.kubectl("annotate", "statefulset/fifth", f"{MARK}=true")
    indexes = {pod: fifth.status(pod)["index"] for pod in fifth.running}
    floor = eventually(
        lambda: metric_value(stack.plane, STATEFUL, "fifth"), lambda text: text == "3"
    )

    fifth.load = 120
    eventually(
        lambda: [metric_value(stack.plane, metric, "fifth") for metric in (EXPECTED, STATEFUL)],
        lambda values: values == ["2", "2"],
    )
    assert_stable(fifth, 3)
    denied = stack.try_kubectl("scale", "statefulset/fifth", "--replicas=1", user="nobody")
    fifth.apply("--allow-scale-down")
    fifth.wait_for_replicas(2)
    assert_stable(fifth, 2)

    assert indexes == {"fifth-5": 1, "fifth-6": 2, "fifth-7": 3}
    assert floor == "3"
    assert "HoldsState: StatefulSet default/fifth cannot be scaled to 1: replica 2" in denied.stderr
    deletions = stack.watch.deletions("fifth-")
    assert [(change.pod, change.short) for change in deletions] == [("fifth-7", "T0R0 deleted")]
    fifth.delete()
