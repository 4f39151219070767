"""Converts ResourceClaims and collects the DRA objects of an input.

As in the API server, a request without a mode or count defaults to one device.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, assert_never

import msgspec
from msgspec.structs import replace

from springtide.base.taints import Toleration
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
from springtide.wire.k8s.helm_hooks import is_recreated
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE, to_owner
from springtide.wire.k8s.resource_slices import (
    to_device_class,
    to_selectors,
    to_slice,
    to_taint_rule,
    to_terms,
)
from springtide.wire.k8s.schema import Metadata

PODS: Final = "pods"
COMPUTE_DOMAIN: Final = ("resource.nvidia.com", "ComputeDomain")
_CHANNEL_CLASS: Final = "compute-domain-default-channel.nvidia.com"
_ADMIN_LABEL: Final = "resource.kubernetes.io/admin-access"
_MODES: Final = (EXACT_COUNT, ALL)


class _Fixed(msgspec.Struct, frozen=True, gc=False):
    """What the record of a claim or template omits, and an update cannot change either."""

    is_stored: bool
    config: tuple[Any, ...]
    metadata: Metadata = Metadata()
    is_recreated: bool = False


class DraCollector:
    """Adds to the `rejections` by label if a manifest changes the spec of a claim or template."""

    def __init__(self, rejections: dict[str, str]) -> None:
        self._rejections = rejections
        self._fixed: dict[str, _Fixed] = {}
        self._channels: dict[str, ClaimTemplate] = {}
        self._claims: dict[str, ResourceClaim] = {}
        self._templates: dict[str, ClaimTemplate] = {}
        self._classes: dict[str, DeviceClass] = {}
        self._slices: dict[str, ResourceSlice] = {}
        self._taint_rules: dict[str, TaintRule] = {}

    def add(self, obj: dra_schema.DeviceObject) -> bool:
        """Add an object; return False for a duplicate, or raise MalformedObjectError."""
        metadata = obj.metadata
        name = metadata.name
        if not name:
            raise MalformedObjectError("metadata.name", "the object has no name; set one.")
        match obj:
            case dra_schema.ResourceClaim():
                fixed = _Fixed(bool(metadata.uid), obj.spec.devices.config)
                return self._apply("ResourceClaim", self._claims, to_resource_claim(obj), fixed)
            case dra_schema.ResourceClaimTemplate():
                is_hook = not metadata.uid and is_recreated(metadata.annotations)
                spec, template = obj.spec, to_claim_template(obj)
                fixed = _Fixed(bool(metadata.uid), spec.spec.devices.config, spec.metadata, is_hook)
                return self._apply("ResourceClaimTemplate", self._templates, template, fixed)
            case dra_schema.DeviceClass():
                return _add_if_absent(self._classes, name, lambda: to_device_class(obj))
            case dra_schema.ResourceSlice():
                return _add_if_absent(self._slices, name, lambda: to_slice(obj))
            case dra_schema.DeviceTaintRule():
                return _add_if_absent(self._taint_rules, name, lambda: to_taint_rule(obj))
            case _:
                assert_never(obj)

    def add_compute_domain(self, metadata: Metadata, spec: object) -> bool:
        """Add the template that NVIDIA's controller creates. Return False if the spec names none."""
        match spec:
            case {"channel": {"resourceClaimTemplate": {"name": str(name)}}} if name:
                request = ClaimDeviceRequest(name="channel", class_name=_CHANNEL_CLASS)
                template = ClaimTemplate(
                    namespace=metadata.namespace or DEFAULT_NAMESPACE,
                    name=name,
                    content=ClaimContent(requests=(ExactRequest(request),)),
                )
                self._channels[template.key] = template
                return True
            case _:
                return False

    def refused_admin_access(
        self, namespaces: Mapping[str, Mapping[str, str]]
    ) -> Iterator[tuple[str, str]]:
        """Yield the label and rejection of each manifest whose namespace allows no admin access."""
        for label, fixed in self._fixed.items():
            if fixed.is_stored:
                continue
            kind, _, key = label.partition("/")
            record = self._claims[key] if kind == "ResourceClaim" else self._templates[key]
            exact = (item for item in record.content.requests if isinstance(item, ExactRequest))
            labels = namespaces.get(record.namespace)
            is_refused = labels is not None and labels.get(_ADMIN_LABEL) != "true"
            if is_refused and any(item.request.admin_access for item in exact):
                remedy = f"label the namespace {_ADMIN_LABEL}=true"
                yield label, f"adminAccess: {record.namespace} does not allow it; {remedy}"

    def objects(self) -> DraObjects:
        return DraObjects(
            claims=self._claims,
            templates=self._channels | self._templates,
            classes=self._classes,
            slices=self._slices,
            taint_rules=self._taint_rules,
        )

    def _apply[ClaimT: (ResourceClaim, ClaimTemplate)](
        self, kind: str, records: dict[str, ClaimT], record: ClaimT, fixed: _Fixed
    ) -> bool:
        """Keep the object that the cluster has once all are applied, in whichever order they are read."""
        label = f"{kind}/{record.key}"
        known = self._fixed.get(label)
        if known is None:
            records[record.key], self._fixed[label] = record, fixed
            return True
        if known.is_stored and fixed.is_stored:
            return False
        old, new = (records[record.key], known), (record, fixed)
        if fixed.is_stored:
            old, new = new, old
        records[record.key], self._fixed[label] = new if new[1].is_recreated else old
        if not new[1].is_recreated and _is_changed(*old, *new):
            self._rejections[label] = (
                f"spec: a {kind} of this name has another spec, which cannot change; "
                "use a new name, or delete it first"
            )
        return True


def _is_changed[ClaimT: (ResourceClaim, ClaimTemplate)](
    old: ClaimT, old_fixed: _Fixed, new: ClaimT, new_fixed: _Fixed
) -> bool:
    if _comparable(old.content) != _comparable(new.content) or old_fixed.config != new_fixed.config:
        return True
    before, after = old_fixed.metadata, new_fixed.metadata
    # A key that the manifest omits may have been set by someone else, and then stays.
    has_labels = after.labels.items() <= before.labels.items()
    return not (has_labels and after.annotations.items() <= before.annotations.items())


def _comparable(content: ClaimContent) -> object:
    """Return a spec without the differences that the API server's defaults and notation remove."""
    requests = []
    for entry in content.requests:
        options: tuple[ClaimDeviceRequest, ...]
        if isinstance(entry, ExactRequest):
            parent, options = "", (entry.request,)
        else:
            parent, options = entry.name, entry.alternatives
        for option in options:
            tolerations = [replace(t, operator=t.operator or "Equal") for t in option.tolerations]
            capacity = {name: amount.nano for name, amount in option.capacity}
            plain = replace(option, tolerations=tuple(tolerations), capacity=())
            requests.append((parent, plain, capacity))
    return requests, content.constraints


def _add_if_absent[RecordT](
    records: dict[str, RecordT], key: str, make: Callable[[], RecordT]
) -> bool:
    if key in records:
        return False
    records[key] = make()
    return True


def to_resource_claim(claim: dra_schema.ResourceClaim) -> ResourceClaim:
    """Convert a ResourceClaim, or raise MalformedObjectError."""
    metadata, status = claim.metadata, claim.status
    return ResourceClaim(
        namespace=metadata.namespace or DEFAULT_NAMESPACE,
        name=metadata.name,
        uid=metadata.uid,
        content=_content(claim.spec, claim.unknown_fields, path="spec"),
        allocation=_allocation(status.allocation, claim.unknown_fields),
        reserved_for=tuple(ref.uid for ref in status.reserved_for if ref.resource == PODS),
        has_other_consumers=any(ref.resource != PODS for ref in status.reserved_for),
        owner=to_owner(metadata),
        is_terminating=bool(metadata.deletion_timestamp),
        deleted=metadata.deletion_timestamp or "",
    )


def to_claim_template(template: dra_schema.ResourceClaimTemplate) -> ClaimTemplate:
    """Convert a ResourceClaimTemplate, or raise MalformedObjectError."""
    metadata = template.metadata
    return ClaimTemplate(
        namespace=metadata.namespace or DEFAULT_NAMESPACE,
        name=metadata.name,
        content=_content(template.spec.spec, template.unknown_fields, path="spec.spec"),
    )


def _content(
    spec: dra_schema.ClaimSpec, unknown_fields: tuple[str, ...], *, path: str
) -> ClaimContent:
    devices, path = spec.devices, f"{path}.devices"
    try:
        requests = tuple(
            _claim_request(request, path=f"{path}.requests[{index}]")
            for index, request in enumerate(devices.requests)
        )
        constraints = tuple(
            _constraint(constraint, path=f"{path}.constraints[{index}]")
            for index, constraint in enumerate(devices.constraints)
        )
    except MalformedObjectError:
        if not unknown_fields:
            raise
        # A request of an unknown type looks empty. The claim must be kept, for it may hold devices.
        return ClaimContent(unknown_fields=unknown_fields)
    return ClaimContent(requests=requests, constraints=constraints, unknown_fields=unknown_fields)


def _claim_request(request: dra_schema.ClaimRequest, *, path: str) -> ClaimRequest:
    if request.first_available:
        alternatives = tuple(
            _request(subrequest, subrequest.name, path=f"{path}.firstAvailable[{index}]")
            for index, subrequest in enumerate(request.first_available)
        )
        return FirstAvailableRequest(request.name, alternatives)
    if request.exactly is None and not request.device_class_name:
        reason = "the request is empty; set `exactly` or `firstAvailable`."
        raise MalformedObjectError(path, reason)
    exactly = request if request.exactly is None else request.exactly
    inner = path if request.exactly is None else f"{path}.exactly"
    return ExactRequest(_request(exactly, request.name, path=inner))


def _request(request: dra_schema.DeviceRequest, name: str, *, path: str) -> ClaimDeviceRequest:
    mode = request.allocation_mode or EXACT_COUNT
    if mode not in _MODES:
        reason = f'"{mode}" is not allowed; use {EXACT_COUNT} or {ALL}.'
        raise MalformedObjectError(f"{path}.allocationMode", reason)
    if request.count < 0:
        reason = f"{request.count} is not allowed; use a positive integer."
        raise MalformedObjectError(f"{path}.count", reason)
    requested = request.capacity.requests if request.capacity is not None else None
    return ClaimDeviceRequest(
        name=name,
        class_name=request.device_class_name,
        selectors=to_selectors(request.selectors, path=f"{path}.selectors"),
        mode=mode,
        count=request.count or 1,
        admin_access=bool(request.admin_access),
        tolerations=tuple(map(_toleration, request.tolerations)),
        capacity=parse_resources(requested or {}, f"{path}.capacity.requests"),
    )


def _toleration(item: dra_schema.Toleration) -> Toleration:
    return Toleration(key=item.key, operator=item.operator, value=item.value, effect=item.effect)


def _constraint(entry: dra_schema.Constraint, *, path: str) -> DeviceConstraint:
    attribute = entry.match_attribute or entry.distinct_attribute
    if not attribute or (entry.match_attribute and entry.distinct_attribute):
        reason = "set exactly one of `matchAttribute` and `distinctAttribute`."
        raise MalformedObjectError(path, reason)
    return DeviceConstraint(
        attribute=attribute, is_distinct=entry.match_attribute is None, requests=entry.requests
    )


def _allocation(
    allocation: dra_schema.Allocation | None, unknown_fields: Sequence[str]
) -> ClaimAllocation | None:
    if allocation is None:
        return None
    path = "status.allocation.devices.results"
    uses = tuple(
        _use(item, path=f"{path}[{index}]") for index, item in enumerate(allocation.devices.results)
    )
    if any(field.startswith(path) for field in unknown_fields):
        # What a share takes is not known then, so it takes the whole device.
        uses = tuple(replace(use, consumed=None) for use in uses)
    skipping = [item for item in allocation.devices.results if item.skip_node_operations]
    return ClaimAllocation(uses, to_terms(allocation.node_selector), bool(skipping))


def _use(result: dra_schema.Result, *, path: str) -> ClaimedDevice:
    consumed = result.consumed_capacity
    if consumed is None and result.share_id:
        consumed = {}
    return ClaimedDevice(
        request=result.request,
        driver=result.driver,
        pool=result.pool,
        device=result.device,
        admin_access=bool(result.admin_access),
        consumed=None
        if consumed is None
        else parse_resources(consumed, f"{path}.consumedCapacity"),
    )
