"""The `resource.k8s.io` fields that Springtide knows.

One schema covers v1, v1beta2 and v1beta1. Each level that decides an allocation is `Closed`: it
lists the fields that are read, and as `UNREAD` those that cannot matter. `decode_typed` moves the
path of any other field to the object's `unknown_fields`.
"""

from typing import Any, TypeAlias

from msgspec import Raw

from springtide.base.taints import NO_SCHEDULE
from springtide.wire.k8s.schema import UNREAD, ApiStruct, Closed, Metadata, Quantities

Amount: TypeAlias = str | int | float


class Taint(Closed, frozen=True):
    key: str
    value: str = ""
    effect: str = NO_SCHEDULE
    time_added: Raw = UNREAD


class Toleration(Closed, frozen=True):
    key: str = ""
    operator: str = ""
    value: str = ""
    effect: str = ""
    toleration_seconds: Raw = UNREAD


class NodeRequirement(Closed, frozen=True):
    key: str
    operator: str
    values: tuple[str, ...] = ()


class NodeTerm(Closed, frozen=True):
    match_expressions: tuple[NodeRequirement, ...] = ()
    match_fields: tuple[NodeRequirement, ...] = ()


class NodeSelector(Closed, frozen=True):
    node_selector_terms: tuple[NodeTerm, ...] = ()


class CelSelector(Closed, frozen=True):
    expression: str = ""


class Selector(Closed, frozen=True):
    cel: CelSelector | None = None


# ---- classes


class DeviceClassSpec(Closed, frozen=True):
    selectors: tuple[Selector, ...] = ()
    extended_resource_name: str | None = None
    config: Raw = UNREAD


class DeviceClass(ApiStruct, frozen=True, tag="DeviceClass", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: DeviceClassSpec = DeviceClassSpec()
    unknown_fields: tuple[str, ...] = ()


# ---- slices


class Pool(Closed, frozen=True):
    name: str = ""
    generation: int = 0
    resource_slice_count: int = 0


class Attribute(Closed, frozen=True, rename={"number": "int", "flag": "bool"}):
    """An attribute value; one field is set, according to its type."""

    number: int | None = None
    flag: bool | None = None
    string: str | None = None
    version: str | None = None
    ints: tuple[int, ...] = ()
    bools: tuple[bool, ...] = ()
    strings: tuple[str, ...] = ()
    versions: tuple[str, ...] = ()


class ValidRange(Closed, frozen=True):
    min: Amount | None = None
    max: Amount | None = None
    step: Amount | None = None


class RequestPolicy(Closed, frozen=True):
    default: Amount | None = None
    valid_values: tuple[Amount, ...] | None = None
    valid_range: ValidRange | None = None


class Capacity(Closed, frozen=True):
    value: Amount = "0"
    request_policy: RequestPolicy | None = None


class Counter(Closed, frozen=True):
    value: Amount = "0"


class CounterSet(Closed, frozen=True):
    name: str = ""
    counters: dict[str, Counter] | None = None


class CounterUse(Closed, frozen=True):
    """A device's consumption of a counter set."""

    counter_set: str = ""
    counters: dict[str, Counter] | None = None


class BasicDevice(Closed, frozen=True):
    attributes: dict[str, Attribute] | None = None
    capacity: dict[str, Capacity] | None = None
    consumes_counters: tuple[CounterUse, ...] = ()
    node_name: str | None = None
    node_selector: NodeSelector | None = None
    all_nodes: bool | None = None
    taints: tuple[Taint, ...] = ()
    allow_multiple_allocations: bool | None = None
    binds_to_node: bool | None = None
    binding_conditions: tuple[str, ...] = ()
    binding_failure_conditions: tuple[str, ...] = ()


class Device(BasicDevice, frozen=True):
    """A device; v1beta1 nests all fields except the name under `basic`."""

    name: str = ""
    basic: BasicDevice | None = None


class ResourceSliceSpec(Closed, frozen=True):
    driver: str = ""
    pool: Pool = Pool()
    node_name: str | None = None
    node_selector: NodeSelector | None = None
    all_nodes: bool | None = None
    per_device_node_selection: bool | None = None
    devices: tuple[Device, ...] = ()
    shared_counters: tuple[CounterSet, ...] = ()
    skip_node_operations: tuple[str, ...] = ()
    partition_type_attribute: Raw = UNREAD


class ResourceSlice(ApiStruct, frozen=True, tag="ResourceSlice", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ResourceSliceSpec = ResourceSliceSpec()
    unknown_fields: tuple[str, ...] = ()


# ---- claims


class CapacityRequests(Closed, frozen=True):
    requests: Quantities | None = None


class DeviceRequest(Closed, frozen=True):
    name: str = ""
    device_class_name: str = ""
    selectors: tuple[Selector, ...] = ()
    allocation_mode: str = ""
    count: int = 0
    admin_access: bool | None = None
    tolerations: tuple[Toleration, ...] = ()
    capacity: CapacityRequests | None = None


class ClaimRequest(DeviceRequest, frozen=True):
    """A claim request; v1beta1 has the fields of `exactly` inline."""

    exactly: DeviceRequest | None = None
    first_available: tuple[DeviceRequest, ...] = ()


class Constraint(Closed, frozen=True):
    requests: tuple[str, ...] = ()
    match_attribute: str | None = None
    distinct_attribute: str | None = None


class DeviceClaim(Closed, frozen=True):
    requests: tuple[ClaimRequest, ...] = ()
    constraints: tuple[Constraint, ...] = ()
    config: tuple[Any, ...] = ()


class ClaimSpec(Closed, frozen=True):
    devices: DeviceClaim = DeviceClaim()


class Result(Closed, frozen=True, rename={"share_id": "shareID", "admin_access": "adminAccess",
                           "consumed_capacity": "consumedCapacity"}):  # fmt: skip
    """One allocated device."""

    request: str = ""
    driver: str = ""
    pool: str = ""
    device: str = ""
    admin_access: bool | None = None
    consumed_capacity: Quantities | None = None
    share_id: str | None = None
    tolerations: Raw = UNREAD
    binding_conditions: Raw = UNREAD
    binding_failure_conditions: Raw = UNREAD
    skip_node_operations: tuple[str, ...] = ()


class AllocatedDevices(Closed, frozen=True):
    results: tuple[Result, ...] = ()
    config: Raw = UNREAD


class Allocation(Closed, frozen=True):
    devices: AllocatedDevices = AllocatedDevices()
    node_selector: NodeSelector | None = None
    allocation_timestamp: Raw = UNREAD


class Consumer(ApiStruct, frozen=True):
    """An entry of `reservedFor`."""

    resource: str = ""
    name: str = ""
    uid: str = ""


class ClaimStatus(ApiStruct, frozen=True):
    allocation: Allocation | None = None
    reserved_for: tuple[Consumer, ...] = ()


class ResourceClaim(ApiStruct, frozen=True, tag="ResourceClaim", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ClaimSpec = ClaimSpec()
    status: ClaimStatus = ClaimStatus()
    unknown_fields: tuple[str, ...] = ()


class ClaimTemplateSpec(Closed, frozen=True):
    metadata: Metadata = Metadata()
    spec: ClaimSpec = ClaimSpec()


class ResourceClaimTemplate(ApiStruct, frozen=True, tag="ResourceClaimTemplate", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ClaimTemplateSpec = ClaimTemplateSpec()
    unknown_fields: tuple[str, ...] = ()


# ---- taint rules


class TaintSelector(Closed, frozen=True):
    driver: str | None = None
    pool: str | None = None
    device: str | None = None
    all: Raw = UNREAD
    """It may only be true, and only without the others."""


class TaintRuleSpec(Closed, frozen=True):
    device_selector: TaintSelector | None = None
    taint: Taint | None = None


class DeviceTaintRule(ApiStruct, frozen=True, tag="DeviceTaintRule", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: TaintRuleSpec = TaintRuleSpec()
    unknown_fields: tuple[str, ...] = ()


DeviceObject: TypeAlias = (
    DeviceClass | ResourceSlice | ResourceClaim | ResourceClaimTemplate | DeviceTaintRule
)
