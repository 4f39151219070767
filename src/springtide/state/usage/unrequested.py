"""Finds the pods that can use GPUs which the scheduler takes for free."""

from springtide.model.device_requests import Certainty, pod_requests_devices
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects


def may_use_unrequested_devices(pod: Pod, dra: DraObjects | None = None) -> bool:
    """Return whether a pod sees the GPUs of its node, if that has any, and requests none."""
    if not pod.has_visible_devices or pod.is_finished:
        return False
    # The device plugin, the exporter and other node agents see every card, but run no work on it.
    if pod.is_daemon or pod.is_mirror:
        return False
    return pod_requests_devices(pod, dra) is not Certainty.YES
