"""Finds the pods whose devices depend on a field of DRA's objects that Springtide does not know."""

from collections.abc import Iterator
from functools import cached_property
from typing import Final

from springtide.base.selectors import any_term_matches
from springtide.engine.scheduler.dra.pod_claims import (
    ResolvedClaims,
    resolve_claims,
    unknown_in_claims,
)
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.resource_claims import DraObjects
from springtide.model.resource_slices import UnknownField
from springtide.state.cluster_state import ClusterState

REMEDY: Final = "Upgrade Springtide, or do without the field."


def describe_unknown(field: UnknownField) -> str:
    """Return a clause about a pod that depends on the field."""
    return (
        f"its devices depend on the field {field.path} of {field.kind} {field.name}, "
        "which Springtide does not know"
    )


class UnknownFields:
    """Looks at the nodes and templates that a pod's node selector and affinity allow."""

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._objects = state.tables.framework.devices or DraObjects()
        self._by_node: dict[tuple[PodSpec, ResolvedClaims], dict[str, UnknownField]] = {}

    @cached_property
    def exist(self) -> bool:
        """Return whether the input has any such field. Nearly none has."""
        if self._objects.is_empty:
            return False
        parts = [part for node in self._templates() for part in node.device_slices]
        described = DraObjects(slices={str(index): part for index, part in enumerate(parts)})
        return self._objects.has_unknown_fields or described.has_unknown_fields

    def of(self, pod: Pod) -> UnknownField | None:
        """Return a field on which a pod depends, or None."""
        if not self.exist:
            return None
        return unknown_in_claims(pod, self._objects) or next(iter(self.by_node(pod).values()), None)

    def by_node(self, pod: Pod) -> dict[str, UnknownField]:
        """Return the nodes on which a DeviceClass or a device with such a field may serve a pod."""
        resolved = resolve_claims(pod, self._objects)
        if (pod.spec, resolved) not in self._by_node:
            allocator = self._state.tables.framework.dra_plugin.allocator
            nodes = (*self._state.snapshot.ledger.nodes, *self._templates())
            allowed = (node for node in nodes if node.name and _selects(pod.spec, node))
            fields = allocator.unknown_fields(pod.spec, resolved, allowed)
            self._by_node[pod.spec, resolved] = dict(fields)
        return self._by_node[pod.spec, resolved]

    def _templates(self) -> Iterator[Node]:
        for group in self._state.snapshot.groups:
            if isinstance(group.template, NodeTemplate):
                yield group.template.node


def _selects(spec: PodSpec, node: Node) -> bool:
    if any(node.labels.get(key) != value for key, value in spec.node_selector):
        return False
    terms = spec.required_node_terms
    return terms is None or any_term_matches(terms, node.labels, name=node.name)
