"""Device profiles captured from nodes (device-profile contract, sections 2 and 3): input in, documents out.

Every ready node of a set that has registered devices is a sample, and what the samples agree on is
promised of the next one. Ids, health and use are left out. Nodes that do not agree give no profile but
the reason, with what differs on which nodes.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec

from springtide.apps.profiles.comparison import registered_devices
from springtide.base.errors import SpringtideError
from springtide.base.selectors import (
    MalformedSelectorError,
    Selector,
    compile_selector,
    label_selector,
    parse_selector,
)
from springtide.base.suggestions import closest_match
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.profiles.comparison import RegisteredDevices
from springtide.engine.templates.builder import group_nodes
from springtide.engine.templates.homogeneity import common_inventory
from springtide.model.device import Inventory
from springtide.model.device_profile import (
    FamilyDevices,
    Homogeneity,
    OnMismatch,
    unrepresentable_reason,
)
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.rejection import Rejection
from springtide.state.inputs import families_of
from springtide.state.registry import PlacementPolicies
from springtide.wire.config.profile_encoder import UnrepresentableError, profile_object
from springtide.wire.config.profiles import read_device_profile
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin

INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
NAME_CHARS_MAX: Final = 253
NAME_CLASH_HINT: Final = "Capture these nodes by themselves, with -l and --name."


class CaptureError(SpringtideError):
    """What was asked for makes no sense for this input; the message says what to ask for instead."""


class CaptureRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Which nodes to capture and how: those of a selector, of a group, or all of them by a label."""

    selector: str = ""
    group: str = ""
    by: str = INSTANCE_TYPE
    name: str = ""
    homogeneity: Homogeneity = Homogeneity.STRICT
    on_mismatch: OnMismatch = OnMismatch.QUARANTINE


class CaptureResult(msgspec.Struct, frozen=True, kw_only=True):
    """The profiles as documents, each node set that gave none with the reason, and what to know besides."""

    documents: tuple[dict[str, Any], ...]
    refused: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()


class _NodeSet(msgspec.Struct, frozen=True, kw_only=True):
    """Nodes that one profile is to describe."""

    name: str
    selector: Selector
    nodes: tuple[Node, ...]


def run(found: DecodedInput, request: CaptureRequest) -> CaptureResult:
    """Return what was captured, or raise NotCaptured."""
    families = families_of(found, PlacementPolicies())
    own = {node.name: registered_devices(node, families) for node in found.nodes}
    sets, notes = _sets(found, request, own)
    documents: dict[str, dict[str, Any]] = {}
    refused = []
    for each in sets:
        samples = [(node.name, own[node.name]) for node in each.nodes if _is_sample(node, own)]
        answer = (
            _common_devices(each.name, samples, families, request.homogeneity) if samples else ()
        )
        if not samples:
            refused.append(_unregistered(each))
        elif isinstance(answer, str):
            refused.append(f"{each.name}: {answer}. Select fewer nodes, or set --homogeneity.")
        elif each.name in documents:
            refused.append(
                f"{each.name}: {each.selector} would have the same name. {NAME_CLASH_HINT}"
            )
        else:
            documents[each.name] = _document(each, answer, request)
            notes += _notes(each, samples, found.nodes)
    return CaptureResult(
        documents=(*documents.values(),), refused=tuple(refused), notes=tuple(notes)
    )


def _unregistered(each: _NodeSet) -> str:
    counted = "1 node" if len(each.nodes) == 1 else f"{len(each.nodes)} nodes"
    return (
        f"{each.name}: of {counted} none is ready and has registered devices that can be read. Wait for "
        "the device plugins, or select other nodes."
    )


def _is_sample(node: Node, own: Mapping[str, RegisteredDevices]) -> bool:
    answers = own[node.name]
    return (
        node.is_ready
        and bool(answers)
        and all(isinstance(each, Inventory) for each in answers.values())
    )


# Which nodes


def _sets(
    found: DecodedInput, request: CaptureRequest, own: Mapping[str, RegisteredDevices]
) -> tuple[list[_NodeSet], list[str]]:
    if request.selector and request.group:
        raise CaptureError("-l and --group exclude each other: give one.")
    if request.selector:
        return [_set_by_selector(found.nodes, request)], []
    if request.group:
        return [_set_by_group(found, request)], []
    if request.name:
        raise CaptureError("--name names one profile: say with -l or --group which nodes it is of.")
    return _sets_by_label(found.nodes, request.by, own)


def _set_by_selector(nodes: Sequence[Node], request: CaptureRequest) -> _NodeSet:
    try:
        selector = parse_selector(request.selector)
    except MalformedSelectorError as fault:
        raise CaptureError(f"-l: {fault.reason}; write it like pool=a.") from fault
    chosen = tuple(node for node in nodes if selector.matches(node.labels))
    if not chosen:
        raise CaptureError(
            f'-l: no node has the labels "{request.selector}". Correct the selector.'
        )
    values = [value for each in selector.requirements for value in each.values]
    name = request.name or _slug("-".join(values) or "nodes")
    return _NodeSet(name=name, selector=selector, nodes=chosen)


def _set_by_group(found: DecodedInput, request: CaptureRequest) -> _NodeSet:
    group = next((each for each in found.groups if each.name == request.group), None)
    if group is None:
        known = [each.name for each in found.groups]
        close = closest_match(request.group, known)
        offer = f"Did you mean {close}?" if close else "Name one with --groups FILE."
        raise CaptureError(f'--group: no node group is called "{request.group}". {offer}')
    nodes = group_nodes(group, found.nodes)
    if not nodes:
        raise CaptureError(f"The group {group.name} has no node to capture. Select others.")
    name = request.name or _slug(group.name)
    return _NodeSet(name=name, selector=_selector_of(group, nodes, request.by), nodes=nodes)


def _selector_of(group: NodeGroup, nodes: Sequence[Node], by: str) -> Selector:
    """Return what selects the nodes of a group: its own selector, or the label that all of them share."""
    if group.selector is not None and not group.provider_id_pattern:
        return group.selector
    values = {node.labels.get(by, "") for node in nodes}
    if len(values) != 1 or "" in values:
        raise CaptureError(
            f"The nodes of the group {group.name} do not share one value of the label {by}, by which the "
            "profile would select them. Name one that they share with --by."
        )
    return _by_label(by, values.pop())


def _sets_by_label(
    nodes: Sequence[Node], by: str, own: Mapping[str, RegisteredDevices]
) -> tuple[list[_NodeSet], list[str]]:
    """Return the nodes with devices in sets of one value of a label."""
    sets: dict[str, list[Node]] = {}
    without = []
    for node in nodes:
        if not own[node.name]:
            continue
        value = node.labels.get(by, "")
        if value:
            sets.setdefault(value, []).append(node)
        else:
            without.append(node.name)
    if not sets:
        raise CaptureError(
            f"No node with registered devices has the label {by}. Name another one with --by, or "
            "select nodes with -l."
        )
    notes = [f"{name} has no label {by} and is left out." for name in without]
    return [
        _NodeSet(name=_slug(value), selector=_by_label(by, value), nodes=tuple(own_nodes))
        for value, own_nodes in sorted(sets.items())
    ], notes


def _by_label(label: str, value: str) -> Selector:
    return compile_selector(label_selector({label: value}))


def _slug(text: str) -> str:
    """Return a text as the name of an object."""
    found = re.sub(r"[^a-z0-9.-]+", "-", text.lower())[:NAME_CHARS_MAX]
    return re.sub(r"[.-]*\.[.-]*", ".", found).strip("-.") or "nodes"


# What they agree on


def _common_devices(
    name: str,
    samples: Sequence[tuple[str, RegisteredDevices]],
    families: Mapping[str, DeviceFamily],
    policy: Homogeneity,
) -> FamilyDevices | str:
    """Return the devices of a new node, or what differs on which nodes."""
    devices: FamilyDevices = ()
    for family in families:
        there = [
            (node, own[family]) for node, own in samples if isinstance(own.get(family), Inventory)
        ]
        missing = [node for node, own in samples if family not in own]
        if there and missing and policy is Homogeneity.STRICT:
            return f"devices of {family} on {there[0][0]}, none on {missing[0]}"
        if not there or not _is_shared(len(there), len(samples), policy):
            continue
        inventories = [(node, each) for node, each in there if isinstance(each, Inventory)]
        answer = common_inventory(name, inventories, policy)
        if isinstance(answer, Rejection):
            return answer.text.removeprefix("device profile heterogeneous: ")
        devices = (*devices, (family, answer.devices))
    return (
        unrepresentable_reason(devices) or devices or "no kind of device is on enough of the nodes"
    )


def _is_shared(there: int, samples: int, policy: Homogeneity) -> bool:
    """Return whether so many of the samples are enough to expect the family on a new node."""
    return 2 * there > samples if policy is Homogeneity.MAJORITY else there == samples


def _document(each: _NodeSet, devices: FamilyDevices, request: CaptureRequest) -> dict[str, Any]:
    try:
        made = profile_object(
            each.name,
            each.selector,
            devices,
            homogeneity=request.homogeneity,
            on_mismatch=request.on_mismatch,
        )
        read_device_profile(made, origin=Origin(source=each.name))
    except (UnrepresentableError, InvalidDocumentError) as fault:
        raise CaptureError(f"No profile can say this: {fault}") from fault
    return made


def _notes(
    each: _NodeSet, samples: Sequence[tuple[str, RegisteredDevices]], nodes: Sequence[Node]
) -> Iterator[str]:
    """Yield what to know of a profile: which nodes were no samples, and which it describes besides."""
    sampled = {name for name, _ in samples}
    left_out = [node.name for node in each.nodes if node.name not in sampled]
    if left_out:
        yield (
            f"{each.name}: not looked at, because not ready or without devices that can be read: "
            f"{', '.join(left_out)}."
        )
    own = {node.name for node in each.nodes}
    others = [
        node.name for node in nodes if each.selector.matches(node.labels) and node.name not in own
    ]
    if others:
        yield f"{each.name}: its selector describes other nodes, too: {', '.join(others)}."
