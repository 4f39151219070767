"""The autoscaler's learned templates, under the key `templates` of its status ConfigMap.

The value has the envelope of the published groups. Each of its `objects` is one group's template.
"""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.model.node import Node
from springtide.wire import strict
from springtide.wire.config.nodegroups import GroupEntry, TemplateEntry, read_group, template_entry
from springtide.wire.origin import Origin
from springtide.wire.published_groups import (
    PublishedGroups,
    PublishedGroupsError,
    decode_groups,
    encode_groups,
)

KEY: Final = "templates"
VERSION: Final = 1
STORED_BYTES_MAX: Final = 96 << 10
"""What the status and the published groups leave of a ConfigMap."""


class StoredTemplate(msgspec.Struct, frozen=True):
    """A template node, and a digest of what described its group when it was learned.

    `origin` names the copied node. On GKE, nothing else ties a pool to its instance group.
    """

    source: str
    node: Node
    origin: str = ""


class _Entry(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    group: str
    source: str
    template: TemplateEntry
    origin: str = ""


def encode_templates(templates: Mapping[str, StoredTemplate]) -> str:
    entries = (
        _Entry(
            group=name,
            source=stored.source,
            template=template_entry(stored.node),
            origin=stored.origin,
        )
        for name, stored in sorted(templates.items())
    )
    objects = tuple(map(msgspec.to_builtins, entries))
    return encode_groups(PublishedGroups(version=VERSION, objects=objects), STORED_BYTES_MAX)


def decode_templates(text: str) -> dict[str, StoredTemplate]:
    """Return the templates by group, or raise InvalidDocumentError."""
    origin = Origin(source="the stored templates")
    try:
        objects = decode_groups(text, versions=(VERSION,)).objects
    except PublishedGroupsError as error:
        raise origin.error((), f"{error}; they will be learned again.") from error
    templates = {}
    for entry in strict.read(objects, tuple[_Entry, ...], origin=origin):
        group = GroupEntry(name=entry.group, max_size=0, template=entry.template)
        node = read_group(group, origin=origin).template
        assert node is not None
        templates[entry.group] = StoredTemplate(entry.source, node, entry.origin)
    return templates
