"""Executes the scheduler's commands against the API server and reports the outcomes.

Commands for one pod or node run in order. A bind has one command in flight at a time, so its node
commands use a queue of their own. Concurrency is bounded, every request has a timeout, and events
have low priority. Errors become outcomes and never stop the process.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import Final, Self, assert_never

import msgspec

from springtide.base.clock import WallClock
from springtide.edge.cluster import (
    NODES,
    PODS,
    ClusterError,
    ClusterTimeoutError,
    ConflictError,
    InvalidObjectError,
    MetadataPatch,
    NotFoundError,
    TypedResource,
    node_ref,
    pod_ref,
)
from springtide.edge.cluster.leadership import repeat_writes_while
from springtide.edge.cluster.port import SchedulerCluster
from springtide.edge.json_log import Log, log_exception
from springtide.edge.timeouts import SharedTimeout
from springtide.engine.extender import (
    AnswerBind,
    Command,
    CommandFailed,
    CommandResult,
    Commands,
    CommandSucceeded,
    CreateBinding,
    EvictPod,
    FailureKind,
    NodeRead,
    PatchNode,
    PatchPod,
    PodRead,
    ReadNode,
    ReadPod,
)
from springtide.model.event import RecordEvent
from springtide.runtime.events import BACKLOG_MAX, EventRecorder

EVENT_BATCH_S: Final = 0.25
"""Normal events are sent at this interval, because a burst costs less CPU time than single requests."""
_TERMINAL_PHASES: Final = ("Succeeded", "Failed")

OutcomeCallback = Callable[[str, CommandResult], None]
"""Receives the outcome of a command that belongs to a bind."""
BindCallback = Callable[[AnswerBind], None]


class WriterLimits(msgspec.Struct, frozen=True, kw_only=True):
    """Request timeout, request concurrency and queue size."""

    request_s: float
    requests_max: int
    commands_max: int


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    annotations: dict[str, str] = {}
    resource_version: str = ""
    uid: str = ""


class _Status(msgspec.Struct, frozen=True, rename="camel"):
    phase: str = ""
    start_time: str | None = None


class _Spec(msgspec.Struct, frozen=True, rename="camel"):
    node_name: str = ""


class _PartialObject(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _Spec = _Spec()
    status: _Status = _Status()


_DECODER: Final = msgspec.json.Decoder(_PartialObject)
_NODE: Final = TypedResource(NODES, _DECODER.decode)
_POD: Final = TypedResource(PODS, _DECODER.decode)


class ApiWriter:
    """Executes commands. Use it as an async context manager."""

    def __init__(
        self,
        cluster: SchedulerCluster,
        wall_clock: WallClock,
        *,
        limits: WriterLimits,
        component: str,
        log: Log,
    ) -> None:
        self._cluster = cluster
        self._limits = limits
        self._log = log
        self._recorder = EventRecorder(cluster, wall_clock, component=component)
        self._queues: dict[str, deque[Command]] = {}
        self._pending = 0
        self._pending_writes = 0
        self._request_slots = asyncio.Semaphore(limits.requests_max)
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self.on_outcome: OutcomeCallback = _unexpected_outcome
        self.on_bind_result: BindCallback = _unexpected_bind
        self.holds_lease: Callable[[], bool] = lambda: True
        self.dropped = 0
        self.failed = 0

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)
        self._tasks.clear()

    @property
    def pending(self) -> int:
        """Return the number of unfinished commands."""
        return self._pending

    async def wait_idle(self) -> None:
        """Wait until all queued commands have finished."""
        while self._tasks:
            await asyncio.wait(set(self._tasks.values()))

    def submit(self, commands: Commands) -> None:
        """Queue commands."""
        for command in commands:
            if isinstance(command, AnswerBind):
                self.on_bind_result(command)
            elif self._has_capacity(command):
                self._enqueue(command)
            else:
                self._drop(command)

    async def patch(self, command: PatchPod) -> None:
        """Apply a patch after those already queued for the pod. Raises `ClusterError`."""
        earlier = self._tasks.get(_queue_key(command))
        if earlier is not None:
            await asyncio.wait({earlier})
        await self._execute(command)

    def _has_capacity(self, command: Command) -> bool:
        if isinstance(command, RecordEvent) and self._pending - self._pending_writes >= BACKLOG_MAX:
            return False
        return self._pending < self._limits.commands_max

    def _enqueue(self, command: Command) -> None:
        self._add_pending(command, 1)
        key = _queue_key(command)
        queue = self._queues.get(key)
        if queue is not None:
            queue.append(command)
            return
        self._queues[key] = deque([command])
        self._tasks[key] = asyncio.get_running_loop().create_task(self._run_queue(key))

    def _drop(self, command: Command) -> None:
        self.dropped += 1
        bind = getattr(command, "bind", "")
        if bind:
            message = "the API write queue is full; retry later"
            self.on_outcome(bind, CommandFailed(fault=FailureKind.OTHER, message=message))

    async def _run_queue(self, key: str) -> None:
        queue = self._queues[key]
        try:
            while queue:
                command = queue[0]
                await self._process(command)
                self._add_pending(queue.popleft(), -1)
        finally:
            for command in queue:
                self._add_pending(command, -1)
            del self._queues[key], self._tasks[key]

    def _add_pending(self, command: Command, count: int) -> None:
        """Adjust the pending counts, and hold events back while other writes are pending."""
        self._pending += count
        if isinstance(command, RecordEvent):
            return
        self._pending_writes += count
        if self._pending_writes:
            self._recorder.quiet.clear()
        else:
            self._recorder.quiet.set()

    async def _process(self, command: Command) -> None:
        outcome = await self._outcome(command)
        if isinstance(outcome, CommandFailed):
            self.failed += 1
            self._log(
                "command_failed",
                is_fault=outcome.fault is FailureKind.OTHER,
                command=type(command).__name__,
                fault=outcome.fault.value,
                message=outcome.message,
            )
        bind = getattr(command, "bind", "")
        if bind:
            self.on_outcome(bind, outcome)

    async def _outcome(self, command: Command) -> CommandResult:
        try:
            return await self._execute(command)
        except NotFoundError as error:
            return CommandFailed(fault=FailureKind.NOT_FOUND, message=str(error))
        except ConflictError as error:
            return CommandFailed(fault=FailureKind.CONFLICT, message=str(error))
        except (ClusterError, msgspec.MsgspecError) as error:
            return CommandFailed(fault=FailureKind.OTHER, message=str(error))
        except Exception as bug:  # noqa: BLE001 - the top of a command's task
            log_exception(self._log, type(command).__name__, bug)
            return CommandFailed(fault=FailureKind.OTHER, message="an internal error; see the log")

    async def _execute(self, command: Command) -> CommandResult:
        match command:
            case PatchNode():
                return CommandSucceeded(version=await self._patch_node(command))
            case PatchPod():
                return CommandSucceeded(version=await self._patch_pod(command))
            case ReadNode():
                return await self._read_node(command)
            case ReadPod():
                return await self._read_pod(command)
            case CreateBinding():
                await self._bind(command)
            case EvictPod():
                target = pod_ref(command.namespace, command.name, uid=command.uid)
                await self._with_timeout(self._cluster.evict(target))
            case RecordEvent():
                if not command.is_warning:
                    await asyncio.sleep(-asyncio.get_running_loop().time() % EVENT_BATCH_S)
                await self._recorder.record(command, self._with_timeout)
            case AnswerBind():
                self.on_bind_result(command)
            case _:
                assert_never(command)
        return CommandSucceeded()

    async def _bind(self, command: CreateBinding) -> None:
        pod = pod_ref(command.namespace, command.name, uid=command.uid)
        target = msgspec.structs.replace(pod, version=command.version)
        metadata = {"annotations": command.annotations, "labels": command.labels}
        # Without metadata, a plain `Cluster` is sufficient.
        kwargs = {key: value for key, value in metadata.items() if value}
        await self._with_timeout(self._cluster.bind(target, command.node, **kwargs))

    async def _read_node(self, command: ReadNode) -> NodeRead:
        await asyncio.sleep(command.after_s)
        metadata = (await self._with_timeout(self._cluster.read(_NODE, command.name))).metadata
        return NodeRead(annotations=metadata.annotations, version=metadata.resource_version)

    async def _read_pod(self, command: ReadPod) -> PodRead:
        await asyncio.sleep(command.after_s)
        request = self._cluster.read(_POD, command.name, namespace=command.namespace)
        try:
            pod = await self._with_timeout(request)
        except InvalidObjectError as error:
            raise NotFoundError(f"{command.name!r} is not a valid pod name.") from error
        if command.uid not in {"", pod.metadata.uid}:
            raise NotFoundError(f"Pod {command.namespace}/{command.name} has another UID.")
        return PodRead(
            is_finished=pod.status.phase in _TERMINAL_PHASES,
            node=pod.spec.node_name,
            is_admitted=bool(pod.status.start_time),
        )

    async def _patch_node(self, command: PatchNode) -> str:
        target = node_ref(command.name, version=command.version)
        change = MetadataPatch(annotations=command.annotations)
        return await self._with_timeout(self._cluster.patch(target, change))

    async def _patch_pod(self, command: PatchPod) -> str:
        target = pod_ref(command.namespace, command.name, uid=command.uid)
        change = MetadataPatch(annotations=command.annotations, labels=command.labels)
        return await self._with_timeout(self._cluster.patch(target, change))

    async def _with_timeout[T](self, work: Coroutine[object, object, T]) -> T:
        async with self._request_slots:
            try:
                with SharedTimeout(self._limits.request_s), repeat_writes_while(self.holds_lease):
                    return await work
            except TimeoutError as error:
                raise ClusterTimeoutError(
                    f"The API server did not respond within {self._limits.request_s:g} s. Check that "
                    "it is running and reachable."
                ) from error


def _queue_key(command: Command) -> str:
    """Return the queue key; commands with the same key run in order."""
    match command:
        case RecordEvent(uid=uid):
            return f"event/{uid}"
        case AnswerBind(uid=uid):
            return f"answer/{uid}"
        case PatchPod(namespace=namespace, name=name):
            # Also within a bind: removing an old reservation must not overtake a new one.
            return f"pod/{namespace}/{name}"
        case _ if command.bind:
            return f"bind/{command.bind}"
        case PatchNode(name=name) | ReadNode(name=name):
            return f"node/{name}"
        case (
            ReadPod(namespace=namespace, name=name)
            | CreateBinding(namespace=namespace, name=name)
            | EvictPod(namespace=namespace, name=name)
        ):
            return f"pod/{namespace}/{name}"
        case _:
            assert_never(command)


def _unexpected_outcome(bind: str, outcome: CommandResult) -> None:
    raise AssertionError(f"unexpected outcome for bind {bind}: {outcome}")


def _unexpected_bind(result: AnswerBind) -> None:
    raise AssertionError(f"unexpected bind result for {result.uid}")
