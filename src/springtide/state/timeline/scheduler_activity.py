"""Infers from the stored pods which schedulers a cluster has, and whether they are working."""

from functools import cached_property
from itertools import chain
from typing import Final

from springtide.base.annotations import NODE
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.state.devices.models import HAMI_SCHEDULER
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER

# Profiles of the control plane's own kube-scheduler, which runs no pod in a managed cluster.
_BUILT_IN: Final = frozenset(
    {DEFAULT_SCHEDULER, "gke.io/default-scheduler", "gke.io/optimize-utilization-scheduler"}
)
_MODELLED: Final = _BUILT_IN | {
    HAMI_SCHEDULER,
    "volcano",
    "springtide-gang",
    "scheduler-plugins-scheduler",
}
_USER_SCHEDULER: Final = "user-scheduler"


class SchedulerActivity:
    """What the input shows of each scheduler. The pods are scanned once, on first use."""

    def __init__(self, decoded: DecodedInput, state: ClusterState) -> None:
        self._decoded = decoded
        self._profiles = state.frameworks.by_name.keys()
        self._traces: dict[str, bool] = {}

    def is_built_in(self, name: str) -> bool:
        return name in _BUILT_IN

    def is_modelled(self, name: str) -> bool:
        """Return whether the scheduler's rules are known. HAMi's is recognized under any name."""
        is_known = name in _MODELLED or name in self._profiles or name in self._device_schedulers
        return is_known or self._is_user_scheduler(name)

    def _is_user_scheduler(self, name: str) -> bool:
        """JupyterHub's chart runs a kube-scheduler of its own, which only scores nodes differently."""
        pods = chain(self._decoded.pods, self._decoded.manifests)
        return name.endswith(_USER_SCHEDULER) and any(
            pod.labels.get("component") == _USER_SCHEDULER for pod in pods
        )

    def is_absent(self, name: str) -> bool:
        """Return whether a dump has no trace of a scheduler that users install themselves."""
        return self.has_conditions and not self.has_trace(name)

    def has_trace(self, name: str) -> bool:
        """Return whether a scheduler is built in, or the input has its pods, objects, events or work."""
        if name not in self._traces:
            decoded = self._decoded
            self._traces[name] = bool(
                name in _BUILT_IN
                or name in self._profiles
                or self._is_user_scheduler(name)
                or {"volcano": decoded.queues, HAMI_SCHEDULER: decoded.profiles}.get(name)
                or name in self._newest_handled
                or any(_is_pod_of(pod, name) for pod in decoded.pods if pod.node_name)
                or any(event.component == name for event in chain(*decoded.events.values()))
            )
        return self._traces[name]

    def shows_attempts(self, pod: Pod, *, fits: bool) -> bool:
        """Return False for a written input, in which a missing condition says nothing.

        A new cluster has no status either, if its scheduler has never run.
        """
        pods = self._decoded.pods
        if self._has_statuses or any(other.ready and other.created > pod.created for other in pods):
            return True
        return fits and not any(other.node_name for other in pods)

    @cached_property
    def _has_statuses(self) -> bool:
        pods = self._decoded.pods
        return self._decoded.is_live or any(pod.started or pod.scheduled_reason for pod in pods)

    def has_passed(self, pod: Pod) -> bool:
        """Return whether a pod's scheduler has handled one that is as young, or younger."""
        return self._newest_handled.get(pod.spec.scheduler_name, "") >= pod.created

    def last_active(self, name: str) -> str:
        """Return when a scheduler last bound a pod or began to reject one, or ''."""
        return self._last_active.get(name, "")

    @cached_property
    def _last_active(self) -> dict[str, str]:
        times: dict[str, str] = {}
        for pod in self._decoded.pods:
            name = pod.spec.scheduler_name
            since = (
                "" if pod.spec.scheduling_gates else pod.started or pod.bound or pod.scheduled_since
            )
            times[name] = max(since, times.get(name, ""))
        return times

    @cached_property
    def _newest_handled(self) -> dict[str, str]:
        """Return, by scheduler, the creation time of the newest pod that it bound or rejected."""
        newest: dict[str, str] = {}
        for pod in self._decoded.pods:
            if pod.node_name or (pod.scheduled_reason and not pod.spec.scheduling_gates):
                name = pod.spec.scheduler_name
                newest[name] = max(pod.created, newest.get(name, ""))
        return newest

    @cached_property
    def _device_schedulers(self) -> frozenset[str]:
        pods = self._decoded.pods
        return frozenset(pod.spec.scheduler_name for pod in pods if NODE in pod.annotations)

    @cached_property
    def has_conditions(self) -> bool:
        """Return whether pods carry conditions; in a hand-written input, none says nothing."""
        return any(pod.ready or pod.scheduled_reason for pod in self._decoded.pods)


def _is_pod_of(pod: Pod, scheduler: str) -> bool:
    # In a namespace of its own, a scheduler's pod needs no longer name.
    return scheduler in pod.name or (scheduler == pod.namespace and "scheduler" in pod.name)


def is_untried(pod: Pod) -> bool:
    """Return whether a stored pod could be scheduled, but no scheduler has reported on it."""
    return bool(pod.created) and not (
        pod.node_name
        or pod.scheduled_reason
        or pod.nominated_node
        or pod.spec.scheduling_gates
        or NODE in pod.annotations
    )
