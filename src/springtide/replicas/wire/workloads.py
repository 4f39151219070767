"""Reads StatefulSets, Deployments and autoscalers for linting, with their source positions."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, Generic, TypeVar

import msgspec

from springtide.replicas.wire.workload_schema import (
    HorizontalPodAutoscaler,
    ScaledObject,
    WorkloadManifest,
)
from springtide.wire import strict
from springtide.wire.origin import Origin
from springtide.wire.source import InputSource
from springtide.wire.stream import DocumentReader, load
from springtide.wire.validation import without_nulls
from springtide.wire.yaml_blocks import LazyLines

T = TypeVar("T")

WORKLOADS: Final = ("StatefulSet", "Deployment")
AUTOSCALER: Final = "HorizontalPodAutoscaler"
OBJECTS_MAX: Final = 10_000


class SourcedObject(msgspec.Struct, Generic[T], frozen=True):
    value: T
    origin: Origin


class ScalingObjects(msgspec.Struct, frozen=True, kw_only=True):
    workloads: tuple[SourcedObject[WorkloadManifest], ...] = ()
    autoscalers: tuple[SourcedObject[HorizontalPodAutoscaler], ...] = ()
    scaled_objects: tuple[SourcedObject[ScaledObject], ...] = ()


def read_scaling_objects(sources: Sequence[InputSource]) -> ScalingObjects:
    """Return the workloads and autoscalers in file order, skipping other kinds."""
    workloads: list[SourcedObject[WorkloadManifest]] = []
    autoscalers: list[SourcedObject[HorizontalPodAutoscaler]] = []
    scaled_objects: list[SourcedObject[ScaledObject]] = []
    for value, origin in _all_objects(sources):
        kind = value.get("kind")
        if kind in WORKLOADS:
            workloads.append(SourcedObject(_read(value, WorkloadManifest, origin), origin))
        elif kind == AUTOSCALER:
            autoscalers.append(SourcedObject(_read(value, HorizontalPodAutoscaler, origin), origin))
        elif kind == "ScaledObject":
            scaled_objects.append(SourcedObject(_read(value, ScaledObject, origin), origin))
    return ScalingObjects(
        workloads=tuple(workloads),
        autoscalers=tuple(autoscalers),
        scaled_objects=tuple(scaled_objects),
    )


def _all_objects(sources: Sequence[InputSource]) -> list[tuple[Mapping[str, Any], Origin]]:
    objects: list[tuple[Mapping[str, Any], Origin]] = []

    def consume(data: bytes, origin: Origin) -> None:
        if origin.document is None and any(data == source.data for source in sources):
            # JSON is also YAML, whose parser gives findings their line numbers.
            origin = msgspec.structs.replace(origin, document=LazyLines(data, 1))
        objects.extend(_objects(load(data, origin), origin))

    DocumentReader(consume).read_completely(sources)
    return objects


def _objects(value: object, origin: Origin) -> Iterator[tuple[Mapping[str, Any], Origin]]:
    """Yield an object, or the items of a list."""
    if isinstance(value, list) and not origin.path:
        for index, item in enumerate(value):
            yield from _objects(item, msgspec.structs.replace(origin, path=(index,)))
        return
    if not isinstance(value, dict):
        if origin.is_discovered:
            return
        raise origin.error((), "expected a Kubernetes object, but the document is not a map.")
    items = value.get("items")
    if not str(value.get("kind", "")).endswith("List") or not isinstance(items, list):
        yield value, origin
        return
    if len(items) > OBJECTS_MAX:
        raise origin.error(("items",), f"the list has more than {OBJECTS_MAX} objects; pass fewer.")
    kind = str(value["kind"]).removesuffix("List")
    for index, item in enumerate(items):
        if isinstance(item, dict):
            # The items of a StatefulSetList carry no kind of their own.
            yield {"kind": kind, **item}, origin.item(index)


def _read(value: Mapping[str, Any], schema: type[T], origin: Origin) -> T:
    return strict.read(without_nulls(dict(value)), schema, origin=origin)
