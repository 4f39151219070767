"""The parts of custom workloads that a snapshot needs, derived from the table of workload kinds."""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from springtide.wire.k8s import unknown_workloads
from springtide.wire.k8s.controllers.fields import steps
from springtide.wire.k8s.controllers.kind import COMPLETION_INDEX, WorkloadKind
from springtide.wire.k8s.controllers.patterns import HOLE
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.custom_objects import to_custom_object
from springtide.wire.k8s.dormant import is_dormant

_IDENTITY: Final = ("name", "generateName", "namespace", "uid", "ownerReferences")


def _strings(value: object) -> Iterator[str]:
    if isinstance(value, str):
        hole = HOLE.fullmatch(value)
        yield from _strings(hole.groups()) if hole else (value,)
    elif isinstance(value, msgspec.Struct):
        yield from _strings(msgspec.structs.astuple(value))
    elif isinstance(value, tuple | list):
        for item in value:
            yield from _strings(item)
    elif isinstance(value, dict):
        yield from _strings(list(value.items()))


def _terms(row: WorkloadKind) -> set[str]:
    refusals = [(rule.path, rule.when) for rule in row.refusals]
    tests = (row.idle, row.starting, row.unsupported, refusals, [gap.path for gap in row.gaps])
    states = (row.suspend, row.end, row.idle_conditions, row.ready_condition, tests)
    parts = (row.group, row.kind, row.versions, row.runtimes, row.roles, row.gang, row.inherited)
    texts = _strings((parts, states, row.mark, row.rank_labels, row.scheduler, row.snapshot_paths))
    return {term for text in texts for term in (text, *steps(text))}


TERMS: Final = frozenset(term for row in TABLE for term in _terms(row))
"""The field names, keys and enumerated values that workloads are read by."""
KEYS: Final = frozenset(
    {term for term in TERMS if "/" in term}
    | {COMPLETION_INDEX}
    | {f"{row.group}/{version}" for row in TABLE for version in row.versions}
    | {key for row in TABLE for key in (*row.name_labels, *row.role_labels)}
    | {row.service_label for row in TABLE if row.service_label}
)
"""Label and annotation keys."""
NAMES: Final = frozenset(
    {name for row in TABLE for name in row.snapshot_names}
    | {role.label_value or role.name or "" for row in TABLE for role in row.roles}
    | {row.mark[1] for row in TABLE if row.mark}
    | {term.removeprefix("name=") for term in TERMS if term.startswith("name=")}
    | {value for row in TABLE for test in row.unsupported for value in test.values if value}
)
"""Names and label values that have a fixed meaning."""
MAPS: Final = frozenset(field for row in TABLE for field in row.name_maps)
"""Maps whose keys are names."""
PHRASES: Final = tuple(phrase for row in TABLE for phrase in row.snapshot_phrases)
"""The parts of operators' messages that are interpreted."""


def placeholder(value: dict[str, Any], group: str, kind: str) -> dict[str, Any] | None:
    """Return enough of a misspelt or unsupported workload for a plan to report it, else None.

    The spec is not kept, because nothing is known about where it holds secrets.
    """
    if not (
        unknown_workloads.misspelling(group, kind)
        or unknown_workloads.runs_pods(kind, value.get("spec"))
        or _is_unknown_manifest(value, group, kind)
    ):
        return None
    item = to_custom_object(msgspec.json.encode(value), group=group, kind=kind, source="")
    if item and item.resource.metadata.uid and is_dormant(item.resource):
        return None
    metadata = value["metadata"] if isinstance(value.get("metadata"), dict) else {}
    return {
        "apiVersion": value.get("apiVersion", ""),
        "kind": kind,
        "metadata": {key: metadata[key] for key in _IDENTITY if key in metadata},
        "spec": {"containers": [{"resources": {}}]},
    }


def _is_unknown_manifest(value: dict[str, Any], group: str, kind: str) -> bool:
    item = to_custom_object(msgspec.json.encode(value), group=group, kind=kind, source="")
    return item is not None and bool(unknown_workloads.unknown_manifests([item], ())[0])
