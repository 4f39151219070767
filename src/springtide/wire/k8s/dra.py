"""Converts ResourceClaims and collects the DRA objects of an input.

As in the API server, a request without a mode or count defaults to one device.
"""

from collections.abc import Callable
from typing import Final, TypeVar, assert_never

from springtide.model.resource_claims import (
    ALL,
    EXACT_COUNT,
    ClaimAllocation,
    ClaimContent,
    ClaimDeviceRequest,
    ClaimedDevice,
    ClaimRequest,
    ClaimTemplate,
    DeviceConstraint,
    DraObjects,
    ExactRequest,
    FirstAvailableRequest,
    ResourceClaim,
)
from springtide.model.resource_slices import DeviceClass, ResourceSlice, TaintRule
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import dra_schema
from springtide.wire.k8s.decode_cache import parse_resources
from springtide.wire.k8s.pods import DEFAULT_NAMESPACE, to_owner
from springtide.wire.k8s.resource_slices import (
    to_device_class,
    to_selectors,
    to_slice,
    to_taint_rule,
    to_terms,
)

PODS: Final = "pods"
_MODES: Final = (EXACT_COUNT, ALL)

RecordT = TypeVar("RecordT")


class DraCollector:
    def __init__(self) -> None:
        self._claims: dict[str, ResourceClaim] = {}
        self._templates: dict[str, ClaimTemplate] = {}
        self._classes: dict[str, DeviceClass] = {}
        self._slices: dict[str, ResourceSlice] = {}
        self._taint_rules: dict[str, TaintRule] = {}

    def keep(self, read: dra_schema.DeviceObject) -> bool:
        """Add an object; return False for a duplicate, or raise MalformedObjectError."""
        metadata = read.metadata
        name = metadata.name
        if not name:
            raise MalformedObjectError("metadata.name", "the object has no name; set one.")
        namespaced = f"{metadata.namespace or DEFAULT_NAMESPACE}/{name}"
        match read:
            case dra_schema.ResourceClaim():
                return _add_if_absent(self._claims, namespaced, lambda: to_resource_claim(read))
            case dra_schema.ResourceClaimTemplate():
                return _add_if_absent(self._templates, namespaced, lambda: to_claim_template(read))
            case dra_schema.DeviceClass():
                return _add_if_absent(self._classes, name, lambda: to_device_class(read))
            case dra_schema.ResourceSlice():
                return _add_if_absent(self._slices, name, lambda: to_slice(read))
            case dra_schema.DeviceTaintRule():
                return _add_if_absent(self._taint_rules, name, lambda: to_taint_rule(read))
            case _:
                assert_never(read)

    def objects(self) -> DraObjects:
        return DraObjects(
            claims=self._claims,
            templates=self._templates,
            classes=self._classes,
            slices=self._slices,
            taint_rules=self._taint_rules,
        )


def _add_if_absent(records: dict[str, RecordT], key: str, make: Callable[[], RecordT]) -> bool:
    if key in records:
        return False
    records[key] = make()
    return True


def to_resource_claim(read: dra_schema.ResourceClaim) -> ResourceClaim:
    """Convert a ResourceClaim, or raise MalformedObjectError."""
    metadata, status = read.metadata, read.status
    return ResourceClaim(
        namespace=metadata.namespace or DEFAULT_NAMESPACE,
        name=metadata.name,
        uid=metadata.uid,
        content=_content(read.spec, path="spec"),
        allocation=_allocation(status.allocation),
        reserved_for=tuple(each.uid for each in status.reserved_for if each.resource == PODS),
        owner=to_owner(metadata),
        is_terminating=bool(metadata.deletion_timestamp),
    )


def to_claim_template(read: dra_schema.ResourceClaimTemplate) -> ClaimTemplate:
    """Convert a ResourceClaimTemplate, or raise MalformedObjectError."""
    metadata = read.metadata
    return ClaimTemplate(
        namespace=metadata.namespace or DEFAULT_NAMESPACE,
        name=metadata.name,
        content=_content(read.spec.spec, path="spec.spec"),
    )


def _content(read: dra_schema.ClaimSpec, *, path: str) -> ClaimContent:
    devices, path = read.devices, f"{path}.devices"
    return ClaimContent(
        requests=tuple(
            _claim_request(each, path=f"{path}.requests[{index}]")
            for index, each in enumerate(devices.requests)
        ),
        constraints=tuple(
            _constraint(each, path=f"{path}.constraints[{index}]")
            for index, each in enumerate(devices.constraints)
        ),
    )


def _claim_request(read: dra_schema.ClaimRequest, *, path: str) -> ClaimRequest:
    if read.first_available:
        alternatives = tuple(
            _request(each, each.name, path=f"{path}.firstAvailable[{index}]")
            for index, each in enumerate(read.first_available)
        )
        return FirstAvailableRequest(read.name, alternatives)
    if read.exactly is None and not read.device_class_name:
        reason = "the request is empty; set `exactly` or `firstAvailable`."
        raise MalformedObjectError(path, reason)
    exactly = read if read.exactly is None else read.exactly
    inner = path if read.exactly is None else f"{path}.exactly"
    return ExactRequest(_request(exactly, read.name, path=inner))


def _request(read: dra_schema.DeviceRequest, name: str, *, path: str) -> ClaimDeviceRequest:
    mode = read.allocation_mode or EXACT_COUNT
    if mode not in _MODES:
        reason = f'"{mode}" is not allowed; use {EXACT_COUNT} or {ALL}.'
        raise MalformedObjectError(f"{path}.allocationMode", reason)
    if read.count < 0:
        reason = f"{read.count} is not allowed; use a positive integer."
        raise MalformedObjectError(f"{path}.count", reason)
    requested = read.capacity.requests if read.capacity is not None else None
    return ClaimDeviceRequest(
        name=name,
        class_name=read.device_class_name,
        selectors=to_selectors(read.selectors, path=f"{path}.selectors"),
        mode=mode,
        count=read.count or 1,
        admin_access=bool(read.admin_access),
        tolerations=read.tolerations,
        capacity=parse_resources(requested or {}, f"{path}.capacity.requests"),
    )


def _constraint(read: dra_schema.Constraint, *, path: str) -> DeviceConstraint:
    attribute = read.match_attribute or read.distinct_attribute
    if not attribute or (read.match_attribute and read.distinct_attribute):
        reason = "set exactly one of `matchAttribute` and `distinctAttribute`."
        raise MalformedObjectError(path, reason)
    return DeviceConstraint(
        attribute=attribute, is_distinct=read.match_attribute is None, requests=read.requests
    )


def _allocation(read: dra_schema.Allocation | None) -> ClaimAllocation | None:
    if read is None:
        return None
    path = "status.allocation.devices.results"
    uses = tuple(
        _use(each, path=f"{path}[{index}]") for index, each in enumerate(read.devices.results)
    )
    return ClaimAllocation(uses, to_terms(read.node_selector))


def _use(read: dra_schema.Result, *, path: str) -> ClaimedDevice:
    consumed = read.consumed_capacity
    if consumed is None and read.share_id:
        consumed = {}
    return ClaimedDevice(
        request=read.request,
        driver=read.driver,
        pool=read.pool,
        device=read.device,
        admin_access=bool(read.admin_access),
        consumed=None
        if consumed is None
        else parse_resources(consumed, f"{path}.consumedCapacity"),
    )
