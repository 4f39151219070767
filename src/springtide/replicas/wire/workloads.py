"""Reads manifests, and the workloads and related objects in them, with their source positions."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, TypeAlias

import msgspec

from springtide.replicas.wire.keda_schema import ScaledObject
from springtide.replicas.wire.workload_schema import (
    AccountManifest,
    BindingManifest,
    BudgetManifest,
    HorizontalPodAutoscaler,
    NetworkPolicyManifest,
    ServiceManifest,
    WorkloadManifest,
)
from springtide.wire import strict
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin
from springtide.wire.source import InputSource
from springtide.wire.stream import DocumentReader, load
from springtide.wire.validation import without_nulls
from springtide.wire.yaml_blocks import LazyLines

WORKLOADS: Final = ("StatefulSet", "Deployment")
AUTOSCALER: Final = "HorizontalPodAutoscaler"
OBJECTS_MAX: Final = 10_000


class SourcedObject[T](msgspec.Struct, frozen=True):
    value: T
    origin: Origin


Manifest: TypeAlias = SourcedObject[dict[str, Any]]


class ScalingObjects(msgspec.Struct, frozen=True, kw_only=True):
    workloads: tuple[SourcedObject[WorkloadManifest], ...] = ()
    autoscalers: tuple[SourcedObject[HorizontalPodAutoscaler], ...] = ()
    scaled_objects: tuple[SourcedObject[ScaledObject], ...] = ()
    services: tuple[SourcedObject[ServiceManifest], ...] = ()
    accounts: tuple[SourcedObject[AccountManifest], ...] = ()
    bindings: tuple[SourcedObject[BindingManifest], ...] = ()
    budgets: tuple[SourcedObject[BudgetManifest], ...] = ()
    network_policies: tuple[SourcedObject[NetworkPolicyManifest], ...] = ()
    manifests: tuple[Manifest, ...] = ()


def read_scaling_objects(sources: Sequence[InputSource]) -> ScalingObjects:
    manifests, _ = read_manifests(sources)
    return scaling_objects(manifests)


def scaling_objects(manifests: Sequence[Manifest]) -> ScalingObjects:
    """Decode the kinds that matter for scaling, in file order."""

    def decode[T](schema: type[T], *kinds: str, api: str = "") -> tuple[SourcedObject[T], ...]:
        return tuple(
            SourcedObject(_read(manifest.value, schema, manifest.origin), manifest.origin)
            for manifest in manifests
            if manifest.value.get("kind") in kinds
            and str(manifest.value.get("apiVersion", api)).startswith(api)
        )

    return ScalingObjects(
        workloads=decode(WorkloadManifest, *WORKLOADS),
        autoscalers=decode(HorizontalPodAutoscaler, AUTOSCALER),
        scaled_objects=decode(ScaledObject, "ScaledObject"),
        # Knative, Calico and others have kinds with the same names.
        services=decode(ServiceManifest, "Service", api="v1"),
        accounts=decode(AccountManifest, "ServiceAccount", api="v1"),
        bindings=decode(BindingManifest, "RoleBinding", "ClusterRoleBinding", api="rbac."),
        budgets=decode(BudgetManifest, "PodDisruptionBudget", api="policy/"),
        network_policies=decode(NetworkPolicyManifest, "NetworkPolicy", api="networking.k8s.io/"),
        manifests=tuple(manifests),
    )


def read_manifests(sources: Sequence[InputSource]) -> tuple[list[Manifest], list[str]]:
    """Return all objects as they were written, and warnings about duplicate keys."""
    manifests: list[Manifest] = []

    def consume(data: bytes, origin: Origin) -> None:
        if origin.document is None and any(data == source.data for source in sources):
            # JSON is also YAML, whose parser gives findings their line numbers.
            origin = msgspec.structs.replace(origin, document=LazyLines(data, 1))
        manifests.extend(SourcedObject(*entry) for entry in _objects(load(data, origin), origin))

    reader = DocumentReader(consume)
    reader.read(sources)
    for problem in reader.problems:
        if problem.is_blocking:
            raise InvalidDocumentError(
                problem.source, line=0, field=problem.object, reason=problem.message
            )
    return manifests, [f"{problem.source}: {problem.message}" for problem in reader.problems]


def _objects(value: object, origin: Origin) -> Iterator[tuple[dict[str, Any], Origin]]:
    """Yield an object, or the items of a list."""
    if isinstance(value, list) and not origin.path:
        for index, item in enumerate(value):
            yield from _objects(item, msgspec.structs.replace(origin, path=(index,)))
        return
    if not isinstance(value, dict):
        if origin.is_discovered:
            return
        raise origin.error((), "expected a Kubernetes object, but the document is not a map.")
    if _is_empty_list(value):
        return
    items = value.get("items")
    if not str(value.get("kind", "")).endswith("List") or not isinstance(items, list):
        yield value, origin
        return
    if origin.first_item + len(items) > OBJECTS_MAX:
        raise origin.error(("items",), f"the list has more than {OBJECTS_MAX} objects; pass fewer.")
    # The items of a StatefulSetList carry no type of their own.
    kind = str(value["kind"]).removesuffix("List")
    item_type = {"apiVersion": value.get("apiVersion"), "kind": kind} if kind else {}
    for index, item in enumerate(items):
        yield item_type | item if isinstance(item, dict) else {}, origin.item(index)


def _is_empty_list(value: Mapping[str, object]) -> bool:
    """Return whether this is a list with null for its items, as Go and templates write it."""
    kind = str(value.get("kind"))
    if "items" not in value:
        # Any other kind may be a custom resource, such as an AllowList.
        return kind == "List"
    return kind.endswith("List") and value["items"] is None


def _read[T](value: Mapping[str, Any], schema: type[T], origin: Origin) -> T:
    return strict.read(without_nulls(dict(value)), schema, origin=origin)
