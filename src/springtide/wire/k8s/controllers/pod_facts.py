"""Reads from a pod alone what the operators' rows say about it: servers may not see its workload."""

from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from springtide.base.kueue_keys import POD_GROUP_LABEL, POD_GROUP_SIZE
from springtide.base.selectors import LabelSelector
from springtide.model.pod import Owner, Pod, PodSpec
from springtide.model.workload_facts import BATCH, BUILT_IN_FACTS, WorkloadFacts
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.kind import COMPLETION_INDEX
from springtide.wire.k8s.controllers.table import CLUSTER_KINDS, TABLE

# A cluster does the work of its parent, so its own kind does not make it a service.
_SERVICE_KINDS: Final = {
    kind for row in TABLE if row.is_service for kind in (row.kind, *row.pod_owners)
} - CLUSTER_KINDS
_SERVICE_LABELS: Final = frozenset(row.service_label for row in TABLE if row.service_label)
_ROLE_LABELS: Final = frozenset(row.role_labels[0] for row in TABLE if row.has_fixed_roles)
_GROUP_SIZES: Final = {
    POD_GROUP_LABEL: POD_GROUP_SIZE,
    **{row.name_labels[0]: row.group_size_annotation for row in TABLE if row.restarts_together},
}
"""The labels of pods that restart or fail together, each with the annotation for their number."""
_TELLING_LABELS: Final = _SERVICE_LABELS.union(_ROLE_LABELS, _GROUP_SIZES)
_INDEX_KEYS: Final = dict.fromkeys(
    (
        # Such an operator counts across its children, which each have an index of their own.
        *(row.index_label for row in TABLE if row.index_label and row.owns_indirectly),
        "apps.kubernetes.io/pod-index",
        COMPLETION_INDEX,
        *(row.index_label for row in TABLE if row.index_label),
    )
)
_NUMBERING_ROWS: Final = {row.kind: row for row in TABLE if row.numbers_pod_names}
_EXCLUSIVE_UNITS: Final = dict(row.exclusive_unit for row in TABLE if all(row.exclusive_unit))
_shared_facts: Final = lru_cache(maxsize=256)(WorkloadFacts)

LEADING_ROLES: Final = frozenset(role for row in TABLE for role in row.leading_roles)
"""These lead in any kind, because users name their own roles after them."""


def operator_facts(metadata: schema.Metadata, owner: Owner | None) -> WorkloadFacts | None:
    """Return the facts of a pod or template, or None if no operator adds to its owner's kind."""
    kind, labels = owner.kind if owner else "", metadata.labels
    if POD_GROUP_LABEL in metadata.annotations:
        # Kueue takes a group's name from an annotation too.
        labels = labels | {POD_GROUP_LABEL: metadata.annotations[POD_GROUP_LABEL]}
    if _TELLING_LABELS.isdisjoint(labels) and kind not in _SERVICE_KINDS:
        # Nearly all pods of a cluster end here.
        return None
    built_in = BUILT_IN_FACTS.get(kind, BATCH)
    is_service = built_in.is_service or kind in _SERVICE_KINDS
    is_grouped, role = False, ""
    for label in _TELLING_LABELS.intersection(labels):
        if label in _GROUP_SIZES:
            is_grouped |= metadata.annotations.get(_GROUP_SIZES[label]) != "1"
        elif label in _ROLE_LABELS:
            role = labels[label]
        elif kind in CLUSTER_KINDS:
            is_service = True
    return _shared_facts(
        is_service=is_service,
        is_replica=built_in.is_replica,
        restarts_with_group=is_grouped,
        fixed_role=role,
    )


def inherited_facts(pod: Pod, parent_kind: str) -> WorkloadFacts | None:
    """Return a pod's `operator_facts` once the workload that made its owner is known."""
    if pod.owner is None or pod.owner.kind not in CLUSTER_KINDS:
        return pod.operator_facts
    return replace(pod.facts, is_service=parent_kind in _SERVICE_KINDS)


def index_of(pod: Pod) -> str:
    """Return the unparsed number that its controller gives a pod within its role, or ''."""
    for key in _INDEX_KEYS:
        if text := pod.labels.get(key) or pod.annotations.get(key):
            return text
    kind = pod.owner.kind if pod.owner else ""
    row = _NUMBERING_ROWS.get(kind)
    # The role tells the operator's pod from that of a built-in kind with the same name.
    if kind == "StatefulSet" or (row and row.role_labels[0] in pod.annotations):
        return pod.name.rpartition("-")[2]
    return ""


def with_exclusive_units(spec: PodSpec) -> PodSpec:
    """Mark the anti-affinity by which an operator gives each of its units a domain of its own."""
    return _marked_spec(spec) or spec


@lru_cache(maxsize=1024)
def _marked_spec(spec: PodSpec) -> PodSpec | None:
    """Return None if nothing changes, so that the caller keeps the spec that its decoder shares."""
    terms = spec.neighbours.anti_affinity
    marked = tuple(replace(term, exclusive_unit=_exclusive_unit(term.selector)) for term in terms)
    if marked == terms:
        return None
    return replace(spec, neighbours=replace(spec.neighbours, anti_affinity=marked))


def _exclusive_unit(selector: LabelSelector | None) -> str:
    if selector is None:
        return ""
    for expression in selector.match_expressions:
        if expression.operator == "NotIn" and expression.key in _EXCLUSIVE_UNITS:
            return _EXCLUSIVE_UNITS[expression.key]
    return ""
