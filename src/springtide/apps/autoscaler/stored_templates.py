"""Keeps the templates that were learned from nodes with DRA devices across restarts.

No provider describes such devices in full, so a group at zero could otherwise never serve a claim
that selects among them.
"""

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from springtide.engine.autoscaler.stored_hashes import is_template_source, template_source
from springtide.engine.scheduler.dra.node_copy import are_complete
from springtide.model.accelerators import has_accelerators, is_accelerator_driver
from springtide.model.device_profile import DeviceProfile
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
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
        if node is None:
            node = stored.node
        elif accelerator_slices(slices):
            node = with_dra_accelerators(node, slices)
        else:
            node = replace(node, device_slices=slices)
        return replace(group, template=node)

    def learn(self, group: NodeGroup, profiles: Sequence[DeviceProfile], node: Node) -> None:
        """Record the template that was copied from one of the group's nodes."""
        slices = node.device_slices
        # Only a description says whether a device plugin is HAMi's, whose devices are not stored.
        uses_plugin = has_accelerators(node) and not accelerator_slices(slices)
        if uses_plugin and not (slices and group.template):
            self._set(group.name, None)
        elif slices and are_complete(slices) and not is_estimated(slices):
            node = replace(node, annotations={})
            self._set(group.name, StoredTemplate(template_source(group, profiles), node))

    def optional_drivers(self, group: str) -> set[str]:
        """Return the stored drivers that a new node may lack, because they may be uninstalled."""
        slices = self._templates[group].node.device_slices if group in self._templates else ()
        return {part.driver for part in slices if not is_accelerator_driver(part.driver)}

    def _set(self, group: str, template: StoredTemplate | None) -> None:
        if self._templates.get(group) != template:
            self._templates.pop(group, None)
            self._templates |= {group: template} if template else {}
            self._text = None
