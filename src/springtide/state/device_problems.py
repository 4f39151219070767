"""Reports pods whose devices are not modelled, or that HAMi's webhook did not mutate."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.pod import Pod, PodSpec
from springtide.model.problem import InputProblem
from springtide.state.device_models import WEBHOOK_IGNORE, WEBHOOK_LABEL, DeviceModelSelector
from springtide.wire.documents import DecodedInput

NO_EXTENDER: Final = "The pod uses default-scheduler, which does not call HAMi's extender"

_VOLCANO_VGPU: Final = "volcano.sh/vgpu-"


def device_problems(
    pods: Iterable[Pod], found: DecodedInput, selector: DeviceModelSelector
) -> Iterator[InputProblem]:
    """Yield the problems of the pods that a command evaluates, one for all pods that share it."""
    if selector.option == "plain":
        return
    messages: dict[PodSpec, str] = {}
    affected: dict[tuple[str, bool], list[str]] = defaultdict(list)
    for pod in pods:
        if pod.spec not in messages:
            messages[pod.spec] = _unsupported_message(pod.spec, selector)
        if messages[pod.spec]:
            affected[messages[pod.spec], True].append(pod.key)
        if not selector.opts_out(pod) and (remedy := webhook_remedy(pod, selector)):
            affected[remedy, False].append(pod.key)
    for (message, is_blocking), keys in sorted(affected.items()):
        name = f"Pod/{min(keys)}"
        count = f" This affects {len(keys)} pods." if len(keys) > 1 else ""
        yield InputProblem(
            source=found.sources.get(name, ""),
            object=name,
            message=message + count,
            is_blocking=is_blocking,
        )


def webhook_remedies(
    stuck: Iterable[UnschedulablePods], selector: DeviceModelSelector
) -> dict[int, str]:
    """Return `webhook_remedy` by position, for the classes of unschedulable pods that have one."""
    remedies = (webhook_remedy(each.pods[0], selector) for each in stuck)
    return {index: remedy for index, remedy in enumerate(remedies) if remedy}


def webhook_remedy(pod: Pod, selector: DeviceModelSelector) -> str:
    """Return the remedy for a pod that needs HAMi but stays with the default scheduler, or ''."""
    if not selector.bypasses_hami(pod):
        return ""
    nodes, names = selector.nodes, selector.device_resources(pod.spec)
    if names <= nodes.plain_resources | (nodes.family_of.keys() - nodes.hami_resources):
        return ""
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


def _unsupported_message(spec: PodSpec, selector: DeviceModelSelector) -> str:
    requested = {name for name, amount in pod_requests(spec).items() if amount}
    names = [
        name
        for name in sorted(requested - selector.device_resources(spec))
        if name.startswith(_VOLCANO_VGPU)
        or (name in selector.managed and selector.calls_hami(spec))
    ]
    if not names:
        return ""
    is_volcano = any(name.startswith(_VOLCANO_VGPU) for name in names)
    vendor = "Volcano vGPU" if is_volcano else "These HAMi"
    return (
        f"{vendor} devices are not supported: requests for {', '.join(names)} were "
        "only counted against each node's allocatable, so the result may be wrong. Check the pod's "
        "scheduling events, or pass --device-model plain to accept counting."
    )
