"""Templates and per-group options, which all providers name as Cluster Autoscaler does."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from msgspec.structs import replace

from springtide.base.annotations import TRUE_VALUES
from springtide.base.durations import SECOND_NS, parse_duration_ns
from springtide.base.resource_names import CPU, MEMORY
from springtide.base.taints import Taint
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.provider import GroupOptions
from springtide.model.template_devices import (
    accelerator_slices,
    is_estimated,
    with_dra_accelerators,
)
from springtide.wire import catalog
from springtide.wire.config.nodegroups import GroupEntry, TemplateEntry, read_group
from springtide.wire.config.template_slices import with_dra_driver
from springtide.wire.origin import Origin


def describe_group(
    name: str, sizes: tuple[int, int], template: TemplateEntry, *, instance_type: str = ""
) -> NodeGroup:
    """Return a group, with a template only if the size of its nodes is known."""
    catalog_type = (
        instance_type if instance_type and instance_type in catalog.instance_types() else ""
    )
    entry = GroupEntry(
        name=name,
        min_size=sizes[0],
        max_size=sizes[1],
        template=template,
        instance_type=catalog_type,
    )
    group = read_group(entry, origin=Origin(source=name))
    is_complete = catalog_type or {CPU, MEMORY} <= {*template.capacity, *template.allocatable}
    return group if is_complete else replace(group, template=None)


def extend_template(
    group: NodeGroup, labels: Mapping[str, str], taints: Iterable[Taint]
) -> NodeGroup:
    """Return the group with the labels and taints that its cloud sets, which take precedence."""
    added = Node(name="", labels=labels, taints=tuple(taints))
    nodes = group.template, group.stated, group.former_template
    template, stated, former = (node and _overlay(node, added) for node in nodes)
    return replace(group, template=template, stated=stated, former_template=former)


def merge_template(group: NodeGroup, entry: NodeGroup) -> Node | None:
    """Return the provider's template with what the NodeGroups entry of its group adds."""
    base, added = group.template or group.stated, entry.template
    if added is None or base is None or base == added:
        return added or group.template
    # Defaults and the catalog must not override what the provider knows about the same nodes.
    if group.template and entry.instance_type in {"", group.instance_type}:
        slices = tuple(
            part
            for part in added.device_slices
            if part.driver != entry.dra_driver or not is_estimated([part])
        )
        added = replace(entry.stated or Node(name=""), device_slices=slices)
    elif group.instance_type:
        base = with_dra_accelerators(base, ())  # The cards are those of another instance type.
    node = _overlay(base, added)
    if accelerator_slices(added.device_slices):
        return with_dra_accelerators(node, added.device_slices)
    if entry.dra_driver:
        instance_type = entry.instance_type or group.instance_type
        return with_dra_driver(node, entry.dra_driver, instance_type) or node
    return node


def _overlay(base: Node, added: Node) -> Node:
    taints = {(taint.key, taint.effect): taint for taint in (*base.taints, *added.taints)}
    return replace(
        base,
        labels={**base.labels, **added.labels},
        annotations={**base.annotations, **added.annotations},
        taints=tuple(taints.values()),
        capacity=tuple(sorted(dict((*base.capacity, *added.capacity)).items())),
        allocatable=tuple(sorted(dict((*base.allocatable, *added.allocatable)).items())),
        device_slices=(*base.device_slices, *added.device_slices),
    )


def with_prefix(values: Mapping[str, str], prefix: str) -> dict[str, str]:
    """Return the tags or annotations that start with a prefix, without it."""
    return {key[len(prefix) :]: value for key, value in values.items() if key.startswith(prefix)}


def parse_seconds(text: str) -> float:
    """Parse a Go duration that is not negative, or raise ValueError."""
    if (nanoseconds := parse_duration_ns(text)) < 0:
        raise ValueError(text)
    return nanoseconds / SECOND_NS


def _fraction(text: str) -> float:
    if not 0 <= float(text) <= 1:
        raise ValueError(text)
    return float(text)


def _boolean(text: str) -> bool:
    if text not in TRUE_VALUES and text.lower() not in {"0", "f", "false"}:
        raise ValueError(text)
    return text in TRUE_VALUES


_OPTIONS: Final[Mapping[str, tuple[str, Callable[[str], Any], str]]] = {
    "scaledownutilizationthreshold": ("utilization_threshold", _fraction, "0.5"),
    "scaledowngpuutilizationthreshold": ("gpu_utilization_threshold", _fraction, "0.5"),
    "ignoredaemonsetsutilization": ("ignores_daemon_sets", _boolean, "true"),
    "scaledownunneededtime": ("unneeded_s", parse_seconds, "10m"),
    "scaledownunreadytime": ("unready_s", parse_seconds, "20m"),
    "maxnodeprovisiontime": ("provision_s", parse_seconds, "15m"),
}


def read_options(
    group: str, values: Mapping[str, str], prefix: str, warn: Callable[[str], None]
) -> GroupOptions:
    """Read a group's overrides of the flags, or raise InvalidDocumentError."""
    options = {}
    for key, text in with_prefix(values, prefix).items():
        if key not in _OPTIONS:
            warn(f"{group}: {prefix}{key} is ignored. Supported options: {', '.join(_OPTIONS)}.")
            continue
        field, parse, example = _OPTIONS[key]
        try:
            options[field] = parse(text)
        except ValueError as error:
            reason = f'{prefix}{key} is "{text}"; use a value such as {example}.'
            raise Origin(source=group).error((), reason) from error
    return GroupOptions(**options)
