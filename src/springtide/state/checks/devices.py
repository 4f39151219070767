"""Explains the pods that HAMi's webhook did not mutate."""

from collections.abc import Iterable
from typing import Final

from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.model.pod import Pod
from springtide.state.devices.models import WEBHOOK_IGNORE, WEBHOOK_LABEL, DeviceModelSelector

NO_EXTENDER: Final = "The pod uses default-scheduler, which does not call HAMi's extender"


def webhook_remedies(
    unschedulable: Iterable[UnschedulablePods], selector: DeviceModelSelector
) -> dict[int, str]:
    """Return `webhook_remedy` by position, for the classes of unschedulable pods that have one."""
    remedies = (webhook_remedy(group.pods[0], selector) for group in unschedulable)
    return {index: remedy for index, remedy in enumerate(remedies) if remedy}


def webhook_remedy(pod: Pod, selector: DeviceModelSelector) -> str:
    """Return the remedy for a pod that needs HAMi but stays with the default scheduler, or ''."""
    if not selector.bypasses_hami(pod):
        return ""
    nodes, names = selector.nodes, selector.device_resources(pod.spec)
    if names <= nodes.plain_resources | (nodes.family_of.keys() - nodes.hami_resources):
        return ""
    if selector.is_unclaimed(pod):
        shares = ", ".join(sorted(names))
        return f"HAMi's webhook ignores {shares} without a number of devices. Request one too."
    scheduler = f"schedulerName: {selector.hami_scheduler}"
    if not any(nodes.hami_nodes.values()):
        extra = ", ".join(sorted(names.difference(nodes.family_of)))
        return (
            f"{NO_EXTENDER}, and no node is registered with HAMi. Install HAMi, or remove {extra}."
        )
    if selector.opts_out(pod):
        return (
            f"{NO_EXTENDER}: the label {WEBHOOK_LABEL}={WEBHOOK_IGNORE} on the pod or its namespace turns "
            f"HAMi's webhook off. Remove the label or set {scheduler}, then recreate the pod."
        )
    return (
        f"{NO_EXTENDER}: HAMi's webhook missed it at creation. Check that the webhook is running, then "
        f"recreate the pod so that it gets {scheduler}."
    )
