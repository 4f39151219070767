"""Checks that a pod may be bound and that its reservation is still valid."""

from collections.abc import Callable

from springtide.engine.extender.allocations import AllocationStore
from springtide.engine.extender.reservations import PodTracker
from springtide.model.pod import Pod


class BindChecks:
    """Pre-bind checks. `leads` returns whether this replica is the leader."""

    def __init__(
        self, tracking: PodTracker, holders: AllocationStore, *, leads: Callable[[], bool]
    ) -> None:
        self._reservations = tracking
        self._holders = holders
        self._leads = leads

    def foreign(self, pod: Pod, scheduler_name: str) -> str:
        """Return an error if the pod belongs to a scheduler that does not use this extender.

        The name alone cannot decide: all profiles of a kube-scheduler share its extenders.
        """
        is_filtered = pod.uid in self._reservations.filtered
        if is_filtered or scheduler_name in {"", pod.spec.scheduler_name}:
            return ""
        return (
            f"pod {pod.key} belongs to scheduler {pod.spec.scheduler_name} "
            "and has not passed this extender's filter"
        )

    def unreserved(self, pod: Pod, node: str) -> str:
        """Return an error unless the pod has a reservation on this node."""
        reserved = self._reservations.reservations.get(pod.uid)
        if reserved is None:
            return f"pod {pod.key} has no devices reserved on node {node}; it will be rescheduled"
        if reserved.node != node:
            return (
                f"pod {pod.key} has its devices reserved on node {reserved.node}, not on "
                f"{node}; it will be rescheduled"
            )
        return ""

    def outdated(self, uid: str) -> str:
        """Return an error if an unwritten reservation is no longer valid."""
        reserved = self._reservations.reservations.get(uid)
        if reserved is None or not reserved.is_unwritten:
            return ""
        if not self._leads():
            return "this replica is no longer the leader; the pod will be rescheduled"
        exceeded = self._holders.exceeded(uid)
        if exceeded:
            return (
                f"device {exceeded} of node {reserved.node} was allocated to another pod; the "
                "pod will be rescheduled"
            )
        return ""
