"""Generates DeviceProfiles from existing nodes.

Every ready node with registered devices is a sample. The profile holds what the samples have in
common, without IDs, health or usage. If they disagree, the differences are reported instead.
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
from springtide.engine.templates.homogeneity import common_devices
from springtide.model.device import Inventory
from springtide.model.device_profile import (
    FamilyDevices,
    Homogeneity,
    OnMismatch,
    unrepresentable_reason,
)
from springtide.model.node import Node
from springtide.state.group_names import GroupNames, NamedNode
from springtide.state.inputs import families_of
from springtide.state.registry import PlacementPolicies
from springtide.wire.config.profile_encoder import UnrepresentableError, profile_object
from springtide.wire.config.profiles import read_device_profile
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin

INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
NAME_CHARS_MAX: Final = 253
NAME_CLASH_HINT: Final = "Capture these nodes separately, with -l and --name."


class CaptureError(SpringtideError):
    """The request does not match the input; the message gives the remedy."""


class CaptureRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes to capture: by selector, by node group, or all, grouped by a label."""

    selector: str = ""
    group: str = ""
    by: str = INSTANCE_TYPE
    name: str = ""
    homogeneity: Homogeneity = Homogeneity.STRICT
    on_mismatch: OnMismatch = OnMismatch.QUARANTINE


class CaptureResult(msgspec.Struct, frozen=True, kw_only=True):
    """The profile documents, an error per node set that failed, and notes."""

    documents: tuple[dict[str, Any], ...]
    errors: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()


class _NodeSet(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes that one profile describes."""

    name: str
    selector: Selector
    nodes: tuple[Node, ...]


def run(decoded: DecodedInput, request: CaptureRequest) -> CaptureResult:
    """Capture the profiles. Raises `CaptureError`."""
    families = families_of(decoded, PlacementPolicies())
    registrations = {node.name: registered_devices(node, families) for node in decoded.nodes}
    sets, notes = _sets(decoded, request, registrations)
    documents: dict[str, dict[str, Any]] = {}
    errors = []
    for node_set in sets:
        samples = [
            (node.name, registrations[node.name])
            for node in node_set.nodes
            if _is_sample(node, registrations)
        ]
        result = (
            _common_devices(node_set.name, samples, families, request.homogeneity)
            if samples
            else ()
        )
        if not samples:
            errors.append(_unregistered_error(node_set))
        elif isinstance(result, str):
            errors.append(f"{node_set.name}: {result}. Select fewer nodes, or set --homogeneity.")
        elif node_set.name in documents:
            errors.append(
                f"{node_set.name}: {node_set.selector} would have the same name. {NAME_CLASH_HINT}"
            )
        else:
            documents[node_set.name] = _document(node_set, result, request)
            notes += _notes(node_set, samples, decoded.nodes)
    return CaptureResult(documents=(*documents.values(),), errors=tuple(errors), notes=tuple(notes))


def _unregistered_error(node_set: _NodeSet) -> str:
    counted = "1 node" if len(node_set.nodes) == 1 else f"{len(node_set.nodes)} nodes"
    return (
        f"{node_set.name}: no ready node with a valid device registration among {counted}. Wait for "
        "the device plugins, or select other nodes."
    )


def _is_sample(node: Node, registrations: Mapping[str, RegisteredDevices]) -> bool:
    registered = registrations[node.name]
    return (
        node.is_ready
        and bool(registered)
        and all(isinstance(inventory, Inventory) for inventory in registered.values())
    )


def _sets(
    decoded: DecodedInput, request: CaptureRequest, registrations: Mapping[str, RegisteredDevices]
) -> tuple[list[_NodeSet], list[str]]:
    if request.selector and request.group:
        raise CaptureError("-l and --group are mutually exclusive.")
    if request.selector:
        return [_set_by_selector(decoded.nodes, request)], []
    if request.group:
        return [_set_by_group(decoded, request)], []
    if request.name:
        raise CaptureError("--name applies to a single profile, so it requires -l or --group.")
    return _sets_by_label(decoded.nodes, request.by, registrations)


def _set_by_selector(nodes: Sequence[Node], request: CaptureRequest) -> _NodeSet:
    try:
        selector = parse_selector(request.selector)
    except MalformedSelectorError as error:
        raise CaptureError(f"-l: {error.reason}; use a selector such as gpu=a100.") from error
    selected = tuple(node for node in nodes if selector.matches(node.labels))
    if not selected:
        raise CaptureError(
            f'-l: no node has the labels "{request.selector}". Correct the selector.'
        )
    values = [value for requirement in selector.requirements for value in requirement.values]
    name = request.name or _slug("-".join(values) or "nodes")
    return _NodeSet(name=name, selector=selector, nodes=selected)


def _set_by_group(decoded: DecodedInput, request: CaptureRequest) -> _NodeSet:
    named = GroupNames(decoded.groups, decoded.nodes).nodes(request.group)
    if not named:
        names = [group.name for group in decoded.groups]
        suggestion = closest_match(request.group, names)
        hint = f"Did you mean {suggestion}?" if suggestion else "Define it with --groups FILE."
        raise CaptureError(f'--group: unknown node group "{request.group}". {hint}')
    existing = {node.name for node in decoded.nodes}
    nodes = tuple(item.node for item in named if item.node.name in existing)
    if not nodes:
        raise CaptureError(
            f"The group {request.group} has no node to capture. Select another group."
        )
    name = request.name or _slug(request.group)
    selector = _group_selector(named) or _shared_selector(request.group, nodes, request.by)
    return _NodeSet(name=name, selector=selector, nodes=nodes)


def _group_selector(named: Sequence[NamedNode]) -> Selector | None:
    """Return what the selectors of the nodes' groups have in common, and what their name adds."""
    selectors = []
    for item in named:
        if item.group.selector is None or item.group.provider_id_pattern:
            return None
        selectors.append(item.group.selector.requirements)
    terms = [term for term in selectors[0] if all(term in other for other in selectors)]
    for key, value in named[0].labels.items():
        if all(item.node.labels.get(key) == value for item in named):
            terms += _by_label(key, value).requirements
    return Selector(requirements=tuple(dict.fromkeys(terms)))


def _shared_selector(group: str, nodes: Sequence[Node], by: str) -> Selector:
    """Return a selector for the label that all nodes of a group share."""
    values = {node.labels.get(by, "") for node in nodes}
    if len(values) != 1 or "" in values:
        raise CaptureError(
            f"The nodes of the group {group} do not share one value of the label {by}, which "
            "the profile needs as its selector. Pass a shared label with --by."
        )
    return _by_label(by, values.pop())


def _sets_by_label(
    nodes: Sequence[Node], by: str, registrations: Mapping[str, RegisteredDevices]
) -> tuple[list[_NodeSet], list[str]]:
    """Group the nodes with devices by the value of a label."""
    sets: dict[str, list[Node]] = {}
    unlabeled = []
    for node in nodes:
        if not registrations[node.name]:
            continue
        value = node.labels.get(by, "")
        if value:
            sets.setdefault(value, []).append(node)
        else:
            unlabeled.append(node.name)
    if not sets:
        raise CaptureError(
            f"No node with registered devices has the label {by}. Pass another label with --by, or "
            "select nodes with -l."
        )
    notes = [f"{name} has no label {by} and is skipped." for name in unlabeled]
    return [
        _NodeSet(name=_slug(value), selector=_by_label(by, value), nodes=tuple(members))
        for value, members in sorted(sets.items())
    ], notes


def _by_label(label: str, value: str) -> Selector:
    return compile_selector(label_selector({label: value}))


def _slug(text: str) -> str:
    """Convert text to a valid object name."""
    slug = re.sub(r"[^a-z0-9.-]+", "-", text.lower())[:NAME_CHARS_MAX]
    return re.sub(r"[.-]*\.[.-]*", ".", slug).strip("-.") or "nodes"


def _common_devices(
    name: str,
    samples: Sequence[tuple[str, RegisteredDevices]],
    families: Mapping[str, DeviceFamily],
    policy: Homogeneity,
) -> FamilyDevices | str:
    """Return the devices to expect on a new node, or a description of the differences."""
    devices: FamilyDevices = ()
    for family in families:
        present = [
            (node, registrations[family])
            for node, registrations in samples
            if isinstance(registrations.get(family), Inventory)
        ]
        missing = [node for node, registrations in samples if family not in registrations]
        if present and missing and policy is Homogeneity.STRICT:
            return f"{family} devices on {present[0][0]}, none on {missing[0]}"
        if not present or not _is_shared(len(present), len(samples), policy):
            continue
        inventories = [
            (node, inventory) for node, inventory in present if isinstance(inventory, Inventory)
        ]
        result = common_devices(name, inventories, policy)
        if isinstance(result, str):
            return result
        devices = (*devices, (family, result))
    return (
        unrepresentable_reason(devices)
        or devices
        or "no device family is present on enough of the nodes"
    )


def _is_shared(present: int, samples: int, policy: Homogeneity) -> bool:
    """Return whether enough samples have the family to expect it on a new node."""
    return 2 * present > samples if policy is Homogeneity.MAJORITY else present == samples


def _document(
    node_set: _NodeSet, devices: FamilyDevices, request: CaptureRequest
) -> dict[str, Any]:
    try:
        document = profile_object(
            node_set.name,
            node_set.selector,
            devices,
            homogeneity=request.homogeneity,
            on_mismatch=request.on_mismatch,
        )
        read_device_profile(document, origin=Origin(source=node_set.name))
    except (UnrepresentableError, InvalidDocumentError) as error:
        raise CaptureError(f"Cannot generate a valid profile: {error}") from error
    return document


def _notes(
    node_set: _NodeSet, samples: Sequence[tuple[str, RegisteredDevices]], nodes: Sequence[Node]
) -> Iterator[str]:
    """Yield notes on nodes that were not sampled, and on other nodes that match."""
    sampled = {name for name, _ in samples}
    omitted = [node.name for node in node_set.nodes if node.name not in sampled]
    if omitted:
        yield (
            f"{node_set.name}: skipped nodes that are not ready or have no valid registration: "
            f"{', '.join(omitted)}."
        )
    members = {node.name for node in node_set.nodes}
    others = [
        node.name
        for node in nodes
        if node_set.selector.matches(node.labels) and node.name not in members
    ]
    if others:
        yield f"{node_set.name}: its selector also matches other nodes: {', '.join(others)}."
