"""Builders for DRA devices, slices and claims."""

from collections.abc import Mapping, Sequence

from springtide.base import quantity
from springtide.base.taints import Taint
from springtide.engine.scheduler.dra.requests import PreparedClaim, prepare_claim
from springtide.model.pod import Pod, PodClaim, PodSpec
from springtide.model.resource_claims import (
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
from springtide.model.resource_slices import (
    AttributeValue,
    CapacityRequestPolicy,
    CounterSet,
    DeviceCapacity,
    DeviceClass,
    DeviceProperties,
    DeviceSelectorError,
    NodeScope,
    ResourceSlice,
    SliceDevice,
)

DRIVER = "gpu.example.com"
CLASS = DeviceClass(name="gpu")


class AttributeSelectors:
    """A minimal selector language: `model=a100` compares a required attribute."""

    def __init__(self) -> None:
        self.call_count = 0

    def matches(self, expression: str, device: DeviceProperties) -> bool:
        self.call_count += 1
        name, _, expected = expression.partition("=")
        value = device.attributes.get(f"{DRIVER}/{name}")
        if value is None:
            raise DeviceSelectorError(f"no such key: {name}")
        return str(value) == expected


def dra_device(
    name: str,
    attributes: Mapping[str, AttributeValue] | None = None,
    *,
    capacity: Mapping[str, str] | None = None,
    policy: CapacityRequestPolicy | None = None,
    consumes: Mapping[str, str] | None = None,
    taints: Sequence[Taint] = (),
    scope: NodeScope | None = None,
    is_shared: bool = False,
    binds: bool = False,
    conditions: Sequence[str] = (),
) -> SliceDevice:
    """Return a device; `consumes` refers to the counter set named `set`."""
    sizes = sorted((capacity or {}).items())
    return SliceDevice(
        name=name,
        attributes=tuple(
            sorted((f"{DRIVER}/{key}", value) for key, value in (attributes or {}).items())
        ),
        capacity=tuple(
            DeviceCapacity(name=key, value=quantity.parse(size), policy=policy)
            for key, size in sizes
        ),
        consumes=(counters(consumes),) if consumes else (),
        taints=tuple(taints),
        scope=scope,
        allows_multiple=is_shared,
        binds_to_node=binds,
        binding_conditions=tuple(conditions),
    )


def counters(amounts: Mapping[str, str], name: str = "set") -> CounterSet:
    return CounterSet(
        name, tuple((key, quantity.parse(amount)) for key, amount in sorted(amounts.items()))
    )


def resource_slice(
    *devices: SliceDevice,
    node: str = "a",
    pool: str = "",
    name: str = "",
    generation: int = 1,
    count: int = 1,
    scope: NodeScope | None = None,
    shared: Mapping[str, str] | None = None,
    is_per_device: bool = False,
) -> ResourceSlice:
    """Return a slice of a pool that is named for its node."""
    node_scope = None if is_per_device else NodeScope(node_name=node)
    return ResourceSlice(
        name=name or f"{pool or node}-{generation}",
        driver=DRIVER,
        pool=pool or node,
        generation=generation,
        slice_count=count,
        scope=scope or node_scope,
        is_per_device=is_per_device,
        devices=devices,
        shared_counters=(counters(shared),) if shared else (),
    )


def request(
    name: str = "r",
    count: int = 1,
    *,
    selector: str = "",
    mode: str = "ExactCount",
    capacity: Mapping[str, str] | None = None,
    admin: bool = False,
    class_name: str = "gpu",
) -> ClaimDeviceRequest:
    return ClaimDeviceRequest(
        name=name,
        class_name=class_name,
        selectors=(selector,) if selector else (),
        mode=mode,
        count=count,
        admin_access=admin,
        capacity=tuple(
            (key, quantity.parse(amount)) for key, amount in sorted((capacity or {}).items())
        ),
    )


def first_of(*alternatives: ClaimDeviceRequest, name: str = "r") -> FirstAvailableRequest:
    """Return a firstAvailable request."""
    return FirstAvailableRequest(name, alternatives)


def content(
    *requests: ClaimDeviceRequest | FirstAvailableRequest,
    constraints: Sequence[DeviceConstraint] = (),
) -> ClaimContent:
    """Return a claim's spec."""
    claim_requests: list[ClaimRequest] = [
        entry if isinstance(entry, FirstAvailableRequest) else ExactRequest(entry)
        for entry in requests
    ]
    return ClaimContent(requests=tuple(claim_requests), constraints=tuple(constraints))


def prepared_claim(
    *requests: ClaimDeviceRequest | FirstAvailableRequest,
    constraints: Sequence[DeviceConstraint] = (),
) -> PreparedClaim:
    """Return a resolved claim of the class `gpu`."""
    spec = content(*requests, constraints=constraints)
    return prepare_claim("default/mine", spec, {CLASS.name: CLASS})


def same(attribute: str, *requests: str) -> DeviceConstraint:
    """Return the constraint that devices agree on an attribute."""
    return DeviceConstraint(attribute=f"{DRIVER}/{attribute}", requests=requests)


def distinct(attribute: str, *requests: str) -> DeviceConstraint:
    """Return the constraint that devices all differ in an attribute."""
    return DeviceConstraint(attribute=f"{DRIVER}/{attribute}", is_distinct=True, requests=requests)


def claim_allocation(*devices: str, pool: str = "a", admin: bool = False) -> ClaimAllocation:
    """Return an allocation of devices of a pool."""
    return ClaimAllocation(
        tuple(
            ClaimedDevice(request="r", driver=DRIVER, pool=pool, device=device, admin_access=admin)
            for device in devices
        )
    )


def share(device: str, pool: str = "a", **amounts: str) -> ClaimAllocation:
    """Return an allocation of a share of a device."""
    consumed = tuple((key, quantity.parse(amount)) for key, amount in sorted(amounts.items()))
    use = ClaimedDevice(request="r", driver=DRIVER, pool=pool, device=device, consumed=consumed)
    return ClaimAllocation((use,))


def claim(
    name: str = "mine",
    spec: ClaimContent | None = None,
    *,
    allocation: ClaimAllocation | None = None,
    users: Sequence[str] = (),
) -> ResourceClaim:
    """Return a claim, by default for one device."""
    return ResourceClaim(
        namespace="default",
        name=name,
        uid=name,
        content=spec or content(request()),
        allocation=allocation,
        reserved_for=tuple(users),
    )


def pod_with_claims(*claims: str, template: str = "", name: str = "pending") -> Pod:
    """Return a pod with these claims, and one that is made from a template."""
    pod_claims = [PodClaim(name=claim_name, claim=claim_name) for claim_name in claims]
    if template:
        pod_claims.append(PodClaim(name=template, template=template))
    spec = PodSpec(device_claims=tuple(pod_claims))
    return Pod(namespace="default", name=name, uid=name, spec=spec)


def objects(
    *items: ResourceClaim | ResourceSlice | DeviceClass | ClaimTemplate,
) -> DraObjects:
    """Return these device objects, and the class `gpu`."""
    classes = [CLASS, *(item for item in items if isinstance(item, DeviceClass))]
    return DraObjects(
        claims={item.key: item for item in items if isinstance(item, ResourceClaim)},
        templates={item.key: item for item in items if isinstance(item, ClaimTemplate)},
        classes={item.name: item for item in classes},
        slices={item.name: item for item in items if isinstance(item, ResourceSlice)},
    )
