"""Tracks device allocations and reservations, from pod annotations and local decisions.

A bound pod holds the devices in its annotations until it finishes. A pending pod holds its latest
reservation: the one made by this process, unless the pod is annotated with a newer one.
Reservations expire if the pod is not bound in time. On a node with a stock device plugin, a pod holds
only its requests, and nothing is written.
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
    reservation, and `is_unwritten` that it is written only at bind time. One that `is_plain` is on a
    node with a stock device plugin, and is never written.
    """

    node: str
    stamp: int
    since_s: float
    is_own: bool = False
    is_unwritten: bool = False
    is_binding: bool = False
    is_plain: bool = False

    def overrides(self, stamp: int) -> bool:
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
        allocations: AllocationStore,
    ) -> None:
        self._families = families
        self._settings = settings
        self._allocations = allocations
        self._patches = ReservationPatches(families)
        self._decoded_inputs: dict[str, tuple[Mapping[str, str], bool, str, str]] = {}
        self._dismissed: dict[str, int] = {}
        self._marked: set[str] = set()
        self._lookups: dict[str, _Lookup] = {}
        self.filtered: set[str] = set()
        self.bound: dict[str, Pod] = {}
        self.pending: dict[str, Pod] = {}
        self.reservations: dict[str, Reservation] = {}
        self.expired = 0

    # Informer events

    def update(self, pod: Pod, *, now_s: float) -> Commands:
        self._lookups.pop(pod.uid, None)
        if pod.is_finished:
            self.forget(pod.uid)
            return ()
        if pod.node_name:
            warnings = self._warn_if_bound_externally(pod)
            self._update_bound(pod)
            return warnings
        return self._update_pending(pod, now_s=now_s)

    def forget(self, uid: str) -> None:
        """Remove a finished or deleted pod."""
        self._drop(uid)
        self._forget_pending(uid)

    def _forget_pending(self, uid: str) -> None:
        """Drop the state kept for a pending pod."""
        self.pending.pop(uid, None)
        self._dismissed.pop(uid, None)
        self._marked.discard(uid)
        self.filtered.discard(uid)
        self._lookups.pop(uid, None)

    def _warn_if_bound_externally(self, pod: Pod) -> Commands:
        """Warn if another component bound the pod before its reservation was written."""
        reservation = self.reservations.get(pod.uid)
        if reservation is None or not reservation.is_unwritten or NODE in pod.annotations:
            return ()
        return () if reservation.is_plain else (events.binding_failed(pod, BOUND_EXTERNALLY),)

    def _update_bound(self, pod: Pod) -> None:
        uid, assigned_node = pod.uid, pod.annotations.get(NODE)
        self._forget_pending(uid)
        # Next to a native sidecar, only the phase shows that init containers have ended.
        phase = pod.phase if pod.spec.init_containers else ""
        inputs = (pod.annotations, pod.is_init_done, phase, pod.node_name)
        if self._decoded_inputs.get(uid) == inputs:
            self.bound[uid] = pod
            return
        # A pod bound to another node than its allocation holds no devices.
        node = pod.node_name if assigned_node == pod.node_name else ""
        entry = None if assigned_node is None else self.decode(pod, node=node)
        before = self._allocations.get(uid) if uid in self.bound else None
        if before and entry and not entry.blocked and _app_grants(entry) < _app_grants(before):
            # Emptying an annotation takes no device away from a running container.
            entry = before
        if entry is None and (amounts := self._allocations.amounts_of(pod)):
            entry = PodAllocation(
                uid=uid, namespace=pod.namespace, node=pod.node_name, amounts=amounts
            )
        if entry is None:
            self._drop(uid)
            return
        self.reservations.pop(uid, None)
        self._allocations.update(entry)
        self._decoded_inputs[uid] = inputs
        self.bound[uid] = pod

    def _update_pending(self, pod: Pod, *, now_s: float) -> Commands:
        uid, assigned_node = pod.uid, pod.annotations.get(NODE)
        self.pending[uid] = pod
        reservation = self.reservations.get(uid)
        if reservation is None and uid in self._allocations:
            # Stale event: the pod has been bound since.
            return ()
        stamp = _stamp(pod)
        if reservation is not None and reservation.overrides(stamp):
            return ()
        if assigned_node is not None and stamp <= self._dismissed.get(uid, -1):
            return (self._patches.clear(pod, ()),)
        written_s = min(max(stamp, _seconds(pod.annotations.get(BIND_TIME))), now_s)
        since_s = written_s or (now_s if reservation is None else reservation.since_s)
        self._drop(uid)
        is_late = now_s - since_s > self._settings.reservation_timeout_s
        entry = None if assigned_node is None or is_late else self.decode(pod, node=assigned_node)
        if entry is not None:
            self._allocations.hold(entry)
            self.reservations[uid] = Reservation(node=entry.node, stamp=stamp, since_s=since_s)
        return ()

    def decode(self, pod: Pod, *, node: str) -> PodAllocation | None:
        """Decode a pod's allocation annotations; None if it has none."""
        results = [
            (name, family.decode(pod)) for name, family in recorded_on(pod, self._families).items()
        ]
        entry = PodAllocation(
            uid=pod.uid,
            namespace=pod.namespace,
            node=node,
            allocations=tuple(item for _, item in results if isinstance(item, Allocation)),
            blocked=tuple(
                blocked_family(name, a) for name, a in results if isinstance(a, Rejection)
            ),
            amounts=self._allocations.amounts_of(pod),
        )
        return entry if entry.allocations or entry.blocked else None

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
        return uid in self.pending and uid not in self._lookups

    def lookups(self, *, now_s: float) -> Commands:
        """Return reads that check whether such pods exist, with exponential backoff."""
        due = sorted(
            (item.due_s, uid) for uid, item in self._lookups.items() if item.due_s <= now_s
        )
        reads = []
        for _, uid in due[:LOOKUPS_PER_TICK]:
            pod = self.pending[uid]
            lookup = self._lookups[uid]
            lookup.count += 1
            lookup.due_s = now_s + backoff_delay(lookup.count, LOOKUP_DELAY_S, LOOKUP_DELAY_MAX_S)
            reads.append(
                ReadPod(namespace=pod.namespace, name=pod.name, uid=uid, bind=LOOKUP + uid)
            )
        return tuple(reads)

    def is_obsolete(self, uid: str, lookup: CommandResult) -> bool:
        """Return whether a lookup shows that the pod has no use for anything held for it."""
        if uid not in self._lookups:
            return False
        if not isinstance(lookup, PodRead):
            return isinstance(lookup, CommandFailed) and lookup.fault is FailureKind.NOT_FOUND
        entry = self._allocations.get(uid)
        return lookup.is_finished or lookup.node not in {"", entry.node if entry else ""}

    # Local decisions

    def reserve(
        self, pod: Pod, node: str, allocations: tuple[Allocation, ...], *, now_s: float
    ) -> PatchPod | None:
        """Reserve devices for a pod that holds none; return the patch if it is due now."""
        uid = pod.uid
        entry = PodAllocation(
            uid=uid,
            namespace=pod.namespace,
            node=node,
            allocations=allocations,
            amounts=self._allocations.amounts_of(pod),
        )
        self._allocations.hold(entry)
        at_s = int(now_s)
        self.record_filtered(pod, now_s=now_s)
        self._dismissed.pop(uid, None)
        # An earlier reservation on the pod must be overwritten immediately.
        is_written = NODE in pod.annotations or uid in self._marked
        is_plain = not allocations
        is_unwritten = is_plain or (self._settings.writes_at_bind and not is_written)
        self.reservations[uid] = Reservation(
            node=node,
            stamp=at_s,
            since_s=at_s,
            is_own=True,
            is_unwritten=is_unwritten,
            is_plain=is_plain,
        )
        if is_plain and is_written:
            return self._patches.clear(pod, ())
        if is_unwritten:
            return None
        return self._patches.reserve(pod, node, allocations, at_s=at_s)

    def begin_binding(self, uid: str) -> PatchPod | None:
        """Pin a reservation during a bind, and return the patch that the bind must write."""
        reservation = self.reservations[uid]
        self.reservations[uid] = replace(reservation, is_binding=True)
        entry = self._allocations.get(uid)
        is_due = reservation.is_own and self._settings.writes_at_bind and not reservation.is_plain
        if entry is None or not is_due:
            return None
        self._marked.add(uid)
        if not reservation.is_unwritten and not self._settings.leaves_choice:
            # Writing it again would restore devices that a stray pod has taken since the filter.
            return None
        pod = self.pending[uid]
        return self._patches.reserve(pod, entry.node, entry.allocations, at_s=reservation.stamp)

    def dismiss(self, uid: str) -> PodAllocation | None:
        """Release a reservation, and ignore it if it reappears in the pod's annotations."""
        reservation = self.reservations.get(uid)
        if reservation is None:
            return None
        self._dismissed[uid] = reservation.stamp
        return self._drop(uid)

    def withdraw(self, uid: str) -> Commands:
        """Release a reservation and remove its annotations."""
        entry = self.dismiss(uid)
        pod = self.pending.get(uid)
        if (
            entry is None
            or pod is None
            or not (entry.allocations or NODE in pod.annotations or entry.blocked)
        ):
            return ()
        return (self._patches.clear(pod, entry.allocations),)

    def clear(self, pod: Pod) -> Commands:
        """Return the patch of `clear_patch` as commands."""
        patch = self.clear_patch(pod)
        return () if patch is None else (patch,)

    def clear_patch(self, pod: Pod) -> PatchPod | None:
        """Return a patch that removes an earlier reservation from a pending pod, if any."""
        if NODE not in pod.annotations:
            return None
        self._dismiss_stamp(pod.uid, _stamp(pod))
        return self._patches.clear(pod, ())

    def release(self, pod: Pod, *, now_s: float) -> None:
        """Release a pod's devices before it is scheduled again."""
        # A delayed watch event may still show the old reservation, and must not restore it.
        self.dismiss(pod.uid)
        self._drop(pod.uid)
        self.record_filtered(pod, now_s=now_s)

    def end_binding(self, uid: str, *, is_bound: bool, is_marked: bool) -> Commands:
        """Make a reservation permanent, or release it and remove what was written on the pod."""
        reservation = self.reservations.get(uid)
        if reservation is None:
            return ()
        if is_bound:
            del self.reservations[uid]
            return ()
        patches = self.withdraw(uid)
        return patches if is_marked or not reservation.is_unwritten else ()

    def expire(self, *, now_s: float) -> Commands:
        """Withdraw the reservations that were not bound in time."""
        limit_s = now_s - self._settings.reservation_timeout_s
        late = [
            uid
            for uid, item in self.reservations.items()
            if item.since_s < limit_s and not item.is_binding
        ]
        self.expired += len(late)
        return tuple(command for uid in late for command in self.withdraw(uid))

    def record_filtered(self, pod: Pod, *, now_s: float) -> None:
        """Record a pod from a filter call, which may arrive before its watch event."""
        if pod.uid not in self.pending:
            self._lookups[pod.uid] = _Lookup(now_s + LOOKUP_DELAY_S)
        self.filtered.add(pod.uid)
        self.pending[pod.uid] = pod

    def _dismiss_stamp(self, uid: str, stamp: int) -> None:
        self._dismissed[uid] = max(stamp, self._dismissed.get(uid, -1))

    def _drop(self, uid: str) -> PodAllocation | None:
        self.reservations.pop(uid, None)
        self._decoded_inputs.pop(uid, None)
        self.bound.pop(uid, None)
        return self._allocations.release(uid)


def _app_grants(entry: PodAllocation) -> int:
    """Count the devices of a pod's app containers."""
    allocations = entry.allocations
    return sum(len(grants) for item in allocations for grants in item.containers[item.init_count :])


def _stamp(pod: Pod) -> int:
    """Return the reservation timestamp in a pod's annotations, or 0."""
    return _seconds(pod.annotations.get(RESERVED_AT))


def _seconds(text: str | None) -> int:
    return int(text) if text is not None and text.isdecimal() and text.isascii() else 0
