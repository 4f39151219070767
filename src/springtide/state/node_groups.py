"""Adds nodes to the ledger, and resolves the sizes and templates of node groups.

A node with a malformed registration is reported and accepts no pods of that family.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.quantity import NANO
from springtide.base.resource_names import is_extended_resource
from springtide.base.suggestions import closest_match
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.rejections import is_unsupported_mode
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.pool_limits import within_limits
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.engine.scheduler.dra.cards import idle_cards
from springtide.engine.templates.builder import TemplateInputs, build_template, group_nodes
from springtide.engine.templates.consensus import generalize, typical_first
from springtide.model.device import Inventory
from springtide.model.device_profile import DeviceProfile, unknown_vendor_error
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.node_group import (
    NodeGroup,
    hosts_in_slice,
)
from springtide.model.node_labels import GKE_TPU_TOPOLOGY
from springtide.model.problem import InputProblem
from springtide.model.rejection import Rejection
from springtide.state.devices.dra_groups import with_inferred_driver
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import InvalidDocumentError

FORCED_NODES_MAX: Final = 15_000
"""The most nodes that `minSize` and `zeroOrMax` may add to a plan; each one is simulated."""

Registered = dict[str, Inventory | Rejection]
"""A node's inventory by family, or the reason that it is malformed."""


def add_node(
    ledger: Ledger, node: Node, families: Mapping[str, DeviceFamily], problems: list[InputProblem]
) -> Registered:
    """Add a node and its devices to the ledger, and return its registrations."""
    registered = registered_on(node, families)
    row = ledger.add_node(
        node, {name: result for name, result in registered.items() if isinstance(result, Inventory)}
    )
    for name, result in registered.items():
        if isinstance(result, Rejection):
            ledger.close(row, name, "", result.text)
            problems.append(_malformed(node, name, result))
    return registered


def registered_on(node: Node, families: Mapping[str, DeviceFamily]) -> Registered:
    """Decode a node's device registrations."""
    return {
        name: result
        for name, family in families.items()
        if (result := family.inventory(node)) is not None
    }


def _malformed(node: Node, family: str, rejection: Rejection) -> InputProblem:
    until = "in that mode" if is_unsupported_mode(rejection) else "until its registration is valid"
    return InputProblem(
        source="",
        object=f"Node/{node.name}",
        field="metadata.annotations",
        message=f"{rejection.text}. The node accepts no {family} pods {until}.",
    )


def usable_profiles(
    profiles: Sequence[DeviceProfile],
    families: Mapping[str, DeviceFamily],
    problems: list[InputProblem],
) -> tuple[DeviceProfile, ...]:
    """Drop and report profiles with an unknown vendor, so that none is used in part."""
    usable = []
    for profile in profiles:
        error = unknown_vendor_error(profile, families)
        if not error:
            usable.append(profile)
            continue
        problems.append(
            InputProblem(
                source="",
                object=f"DeviceProfile/{profile.name}",
                field="spec.devices[].vendor",
                message=f"{error} The profile is ignored.",
            )
        )
    return tuple(usable)


def sized_groups(
    decoded: DecodedInput,
    inputs: TemplateInputs,
    problems: list[InputProblem],
    families: Mapping[str, DeviceFamily],
) -> tuple[SizedGroup, ...]:
    """Resolve sizes and templates. A node belongs to the first group that selects it."""
    owners: dict[str, str] = {}
    sized = []
    for group in _ranked_groups(decoded):
        members = []
        for node in group_nodes(group, decoded.nodes):
            first = owners.setdefault(node.name, group.name)
            if first == group.name:
                members.append(node)
            else:
                problems.append(_overlap_problem(node, first, group.name))
        size = sum(not node.is_stopped for node in members) if group.size is None else group.size
        limited, pool = group, group.node_pool
        if group.limits and pool and pool.instance_types and not pool.has_companion:
            like = members[0] if members else group.template
            limited = replace(group, node_pool=within_limits(group, like, decoded.nodes))
        members.sort(key=lambda node: _sample_rank(node, inputs))
        described = with_inferred_driver(limited, inputs)
        template = build_template(described, typical_first(members, group.template), inputs)
        if isinstance(template, Rejection):
            template = replace(template, detail=_empty_reason(group, decoded.nodes))
        elif (template := generalize(template, members)).outliers:
            name = f"NodeGroup/{group.name}"
            problems.append(InputProblem(source="", object=name, message=template.outliers))
        rejection = _blocker(group.scale_up_blocked_by)
        item = SizedGroup(group=limited, size=size, template=template, blocked_by=rejection)
        if status := decoded.scale_ups.get(group.name):
            from springtide.state.upcoming_nodes import with_upcoming  # noqa: PLC0415 - rarely needed

            item = with_upcoming(item, status, members, inputs, families, pods=decoded.pods)
        sized.append(with_whole_slices(item))
    _check_forced_nodes(sized, decoded.sources)
    return tuple(sized)


def with_whole_slices(item: SizedGroup) -> SizedGroup:
    """Scale a group that is one multi-host TPU slice as a whole, and let no other add such hosts."""
    group, template = item.group, item.template
    if isinstance(template, Rejection) or (hosts := hosts_in_slice(template.node)) == 1:
        return item
    if group.max_size == hosts or (group.is_zero_or_max and not group.max_size % hosts):
        group = replace(group, is_zero_or_max=True)
        return replace(item, group=group, template=replace(template, group=group))
    reason = (
        f"a {template.node.labels[GKE_TPU_TOPOLOGY]} TPU slice has exactly {hosts} hosts; "
        f"another slice needs a node pool of its own, with a maximum size of {hosts}"
    )
    return replace(item, blocked_by=item.blocked_by or _blocker(reason))


def _blocker(reason: str) -> Rejection | None:
    return Rejection(rule=LIMIT, reasons=(reason,), is_unresolvable=True) if reason else None


def _sample_rank(node: Node, inputs: TemplateInputs) -> tuple[int, int, int, str]:
    """Order nodes as template candidates: a node that has just joined lacks devices and daemons."""
    devices = sum(amount.nano for name, amount in node.allocatable if is_extended_resource(name))
    devices += NANO * len(idle_cards(inputs.slices_on.get(node.name, ())))
    daemons = sum(pod.is_daemon for pod in inputs.pods_on.get(node.name, ()))
    return -devices, len(node.taints), -daemons, node.name


def _empty_reason(group: NodeGroup, nodes: Sequence[Node]) -> str:
    if group_nodes(group, nodes):
        return "all of its nodes belong to earlier groups"
    if group.template is not None:
        return "the size of its nodes is unknown"
    if group.selector is not None:
        keys = {requirement.key for requirement in group.selector.requirements}
        labels = {
            f"{key}={node.labels[key]}" for node in nodes for key in keys if key in node.labels
        }
        suggestion = closest_match(str(group.selector), sorted(labels))
        hint = f"; did you mean {suggestion}?" if suggestion else ""
        return f"the selector {group.selector} matches no node{hint}"
    if group.provider_id_pattern:
        return f"the providerIdPattern {group.provider_id_pattern} matches no node"
    return "none of its nodeNames is in the input"


def _check_forced_nodes(groups: Sequence[SizedGroup], sources: Mapping[str, str]) -> None:
    total = 0
    for item in groups:
        group = item.group
        field, size = (
            ("maxSize", group.max_size) if group.is_zero_or_max else ("minSize", group.min_size)
        )
        total += max(0, size - item.size)
        if total > FORCED_NODES_MAX:
            reason = (
                f"with {size} for {group.name}, the groups require {total} new nodes, "
                f"and at most {FORCED_NODES_MAX} are supported; lower it."
            )
            name = f"NodeGroup/{group.name}"
            raise InvalidDocumentError(sources.get(name, name), line=0, field=field, reason=reason)


def _ranked_groups(decoded: DecodedInput) -> Sequence[NodeGroup]:
    """Apply the priority expander's rules, if any."""
    if decoded.priorities is None:
        return decoded.groups
    from springtide.state.group_names import group_priorities  # noqa: PLC0415 - rarely needed

    priorities = group_priorities(decoded.priorities, decoded.groups, decoded.nodes)
    return [replace(group, priority=priorities[group.name]) for group in decoded.groups]


def _overlap_problem(node: Node, first: str, second: str) -> InputProblem:
    return InputProblem(
        source="",
        object=f"NodeGroup/{second}",
        field="nodeSelector",
        message=f"node {node.name} already belongs to {first} and is not counted again; remove the "
        "overlap between the groups' selectors or provider ID patterns",
    )
