"""What the gang scheduler does next with its unbound pods. This module does not load the scheduler."""

from collections.abc import Iterable, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from springtide.model.gang import GANG_SCHEDULER, PROMISED_REASONS
from springtide.model.gang_job import Blocker
from springtide.model.move import MoveMark
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.pod_owners import workload_name
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.gang_records import StoredEviction


class PodForecast(msgspec.Struct, frozen=True, kw_only=True):
    """A pod is bound to a `node` now, starts after its job's `victims`, or has a reason to `wait`.

    One that `is_promised` its room would not use a new node. Another evicts after `delay_s`.
    If its running gang has lost it, it gets the next free room `first_until_s`.
    Its job would start after the `moves`, which the scheduler makes already if it `is_moving`.
    One that `is_surplus` is a surge pod that its update does not need.
    """

    node: str = ""
    takes_claimed_room: bool = False
    victims: Sequence[Pod] = ()
    wait: str = ""
    is_promised: bool = False
    delay_s: float = 0
    blocker: Blocker | None = None
    first_until_s: float = 0
    moves: Sequence[MoveMark] = ()
    is_moving: bool = False
    is_surplus: bool = False


class GangForecast(msgspec.Struct, frozen=True, kw_only=True):
    """The `pods` by UID. Those that wait for something other than room are left out.

    `evicted_for` names, by UID, the workload that took the place of a pod's job.
    `evictions` are those that the scheduler has published, also behind Volcano, by workload.
    """

    pods: Mapping[str, PodForecast] = {}
    evicted_for: Mapping[str, str] = {}
    evictions: Mapping[str, Sequence[StoredEviction]] = {}
    assumption: str = ""
    moves_replicas: bool = False
    problems: tuple[InputProblem, ...] = ()

    def eviction_of(self, pods: Iterable[Pod]) -> StoredEviction | None:
        for pod in pods if self.evictions else ():
            for eviction in self.evictions.get(workload_name(pod), ()):
                if _may_be_in(pod, eviction.job):
                    return eviction
        return None

    def notes(self, pods: Iterable[Pod]) -> list[str]:
        """Return the assumption about the settings, if the evictions for these pods rest on it."""
        for pod in pods if self.assumption else ():
            forecast = self.pods.get(pod.uid)
            if forecast and forecast.victims and not forecast.is_promised:
                return [self.assumption]
        return []


def _may_be_in(pod: Pod, job: str) -> bool:
    """Tell the gangs of one workload apart. An operator may add a suffix to a group's name."""
    name, _, replica = job.partition("/")[2].partition("/")
    return not pod.gang_links or any(
        f"{name}-".startswith(f"{link.name}-") and link.replica == replica
        for link in pod.gang_links
    )


def needs_cycle(snapshot: ClusterSnapshot, stored: Iterable[Pod]) -> bool:
    """Return whether pods of the gang scheduler wait, and it has placed or reported on any."""
    unbound = (*snapshot.pending, *(pod for pod, _ in snapshot.blocked if pod.nominated_node))
    if not any(pod.spec.scheduler_name == GANG_SCHEDULER for pod in unbound):
        return False
    return any(
        pod.node_name or pod.nominated_node or pod.scheduled_message
        for pod in stored
        if pod.spec.scheduler_name == GANG_SCHEDULER
    )


def promised_pods(pods: Iterable[Pod]) -> list[Pod]:
    """Return the unbound pods that the gang scheduler has told to wait for certain nodes."""
    marked = [
        pod
        for pod in pods
        if pod.scheduled_reason in PROMISED_REASONS and pod.spec.scheduler_name == GANG_SCHEDULER
    ]
    # All pods of a job get the same reason, even if there is room for only some.
    nominated = {workload_name(pod) for pod in marked if pod.nominated_node}
    return [pod for pod in marked if pod.nominated_node or workload_name(pod) not in nominated]


def without_promised(snapshot: ClusterSnapshot) -> ClusterSnapshot:
    """Return the snapshot in which no promised pod is planned for, even if it names no node."""
    promised = promised_pods((*snapshot.pending, *(pod for pod, _ in snapshot.blocked)))
    uids = {pod.uid for pod in promised}
    if not uids:
        return snapshot
    reason = f"waits for room that {GANG_SCHEDULER} keeps for it"
    blocked = [(pod, reason) for pod in snapshot.pending if pod.uid in uids]
    return replace(snapshot.without_pending(uids), blocked=(*snapshot.blocked, *blocked))
