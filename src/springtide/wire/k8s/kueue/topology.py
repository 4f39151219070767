"""Decodes the topology that a pod set of Kueue requests, and the domains that Kueue assigned."""

from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Final

import msgspec

from springtide.base.kueue_keys import (
    GROUP_NAME,
    PREFERRED,
    REQUIRED,
    SLICE_LAYERS,
    SLICE_LEVEL,
    SLICE_SIZE,
    TOPOLOGY_ANNOTATIONS,
)
from springtide.model.kueue import TopologyNeed
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.decode_cache import decode_typed
from springtide.wire.k8s.gang_links import parse_size
from springtide.wire.k8s.schema import ApiStruct

_LAYERS_MAX: Final = 3


class SliceLayer(ApiStruct, frozen=True):
    """Each `size` consecutive pods lie in one domain of the label `topology`."""

    topology: str
    size: int = 0


class TopologyRequest(ApiStruct, frozen=True):
    """A pod set's `topologyRequest`. Pod sets with one `pod_set_group_name` share their domain."""

    required: str = ""
    preferred: str = ""
    pod_set_group_name: str = ""
    pod_set_slice_required_topology: str = ""
    pod_set_slice_size: int = 0
    podset_slice_required_topology_constraints: tuple[SliceLayer, ...] = ()
    unconstrained: bool | None = None

    @property
    def levels(self) -> tuple[str, ...] | None:
        """Return the levels that it names, or None if it requests no topology."""
        labels = (self.required, self.preferred, *(layer.topology for layer in self.layers))
        levels = tuple(filter(None, labels))
        return levels if levels or self.unconstrained is not None else None

    @property
    def need(self) -> TopologyNeed:
        slices = tuple((layer.topology, layer.size) for layer in self.layers)
        return TopologyNeed(required=self.required, preferred=self.preferred, slices=slices)

    @property
    def layers(self) -> tuple[SliceLayer, ...]:
        """Return the slices, outermost first."""
        level = self.pod_set_slice_required_topology
        return self.podset_slice_required_topology_constraints or (
            (SliceLayer(level, self.pod_set_slice_size),) if level else ()
        )


class KnownTopologyRequest(TopologyRequest, frozen=True, forbid_unknown_fields=True):
    """A request without an unknown field. The fields that are added here only order the pods."""

    pod_index_label: str = ""
    sub_group_index_label: str = ""
    sub_group_count: int = 0


class _Roots(ApiStruct, frozen=True):
    prefix: str = ""
    suffix: str = ""
    roots: tuple[str, ...] = ()


class _Values(ApiStruct, frozen=True):
    universal: str | None = None
    individual: _Roots = _Roots()


class _Counts(ApiStruct, frozen=True):
    universal: int | None = None
    individual: tuple[int, ...] = ()


class _Slice(ApiStruct, frozen=True):
    domain_count: int = 0
    values_per_level: tuple[_Values, ...] = ()
    pod_counts: _Counts = _Counts()


class _Domain(ApiStruct, frozen=True):
    values: tuple[str, ...] = ()
    count: int = 0


class TopologyAssignment(ApiStruct, frozen=True):
    """v1beta2 has `slices`, and v1beta1 has `domains`."""

    levels: tuple[str, ...] = ()
    slices: tuple[_Slice, ...] = ()
    domains: tuple[_Domain, ...] = ()


_REQUEST: Final = msgspec.json.Decoder(TopologyRequest)
_LAYERS: Final = msgspec.json.Decoder(tuple[SliceLayer, ...])
_ASSIGNMENT: Final = msgspec.json.Decoder(TopologyAssignment)


def read_request(raw: bytes) -> TopologyRequest:
    """Return a Workload's `topologyRequest`, or raise MalformedObjectError."""
    return _validated(decode_typed(raw, _REQUEST, path="topologyRequest"))


def annotated_request(annotations: Mapping[str, str]) -> TopologyRequest:
    """Return the request that Kueue derives from a pod template, or raise MalformedObjectError."""
    request = _unchecked_request(annotations)
    layers = request.podset_slice_required_topology_constraints
    if SLICE_LAYERS in annotations and not 0 < len(layers) <= _LAYERS_MAX:
        reason = 'use a JSON list of one to three {"topology": LABEL, "size": PODS}.'
        raise MalformedObjectError(SLICE_LAYERS, reason)
    for key in (REQUIRED, SLICE_LEVEL):
        if annotations.get(key) == "":
            raise MalformedObjectError(key, "the value is empty; name a node label.")
    return _validated(request)


def annotated_levels(annotations: Mapping[str, str]) -> tuple[str, ...] | None:
    """Return the `levels` of a pod template's request, as far as that can be read."""
    if TOPOLOGY_ANNOTATIONS.isdisjoint(annotations):
        return None
    return _unchecked_request(annotations).levels or ()


def annotated_need(annotations: Mapping[str, str]) -> TopologyNeed:
    """Return the `need` of a pod template's request, as far as that can be read."""
    return _unchecked_request(annotations).need


def _unchecked_request(annotations: Mapping[str, str]) -> TopologyRequest:
    try:
        layers = _LAYERS.decode(annotations.get(SLICE_LAYERS, "[]"))
    except msgspec.MsgspecError, RecursionError:
        layers = ()
    return TopologyRequest(
        required=annotations.get(REQUIRED, ""),
        preferred=annotations.get(PREFERRED, ""),
        pod_set_group_name=annotations.get(GROUP_NAME, ""),
        pod_set_slice_required_topology=annotations.get(SLICE_LEVEL, ""),
        pod_set_slice_size=parse_size(annotations.get(SLICE_SIZE, "")),
        podset_slice_required_topology_constraints=layers,
    )


def _validated(request: TopologyRequest) -> TopologyRequest:
    sizes = [layer.size for layer in request.layers]
    field = SLICE_LAYERS if request.podset_slice_required_topology_constraints else SLICE_SIZE
    if min(sizes, default=1) < 1:
        raise MalformedObjectError(field, "the size of a slice is missing; use a positive integer.")
    if any(outer % inner for outer, inner in pairwise(sizes)):
        raise MalformedObjectError(field, "use sizes that each divide the one before.")
    return request


def read_assignment(raw: bytes) -> Iterator[tuple[dict[str, str], int]]:
    """Yield the labels and the pod count of each domain, or raise MalformedObjectError."""
    assignment = decode_typed(raw, _ASSIGNMENT, path="topologyAssignment")
    try:
        for values, count in _domains(assignment):
            yield dict(zip(assignment.levels, values, strict=True)), count
    except ValueError, IndexError:
        reason = "its lists differ in length; export the Workload again."
        raise MalformedObjectError("topologyAssignment", reason) from None


def _domains(assignment: TopologyAssignment) -> Iterator[tuple[tuple[str, ...], int]]:
    yield from ((domain.values, domain.count) for domain in assignment.domains)
    for part in assignment.slices:
        # Domains differ in some value, which bounds their number by the size of the input.
        listed = max((len(level.individual.roots) for level in part.values_per_level), default=0)
        if part.domain_count != max(listed, 1):
            raise ValueError(part.domain_count)
        counts = part.pod_counts
        for index in range(part.domain_count):
            values = tuple(_value(level, index) for level in part.values_per_level)
            yield values, counts.individual[index] if counts.universal is None else counts.universal


def _value(level: _Values, index: int) -> str:
    if level.universal is not None:
        return level.universal
    return level.individual.prefix + level.individual.roots[index] + level.individual.suffix
