"""The `resource.k8s.io` fields in use.

One schema covers v1, v1beta2 and v1beta1.
"""

from typing import Any, TypeAlias

from springtide.base.selectors import NodeSelectorRequirement
from springtide.base.taints import Taint, Toleration
from springtide.wire.k8s.schema import ApiStruct, Metadata, Quantities

Amount: TypeAlias = str | int | float


class NodeTerm(ApiStruct, frozen=True):
    match_expressions: tuple[NodeSelectorRequirement, ...] = ()
    match_fields: tuple[NodeSelectorRequirement, ...] = ()


class NodeSelector(ApiStruct, frozen=True):
    node_selector_terms: tuple[NodeTerm, ...] = ()


class CelSelector(ApiStruct, frozen=True):
    expression: str = ""


class Selector(ApiStruct, frozen=True):
    cel: CelSelector | None = None


# ---- classes


class DeviceClassSpec(ApiStruct, frozen=True):
    selectors: tuple[Selector, ...] = ()
    extended_resource_name: str | None = None


class DeviceClass(ApiStruct, frozen=True, tag="DeviceClass", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: DeviceClassSpec = DeviceClassSpec()


# ---- slices


class Pool(ApiStruct, frozen=True):
    name: str = ""
    generation: int = 0
    resource_slice_count: int = 0


class Attribute(ApiStruct, frozen=True, rename={"number": "int", "flag": "bool"}):
    """An attribute value; one field is set, according to its type."""

    number: int | None = None
    flag: bool | None = None
    string: str | None = None
    version: str | None = None


class ValidRange(ApiStruct, frozen=True):
    min: Amount | None = None
    max: Amount | None = None
    step: Amount | None = None


class RequestPolicy(ApiStruct, frozen=True):
    default: Amount | None = None
    valid_values: tuple[Amount, ...] | None = None
    valid_range: ValidRange | None = None


class Capacity(ApiStruct, frozen=True):
    value: Amount = "0"
    request_policy: RequestPolicy | None = None


class Counter(ApiStruct, frozen=True):
    value: Amount = "0"


class CounterSet(ApiStruct, frozen=True):
    name: str = ""
    counters: dict[str, Counter] | None = None


class CounterUse(ApiStruct, frozen=True):
    """A device's consumption of a counter set."""

    counter_set: str = ""
    counters: dict[str, Counter] | None = None


class BasicDevice(ApiStruct, frozen=True):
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


class ResourceSliceSpec(ApiStruct, frozen=True):
    driver: str = ""
    pool: Pool = Pool()
    node_name: str | None = None
    node_selector: NodeSelector | None = None
    all_nodes: bool | None = None
    per_device_node_selection: bool | None = None
    devices: tuple[Device, ...] = ()
    shared_counters: tuple[CounterSet, ...] = ()


class ResourceSlice(ApiStruct, frozen=True, tag="ResourceSlice", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ResourceSliceSpec = ResourceSliceSpec()


# ---- claims


class CapacityRequests(ApiStruct, frozen=True):
    requests: Quantities | None = None


class DeviceRequest(ApiStruct, frozen=True):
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


class Constraint(ApiStruct, frozen=True):
    requests: tuple[str, ...] = ()
    match_attribute: str | None = None
    distinct_attribute: str | None = None


class DeviceClaim(ApiStruct, frozen=True):
    requests: tuple[ClaimRequest, ...] = ()
    constraints: tuple[Constraint, ...] = ()
    config: tuple[Any, ...] = ()


class ClaimSpec(ApiStruct, frozen=True):
    devices: DeviceClaim = DeviceClaim()


class Result(ApiStruct, frozen=True, rename={"share_id": "shareID", "admin_access": "adminAccess",
                           "consumed_capacity": "consumedCapacity"}):  # fmt: skip
    """One allocated device."""

    request: str = ""
    driver: str = ""
    pool: str = ""
    device: str = ""
    admin_access: bool | None = None
    consumed_capacity: Quantities | None = None
    share_id: str | None = None


class AllocatedDevices(ApiStruct, frozen=True):
    results: tuple[Result, ...] = ()


class Allocation(ApiStruct, frozen=True):
    devices: AllocatedDevices = AllocatedDevices()
    node_selector: NodeSelector | None = None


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


class ClaimTemplateSpec(ApiStruct, frozen=True):
    metadata: Metadata = Metadata()
    spec: ClaimSpec = ClaimSpec()


class ResourceClaimTemplate(ApiStruct, frozen=True, tag="ResourceClaimTemplate", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ClaimTemplateSpec = ClaimTemplateSpec()


# ---- taint rules


class TaintSelector(ApiStruct, frozen=True):
    driver: str | None = None
    pool: str | None = None
    device: str | None = None
    device_class_name: str | None = None
    selectors: tuple[Selector, ...] = ()


class TaintRuleSpec(ApiStruct, frozen=True):
    device_selector: TaintSelector | None = None
    taint: Taint | None = None


class DeviceTaintRule(ApiStruct, frozen=True, tag="DeviceTaintRule", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: TaintRuleSpec = TaintRuleSpec()


DeviceObject: TypeAlias = (
    DeviceClass | ResourceSlice | ResourceClaim | ResourceClaimTemplate | DeviceTaintRule
)
