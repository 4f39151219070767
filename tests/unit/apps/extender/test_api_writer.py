"""API writes are ordered and bounded, and their results are reported."""

import asyncio

import pytest

from springtide.apps.extender.api_writer import ApiWriter, WriterLimits
from springtide.edge.cluster import MetadataPatch, ObjectRef
from springtide.edge.machine import MachineWallClock
from springtide.engine.extender import (
    AnswerBind,
    CommandFailed,
    CommandResult,
    CommandSucceeded,
    CreateBinding,
    FailureKind,
    NodeRead,
    PatchNode,
    PatchPod,
    PodRead,
    ReadNode,
    ReadPod,
)
from springtide.model.event import KubeEvent, RecordEvent
from springtide.runtime import virtual_time
from springtide.runtime.events import BACKLOG_MAX, WAIT_S
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.extender import NODES, FakeCluster
from tests.support.harness.loopback import CapturedLog

pytestmark = pytest.mark.real_time

LIMITS = WriterLimits(request_s=5.0, requests_max=4, commands_max=100)
LARGE_QUEUE = WriterLimits(request_s=5.0, requests_max=4, commands_max=100_000)


class HangingCluster(MemoryCluster):
    """A cluster that never responds to a patch."""

    async def patch(self, target: ObjectRef, change: MetadataPatch) -> str:
        """Wait for ever."""
        await asyncio.Event().wait()
        return await super().patch(target, change)


class Recorder:
    """Records a writer's outcomes and bind responses in order."""

    def __init__(self, writer: ApiWriter) -> None:
        self.outcomes: list[tuple[str, CommandResult]] = []
        self.responses: list[AnswerBind] = []
        writer.on_outcome = lambda bind, outcome: self.outcomes.append((bind, outcome))
        writer.on_bind_result = self.responses.append


def api_writer(cluster: MemoryCluster, *, limits: WriterLimits = LIMITS) -> ApiWriter:
    return ApiWriter(cluster, MachineWallClock(), limits=limits, component="x", log=CapturedLog())


def patch(value: str, *, version: str = "", bind: str = "b") -> PatchNode:
    """Return a patch of the node."""
    return PatchNode(name="a", annotations={"k": value}, version=version, bind=bind)


async def test_reports_the_result_of_each_command() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    pod = cluster.add_pod("train", gpu=1)
    uid = pod["metadata"]["uid"]

    async with api_writer(MemoryCluster(cluster.store)) as writer:
        recorder = Recorder(writer)
        for command in (
            patch("1"),
            patch("2", version="1"),
            ReadNode(name="a", bind="b"),
            ReadNode(name="nowhere", bind="b"),
            ReadPod(namespace="team", name="train", bind="b"),
            PatchPod(uid="other", namespace="team", name="train", annotations={}, bind="b"),
            CreateBinding(uid=uid, namespace="team", name="train", node="a", bind="b"),
            ReadPod(namespace="team", name="train", bind="b"),
            CreateBinding(uid=uid, namespace="team", name="train", node="a", bind="b"),
            AnswerBind(uid=uid, error="why"),
        ):
            writer.submit((command,))
            await writer.wait_idle()

    outcomes = [outcome for _, outcome in recorder.outcomes]
    assert isinstance(outcomes[0], CommandSucceeded)
    assert isinstance(outcomes[2], NodeRead)
    assert outcomes[2].annotations["k"] == "1"
    assert outcomes[2].version == outcomes[0].version
    assert outcomes[4] == PodRead(is_finished=False)
    assert outcomes[6] == CommandSucceeded()
    assert outcomes[7] == PodRead(is_finished=False, node="a")
    failures = [outcome.fault for outcome in outcomes if isinstance(outcome, CommandFailed)]
    assert failures == [
        FailureKind.CONFLICT,
        FailureKind.NOT_FOUND,
        FailureKind.CONFLICT,
        FailureKind.CONFLICT,
    ]
    assert recorder.responses == [AnswerBind(uid=uid, error="why")]


async def test_commands_for_one_node_keep_their_order() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")

    async with api_writer(MemoryCluster(cluster.store)) as writer:
        writer.submit(tuple(patch(str(index), bind="") for index in range(50)))
        await writer.wait_idle()

    node = cluster.store.read(NODES, "", "a")
    assert node["metadata"]["annotations"]["k"] == "49"
    assert writer.pending == 0


async def test_commands_for_one_pod_keep_their_order_with_or_without_a_bind() -> None:
    cluster = FakeCluster()
    pod = cluster.add_pod("train", gpu=1)
    uid = pod["metadata"]["uid"]

    async with api_writer(MemoryCluster(cluster.store)) as writer:
        Recorder(writer)
        for index in range(50):
            annotations = {"k": str(index)}
            bind = "b" if index % 2 else ""
            writer.submit(
                (
                    PatchPod(
                        uid=uid,
                        namespace="team",
                        name="train",
                        annotations=annotations,
                        bind=bind,
                    ),
                )
            )
        await writer.wait_idle()

    assert cluster.annotations("train")["k"] == "49"


async def test_requests_to_a_hanging_api_server_time_out() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    limits = WriterLimits(request_s=0.01, requests_max=1, commands_max=100)

    async with api_writer(HangingCluster(cluster.store), limits=limits) as writer:
        recorder = Recorder(writer)
        writer.submit((patch("1"), patch("2", bind="c")))
        await writer.wait_idle()

    assert [bind for bind, _ in recorder.outcomes] == ["b", "c"]
    for _, outcome in recorder.outcomes:
        assert isinstance(outcome, CommandFailed)
        assert outcome.fault is FailureKind.OTHER
        assert "did not respond within" in outcome.message


async def test_commands_beyond_the_queue_limit_are_dropped_immediately() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    limits = WriterLimits(request_s=5.0, requests_max=1, commands_max=1)

    async with api_writer(HangingCluster(cluster.store), limits=limits) as writer:
        recorder = Recorder(writer)
        writer.submit((patch("1", bind=""), patch("2", bind="c"), patch("3", bind="")))

        assert [bind for bind, _ in recorder.outcomes] == ["c"]
        assert writer.dropped == 2


class SlowCluster(MemoryCluster):
    """A cluster with slow patches that records the order of writes."""

    def __init__(self, store: ObjectStore) -> None:
        super().__init__(store)
        self.done: list[str] = []

    async def patch(self, target: ObjectRef, change: MetadataPatch) -> str:
        """Take two seconds."""
        await asyncio.sleep(2.0)
        self.done.append("patch")
        return await super().patch(target, change)

    async def record(self, occurrence: KubeEvent) -> None:
        """Take no time."""
        del occurrence
        self.done.append("event")


def event(message: str = "m") -> RecordEvent:
    """Return an event on a pod."""
    return RecordEvent(uid="u", namespace="team", name="train", reason="R", message=message)


def test_events_are_written_after_pending_commands() -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("a")
    cluster = SlowCluster(fake_cluster.store)

    async def work() -> None:
        async with api_writer(cluster) as writer:
            Recorder(writer)
            writer.submit((event(), patch("1"), patch("2")))
            await writer.wait_idle()

    virtual_time.run(work())

    assert cluster.done == ["patch", "patch", "event"]


def test_event_delay_is_bounded() -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("a")
    cluster = SlowCluster(fake_cluster.store)

    async def work() -> None:
        async with api_writer(cluster) as writer:
            Recorder(writer)
            writer.submit((event(), *(patch(str(index)) for index in range(10))))
            await writer.wait_idle()

    virtual_time.run(work())

    assert cluster.done.index("event") == int(WAIT_S / 2.0)


def test_events_beyond_the_backlog_limit_are_dropped() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")

    async def work() -> int:
        async with api_writer(SlowCluster(cluster.store), limits=LARGE_QUEUE) as writer:
            Recorder(writer)
            writer.submit((patch("1"), *(event(str(index)) for index in range(BACKLOG_MAX + 3))))
            return writer.dropped

    assert virtual_time.run(work()) == 3
