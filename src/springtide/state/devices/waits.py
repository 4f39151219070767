"""How long device pods have waited for a node, for the alert on pods that stay pending."""

from collections.abc import Container, Iterable
from typing import Final

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.templates.launch import needs_accelerator
from springtide.model.capacity_request import consumed_request
from springtide.model.pod import Pod
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER

WAIT_HELP: Final = "Longest current wait of a device pod for a node, unless it is gated or queued."


class DevicePodWaits:
    """Times each wait from when it is first seen, since a pod does not say when its gate opened."""

    def __init__(self) -> None:
        self._since_s: dict[str, float] = {}

    def observe(
        self,
        pods: Iterable[Pod],
        families: Iterable[DeviceFamily],
        schedulers: Container[str],
        now_s: float,
    ) -> dict[str, float]:
        """Return the longest wait by namespace, of the pods of `schedulers` and the default one."""
        resources = {name for family in families for name in family.resource_names()}
        since_s: dict[str, float] = {}
        longest_s: dict[str, float] = {}
        for pod in pods:
            if _awaits_node(pod, schedulers) and needs_accelerator(pod.spec, resources):
                since_s[pod.uid] = self._since_s.get(pod.uid, now_s)
                wait_s = now_s - since_s[pod.uid]
                longest_s[pod.namespace] = max(wait_s, longest_s.get(pod.namespace, 0))
        self._since_s = since_s
        return longest_s


def _awaits_node(pod: Pod, schedulers: Container[str]) -> bool:
    if pod.node_name or pod.is_finished or pod.is_terminating:
        return False
    # These wait on purpose: for a queue, for a booking, or for room that no other pod wants.
    if pod.spec.scheduling_gates or consumed_request(pod) or pod.spec.priority < 0:
        return False
    # Batch schedulers queue pods without a gate. A pod that missed the webhook has the default one.
    return pod.spec.scheduler_name == DEFAULT_SCHEDULER or pod.spec.scheduler_name in schedulers
