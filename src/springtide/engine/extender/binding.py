"""Binding one pod, step by step: lock the node, mark the pod, create the binding; or undo what was done.

A machine: `step(state, event)` returns the state after and at most one command, whose outcome is the
next event. Where the lock is another pod's the machine waits: it is told when the lock has changed, when
its owner may be gone, and that time passes. The answer is given once, at the end.
"""

from collections.abc import Callable, Mapping
from enum import Enum
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.annotations import BIND_ALLOCATING, BIND_PHASE, BIND_TIME
from springtide.base.backoff import backoff_delay
from springtide.base.durations import SECOND_NS, format_duration
from springtide.engine.devices.family import NodeLockSpec
from springtide.engine.extender import node_lock
from springtide.engine.extender.commands import (
    Command,
    CommandFailed,
    CommandResult,
    CommandSucceeded,
    CreateBinding,
    FailureKind,
    MetadataPatch,
    NodeRead,
    PatchNode,
    PatchPod,
    PodRead,
    ReadNode,
    ReadPod,
)
from springtide.engine.extender.node_lock import LockOwner, LockStatus, MalformedLock, NodeLock

ATTEMPTS_MAX: Final = 5
FIRST_PAUSE_S: Final = 0.1
RECHECK_S: Final = 1.0
ALLOCATION_TIMEOUT_FACTOR: Final = 4
"""A lock lasts this many times longer while its owner still waits for the device plugin."""
CONTENTION: Final = "node lock contention"
_RETRIES: Final = "{Duration:100ms Factor:2 Jitter:0.5 Steps:5 Cap:0s}"


class BindPhase(Enum):
    """What a bind is doing."""

    QUEUED = "queued"
    READING = "reading the lock"
    PROBING = "looking for the owner of the lock"
    WAITING = "waiting for the lock"
    LOCKING = "taking the lock"
    MARKING = "marking the pod"
    CREATING = "creating the binding"
    CHECKING = "looking whether the binding was created after all"
    LOOKING = "looking at the lock to release it"
    RELEASING = "releasing the lock"
    ENDED = "ended"


class BindPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """What a bind goes by: when locks are void, and whether a pod is there that a node may yet serve.

    `is_meant_elsewhere` says of a pod that is not bound whether it is to go to another node.
    `is_allocating` returns whether a pod is bound to the node and still waits for its device plugin.
    `objection` is asked once the node is locked, with the pod's uid: why it must not be bound, if so.
    """

    lock_timeout_s: float
    is_alive: Callable[[LockOwner, str], bool]
    is_meant_elsewhere: Callable[[LockOwner, str], bool]
    is_allocating: Callable[[LockOwner, str], bool]
    objection: Callable[[str], str]


class BindState(msgspec.Struct, frozen=True, kw_only=True):
    """One bind. It takes all `locks` in one patch, and waits until `deadline_s`.

    `annotations` and `labels` are written on the pod as it is marked as being bound, `marked_s` is when.
    `attempts` counts the changes of the lock that were tried, and `error` is why the bind has failed.
    `seen` has the node's locks at resource version `version`, and `written` those it last wrote.
    """

    uid: str
    namespace: str
    name: str
    node: str
    locks: tuple[NodeLockSpec, ...]
    begun_s: float
    deadline_s: float
    annotations: MetadataPatch = {}
    labels: MetadataPatch = {}
    phase: BindPhase = BindPhase.QUEUED
    marked_s: int = 0
    attempts: int = 0
    error: str = ""
    seen: Mapping[str, str] = {}
    written: Mapping[str, str] = {}
    version: str = ""

    @property
    def lock(self) -> str | None:
        """Return the value of the lock that names its owner, if the bind needs it and it is set."""
        return next((self.seen.get(each.key) for each in self.locks if each.names_owner), None)

    @property
    def owner(self) -> LockOwner:
        """Return how the pod is named in a lock."""
        return self.namespace, self.name

    @property
    def is_ended(self) -> bool:
        """Return whether there is an answer."""
        return self.phase is BindPhase.ENDED

    @property
    def waits(self) -> bool:
        """Return whether the bind is waiting for something that is nobody's answer."""
        return self.phase in {BindPhase.QUEUED, BindPhase.WAITING}


class NodeLockSeen(msgspec.Struct, frozen=True, kw_only=True):
    """The node's lock as it is known now, with the resource version; none if it must be read."""

    values: Mapping[str, str]
    version: str


class TimePassed(msgspec.Struct, frozen=True):
    """Nothing but time has passed, or the owner of the lock may be gone."""


BindEvent = CommandResult | NodeLockSeen | TimePassed
BindStep = tuple[BindState, Command | None]


def step(bind: BindState, event: BindEvent, rules: BindPolicy, *, now_s: float) -> BindStep:
    """Return the bind after an event, and what to do next."""
    match event:
        case NodeLockSeen(values=values, version=version):
            return _with_lock(bind, values, version, rules, now_s=now_s)
        case TimePassed():
            return _on_tick(bind, rules, now_s=now_s)
        case NodeRead(annotations=annotations, version=version):
            return _on_node_read(bind, annotations, version, rules, now_s=now_s)
        case PodRead():
            return _on_pod_read(bind, event, rules, now_s=now_s)
        case CommandSucceeded(version=version):
            return _on_success(bind, version, rules, now_s=now_s)
        case CommandFailed():
            return _on_failure(bind, event, now_s)


def begin_without_lock(bind: BindState, *, now_s: float) -> BindStep:
    """Begin to bind a pod that needs no node lock."""
    return _mark(bind, now_s)


# Taking the lock


def _with_lock(
    bind: BindState, values: Mapping[str, str], version: str, rules: BindPolicy, *, now_s: float
) -> BindStep:
    """Go on with what is known of the lock; what is not known is read."""
    if not bind.waits:
        return bind, None
    if not version:
        return _read_lock(bind, BindPhase.READING)
    return _evaluate_lock(replace(bind, seen=values, version=version), rules, now_s=now_s)


def _evaluate_lock(bind: BindState, rules: BindPolicy, *, now_s: float) -> BindStep:
    """Decide by the lock as it is."""
    # Locks without an owner come first: probing an owner may end in taking all locks.
    for spec in sorted(bind.locks, key=lambda spec: spec.names_owner):
        found = node_lock.parse(bind.seen[spec.key]) if spec.key in bind.seen else None
        if isinstance(found, MalformedLock):
            # The next bind finds the node unlocked; this one reports the value.
            return _release(replace(bind, error=found.fault), [spec.key])
        if found is None or _owns(bind, spec):
            continue
        timeout_s = spec.timeout_s or rules.lock_timeout_s
        if found.owner and rules.is_allocating(found.owner, bind.node):
            timeout_s *= ALLOCATION_TIMEOUT_FACTOR
        if (
            node_lock.status(found, bind.owner, now_s=now_s, timeout_s=timeout_s)
            is LockStatus.OTHERS
        ):
            return _on_contention(bind, found, rules, now_s=now_s)
    if bind.written and bind.written.items() <= bind.seen.items():
        # This bind wrote the locks, and the response was lost. Older locks are renewed.
        return _mark_locked(bind, rules, now_s=now_s)
    return _lock(bind, now_s)


def _owns(bind: BindState, spec: NodeLockSpec) -> bool:
    value = bind.seen.get(spec.key)
    return node_lock.is_own(value, bind.owner) or (spec.key, value) in bind.written.items()


def _on_contention(
    bind: BindState, found: NodeLock, rules: BindPolicy, *, now_s: float
) -> BindStep:
    """Wait for the owner, unless it may be gone; a lock without an owner runs out some time."""
    if now_s >= bind.deadline_s:
        return _fail(bind, _contention_error(bind, rules, now_s))
    if found.owner is None or rules.is_alive(found.owner, bind.node):
        return _wait(bind)
    namespace, name = found.owner
    probing = replace(bind, phase=BindPhase.PROBING)
    return probing, ReadPod(namespace=namespace, name=name, bind=bind.uid)


def _on_tick(bind: BindState, rules: BindPolicy, *, now_s: float) -> BindStep:
    if not bind.waits:
        return bind, None
    if now_s >= bind.deadline_s:
        return _fail(bind, _contention_error(bind, rules, now_s))
    if bind.phase is BindPhase.QUEUED:
        return bind, None
    return _evaluate_lock(bind, rules, now_s=now_s)


def _contention_error(bind: BindState, rules: BindPolicy, now_s: float) -> str:
    if now_s > bind.begun_s:
        waited = _go_duration(bind.deadline_s - bind.begun_s)
        return f"timed out after {waited} waiting for node {bind.node} to be unlocked: {CONTENTION}"
    return f"node {bind.node} has been locked within {_go_duration(rules.lock_timeout_s)}: {CONTENTION}"


def _on_pod_read(bind: BindState, event: PodRead, rules: BindPolicy, *, now_s: float) -> BindStep:
    """Go on with what the owner of the lock, or the pod itself, turned out to be."""
    if bind.phase is BindPhase.PROBING:
        return _lock(bind, now_s) if _is_abandoned(bind, event, rules) else _wait(bind)
    if event.node == bind.node:
        return _end(replace(bind, error=""))
    return _undo(bind, bind.error)


def _is_abandoned(bind: BindState, owner: PodRead, rules: BindPolicy) -> bool:
    """Return whether the plugins of this node will never serve the owner of its lock.

    Two pods whose nodes are chosen anew may each have left a lock on the node of the other.
    """
    if owner.is_finished or owner.node:
        return owner.is_finished or owner.node != bind.node
    found = None if bind.lock is None else node_lock.parse(bind.lock)
    if not isinstance(found, NodeLock) or found.owner is None:
        return False
    return rules.is_meant_elsewhere(found.owner, bind.node)


def _wait(bind: BindState) -> BindStep:
    return replace(bind, phase=BindPhase.WAITING), None


def _lock(bind: BindState, now_s: float) -> BindStep:
    notes = {
        spec.key: node_lock.encode(now_s, bind.owner if spec.names_owner else ())
        for spec in bind.locks
    }
    locking = replace(bind, phase=BindPhase.LOCKING, attempts=bind.attempts + 1)
    return replace(locking, seen={**bind.seen, **notes}, written=notes), _patch(bind, notes)


def _release(bind: BindState, keys: list[str]) -> BindStep:
    rest = {key: value for key, value in bind.seen.items() if key not in keys}
    return replace(bind, phase=BindPhase.RELEASING, seen=rest), _patch(bind, dict.fromkeys(keys))


def _patch(bind: BindState, notes: Mapping[str, str | None]) -> PatchNode:
    return PatchNode(name=bind.node, annotations=notes, version=bind.version, bind=bind.uid)


def _read_lock(bind: BindState, phase: BindPhase) -> BindStep:
    """Read the lock, after a pause if it was tried to change it."""
    pause_s = backoff_delay(bind.attempts - 1, FIRST_PAUSE_S) if bind.attempts else 0.0
    command = ReadNode(name=bind.node, after_s=pause_s, bind=bind.uid)
    return replace(bind, phase=phase), command


def _on_node_read(
    bind: BindState,
    annotations: Mapping[str, str],
    version: str,
    rules: BindPolicy,
    *,
    now_s: float,
) -> BindStep:
    seen = replace(bind, seen=annotations, version=version)
    if bind.phase is BindPhase.READING:
        return _evaluate_lock(seen, rules, now_s=now_s)
    assert bind.phase is BindPhase.LOOKING
    owned = [spec.key for spec in bind.locks if _owns(seen, spec)]
    return _release(replace(seen, attempts=bind.attempts + 1), owned) if owned else _end(seen)


# Going on


def _mark_locked(bind: BindState, rules: BindPolicy, *, now_s: float) -> BindStep:
    """Go on with a node that is locked, unless something has come up while it was waited for."""
    objection = rules.objection(bind.uid)
    return _undo(bind, objection) if objection else _mark(bind, now_s)


def _on_success(bind: BindState, version: str, rules: BindPolicy, *, now_s: float) -> BindStep:
    match bind.phase:
        case BindPhase.LOCKING:
            return _mark_locked(replace(bind, version=version), rules, now_s=now_s)
        case BindPhase.MARKING:
            creating = replace(bind, phase=BindPhase.CREATING)
            command = CreateBinding(
                uid=bind.uid,
                namespace=bind.namespace,
                name=bind.name,
                node=bind.node,
                bind=bind.uid,
            )
            return creating, command
        case BindPhase.RELEASING:
            return _end(replace(bind, version=version))
        case _:
            assert bind.phase is BindPhase.CREATING, bind.phase
            return _end(bind)


def _mark(bind: BindState, now_s: float) -> BindStep:
    notes = {BIND_PHASE: BIND_ALLOCATING, BIND_TIME: str(int(now_s))}
    command = PatchPod(
        uid=bind.uid,
        namespace=bind.namespace,
        name=bind.name,
        annotations={**bind.annotations, **notes},
        labels=bind.labels,
        bind=bind.uid,
    )
    return replace(bind, phase=BindPhase.MARKING, marked_s=int(now_s)), command


def _on_failure(bind: BindState, failure: CommandFailed, now_s: float) -> BindStep:
    match bind.phase:
        case BindPhase.PROBING if failure.fault is FailureKind.NOT_FOUND:
            return _lock(bind, now_s)
        case BindPhase.LOCKING:
            return _on_lock_failure(bind, failure)
        case BindPhase.LOOKING | BindPhase.RELEASING:
            return _on_release_failure(bind, failure)
        case BindPhase.CREATING | BindPhase.CHECKING if failure.fault is not FailureKind.NOT_FOUND:
            return _check(bind, failure)
        case BindPhase.MARKING | BindPhase.CREATING | BindPhase.CHECKING:
            return _undo(bind, bind.error or failure.message)
        case _:
            return _fail(bind, failure.message)


def _check(bind: BindState, failure: CommandFailed) -> BindStep:
    """Read the pod until it is known whether it is bound: if so, it must keep devices and lock."""
    command = ReadPod(
        namespace=bind.namespace,
        name=bind.name,
        uid=bind.uid,
        after_s=RECHECK_S if bind.phase is BindPhase.CHECKING else 0.0,
        bind=bind.uid,
    )
    return replace(bind, phase=BindPhase.CHECKING, error=bind.error or failure.message), command


def _undo(bind: BindState, error: str) -> BindStep:
    """Release the lock, if there is one to release, and then say why the bind has failed."""
    failed = replace(bind, error=error, attempts=0)
    return _read_lock(failed, BindPhase.LOOKING) if bind.locks else _end(failed)


def _on_lock_failure(bind: BindState, failure: CommandFailed) -> BindStep:
    """Look again: the change may have been made after all, and another's lock must not be lost."""
    if failure.fault is not FailureKind.NOT_FOUND and bind.attempts < ATTEMPTS_MAX:
        return _read_lock(replace(bind, version=""), BindPhase.READING)
    error = f"failed to set node lock (node={bind.node}, retry strategy={_RETRIES}): "
    return _fail(bind, error + failure.message)


def _on_release_failure(bind: BindState, failure: CommandFailed) -> BindStep:
    """Try again; a lock that stays is void after some time. The answer is why the bind has failed."""
    if failure.fault is not FailureKind.NOT_FOUND and bind.attempts < ATTEMPTS_MAX:
        return _read_lock(replace(bind, attempts=bind.attempts + 1), BindPhase.LOOKING)
    return _end(replace(bind, version=""))


def _fail(bind: BindState, error: str) -> BindStep:
    return _end(replace(bind, error=error))


def _end(bind: BindState) -> BindStep:
    return replace(bind, phase=BindPhase.ENDED), None


def _go_duration(seconds: float) -> str:
    # To the millisecond: sums of clock readings are not exact.
    return format_duration(round(seconds * 1000) * (SECOND_NS // 1000))
