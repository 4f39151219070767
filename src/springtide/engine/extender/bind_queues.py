"""One FIFO queue of binds per node.

A node has one lock, so one bind runs while the others wait here instead of in kube-scheduler's
backoff. The next bind proceeds when the device plugin releases the lock.
"""

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

from msgspec.structs import replace

from springtide.engine.extender import binding
from springtide.engine.extender.binding import (
    BindEvent,
    BindPhase,
    BindPolicy,
    BindState,
    BindStep,
    NodeLockSeen,
    TimePassed,
)
from springtide.engine.extender.commands import Command, CommandResult
from springtide.engine.extender.node_cache import NodeCache
from springtide.engine.extender.node_lock import LockOwner, is_own

QUEUE_MAX: Final = 1024
"""Maximum number of queued binds per node."""

FinishedBinds = list[BindState]


class BindQueues:
    def __init__(
        self,
        nodes: NodeCache,
        policy: BindPolicy,
        on_bound: Callable[[BindState, float], None] = lambda _bind, _now_s: None,
    ) -> None:
        """`on_bound` receives a successful bind and the time, before the next bind starts."""
        self._on_bound = on_bound
        self._nodes = nodes
        self._policy = policy
        self._binds: dict[str, BindState] = {}
        self._queues: dict[str, deque[str]] = {}
        self._ready_nodes: list[str] = []

    def __contains__(self, uid: str) -> bool:
        return uid in self._binds

    def nodes(self) -> Iterable[str]:
        """Return the nodes that have queued binds."""
        return self._queues

    def queued(self, node: str) -> list[BindState]:
        return [self._binds[uid] for uid in self._queues.get(node, ())]

    def is_full(self, node: str) -> bool:
        return len(self._queues.get(node, ())) >= QUEUE_MAX

    def begin(self, bind: BindState, *, now_s: float) -> tuple[list[Command], FinishedBinds]:
        """Start or enqueue a bind."""
        assert bind.uid not in self._binds, bind.uid
        self._binds[bind.uid] = bind
        if not bind.locks:
            command = self._apply_step(bind, binding.begin_without_lock(bind, now_s=now_s))
            return [command] if command else [], []
        queue = self._queues.setdefault(bind.node, deque())
        queue.append(bind.uid)
        if queue[0] != bind.uid:
            self._move_owner_to_front(self._binds[queue[0]])
            return self._deliver(bind.uid, TimePassed(), now_s=now_s)
        return self._deliver(bind.uid, self._lock_of(bind.node), now_s=now_s)

    def on_result(
        self, uid: str, result: CommandResult, *, now_s: float
    ) -> tuple[list[Command], FinishedBinds]:
        """Resume a bind with the result of its command."""
        return self._deliver(uid, result, now_s=now_s)

    def on_lock_change(self, node: str, *, now_s: float) -> tuple[list[Command], FinishedBinds]:
        """Resume the first bind of a node whose lock may have changed."""
        queue = self._queues.get(node)
        if not queue:
            return [], []
        return self._deliver(queue[0], self._lock_of(node), now_s=now_s)

    def tick(self, *, now_s: float) -> tuple[list[Command], FinishedBinds]:
        """Send a tick to all waiting binds."""
        waiting = [uid for uid, bind in self._binds.items() if bind.is_waiting]
        return self._tick_binds(waiting, now_s=now_s)

    def on_owner_deleted(
        self, owner: LockOwner, *, now_s: float
    ) -> tuple[list[Command], FinishedBinds]:
        """Resume the binds that wait for the lock of a finished or deleted pod."""
        text = ",".join(owner)
        waiting = [
            bind.uid
            for bind in self._binds.values()
            if bind.phase is BindPhase.WAITING
            and bind.lock is not None
            and bind.lock.endswith(text)
        ]
        return self._tick_binds(waiting, now_s=now_s)

    def is_in_flight(self, uid: str) -> bool:
        """Return whether the pod's bind is waiting for a response from the API server."""
        return uid in self._binds and not self._binds[uid].is_waiting

    def on_pod_ended(self, uid: str, *, now_s: float) -> tuple[list[Command], FinishedBinds]:
        """Cancel a deleted pod's bind. One with a request in flight fails by itself."""
        bind = self._binds.get(uid)
        if bind is None:
            return [], []
        return self.cancel(uid, f'pod "{bind.name}" not found', now_s=now_s)

    def cancel(self, uid: str, error: str, *, now_s: float) -> tuple[list[Command], FinishedBinds]:
        """Fail a bind that waits for the node lock, and start the next one.

        A bind with a request in flight continues, because that request may still succeed.
        """
        bind = self._binds.get(uid)
        if bind is None or not bind.is_waiting:
            return [], []
        ended = replace(bind, phase=BindPhase.ENDED, error=error)
        self._apply_step(bind, (ended, None))
        commands, others = self._tick_binds([], now_s=now_s)
        return commands, [ended, *others]

    def _deliver(
        self, uid: str, event: BindEvent, *, now_s: float
    ) -> tuple[list[Command], FinishedBinds]:
        """Deliver an event to a bind, and start any binds that it unblocks."""
        return self._process([(uid, event)], now_s=now_s)

    def _tick_binds(self, uids: list[str], *, now_s: float) -> tuple[list[Command], FinishedBinds]:
        return self._process([(uid, TimePassed()) for uid in uids], now_s=now_s)

    def _process(
        self, events: list[tuple[str, BindEvent]], *, now_s: float
    ) -> tuple[list[Command], FinishedBinds]:
        commands: list[Command] = []
        ended: FinishedBinds = []
        due = deque(events)
        while due or self._ready_nodes:
            if self._ready_nodes:
                node = self._ready_nodes.pop()
                due.appendleft((self._queues[node][0], self._lock_of(node)))
            uid, event = due.popleft()
            before = self._binds.get(uid)
            if before is None:
                continue
            step = binding.step(before, event, self._policy, now_s=now_s)
            command = self._apply_step(before, step)
            if command is not None:
                commands.append(command)
            if step[0].is_ended:
                ended.append(step[0])
                if not step[0].error:
                    self._on_bound(step[0], now_s)
        return commands, ended

    def _apply_step(self, before: BindState, step: BindStep) -> Command | None:
        """Store a step's state and return its command."""
        bind, command = step
        self._cache_lock(before, bind)
        if bind.is_ended:
            del self._binds[bind.uid]
            self._dequeue(bind)
        else:
            self._binds[bind.uid] = bind
            self._move_owner_to_front(bind)
        return command

    def _move_owner_to_front(self, bind: BindState) -> None:
        """Move the lock owner to the front of the queue to avoid a deadlock.

        Its lock was left by a killed process, an abandoned bind or an earlier pod of that name.
        """
        queue = self._queues.get(bind.node)
        if bind.phase is not BindPhase.WAITING or not queue or queue[0] != bind.uid:
            return
        if is_own(bind.lock, bind.owner):
            # It waits for the kubelet or for another lock, as any bind in its place would.
            return
        owner = next((uid for uid in queue if is_own(bind.lock, self._binds[uid].owner)), None)
        if owner is not None:
            queue.remove(owner)
            queue.appendleft(owner)
            self._binds[bind.uid] = replace(bind, phase=BindPhase.QUEUED)
            self._ready_nodes.append(bind.node)

    def _dequeue(self, bind: BindState) -> None:
        """Dequeue a bind and, if it was first, schedule the next one."""
        queue = self._queues.get(bind.node)
        if queue is None or bind.uid not in queue:
            return
        was_first = queue[0] == bind.uid
        queue.remove(bind.uid)
        if not queue:
            del self._queues[bind.node]
        elif was_first:
            self._ready_nodes.append(bind.node)

    def _lock_of(self, node: str) -> NodeLockSeen:
        cached = self._nodes.get(node)
        if cached is None:
            return NodeLockSeen(values={}, version="")
        return NodeLockSeen(values=cached.locks, version=cached.version)

    def _cache_lock(self, before: BindState, after: BindState) -> None:
        """Cache the lock state that a bind observed, to save the next bind a read."""
        cached = self._nodes.get(after.node)
        if cached is None:
            return
        if after.phase is BindPhase.READING:
            cached.version = ""
        has_locked = before.phase is BindPhase.LOCKING and after.phase in {
            BindPhase.MARKING,
            BindPhase.CREATING,
        }
        has_released = before.phase is BindPhase.RELEASING and after.is_ended
        has_read = before.phase is BindPhase.READING and after.phase in {
            BindPhase.WAITING,
            BindPhase.PROBING,
        }
        if has_locked or has_released or has_read:
            cached.locks, cached.version = after.observed, after.version
