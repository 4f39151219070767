"""Tracks device allocations and reservations, from pod annotations and local decisions.

A bound pod holds the devices in its annotations until it finishes. A pending pod holds its latest
reservation: the one made by this process, unless the pod is annotated with a newer one.
Reservations expire if the pod is not bound in time.
"""

from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.annotations import BIND_ALLOCATING, BIND_PHASE, BIND_TIME, NODE, RESERVED_AT
from springtide.base.backoff import backoff_delay
from springtide.engine.devices.family import DeviceFamily, recorded_on
from springtide.engine.extender import events
from springtide.engine.extender.allocations import AllocationStore, PodAllocation, blocked_family
from springtide.engine.extender.commands import (
    CommandFailed,
    CommandResult,
    Commands,
    FailureKind,
    PatchPod,
    PodRead,
    ReadPod,
)
from springtide.engine.extender.patches import ReservationPatches
from springtide.engine.extender.settings import DeviceSchedulerSettings
from springtide.model.device import Allocation
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

LOOKUP: Final = "lookup:"
"""Prefix of the outcome key for reading a pod that the informer has not delivered."""
LOOKUP_DELAY_S: Final = 2.0
LOOKUP_DELAY_MAX_S: Final = 60.0
LOOKUPS_PER_TICK: Final = 32

BOUND_EXTERNALLY: Final = (
    "the pod was bound before its allocation was written, so the device plugin cannot read "
    "it; set the extender's bindVerb in kube-scheduler's configuration, or set "
    "reservationWrittenAt to filter"
)


class Reservation(msgspec.Struct, frozen=True, kw_only=True):
    """Devices reserved for a pending pod.

    `stamp` is the timestamp in the pod's annotation. `is_own` means that this process made the
    reservation, and `is_unwritten` that it is written only at bind time.
    """

    node: str
    stamp: int
    since_s: float
    is_own: bool = False
    is_unwritten: bool = False
    is_binding: bool = False

    def outlasts(self, stamp: int) -> bool:
        """Return whether this reservation overrides an annotation with this timestamp."""
        return self.is_binding or (self.is_own and stamp <= self.stamp)


class _Lookup(msgspec.Struct):
    """The next read of a pod that is known only from a filter call."""

    due_s: float
    count: int = 0


class PodTracker:
    """All pods that hold devices or wait for them.

    `bound` has the bound pods that hold devices, and `filtered` the pending pods seen in a filter call.
    """

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        settings: DeviceSchedulerSettings,
        holders: AllocationStore,
    ) -> None:
        self._families = families
        self._settings = settings
        self._holders = holders
        self._writing = ReservationPatches(families)
        self._read: dict[str, tuple[Mapping[str, str], bool, str, str]] = {}
        self._dismissed: dict[str, int] = {}
        self._marked: set[str] = set()
        self._unseen: dict[str, _Lookup] = {}
        self.filtered: set[str] = set()
        self.bound: dict[str, Pod] = {}
        self.waiting: dict[str, Pod] = {}
        self.reservations: dict[str, Reservation] = {}
        self.expired = 0

    # Informer events

    def see(self, pod: Pod, *, now_s: float) -> Commands:
        self._unseen.pop(pod.uid, None)
        if pod.is_finished:
            self.forget(pod.uid)
            return ()
        if pod.node_name:
            warnings = self._overlooked(pod)
            self._see_bound(pod)
            return warnings
        return self._see_waiting(pod, now_s=now_s)

    def forget(self, uid: str) -> None:
        """Remove a finished or deleted pod."""
        self._drop(uid)
        self._settled(uid)

    def _settled(self, uid: str) -> None:
        """Drop the state kept for a pending pod."""
        self.waiting.pop(uid, None)
        self._dismissed.pop(uid, None)
        self._marked.discard(uid)
        self.filtered.discard(uid)
        self._unseen.pop(uid, None)

    def _overlooked(self, pod: Pod) -> Commands:
        """Warn if another component bound the pod before its reservation was written."""
        reservation = self.reservations.get(pod.uid)
        if reservation is None or not reservation.is_unwritten or NODE in pod.annotations:
            return ()
        return (events.binding_failed(pod, BOUND_EXTERNALLY),)

    def _see_bound(self, pod: Pod) -> None:
        uid, assigned_node = pod.uid, pod.annotations.get(NODE)
        self._settled(uid)
        # Next to a native sidecar, only the phase shows that init containers have ended.
        phase = pod.phase if pod.spec.init_containers else ""
        read = (pod.annotations, pod.is_init_done, phase, pod.node_name)
        if self._read.get(uid) == read:
            self.bound[uid] = pod
            return
        # A pod bound to another node than its allocation holds no devices.
        node = pod.node_name if assigned_node == pod.node_name else ""
        held = None if assigned_node is None else self._decoded(pod, node=node)
        if held is None:
            self._drop(uid)
            return
        self.reservations.pop(uid, None)
        self._holders.update(held)
        self._read[uid] = read
        self.bound[uid] = pod

    def _see_waiting(self, pod: Pod, *, now_s: float) -> Commands:
        uid, assigned_node = pod.uid, pod.annotations.get(NODE)
        self.waiting[uid] = pod
        reservation = self.reservations.get(uid)
        if reservation is None and uid in self._holders:
            # Stale event: the pod has been bound since.
            return ()
        stamp = _stamp(pod)
        if reservation is not None and reservation.outlasts(stamp):
            return ()
        if assigned_node is not None and stamp <= self._dismissed.get(uid, -1):
            return (self._writing.clearing(pod, ()),)
        written_s = min(max(stamp, _seconds(pod.annotations.get(BIND_TIME))), now_s)
        since_s = written_s or (now_s if reservation is None else reservation.since_s)
        self._drop(uid)
        is_late = now_s - since_s > self._settings.reservation_timeout_s
        held = None if assigned_node is None or is_late else self._decoded(pod, node=assigned_node)
        if held is not None:
            self._holders.hold(held)
            self.reservations[uid] = Reservation(node=held.node, stamp=stamp, since_s=since_s)
        return ()

    def _decoded(self, pod: Pod, *, node: str) -> PodAllocation | None:
        """Decode a pod's allocation annotations; None if it has none."""
        results = [
            (name, family.decode(pod)) for name, family in recorded_on(pod, self._families).items()
        ]
        held = PodAllocation(
            uid=pod.uid,
            namespace=pod.namespace,
            node=node,
            allocations=tuple(each for _, each in results if isinstance(each, Allocation)),
            closures=tuple(
                blocked_family(name, a) for name, a in results if isinstance(a, Rejection)
            ),
        )
        return held if held.allocations or held.closures else None

    def is_allocating(self, uid: str, node: str) -> bool:
        """Return whether a pod is bound to the node and still waits for its device plugin."""
        pod = self.bound.get(uid)
        return (
            pod is not None
            and (pod.node_name, pod.phase) == (node, "Pending")
            and pod.annotations.get(BIND_PHASE) == BIND_ALLOCATING
        )

    # Pods that the informer has not delivered

    def is_watched(self, uid: str) -> bool:
        """Return whether the informer has delivered a pending pod."""
        return uid in self.waiting and uid not in self._unseen

    def lookups(self, *, now_s: float) -> Commands:
        """Return reads that check whether such pods exist, with exponential backoff."""
        due = sorted((each.due_s, uid) for uid, each in self._unseen.items() if each.due_s <= now_s)
        reads = []
        for _, uid in due[:LOOKUPS_PER_TICK]:
            pod = self.waiting[uid]
            lookup = self._unseen[uid]
            lookup.count += 1
            lookup.due_s = now_s + backoff_delay(lookup.count, LOOKUP_DELAY_S, LOOKUP_DELAY_MAX_S)
            reads.append(
                ReadPod(namespace=pod.namespace, name=pod.name, uid=uid, bind=LOOKUP + uid)
            )
        return tuple(reads)

    def is_obsolete(self, uid: str, lookup: CommandResult) -> bool:
        """Return whether a lookup shows that the pod has no use for anything held for it."""
        if uid not in self._unseen:
            return False
        if not isinstance(lookup, PodRead):
            return isinstance(lookup, CommandFailed) and lookup.fault is FailureKind.NOT_FOUND
        held = self._holders.get(uid)
        return lookup.is_finished or lookup.node not in {"", held.node if held else ""}

    # Local decisions

    def reserve(
        self, pod: Pod, node: str, allocations: tuple[Allocation, ...], *, now_s: float
    ) -> PatchPod | None:
        """Reserve devices for a pod that holds none; return the patch if it is due now."""
        uid = pod.uid
        held = PodAllocation(uid=uid, namespace=pod.namespace, node=node, allocations=allocations)
        self._holders.hold(held)
        at_s = int(now_s)
        self.hear_of(pod, now_s=now_s)
        self._dismissed.pop(uid, None)
        # An earlier reservation on the pod must be overwritten immediately.
        is_written = NODE in pod.annotations or uid in self._marked
        is_unwritten = self._settings.writes_at_bind and not is_written
        self.reservations[uid] = Reservation(
            node=node, stamp=at_s, since_s=at_s, is_own=True, is_unwritten=is_unwritten
        )
        if is_unwritten:
            return None
        return self._writing.reserving(pod, node, allocations, at_s=at_s)

    def begin_binding(self, uid: str) -> PatchPod | None:
        """Pin a reservation during a bind, and return the patch that the bind must write."""
        reservation = self.reservations[uid]
        self.reservations[uid] = replace(reservation, is_binding=True)
        held = self._holders.get(uid)
        if held is None or not (reservation.is_own and self._settings.writes_at_bind):
            return None
        self._marked.add(uid)
        pod = self.waiting[uid]
        return self._writing.reserving(pod, held.node, held.allocations, at_s=reservation.stamp)

    def give_up(self, uid: str) -> PodAllocation | None:
        """Release a reservation, and ignore it if it reappears in the pod's annotations."""
        reservation = self.reservations.get(uid)
        if reservation is None:
            return None
        self._dismissed[uid] = reservation.stamp
        return self._drop(uid)

    def withdraw(self, uid: str) -> Commands:
        """Release a reservation and remove its annotations."""
        held = self.give_up(uid)
        pod = self.waiting.get(uid)
        if held is None or pod is None:
            return ()
        return (self._writing.clearing(pod, held.allocations),)

    def clear(self, pod: Pod) -> Commands:
        """Return the patch of `clearing` as commands."""
        patch = self.clearing(pod)
        return () if patch is None else (patch,)

    def clearing(self, pod: Pod) -> PatchPod | None:
        """Return a patch that removes an earlier reservation from a pending pod, if any."""
        if NODE not in pod.annotations:
            return None
        self._dismiss(pod.uid, _stamp(pod))
        return self._writing.clearing(pod, ())

    def release(self, pod: Pod, *, now_s: float) -> None:
        """Release a pod's devices before it is scheduled again."""
        # A delayed watch event may still show the old reservation, and must not restore it.
        self.give_up(pod.uid)
        self._drop(pod.uid)
        self.hear_of(pod, now_s=now_s)

    def end_binding(self, uid: str, *, is_bound: bool, is_marked: bool) -> Commands:
        """Make a reservation permanent, or release it and remove what was written on the pod."""
        reservation = self.reservations.get(uid)
        if reservation is None:
            return ()
        if is_bound:
            del self.reservations[uid]
            return ()
        clearing = self.withdraw(uid)
        return clearing if is_marked or not reservation.is_unwritten else ()

    def expire(self, *, now_s: float) -> Commands:
        """Withdraw the reservations that were not bound in time."""
        limit_s = now_s - self._settings.reservation_timeout_s
        late = [
            uid
            for uid, each in self.reservations.items()
            if each.since_s < limit_s and not each.is_binding
        ]
        self.expired += len(late)
        return tuple(command for uid in late for command in self.withdraw(uid))

    def hear_of(self, pod: Pod, *, now_s: float) -> None:
        """Record a pod from a filter call, which may arrive before its watch event."""
        if pod.uid not in self.waiting:
            self._unseen[pod.uid] = _Lookup(now_s + LOOKUP_DELAY_S)
        self.filtered.add(pod.uid)
        self.waiting[pod.uid] = pod

    def _dismiss(self, uid: str, stamp: int) -> None:
        self._dismissed[uid] = max(stamp, self._dismissed.get(uid, -1))

    def _drop(self, uid: str) -> PodAllocation | None:
        self.reservations.pop(uid, None)
        self._read.pop(uid, None)
        self.bound.pop(uid, None)
        return self._holders.release(uid)


def _stamp(pod: Pod) -> int:
    """Return the reservation timestamp in a pod's annotations, or 0."""
    return _seconds(pod.annotations.get(RESERVED_AT))


def _seconds(text: str | None) -> int:
    return int(text) if text is not None and text.isdecimal() and text.isascii() else 0
