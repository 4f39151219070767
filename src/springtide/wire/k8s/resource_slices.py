"""Converts ResourceSlices, DeviceClasses and DeviceTaintRules.

An attribute without a domain gets the driver's. List attributes are ignored, as kube-scheduler does
by default. Invalid objects raise MalformedObjectError.
"""

from collections.abc import Iterable, Mapping
from operator import itemgetter

from springtide.base import quantity
from springtide.base.quantity import Quantity
from springtide.base.selectors import NodeSelectorTerm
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


def to_slice(read: dra_schema.ResourceSlice) -> ResourceSlice:
    spec = read.spec
    return ResourceSlice(
        name=read.metadata.name,
        driver=spec.driver,
        pool=spec.pool.name,
        generation=spec.pool.generation,
        slice_count=spec.pool.resource_slice_count,
        scope=_scope(spec),
        is_per_device=bool(spec.per_device_node_selection),
        devices=tuple(
            _device(each, spec.driver, path=f"spec.devices[{index}]")
            for index, each in enumerate(spec.devices)
        ),
        shared_counters=tuple(
            CounterSet(
                each.name, _counters(each.counters, f"spec.sharedCounters[{index}].counters")
            )
            for index, each in enumerate(spec.shared_counters)
        ),
    )


def to_device_class(read: dra_schema.DeviceClass) -> DeviceClass:
    return DeviceClass(
        name=read.metadata.name,
        selectors=to_selectors(read.spec.selectors, path="spec.selectors"),
        extended_resource=read.spec.extended_resource_name or "",
        created=read.metadata.creation_timestamp or "",
    )


def to_taint_rule(read: dra_schema.DeviceTaintRule) -> TaintRule:
    spec = read.spec
    if spec.taint is None:
        raise MalformedObjectError("spec.taint", "required field is missing; add it.")
    selected = spec.device_selector or dra_schema.TaintSelector()
    if selected.device_class_name or selected.selectors:
        reason = (
            "device classes and CEL selectors are not supported; select by driver, pool or device."
        )
        raise MalformedObjectError("spec.deviceSelector", reason)
    return TaintRule(
        name=read.metadata.name,
        taint=spec.taint,
        driver=selected.driver,
        pool=selected.pool,
        device=selected.device,
    )


def to_selectors(read: Iterable[dra_schema.Selector], *, path: str) -> tuple[str, ...]:
    """Return the CEL expression of each selector."""
    expressions = []
    for index, each in enumerate(read):
        if each.cel is None or not each.cel.expression:
            reason = "unsupported or empty selector; set `cel.expression`."
            raise MalformedObjectError(f"{path}[{index}]", reason)
        expressions.append(each.cel.expression)
    return tuple(expressions)


def to_terms(read: dra_schema.NodeSelector | None) -> tuple[NodeSelectorTerm, ...] | None:
    if read is None:
        return None
    return tuple(
        NodeSelectorTerm(expressions=term.match_expressions, fields=term.match_fields)
        for term in read.node_selector_terms
    )


def _scope(read: dra_schema.ResourceSliceSpec | dra_schema.BasicDevice) -> NodeScope | None:
    terms = to_terms(read.node_selector)
    if not read.node_name and not read.all_nodes and terms is None:
        return None
    return NodeScope(
        node_name=read.node_name or "", is_everywhere=bool(read.all_nodes), terms=terms
    )


def _device(read: dra_schema.Device, driver: str, *, path: str) -> SliceDevice:
    if not read.name:
        raise MalformedObjectError(f"{path}.name", "the device has no name; set one.")
    details = read if read.basic is None else read.basic
    path = path if read.basic is None else f"{path}.basic"
    attributes = (
        (_qualified_name(name, driver), _value(each, f'{path}.attributes["{name}"]'))
        for name, each in (details.attributes or {}).items()
    )
    return SliceDevice(
        name=read.name,
        attributes=tuple(
            sorted(
                ((name, each) for name, each in attributes if each is not None), key=itemgetter(0)
            )
        ),
        capacity=_capacities(details, path=f"{path}.capacity"),
        consumes=tuple(
            CounterSet(
                each.counter_set,
                _counters(each.counters, f"{path}.consumesCounters[{index}].counters"),
            )
            for index, each in enumerate(details.consumes_counters)
        ),
        scope=_scope(details),
        taints=details.taints,
        allows_multiple=bool(details.allow_multiple_allocations),
        binds_to_node=bool(details.binds_to_node),
        binding_conditions=details.binding_conditions,
    )


def _qualified_name(name: str, driver: str) -> str:
    return name if "/" in name else f"{driver}/{name}"


def _value(read: dra_schema.Attribute, path: str) -> AttributeValue | None:
    version = None if read.version is None else VersionAttribute(read.version)
    given = [each for each in (read.number, read.flag, read.string, version) if each is not None]
    if len(given) > 1:
        raise MalformedObjectError(path, "the attribute has values of several types; set only one.")
    return given[0] if given else None


def _capacities(read: dra_schema.BasicDevice, *, path: str) -> tuple[DeviceCapacity, ...]:
    found = [
        DeviceCapacity(
            name=name,
            value=to_amount(each.value, f'{path}["{name}"].value'),
            policy=_policy(each.request_policy, path=f'{path}["{name}"].requestPolicy'),
        )
        for name, each in (read.capacity or {}).items()
    ]
    return tuple(sorted(found, key=lambda each: each.name))


def _policy(read: dra_schema.RequestPolicy | None, *, path: str) -> CapacityRequestPolicy | None:
    if read is None:
        return None
    values = read.valid_values
    bounds = read.valid_range
    return CapacityRequestPolicy(
        default=_optional_amount(read.default, f"{path}.default"),
        values=None
        if values is None
        else tuple(to_amount(each, f"{path}.validValues") for each in values),
        range=None
        if bounds is None
        else RequestRange(
            low=_optional_amount(bounds.min, f"{path}.validRange.min"),
            high=_optional_amount(bounds.max, f"{path}.validRange.max"),
            step=_optional_amount(bounds.step, f"{path}.validRange.step"),
        ),
    )


def _counters(read: Mapping[str, dra_schema.Counter] | None, path: str) -> Quantities:
    return parse_resources({name: each.value for name, each in (read or {}).items()}, path)


def _optional_amount(read: dra_schema.Amount | None, path: str) -> Quantity | None:
    return None if read is None else to_amount(read, path)


def to_amount(read: dra_schema.Amount, path: str) -> Quantity:
    try:
        return quantity.from_json(read)
    except quantity.MalformedQuantityError as error:
        reason = f'"{error.text}" is not a quantity; use a value such as 500m or 16Gi.'
        raise MalformedObjectError(path, reason) from error
