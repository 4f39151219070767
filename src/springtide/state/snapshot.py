"""The cluster as the engine sees it."""

from collections.abc import Container

import msgspec
from msgspec.structs import replace

from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scheduler.framework.default_selector import DefaultSelectors
from springtide.engine.scheduler.framework.pod_info import ConstraintScope
from springtide.engine.scheduler.preemption import EvictablePods
from springtide.model.gang import Gang
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem


class ClusterSnapshot(msgspec.Struct, frozen=True, kw_only=True):
    """The ledger, node groups and unscheduled pods of a cluster.

    - `pending`: the pods to plan for, including those of `gangs`
    - `blocked`: pods that wait for something other than capacity, with the reason
    - `denied`: manifests that admission would reject, and pods whose claim it would, with the reason
    - `label_keys`: the labels that inter-pod constraints read, or None without any
    - `constraint_scope`: the pods that those constraints concern
    - `defaults`: the selectors for default topology spread, if it is configured
    - `evictable`: the running pods
    """

    ledger: Ledger
    groups: tuple[SizedGroup, ...]
    pending: tuple[Pod, ...]
    gangs: tuple[Gang, ...] = ()
    blocked: tuple[tuple[Pod, str], ...]
    denied: tuple[tuple[Pod, str], ...]
    problems: tuple[InputProblem, ...]
    device_notes: tuple[str, ...] = ()
    label_keys: frozenset[str] | None = None
    constraint_scope: ConstraintScope | None = None
    defaults: DefaultSelectors | None = None
    evictable: EvictablePods

    def nominees(self) -> list[Pod]:
        """Return the unbound pods that are nominated. Their nodes must stay."""
        pods = (*self.pending, *(pod for pod, _ in self.blocked))
        return [pod for pod in pods if pod.nominated_node]

    def without_pending(self, uids: Container[str]) -> ClusterSnapshot:
        """Return the snapshot in which these pods are no longer to be planned for."""
        gangs = []
        for gang in self.gangs:
            members = tuple(member for member in gang.pending if member.pod.uid not in uids)
            if members:
                blocked = gang.blocked + len(gang.pending) - len(members)
                gangs.append(replace(gang, pending=members, blocked=blocked))
        pending = tuple(pod for pod in self.pending if pod.uid not in uids)
        return replace(self, pending=pending, gangs=tuple(gangs))
