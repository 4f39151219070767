"""Replaces pool definitions with the `NodeGroups` that are discovered from them.

Cloud providers link pools to nodes through the structure of names, which anonymisation destroys.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from springtide.wire import pools, priorities
from springtide.wire.documents import decode
from springtide.wire.errors import InvalidDocument
from springtide.wire.k8s.kinds import group_of
from springtide.wire.snapshot import Object
from springtide.wire.snapshot.survey import texts
from springtide.wire.source import Source

_CLUSTER_API_OWNER: Final = ("metadata", "annotations", "cluster.x-k8s.io/owner-name")


def replace_pool_definitions(objects: Sequence[Object]) -> tuple[list[Object], tuple[str, ...]]:
    """Return the objects without pool definitions, and the assumptions of their replacement."""
    kept = [each for each in objects if not _defines_pools(each)]
    if texts(kept, "groups", "name") or not any(map(_depends_on_names, objects)):
        return kept, ()
    # Imported late: it loads the planner.
    from springtide.apps.groups.discovery import discover  # noqa: PLC0415

    discovery = discover(decode([Source("input", msgspec.json.encode(objects))]))
    for each in discovery.problems:
        raise InvalidDocument(each.object, line=0, field=each.field, reason=each.message)
    return [*kept, discovery.document], discovery.notes


def _defines_pools(value: Object) -> bool:
    group, kind = group_of(str(value.get("apiVersion"))), str(value.get("kind"))
    return (
        pools.is_autoscaler_status(value)
        if kind == "ConfigMap"
        else pools.is_pool_kind(group, kind)
    )


def _depends_on_names(value: Object) -> bool:
    return _defines_pools(value) or bool(
        priorities.text_of(value) or texts(value, *_CLUSTER_API_OWNER)
    )
