"""Replaces the pool definitions of a snapshot with the `NodeGroups` that they produce.

Pool names are embedded in other names, which pseudonyms would break, and eksctl files and machine
templates can hold bootstrap scripts with credentials.
"""

from collections.abc import Sequence

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.apps.groups.discovery import discover
from springtide.apps.groups.membership import OWNER_ANNOTATION
from springtide.apps.planner.setting import InvalidInput
from springtide.wire import pools
from springtide.wire.documents import decode
from springtide.wire.k8s.kinds import group_of
from springtide.wire.snapshot import Object
from springtide.wire.source import Source


def replace_pool_definitions(
    objects: Sequence[Object], sources: Sequence[Source], *, anonymizes: bool
) -> Sequence[Object]:
    """Return the objects to save, or raise `InvalidInput` if a definition cannot be converted."""
    kinds = {each["kind"] for each in objects if _is_definition(each)}
    has_scripts = any(kind.endswith(("ClusterConfig", "MachineTemplate")) for kind in kinds)
    if not (has_scripts or (anonymizes and (kinds or any(map(_is_machine, objects))))):
        return objects
    rest = [each for each in objects if not _is_definition(each)]
    found = decode(sources)
    if found.groups:
        return rest
    discovery = discover(found)
    if discovery.problems:
        raise InvalidInput(discovery.problems[0].text)
    groups = resolve_groups(msgspec.structs.replace(found, groups=discovery.groups())).groups
    for entry, group in zip(discovery.document["groups"], groups, strict=True):
        # Labels from the catalog must get the same pseudonyms as the selectors of pods.
        if anonymizes and entry.pop("instanceType", "") and group.template is not None:
            entry["template"] |= {
                "labels": dict(group.template.labels),
                "annotations": dict(group.template.annotations),
                "capacity": {name: str(each) for name, each in group.template.capacity},
                "allocatable": {name: str(each) for name, each in group.template.allocatable},
            }
    return [*rest, discovery.document]


def _is_definition(value: Object) -> bool:
    kind = str(value.get("kind"))
    if kind == "ConfigMap":
        return pools.is_autoscaler_status(value)
    return pools.is_pool_kind(group_of(str(value.get("apiVersion"))), kind)


def _is_machine(value: Object) -> bool:
    match value:
        case {"kind": "Node", "metadata": {"annotations": dict(annotations)}}:
            return OWNER_ANNOTATION in annotations
        case _:
            return False
