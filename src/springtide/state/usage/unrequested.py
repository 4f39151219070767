"""Finds the pods that can use GPUs which the scheduler takes for free."""

from springtide.engine.placement.classes import held_amounts
from springtide.model.accelerators import accelerator_family
from springtide.model.pod import Pod
from springtide.state.usage.hardware import is_unknown_device


def may_use_unrequested_devices(pod: Pod) -> bool:
    """Return whether a pod sees the GPUs of its node, if that has any, and requests none."""
    if not pod.has_visible_devices or pod.is_finished:
        return False
    # The device plugin, the exporter and other node agents see every card, but run no work on it.
    if pod.is_daemon or pod.is_mirror:
        return False
    if pod.spec.device_claims:
        return False
    for resource, amount in held_amounts(pod.spec):
        if amount and (accelerator_family(resource) or is_unknown_device(resource)):
            return False
    return True
