"""Tells the device plugins and drivers that are starting from those that fail."""

from collections import defaultdict
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.model.accelerators import (
    WHOLE_DEVICE_RESOURCES,
    accelerator_family,
    evident_resource,
    has_accelerators,
    is_device_plugin,
)
from springtide.model.pod import Pod
from springtide.model.step import Step
from springtide.model.timeline import Mark, Stage
from springtide.state.pod_owners import PodOwners
from springtide.state.timeline.containers import status_error
from springtide.state.timeline.events import PodEvents
from springtide.state.timeline.facts import Timelines
from springtide.wire.documents import DecodedInput

_FAMILIES: Final = tuple(map(accelerator_family, WHOLE_DEVICE_RESOURCES))


def unready_plugins(decoded: DecodedInput) -> list[Pod]:
    """Return the bound pods of device plugins and their drivers that are not ready."""
    return [
        pod
        for pod in decoded.pods
        if pod.node_name and (pod.ready == "False" or pod.phase != "Running")
        if any(is_device_plugin(pod, family) for family in _FAMILIES)
    ]


def plugin_warnings(decoded: DecodedInput) -> dict[str, str]:
    """Return, by pod key, the current warning on each such pod whose status gives no cause."""
    pods = unready_plugins(decoded) if decoded.events else []
    timelines = Timelines(decoded, PodOwners(decoded), PodEvents(decoded))
    warnings = {}
    for pod in pods:
        if pod.phase != "Pending" or status_error(pod):
            continue
        fact = timelines.of_pod(pod).word(Stage.START)
        if fact and fact.mark is Mark.WARNING:
            warnings[pod.key] = fact.word
    return warnings


def installing_nodes(decoded: DecodedInput, now_s: float) -> dict[str, str]:
    """Return the resource that each young node lacks only because its plugin is still starting."""
    resources = {
        node.name: evident_resource(node)
        for node in decoded.nodes
        if node.created and now_s - parse_timestamp(node.created) < Step.JOIN.normal_s
        if not has_accelerators(node)
    }
    plugins = defaultdict(list)
    for pod in unready_plugins(decoded) if any(resources.values()) else ():
        if is_device_plugin(pod, accelerator_family(resources.get(pod.node_name, ""))):
            plugins[pod.node_name].append(pod)
    warnings = plugin_warnings(decoded) if plugins else {}
    return {
        name: resources[name]
        for name, pods in plugins.items()
        if not any(pod.is_finished or status_error(pod) or pod.key in warnings for pod in pods)
    }
