"""Keeps the templates that were learned from nodes with devices across restarts.

No provider describes such devices in full, and in companion mode an empty pool may have no other
description at all.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec.structs import replace

from springtide.base.resource_names import CPU
from springtide.engine.autoscaler.readiness import extended_resources
from springtide.engine.autoscaler.stored_hashes import (
    is_template_source,
    own_profile,
    template_source,
)
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.scheduler.dra.node_copy import are_complete
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.device_profiles import PROFILE_ANNOTATION
from springtide.model.accelerators import (
    accelerator_family,
    has_accelerators,
    is_accelerator_driver,
)
from springtide.model.device_profile import DeviceProfile
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.resources import Resources, lookup
from springtide.model.template_devices import (
    accelerator_slices,
    is_estimated,
    with_dra_accelerators,
)
from springtide.wire.stored_templates import StoredTemplate, decode_templates, encode_templates


class TemplateStore:
    """A template is used for as long as its group's description and own profile stay the same."""

    def __init__(self) -> None:
        self._templates: dict[str, StoredTemplate] = {}
        self._text: str | None = None

    def restore(self, text: str) -> None:
        """Take over what the previous leader has stored, or raise `DocumentError`."""
        self._templates, self._text = decode_templates(text) if text else {}, None

    def encode(self) -> str | None:
        """Return the value to store, or None if there is nothing to keep."""
        if self._text is None and self._templates:
            self._text = encode_templates(self._templates)
        return self._text

    def retain(self, groups: Collection[str]) -> None:
        """Forget the templates of all other groups."""
        for name in self._templates.keys() - groups:
            self._set(name, None)

    def describe(self, group: NodeGroup, profiles: Sequence[DeviceProfile]) -> NodeGroup:
        """Return the group with the devices, or else the whole node, that it had last."""
        stored = self._templates.get(group.name)
        if stored is None or not is_template_source(stored.source, group, profiles):
            self._set(group.name, None)
            return group
        self._set(group.name, replace(stored, source=template_source(group, profiles)))
        node, slices = group.template, stored.node.device_slices
        if node is None or not lookup(node.capacity, CPU):
            node = replace(stored.node, name=f"template-{group.name}")
        elif accelerator_slices(slices):
            node = with_dra_accelerators(node, slices)
        elif (
            own_profile(group, profiles) or node.annotations.keys() & stored.node.annotations.keys()
        ):
            # What the user has written counts for more than a node that has left.
            node = replace(node, device_slices=slices or node.device_slices)
        else:
            node = _with_plugin_devices(node, stored.node)
        return replace(group, template=node)

    def learn(
        self,
        group: NodeGroup,
        profiles: Sequence[DeviceProfile],
        template: NodeTemplate,
        families: Mapping[str, DeviceFamily],
    ) -> None:
        """Record the template that was copied from one of the group's nodes."""
        node = with_device_annotations(template.node, families)
        slices = node.device_slices
        if slices and (not are_complete(slices) or is_estimated(slices)):
            return
        if slices or template.inventories or has_accelerators(node):
            source = template_source(group, profiles)
            self._set(group.name, StoredTemplate(source, node, template.origin))

    def forget(self, group: str) -> None:
        self._set(group, None)

    def nodes(self) -> Iterator[Node]:
        """Yield the nodes that the templates were copied from, which may have left."""
        for stored in self._templates.values():
            yield replace(stored.node, name=stored.origin or stored.node.name)

    def optional(self, group: str) -> set[str]:
        """Return the stored drivers and resources that a new node may lack: they may be uninstalled."""
        if group not in self._templates:
            return set()
        node = self._templates[group].node
        drivers = {p.driver for p in node.device_slices if not is_accelerator_driver(p.driver)}
        return drivers | {name for name in extended_resources(node) if not accelerator_family(name)}

    def __contains__(self, group: str) -> bool:
        return group in self._templates

    def _set(self, group: str, template: StoredTemplate | None) -> None:
        if self._templates.get(group) != template:
            self._templates.pop(group, None)
            self._templates |= {group: template} if template else {}
            self._text = None


def with_device_annotations(node: Node, families: Mapping[str, DeviceFamily]) -> Node:
    """Drop the other annotations. They may hold anything, and planning does not read them."""
    keys = {PROFILE_ANNOTATION}
    for family in families.values():
        for registration in family.registrations():
            keys.update(registration.annotations)
    return replace(node, annotations={k: v for k, v in node.annotations.items() if k in keys})


def _with_plugin_devices(described: Node, learned: Node) -> Node:
    """Return the description with what device plugins and other agents have added to a node."""

    def merged(own: Resources, other: Resources) -> Resources:
        amounts = {name: amount for name, amount in other if "/" in name}
        amounts |= {name: amount for name, amount in own if not accelerator_family(name)}
        return tuple(sorted(amounts.items()))

    return replace(
        described,
        labels={**learned.labels, **described.labels},
        annotations={**described.annotations, **learned.annotations},
        capacity=merged(described.capacity, learned.capacity),
        allocatable=merged(described.allocatable, learned.allocatable),
        device_slices=learned.device_slices,
    )
