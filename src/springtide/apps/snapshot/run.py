"""Writes sources as one deterministic `List`, with one object per line.

Input order is preserved, because a plan may depend on it.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.apps.snapshot.losses import find_losses
from springtide.wire import priorities, snapshot_marker
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.gang_records import is_gang_status
from springtide.wire.k8s import pool_kinds
from springtide.wire.k8s.capacity_holds import pool_rules
from springtide.wire.k8s.kinds import group_of
from springtide.wire.origin import Origin
from springtide.wire.snapshot import (
    Object,
    Pseudonyms,
    anonymize_objects,
    redact_object,
    select_objects,
)
from springtide.wire.snapshot.survey import texts
from springtide.wire.source import InputSource

_CLUSTER_API_OWNER: Final = ("metadata", "annotations", "cluster.x-k8s.io/owner-name")

_LOSSES: Final = (
    "The snapshot lacks information on which some results depend. "
    "It records this, so those results are reported as incomplete."
)

_BEGIN: Final = b'{"apiVersion":"v1","kind":"List","items":[\n'
_BETWEEN: Final = b",\n"
_END: Final = b"\n]}\n"
_ENCODER: Final = msgspec.json.Encoder(order="deterministic")


class SnapshotOptions(msgspec.Struct, frozen=True, kw_only=True):
    """What to keep. A `key` enables anonymisation; equal keys give equal pseudonyms."""

    keeps_arguments: bool = False
    key: bytes | None = None
    keeps_order: bool = False
    is_partial: bool = False
    """The sources lack objects that could not be listed."""


class SnapshotResult(msgspec.Struct, frozen=True, kw_only=True):
    """The document, its object count, and the counts of omitted objects by kind."""

    data: bytes
    objects: int
    left_out: Mapping[str, int]
    notes: tuple[str, ...] = ()


def run(sources: Sequence[InputSource], choices: SnapshotOptions) -> SnapshotResult:
    """Build the snapshot. Raises a document error for malformed input."""
    selection = select_objects(sources)
    objects = [
        redact_object(obj, keeps_arguments=choices.keeps_arguments)
        for obj in selection.objects
        if obj.get("kind") != snapshot_marker.KIND
    ]
    notes = selection.notes
    if choices.key is not None:
        objects, assumptions = replace_pool_definitions(objects)
        # The text of an event can hold anything, and its reason says little without it.
        objects = [obj for obj in objects if obj.get("kind") != "Event"]
        objects = [o for o in objects if not (o.get("kind") == "ConfigMap" and is_gang_status(o))]
        notes += assumptions
        objects = anonymize_objects(
            objects, Pseudonyms(choices.key, keeps_order=choices.keeps_order)
        )
    data = _document([*objects, *selection.empty_lists])
    losses = (
        snapshot_marker.EVERYTHING
        if choices.is_partial
        else find_losses(sources, data, is_anonymized=choices.key is not None)
    )
    if losses is not None:
        data = _document([*objects, *selection.empty_lists, snapshot_marker.to_object(losses)])
        notes += (_LOSSES,)
    return SnapshotResult(data=data, objects=len(objects), left_out=selection.left_out, notes=notes)


def _document(objects: Iterable[Mapping[str, object]]) -> bytes:
    return _BEGIN + _BETWEEN.join(_ENCODER.encode(obj) for obj in objects) + _END


def replace_pool_definitions(objects: Sequence[Object]) -> tuple[list[Object], tuple[str, ...]]:
    """Replace pool definitions with discovered `NodeGroups`; also return the assumptions.

    Cloud providers link pools to nodes by the structure of names, which anonymisation destroys.
    """
    retained = [obj for obj in objects if not _defines_pools(obj)]
    retained += filter(None, map(_disruption_rules, objects))
    if not any(map(_depends_on_names, objects)):
        return retained, ()
    decoded = decode([InputSource("input", msgspec.json.encode(objects))])
    if texts(retained, "groups", "name"):
        resolved = resolve_groups(decoded)
        return [_with_blockers(obj, resolved) for obj in retained], ()
    # Imported late: it loads the planner.
    from springtide.apps.groups.discovery import discover  # noqa: PLC0415

    discovery = discover(decoded)
    for problem in discovery.problems:
        raise InvalidDocumentError(
            problem.object, line=0, field=problem.field, reason=problem.message
        )
    resolved = resolve_groups(decoded)
    retained = [_with_exact_priorities(obj, resolved) for obj in retained]
    return [*retained, _with_blockers(discovery.document, resolved)], discovery.notes


def _with_exact_priorities(value: Object, resolved: DecodedInput) -> Object:
    """List the groups of each priority, because a written group is matched by one name only."""
    text = priorities.text_of(value)
    if text is None or resolved.priorities is None:
        return value
    from springtide.state.group_names import group_priorities  # noqa: PLC0415 - loads the planner

    ranks = group_priorities(resolved.priorities, resolved.groups, resolved.nodes)
    lines = []
    for priority, _ in resolved.priorities.rules:
        patterns = [f"^{re.escape(name)}$" for name in ranks if ranks[name] == priority]
        lines.append(f"{priority}: {msgspec.json.encode(patterns).decode()}")
    return {**value, "data": {**value["data"], priorities.KEY: "\n".join(lines) or text}}


def _with_blockers(value: Object, resolved: DecodedInput) -> Object:
    """Write into `NodeGroups` which groups cannot scale up, which only their pools show."""
    if value.get("kind") != "NodeGroups" or not value.get("groups"):
        return value
    blockers: dict[str, Object] = {}
    for group in resolved.groups:
        if group.scale_up_blocked_by:
            blockers[group.name] = {"scaleUpBlockedBy": group.scale_up_blocked_by}
        if (status := resolved.scale_ups.get(group.name)) and status.failure:
            blockers[group.name]["inBackoff"] = True
    return {
        **value,
        "groups": [group | blockers.get(group["name"], {}) for group in value["groups"]],
    }


def _disruption_rules(value: Object) -> Object | None:
    """Return a NodePool with only what restricts consolidation, which `NodeGroups` lacks."""
    for _, rules in pool_rules([(str(value.get("kind")), value, Origin(source=""))]):
        disruption = {"budgets": msgspec.json.decode(msgspec.json.encode(rules.budgets))}
        if rules.only_when_empty:
            disruption["consolidationPolicy"] = "WhenEmpty"
        if rules.is_never:
            disruption["consolidateAfter"] = "Never"
        size = {} if rules.replicas is None else {"replicas": rules.replicas}
        identity = {key: value.get(key) for key in ("apiVersion", "kind", "metadata")}
        return {**identity, "spec": {"disruption": disruption, **size}}
    return None


def _defines_pools(value: Object) -> bool:
    if "kind" not in value:
        return any(pool_kinds.cloud_objects(value, Origin(source="input")))
    group, kind = group_of(str(value.get("apiVersion"))), str(value.get("kind"))
    return (
        pool_kinds.is_autoscaler_status(value)
        if kind == "ConfigMap"
        else pool_kinds.is_pool_kind(group, kind)
    )


def _depends_on_names(value: Object) -> bool:
    return _defines_pools(value) or bool(
        priorities.text_of(value) or texts(value, *_CLUSTER_API_OWNER)
    )
