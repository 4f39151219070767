"""Checks HAMi's annotations against the kubelet's view: stopped plugins and unrecorded pods."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from math import inf

from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily, DeviceRegistration
from springtide.engine.devices.handshake import down_since, is_down
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.model.device import Allocation, Inventory
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.devices.models import DeviceModelSelector


def close_stale_registrations(
    ledger: Ledger, families: Mapping[str, DeviceFamily], pods: Iterable[Pod]
) -> list[InputProblem]:
    """Remove the devices that the live extender would not use. The ledger must hold no pods yet."""
    problems = []
    now_s = _newest_s(pods)
    for family in families.values():
        if family.name not in ledger.devices:
            continue
        registrations = family.registrations()
        for row, node in enumerate(ledger.nodes):
            stale = [
                reg for reg in registrations if reg.is_on(node) and is_down(reg, node, now_s=now_s)
            ]
            if stale:
                problems.append(_remove_devices(ledger, row, family, stale))
    return problems


def without_stale_registrations(node: Node, families: Mapping[str, DeviceFamily]) -> Node:
    """Return a live node without the registrations of device plugins that have stopped."""
    stale = {
        reg.source
        for family in families.values()
        for reg in family.registrations()
        if reg.source in node.annotations and is_down(reg, node, now_s=inf)
    }
    if not stale:
        return node
    annotations = {key: value for key, value in node.annotations.items() if key not in stale}
    return replace(node, annotations=annotations)


def _newest_s(pods: Iterable[Pod]) -> float:
    """Return when the newest pod was created, a lower bound for the time of the dump."""
    try:
        return datetime.fromisoformat(max(pod.created for pod in pods)).timestamp()
    except ValueError:
        return 0.0


def _remove_devices(
    ledger: Ledger, row: int, family: DeviceFamily, stale: list[DeviceRegistration]
) -> InputProblem:
    node = ledger.nodes[row]
    keys = {reg.source for reg in stale}
    annotations = {key: value for key, value in node.annotations.items() if key not in keys}
    capacity = tuple(pair for pair in node.capacity if pair[0] not in keys)
    remaining = family.inventory(replace(node, annotations=annotations, capacity=capacity))
    cause = f"the kubelet counts no {' or '.join(reg.count for reg in stale)}"
    if all(down_since(reg, node) is not None for reg in stale):
        cause += " and the device plugin has not answered HAMi's handshake"
    ledger.device_columns(family.name).set_row(
        row, remaining if isinstance(remaining, Inventory) else None
    )
    if remaining is None:
        ledger.close(row, family.name, "", f"{NODE_UNREGISTERED}: {cause}")
    return InputProblem(
        source="",
        object=f"Node/{node.name}",
        field="status.allocatable",
        message=f"The registered devices are unusable: {cause}. Check the device plugin on this node.",
    )


def unrecorded_pods(
    placed: Iterable[tuple[Pod, str]], ledger: Ledger, selector: DeviceModelSelector
) -> list[InputProblem]:
    """Report pods that use the devices of a HAMi node without an allocation on that node."""
    problems = []
    nodes = selector.nodes
    for pod, _ in placed:
        holding = ledger.holdings.get(pod.uid)
        if holding is None or not pod.node_name:
            continue
        for name, amount in holding.amounts:
            family = nodes.family_of.get(name)
            if family and amount and (inventory := ledger.inventories_at(holding.row).get(family)):
                allocation = nodes.families[family].decode(pod)
                if allocation is None:
                    problems.append(_unrecorded(pod, name))
                elif isinstance(allocation, Allocation) and _is_elsewhere(allocation, inventory):
                    problems.append(_misplaced(pod))
    return problems


def _is_elsewhere(allocation: Allocation, inventory: Inventory) -> bool:
    granted = {grant.device_id for grants in allocation.containers for grant in grants}
    # The ID of a MIG instance may start with that of its card.
    known = tuple(device.id for device in inventory.devices)
    return bool(granted) and not any(name.startswith(known) for name in granted)


def unrecorded_note(problems: Sequence[InputProblem]) -> tuple[str, ...]:
    """Return a summary of `unrecorded_pods` that is printed without --warnings."""
    if not problems:
        return ()
    first = min(problems, key=lambda problem: problem.object)
    others = f" --warnings lists all {len(problems)} such pods." if len(problems) > 1 else ""
    return (f"{first.object}: {first.message}{others}",)


def _misplaced(pod: Pod) -> InputProblem:
    return InputProblem(
        source="",
        object=f"Pod/{pod.key}",
        field="metadata.annotations",
        message=f"The pod's HAMi allocation names devices that {pod.node_name} does not register, "
        "so this result charges it to no device. Recreate the pod.",
    )


def _unrecorded(pod: Pod, resource: str) -> InputProblem:
    return InputProblem(
        source="",
        object=f"Pod/{pod.key}",
        field="metadata.annotations",
        message=f"The pod uses {resource} on {pod.node_name} without a HAMi allocation, so HAMi and "
        "this result count its devices as free. Recreate the pod so that HAMi schedules it.",
    )
