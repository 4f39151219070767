"""Replaces the definitions of node pools with discovered `NodeGroups`.

Cloud providers link pools to nodes by the structure of names, which anonymisation destroys.
"""

import re
from collections.abc import Iterator
from itertools import chain
from typing import Final

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.wire import priorities
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.k8s import pool_kinds
from springtide.wire.k8s.disruption_rules import pool_rules
from springtide.wire.k8s.kinds import group_of
from springtide.wire.origin import Origin
from springtide.wire.snapshot import Object, ObjectList
from springtide.wire.snapshot.survey import texts
from springtide.wire.source import InputSource

_CLUSTER_API_OWNER: Final = ("metadata", "annotations", "cluster.x-k8s.io/owner-name")


class PoolReplacement:
    """The objects with their pools replaced, to iterate over. `notes` has the assumptions."""

    def __init__(self, objects: ObjectList) -> None:
        self._objects = objects
        self._added: list[Object] = []
        self._blockers: dict[str, Object] = {}
        self._priorities = ""
        self.notes: tuple[str, ...] = ()
        depends_on_names = has_groups = False
        for value in objects:
            if rules := _disruption_rules(value):
                self._added.append(rules)
            if _depends_on_names(value):
                depends_on_names = True
            if texts(value, "groups", "name") and not _defines_pools(value):
                has_groups = True
        if not depends_on_names:
            return
        decoded = decode([InputSource("input", objects.to_bytes())])
        if not has_groups:
            self._discover(decoded)
        resolved = resolve_groups(decoded)
        self._blockers = _blockers(resolved)
        if not has_groups:
            self._priorities = _exact_priorities(resolved)

    def __iter__(self) -> Iterator[Object]:
        retained = (value for value in self._objects if not _defines_pools(value))
        for value in chain(retained, self._added):
            yield _with_blockers(_with_priorities(value, self._priorities), self._blockers)

    def _discover(self, decoded: DecodedInput) -> None:
        # Imported late: it loads the planner.
        from springtide.apps.groups.discovery import discover  # noqa: PLC0415

        discovery = discover(decoded)
        for problem in discovery.problems:
            raise InvalidDocumentError(
                problem.object, line=0, field=problem.field, reason=problem.message
            )
        self._added.append(discovery.document)
        self.notes = discovery.notes


def _exact_priorities(resolved: DecodedInput) -> str:
    """List the groups of each priority, because a written group is matched by one name only."""
    if resolved.priorities is None:
        return ""
    from springtide.state.group_names import group_priorities  # noqa: PLC0415 - loads the planner

    ranks = group_priorities(resolved.priorities, resolved.groups, resolved.nodes)
    lines = []
    for priority, _ in resolved.priorities.rules:
        patterns = [f"^{re.escape(name)}$" for name in ranks if ranks[name] == priority]
        lines.append(f"{priority}: {msgspec.json.encode(patterns).decode()}")
    return "\n".join(lines)


def _with_priorities(value: Object, text: str) -> Object:
    if not text or priorities.text_of(value) is None:
        return value
    return {**value, "data": {**value["data"], priorities.KEY: text}}


def _blockers(resolved: DecodedInput) -> dict[str, Object]:
    """Return the fields that say which groups cannot scale up, which only their pools show."""
    blockers: dict[str, Object] = {}
    for group in resolved.groups:
        if group.scale_up_blocked_by:
            blockers[group.name] = {"scaleUpBlockedBy": group.scale_up_blocked_by}
        if (status := resolved.scale_ups.get(group.name)) and status.failure:
            blockers[group.name]["inBackoff"] = True
    return blockers


def _with_blockers(value: Object, blockers: dict[str, Object]) -> Object:
    if not blockers or value.get("kind") != "NodeGroups" or not value.get("groups"):
        return value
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
