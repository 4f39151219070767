"""Checks that a pod may be bound and that its reservation is still valid."""

from collections.abc import Callable

from springtide.engine.extender.allocations import AllocationStore
from springtide.engine.extender.reservations import PodTracker
from springtide.engine.extender.stray_grants import is_consumed
from springtide.model.pod import Pod


class BindChecks:
    """Checks that run before a bind."""

    def __init__(
        self, pods: PodTracker, allocations: AllocationStore, *, is_leader: Callable[[], bool]
    ) -> None:
        self._pods = pods
        self._allocations = allocations
        self._is_leader = is_leader

    def check_scheduler(self, pod: Pod, scheduler_name: str) -> str:
        """Return an error if the pod belongs to a scheduler that does not use this extender.

        The name alone cannot decide: all profiles of a kube-scheduler share its extenders.
        """
        is_filtered = pod.uid in self._pods.filtered
        if is_filtered or scheduler_name in {"", pod.spec.scheduler_name}:
            return ""
        return (
            f"pod {pod.key} belongs to scheduler {pod.spec.scheduler_name} "
            "and has not passed this extender's filter"
        )

    def check_reserved(self, pod: Pod, node: str) -> str:
        """Return an error unless the pod has a reservation on this node."""
        reserved = self._pods.reservations.get(pod.uid)
        if reserved is None:
            return f"pod {pod.key} has no devices reserved on node {node}; it will be rescheduled"
        if reserved.node != node:
            return (
                f"pod {pod.key} has its devices reserved on node {reserved.node}, not on "
                f"{node}; it will be rescheduled"
            )
        return ""

    def check_still_valid(self, uid: str) -> str:
        """Return an error if a reservation is no longer valid."""
        reserved = self._pods.reservations.get(uid)
        if reserved is None:
            return ""
        if not self._allocations.has_usable_node(uid):
            return f"node {reserved.node} has lost its devices; the pod will be rescheduled"
        if not reserved.is_unwritten:
            error = "the pod's devices were given to another pod; the pod will be rescheduled"
            return error if is_consumed(self._pods.pending[uid]) else ""
        if not self._is_leader():
            return "this replica is no longer the leader; the pod will be rescheduled"
        device_id = self._allocations.overcommitted_device(uid)
        if device_id:
            return (
                f"device {device_id} of node {reserved.node} was allocated to another pod; the "
                "pod will be rescheduled"
            )
        return ""
