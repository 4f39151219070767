"""Decodes PodTemplates, ProvisioningRequests and CapacityBuffers.

Any tenant can create these, so an invalid spec or status is recorded in the object's own `error`.
"""

from typing import Any, Final

import msgspec
from msgspec import Raw
from msgspec.structs import replace

from springtide.base.labels import is_subdomain
from springtide.model import capacity_request as model
from springtide.model.capacity_request import POD_TEMPLATE, VIRTUAL_PODS_MAX, TemplateRef
from springtide.model.resources import amount_list
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.decode_cache import (
    DecodeCache,
    decode_typed,
    decode_untyped,
    is_present,
    parse_resources,
)
from springtide.wire.k8s.metadata import to_owner
from springtide.wire.k8s.schema import ABSENT, ApiStruct, Quantities
from springtide.wire.k8s.storage import to_claim_templates
from springtide.wire.k8s.workloads import namespace_of
from springtide.wire.strict import suggest_name

POD_SETS_MAX: Final = 32
SCALABLE_GROUPS: Final = {
    "Deployment": "apps",
    "ReplicaSet": "apps",
    "StatefulSet": "apps",
    "Job": "batch",
    "ReplicationController": "",
    **{row.kind: row.group for row in TABLE if row.is_scalable and row.listing == "queued"},
    "Rollout": "argoproj.io",
}
"""The kinds that a `scalableRef` can name."""
SCALABLE_VERSIONS: Final = {"Rollout": "v1alpha1"}
"""The versions other than v1."""


class VersionedMetadata(schema.Metadata, frozen=True):
    generation: int = 0
    resource_version: str = ""


class PodTemplate(ApiStruct, frozen=True, tag=POD_TEMPLATE, tag_field="kind"):
    api_version: str = ""
    metadata: VersionedMetadata = VersionedMetadata()
    template: Raw = ABSENT


class _Resource(ApiStruct, frozen=True, tag_field="kind"):
    api_version: str = ""
    metadata: VersionedMetadata = VersionedMetadata()
    spec: Raw = ABSENT
    status: Raw = ABSENT


class ProvisioningRequest(_Resource, frozen=True, tag="ProvisioningRequest"): ...


class CapacityBuffer(_Resource, frozen=True, tag="CapacityBuffer"): ...


class _Reference(ApiStruct, frozen=True):
    name: str = ""
    kind: str = ""
    api_group: str = ""


class _PodSet(ApiStruct, frozen=True):
    pod_template_ref: _Reference = _Reference()
    count: int = 0


class RequestSpec(ApiStruct, frozen=True):
    provisioning_class_name: str = ""
    parameters: dict[str, str] = msgspec.field(default_factory=dict)
    pod_sets: tuple[_PodSet, ...] = ()


class BufferSpec(ApiStruct, frozen=True):
    pod_template_ref: _Reference | None = None
    scalable_ref: _Reference | None = None
    replicas: int | None = None
    percentage: int | None = None
    limits: Quantities | None = None
    provisioning_strategy: str = ""


class Status(ApiStruct, frozen=True):
    """The status of either kind."""

    conditions: tuple[model.Condition, ...] = ()
    provisioning_class_details: dict[str, str] = msgspec.field(default_factory=dict)
    replicas: int | None = None
    pod_template_ref: _Reference = _Reference()


class _LeaderWorkerTemplate(ApiStruct, frozen=True):
    worker_template: Raw = ABSENT
    size: int = 1


class _ScalableSpec(ApiStruct, frozen=True):
    leader_worker_template: _LeaderWorkerTemplate | None = None
    template: Raw = ABSENT
    replicas: int = 1
    parallelism: int | None = None
    volume_claim_templates: tuple[Raw, ...] = ()


class _Scalable(ApiStruct, frozen=True):
    metadata: VersionedMetadata = VersionedMetadata()
    spec: _ScalableSpec = _ScalableSpec()


_REQUEST_SPEC: Final = msgspec.json.Decoder(RequestSpec)
_BUFFER_SPEC: Final = msgspec.json.Decoder(BufferSpec)
_STATUS: Final = msgspec.json.Decoder(Status)
_SCALABLE: Final = msgspec.json.Decoder(_Scalable)


def to_pod_template(obj: PodTemplate, _: DecodeCache) -> model.PodTemplate:
    """Keep the template as JSON: it is decoded only if a request or buffer names it."""
    return model.PodTemplate(
        namespace=namespace_of(obj.metadata),
        ref=TemplateRef(POD_TEMPLATE, obj.metadata.name),
        data=_json(obj.template),
        uid=obj.metadata.uid,
        generation=obj.metadata.generation,
    )


def workload_template(kind: str, data: bytes | Raw) -> model.PodTemplate:
    """Return the template of a workload of `SCALABLE_GROUPS`, or raise MalformedObjectError."""
    obj = decode_typed(data, _SCALABLE)
    template = obj.spec.template
    replicas = obj.spec.replicas if obj.spec.parallelism is None else obj.spec.parallelism
    if group := obj.spec.leader_worker_template:
        template, replicas = group.worker_template, replicas * group.size
    return model.PodTemplate(
        namespace=namespace_of(obj.metadata),
        ref=TemplateRef(kind, obj.metadata.name),
        data=_json(template),
        uid=obj.metadata.uid,
        claims=to_claim_templates(obj.spec.volume_claim_templates),
        replicas=replicas,
    )


def to_request(obj: ProvisioningRequest, _: DecodeCache) -> model.ProvisioningRequest:
    request = model.ProvisioningRequest(**_identity(obj.metadata))
    try:
        status = decode_typed(_json(obj.status), _STATUS, path="status")
        details = status.provisioning_class_details
        request = replace(request, conditions=status.conditions, details=details)
        spec = decode_typed(_json(obj.spec), _REQUEST_SPEC, path="spec")
        # The class says who reports an error in the rest.
        request = replace(
            request, class_name=spec.provisioning_class_name, parameters=spec.parameters
        )
        _check_manifest(obj, spec)
        pod_sets = _pod_sets(spec)
        _require(spec.provisioning_class_name, "spec.provisioningClassName")
        return replace(request, pod_sets=pod_sets)
    except MalformedObjectError as error:
        return replace(request, error=model.FieldError(error.field, error.reason))


def to_buffer(obj: CapacityBuffer, _: DecodeCache) -> model.CapacityBuffer:
    buffer = model.CapacityBuffer(**_identity(obj.metadata))
    try:
        status = decode_typed(_json(obj.status), _STATUS, path="status")
        buffer = replace(
            buffer,
            conditions=status.conditions,
            status_replicas=status.replicas,
            status_template=status.pod_template_ref.name,
        )
        spec = decode_typed(_json(obj.spec), _BUFFER_SPEC, path="spec")
        buffer = replace(
            buffer,
            strategy=spec.provisioning_strategy or model.ACTIVE_CAPACITY,
            replicas=spec.replicas,
            percentage=spec.percentage,
        )
        _check_manifest(obj, spec)
        template = _buffer_template(spec)
        limits = amount_list(parse_resources(spec.limits, "spec.limits")) if spec.limits else None
        _check_size(spec, dict(limits or ()))
        return replace(buffer, template=template, limits=limits)
    except MalformedObjectError as error:
        return replace(buffer, error=model.FieldError(error.field, error.reason))


def check_pod_count(count: int, field: str) -> None:
    """Raise MalformedObjectError if one object asks for too many pods."""
    if count > VIRTUAL_PODS_MAX:
        reason = f"{count:,} pods are more than the limit of {VIRTUAL_PODS_MAX:,}; ask for fewer."
        raise MalformedObjectError(field, reason)


def _check_manifest(obj: _Resource, spec: RequestSpec | BufferSpec) -> None:
    """Reject what kubectl would. A stored object may have the fields of a newer CRD."""
    _require(obj.metadata.name, "metadata.name")
    if not obj.metadata.uid:
        _check_fields(decode_untyped(_json(obj.spec)), spec, "spec")


def _check_fields(value: object, decoded: object, path: str) -> None:
    if isinstance(value, list) and isinstance(decoded, tuple):
        for index, pair in enumerate(zip(value, decoded, strict=False)):
            _check_fields(*pair, f"{path}[{index}]")
    elif isinstance(value, dict) and isinstance(decoded, ApiStruct):
        known = {field.encode_name: field.name for field in msgspec.structs.fields(decoded)}
        for name, item in value.items():
            if name not in known:
                reason = f"unknown field; {suggest_name(name, list(known))}"
                raise MalformedObjectError(f"{path}.{name}", reason)
            _check_fields(item, getattr(decoded, known[name]), f"{path}.{name}")


def _pod_sets(spec: RequestSpec) -> tuple[model.RequestedPods, ...]:
    if not 0 < len(spec.pod_sets) <= POD_SETS_MAX:
        reason = f"there are {len(spec.pod_sets)} pod sets; list 1 to {POD_SETS_MAX}."
        raise MalformedObjectError("spec.podSets", reason)
    for index, item in enumerate(spec.pod_sets):
        _require(item.pod_template_ref.name, f"spec.podSets[{index}].podTemplateRef.name")
        if item.count < 1:
            raise MalformedObjectError(f"spec.podSets[{index}].count", "use 1 or more.")
    check_pod_count(sum(item.count for item in spec.pod_sets), "spec.podSets")
    return tuple(model.RequestedPods(p.pod_template_ref.name, p.count) for p in spec.pod_sets)


def _buffer_template(spec: BufferSpec) -> TemplateRef:
    if spec.pod_template_ref and not spec.scalable_ref:
        _require(spec.pod_template_ref.name, "spec.podTemplateRef.name")
        return TemplateRef(POD_TEMPLATE, spec.pod_template_ref.name)
    if spec.pod_template_ref or not (ref := spec.scalable_ref):
        raise MalformedObjectError("spec", "set exactly one of podTemplateRef and scalableRef.")
    _require(ref.kind, "spec.scalableRef.kind")
    _require(ref.name, "spec.scalableRef.name")
    if not is_subdomain(ref.name):
        reason = f'"{ref.name}" is not the name of an object; give the name alone, such as web.'
        raise MalformedObjectError("spec.scalableRef.name", reason)
    group = "" if ref.api_group == "core" else ref.api_group
    is_builtin = ref.kind in SCALABLE_GROUPS and group in {"", SCALABLE_GROUPS[ref.kind]}
    return TemplateRef(ref.kind if is_builtin else f"{ref.kind}.{group}".rstrip("."), ref.name)


def _check_size(spec: BufferSpec, limits: dict[str, int]) -> None:
    numbers = {"replicas": spec.replicas, "percentage": spec.percentage}
    numbers |= {f'limits["{name}"]': amount for name, amount in limits.items()}
    for field, number in numbers.items():
        if number is not None and number < 0:
            raise MalformedObjectError(f"spec.{field}", "it is negative; use 0 or more.")
    if spec.percentage is not None and spec.scalable_ref is None:
        reason = "it refers to the replicas of a scalableRef; set that, or use replicas instead."
        raise MalformedObjectError("spec.percentage", reason)
    if spec.replicas is None and spec.percentage is None and not limits:
        raise MalformedObjectError("spec", "it has no size; set replicas, percentage or limits.")


def _require(value: str, field: str) -> None:
    if not value:
        raise MalformedObjectError(field, "this is missing; set it.")


def _identity(metadata: VersionedMetadata) -> dict[str, Any]:
    return {
        "namespace": namespace_of(metadata),
        "name": metadata.name,
        "uid": metadata.uid,
        "created": metadata.creation_timestamp or "",
        "generation": metadata.generation,
        "resource_version": metadata.resource_version,
        "is_terminating": bool(metadata.deletion_timestamp),
        "owner": to_owner(metadata),
    }


def _json(raw: Raw) -> bytes:
    return bytes(raw) if is_present(raw) else b"{}"
