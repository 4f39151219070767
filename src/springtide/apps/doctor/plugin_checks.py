"""Compares each node's device registration with what its kubelet counts and admits."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.doctor.report import Finding
from springtide.base.formatting import join_truncated, pluralize
from springtide.engine.devices.family import DeviceFamily, DeviceRegistration
from springtide.engine.devices.handshake import kubelet_count, missing_slots
from springtide.engine.devices.stock_plugins import hami_annotations, hami_plugin_family
from springtide.model.device import Inventory
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.timeline import quote
from springtide.state.devices.models import DeviceModelSelector
from springtide.wire.documents import DecodedInput

CHECK: Final = "registration"
_NOT_STARTED: Final = frozenset({"CreateContainerError", "RunContainerError"})


def check_plugins(
    decoded: DecodedInput, families: Mapping[str, DeviceFamily], notes: list[str]
) -> Iterator[Finding]:
    """Yield the findings. Stock nodes that the extender can use are added to `notes`."""
    selector = DeviceModelSelector(decoded, families)
    managed, names = selector.managed, {node.name for node in decoded.nodes}
    device_pods = [pod for pod in decoded.pods if selector.device_resources(pod.spec)]
    yield from _check_admissions(pod for pod in device_pods if pod.node_name in names)
    notes += _pod_notes([pod for pod in device_pods if not pod.is_finished], families)
    kinds = [kind for family in families.values() for kind in family.registrations()]
    unready = (node for node in decoded.nodes if not node.is_ready)
    if down := [node.name for node in unready if any(kind.is_on(node) for kind in kinds)]:
        notes.append(f"Nodes with registered devices are not ready: {join_truncated(down)}.")
    plugins = {(pod.node_name, hami_plugin_family(pod)) for pod in decoded.pods}
    for family in families.values():
        for kind in family.registrations():
            stock = []
            for node in decoded.nodes:
                if kind.is_on(node):
                    yield from _check_registered(node, family, kind)
                elif kind.has_stock_plugin and kubelet_count(kind, node):
                    has_plugin = (node.name, family.name) in plugins
                    if has_plugin or (decoded.has_own_extender and hami_annotations(kind, node)):
                        yield _unregistered(node, kind, has_plugin=has_plugin)
                    else:
                        stock.append(node.name)
            if stock and kind.count in managed:
                nodes = f"{pluralize(len(stock), 'node')} ({join_truncated(stock)})"
                text = f"A stock device plugin serves {kind.count} on {nodes}"
                if decoded.has_own_extender:
                    notes.append(f"{text}. Whole devices run there; shares need HAMi's plugin.")
                else:
                    yield _unusable(f"{text}, which HAMi's scheduler does not use.", stock[0])


def _pod_notes(pods: Sequence[Pod], families: Mapping[str, DeviceFamily]) -> Iterator[str]:
    """Describe what may be the fault of a device pod's author rather than of the installation."""
    resources = {name for family in families.values() for name in family.resource_names()}
    if keys := [pod.key for pod in pods if not resources.isdisjoint(pod.annotations)]:
        yield (
            f"A device resource in an annotation is ignored, as on {join_truncated(keys)}. "
            "Move it to the container's limits."
        )
    if keys := [p.key for p in pods if p.status_reason and p.status_reason.reason in _NOT_STARTED]:
        yield (
            f"The container runtime cannot start {join_truncated(keys)}. If no device pod starts "
            "on a node, make the vendor's runtime its default, or set runtimeClassName."
        )


def _check_admissions(pods: Iterable[Pod]) -> Iterator[Finding]:
    """Report the nodes on which the newest device pod that the kubelet has handled got no devices."""
    handled = (pod for pod in pods if pod.started or pod.phase != "Pending")
    ordered = sorted(handled, key=lambda pod: (pod.created, not pod.is_finished))
    failures = Counter(pod.node_name for pod in ordered if pod.has_failed_allocation)
    for node, pod in {pod.node_name: pod for pod in ordered}.items():
        if pod.has_failed_allocation and (status := pod.status_reason):
            message = (
                f"The kubelet has rejected {pluralize(failures[node], 'device pod')}, most recently "
                f"{pod.key} with {quote(status.reason, status.message)}."
            )
            remedy = (
                f"Run springtide why {pod.key}, and read the log of the node's device plugin. "
                "After the repair, delete the failed pods."
            )
            yield Finding("allocations", f"Node/{node}", message, remedy)


def _check_registered(
    node: Node, family: DeviceFamily, kind: DeviceRegistration
) -> Iterator[Finding]:
    inventory, label = family.inventory(node), f"Node/{node.name}"
    if not isinstance(inventory, Inventory):
        return
    if ids := [device.id for device in inventory.devices if not device.is_healthy]:
        message = f"{join_truncated(ids)} {'is' if len(ids) == 1 else 'are'} unhealthy."
        remedy = (
            "Read the log of the node's device plugin, repair the device, and restart the plugin."
        )
        yield Finding(CHECK, label, message, remedy)
    if other := _renamed_count(node, kind, inventory):
        message = f"Its device plugin serves {other}, but the scheduler expects {kind.count}."
        remedy = "Give both the same device configuration, and restart the plugin."
        yield Finding(CHECK, label, message, remedy)
    if missing := missing_slots(kind, node, inventory):
        count = kubelet_count(kind, node)
        message = (
            f"The kubelet counts {count} {kind.count}, but the registration has {count + missing} "
            "slots on healthy cards."
        )
        remedy = (
            "If a stock device plugin also runs on the node, remove it and restart HAMi's. "
            "Otherwise a card has just failed."
        )
        yield Finding(CHECK, label, message, remedy)


def _renamed_count(node: Node, kind: DeviceRegistration, inventory: Inventory) -> str:
    """Return the vendor's resource that counts the registered slots instead of `kind.count`."""
    if not kind.counts_slots or kubelet_count(kind, node):
        return ""
    slots, vendor = sum(device.slots for device in inventory.devices), kind.count.partition("/")[0]
    names = (name for name, _ in node.allocatable if name.startswith(f"{vendor}/"))
    return next((n for n in names if 0 < kubelet_count(replace(kind, count=n), node) == slots), "")


def _unregistered(node: Node, kind: DeviceRegistration, *, has_plugin: bool) -> Finding:
    message = (
        f"The node advertises {kind.count} and {'runs' if has_plugin else 'may run'} HAMi's device "
        "plugin, but has no registration, so the scheduler does not use it."
    )
    remedy = "Restart HAMi's device plugin, and read its log."
    if not has_plugin:
        keys = " ".join(f"{key}-" for key in hami_annotations(kind, node))
        remedy += f" If the node has a stock plugin, run: kubectl annotate node {node.name} {keys}"
    return Finding(CHECK, f"Node/{node.name}", message, remedy)


def _unusable(message: str, node: str) -> Finding:
    remedy = (
        "Label their pods hami.io/webhook=ignore. If the extender is Springtide's, which does use "
        "them, label its scheduler's ConfigMap app.kubernetes.io/part-of=springtide."
    )
    return Finding(CHECK, f"Node/{node}", message, remedy)
