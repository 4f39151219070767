"""Converts ResourceSlices, DeviceClasses and DeviceTaintRules.

An attribute without a domain gets the driver's. Invalid objects raise MalformedObjectError.
"""

from collections.abc import Iterable, Mapping, Sequence
from operator import itemgetter
from typing import Final

from msgspec.structs import replace

from springtide.base import quantity
from springtide.base.quantity import Quantity
from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm
from springtide.base.taints import Taint
from springtide.model.resource_slices import (
    AttributeValue,
    CapacityRequestPolicy,
    CounterSet,
    DeviceCapacity,
    DeviceClass,
    NodeScope,
    Quantities,
    RequestRange,
    ResourceSlice,
    SliceDevice,
    TaintRule,
    VersionAttribute,
)
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import dra_schema
from springtide.wire.k8s.decode_cache import parse_resources

_EVERYWHERE: Final = NodeScope(is_everywhere=True)


def to_slice(obj: dra_schema.ResourceSlice) -> ResourceSlice:
    spec = obj.spec
    part = ResourceSlice(
        name=obj.metadata.name,
        driver=spec.driver,
        pool=spec.pool.name,
        generation=spec.pool.generation,
        slice_count=spec.pool.resource_slice_count,
        scope=_scope(spec),
        is_per_device=bool(spec.per_device_node_selection),
        devices=tuple(
            _device(device, spec.driver, path=f"spec.devices[{index}]")
            for index, device in enumerate(spec.devices)
        ),
        shared_counters=tuple(
            CounterSet(
                entry.name, _counters(entry.counters, f"spec.sharedCounters[{index}].counters")
            )
            for index, entry in enumerate(spec.shared_counters)
        ),
        skipped_operations=spec.skip_node_operations,
    )
    return _with_unknown_fields(part, obj.unknown_fields) if obj.unknown_fields else part


def _with_unknown_fields(part: ResourceSlice, paths: Sequence[str]) -> ResourceSlice:
    """Give each path to its device, or else to the slice."""
    own = tuple(path for path in paths if not path.startswith("spec.devices["))
    devices = []
    for index, device in enumerate(part.devices):
        fields = tuple(path for path in paths if path.startswith(f"spec.devices[{index}]."))
        scope = _widened(device.scope, fields) if part.is_per_device else device.scope
        devices.append(replace(device, scope=scope, unknown_fields=fields))
    scope = part.scope if part.is_per_device else _widened(part.scope, own)
    return replace(part, scope=scope, devices=tuple(devices), unknown_fields=own)


def _widened(scope: NodeScope | None, unknown_fields: Sequence[str]) -> NodeScope | None:
    """Return any node that may have a device. An unknown field may be a new way to select nodes."""
    if unknown_fields and (scope is None or ".nodeSelector." in "".join(unknown_fields)):
        return _EVERYWHERE
    return scope


def to_device_class(obj: dra_schema.DeviceClass) -> DeviceClass:
    selectors = obj.spec.selectors
    if obj.unknown_fields:
        # Nothing is left of a selector of an unknown type.
        selectors = tuple(item for item in selectors if item.cel and item.cel.expression)
    return DeviceClass(
        name=obj.metadata.name,
        selectors=to_selectors(selectors, path="spec.selectors"),
        extended_resource=obj.spec.extended_resource_name or "",
        created=obj.metadata.creation_timestamp or "",
        unknown_fields=obj.unknown_fields,
    )


def to_taint_rule(obj: dra_schema.DeviceTaintRule) -> TaintRule:
    spec = obj.spec
    if spec.taint is None and not obj.unknown_fields:
        raise MalformedObjectError("spec.taint", "required field is missing; add it.")
    selected = spec.device_selector or dra_schema.TaintSelector()
    return TaintRule(
        name=obj.metadata.name,
        taint=_taint(spec.taint or dra_schema.Taint(key="")),
        driver=selected.driver,
        pool=selected.pool,
        device=selected.device,
        # An unknown field may be another way to select devices.
        selects_nothing=spec.device_selector is None and not obj.unknown_fields,
        unknown_fields=obj.unknown_fields,
    )


def _taint(taint: dra_schema.Taint) -> Taint:
    return Taint(key=taint.key, value=taint.value, effect=taint.effect)


def to_selectors(selectors: Iterable[dra_schema.Selector], *, path: str) -> tuple[str, ...]:
    """Return the CEL expression of each selector."""
    expressions = []
    for index, selector in enumerate(selectors):
        if selector.cel is None or not selector.cel.expression:
            reason = "unsupported or empty selector; set `cel.expression`."
            raise MalformedObjectError(f"{path}[{index}]", reason)
        expressions.append(selector.cel.expression)
    return tuple(expressions)


def to_terms(selector: dra_schema.NodeSelector | None) -> tuple[NodeSelectorTerm, ...] | None:
    if selector is None:
        return None
    return tuple(
        NodeSelectorTerm(
            expressions=tuple(map(_requirement, term.match_expressions)),
            fields=tuple(map(_requirement, term.match_fields)),
        )
        for term in selector.node_selector_terms
    )


def _requirement(item: dra_schema.NodeRequirement) -> NodeSelectorRequirement:
    return NodeSelectorRequirement(key=item.key, operator=item.operator, values=item.values)


def _scope(obj: dra_schema.ResourceSliceSpec | dra_schema.BasicDevice) -> NodeScope | None:
    terms = to_terms(obj.node_selector)
    if not obj.node_name and not obj.all_nodes and terms is None:
        return None
    return NodeScope(node_name=obj.node_name or "", is_everywhere=bool(obj.all_nodes), terms=terms)


def _device(device: dra_schema.Device, driver: str, *, path: str) -> SliceDevice:
    if not device.name:
        raise MalformedObjectError(f"{path}.name", "the device has no name; set one.")
    details = device if device.basic is None else device.basic
    path = path if device.basic is None else f"{path}.basic"
    attributes = (
        (_qualified_name(name, driver), _value(attribute, f'{path}.attributes["{name}"]'))
        for name, attribute in (details.attributes or {}).items()
    )
    return SliceDevice(
        name=device.name,
        attributes=tuple(
            sorted(
                ((name, value) for name, value in attributes if value is not None),
                key=itemgetter(0),
            )
        ),
        capacity=_capacities(details, path=f"{path}.capacity"),
        consumes=tuple(
            CounterSet(
                entry.counter_set,
                _counters(entry.counters, f"{path}.consumesCounters[{index}].counters"),
            )
            for index, entry in enumerate(details.consumes_counters)
        ),
        scope=_scope(details),
        taints=tuple(map(_taint, details.taints)),
        allows_multiple=bool(details.allow_multiple_allocations),
        binds_to_node=bool(details.binds_to_node),
        binding_conditions=details.binding_conditions,
        binding_failure_conditions=details.binding_failure_conditions,
    )


def _qualified_name(name: str, driver: str) -> str:
    return name if "/" in name else f"{driver}/{name}"


def _value(entry: dra_schema.Attribute, path: str) -> AttributeValue | None:
    version = None if entry.version is None else VersionAttribute(entry.version)
    scalars = entry.number, entry.flag, entry.string, version
    values: list[AttributeValue] = [value for value in scalars if value is not None]
    versions = tuple(map(VersionAttribute, entry.versions))
    values += [items for items in (entry.ints, entry.bools, entry.strings, versions) if items]
    if len(values) > 1:
        raise MalformedObjectError(path, "the attribute has values of several types; set only one.")
    return values[0] if values else None


def _capacities(device: dra_schema.BasicDevice, *, path: str) -> tuple[DeviceCapacity, ...]:
    capacities = [
        DeviceCapacity(
            name=name,
            value=to_amount(capacity.value, f'{path}["{name}"].value'),
            policy=_policy(capacity.request_policy, path=f'{path}["{name}"].requestPolicy'),
        )
        for name, capacity in (device.capacity or {}).items()
    ]
    return tuple(sorted(capacities, key=lambda capacity: capacity.name))


def _policy(policy: dra_schema.RequestPolicy | None, *, path: str) -> CapacityRequestPolicy | None:
    if policy is None:
        return None
    values = policy.valid_values
    bounds = policy.valid_range
    return CapacityRequestPolicy(
        default=_optional_amount(policy.default, f"{path}.default"),
        values=None
        if values is None
        else tuple(to_amount(value, f"{path}.validValues") for value in values),
        range=None
        if bounds is None
        else RequestRange(
            low=_optional_amount(bounds.min, f"{path}.validRange.min"),
            high=_optional_amount(bounds.max, f"{path}.validRange.max"),
            step=_optional_amount(bounds.step, f"{path}.validRange.step"),
        ),
    )


def _counters(counters: Mapping[str, dra_schema.Counter] | None, path: str) -> Quantities:
    return parse_resources({name: entry.value for name, entry in (counters or {}).items()}, path)


def _optional_amount(amount: dra_schema.Amount | None, path: str) -> Quantity | None:
    return None if amount is None else to_amount(amount, path)


def to_amount(amount: dra_schema.Amount, path: str) -> Quantity:
    try:
        return quantity.from_json(amount)
    except quantity.MalformedQuantityError as error:
        reason = f'"{error.text}" is not a quantity; use a value such as 500m or 16Gi.'
        raise MalformedObjectError(path, reason) from error
