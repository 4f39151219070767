"""The physical accelerators behind a node's DRA devices, and how much of each is claimed.

A driver may publish one card as many devices: each possible partition, or one for passthrough. The
devices that consume one counter set are one card, as are those with one PCI address or parent.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.quantity import NANO, Quantity
from springtide.engine.scheduler.dra import capacity
from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.engine.scheduler.dra.pools import PoolDevice, ResourcePool, pools_of
from springtide.model.accelerators import DRIVER_RESOURCES, driver_family, is_accelerator_driver
from springtide.model.claim_usage import DeviceId
from springtide.model.resource_claims import (
    ClaimedDevice,
    DraObjects,
    HeldClaim,
    ResourceClaim,
)
from springtide.model.resource_slices import ResourceSlice, TaintRule

NODES_CACHED_MAX: Final = 8192
_MIB: Final = NANO << 20
_MEASURES: Final = ("memory", "multiprocessors", "cores", "shares")
"""What makes a card full. A partition may take its only JPEG engine and leave most of it free."""

Amounts = Mapping[str, int]
"""Nano units by capacity or counter, without the domain."""


class CardShare(msgspec.Struct, frozen=True, kw_only=True):
    """What one claim holds of a card, through `device`. `pod_uids` are the claim's consumers."""

    claim: str
    pod_uids: tuple[str, ...]
    device: str
    memory_mib: int
    cores: int
    fraction: float


class Card(msgspec.Struct, frozen=True, kw_only=True):
    """One physical accelerator. A size of 0 is unknown, as is an empty `product` or `uuid`.

    `slots` is how many claims it can serve at once, if that is fixed. `used` is the claimed
    fraction of its memory or compute, whichever is greater. A card that `is_partitioned` cannot be
    claimed whole, and its memory is that of its partitions. One that `is_shared` serves several
    claims even if they request no capacity.
    """

    name: str
    driver: str
    product: str
    memory_mib: int
    cores: int
    slots: int
    is_partitioned: bool
    is_tainted: bool
    is_shared: bool = False
    uuid: str = ""
    used: float = 0.0
    shares: tuple[CardShare, ...] = ()

    @property
    def family(self) -> str:
        """Return the device family, such as NVIDIA, or the driver's name if it has none."""
        return driver_family(self.driver) or self.driver

    @property
    def resource(self) -> str:
        """Return the resource of a device plugin for such cards, or the driver's name."""
        return DRIVER_RESOURCES.get(self.driver, self.driver)

    @property
    def type(self) -> str:
        """Return the product, or the driver's name if it is unknown."""
        return self.product or self.driver

    @property
    def memory_used_mib(self) -> int:
        return min(self.memory_mib, sum(share.memory_mib for share in self.shares))


class _Layout(msgspec.Struct, frozen=True, kw_only=True):
    """An idle card, its size, and what the exclusive use of each of its devices takes."""

    card: Card
    total: Amounts
    devices: Mapping[DeviceId, Amounts]


_Uses = Mapping[DeviceId, Sequence[tuple[ResourceClaim, ClaimedDevice]]]


def cards_by_node(
    objects: DraObjects, held: Iterable[HeldClaim] | None = None
) -> dict[str, tuple[Card, ...]]:
    """Return the cards of each node that has any, with their use by the allocated claims.

    With `held`, these claims count instead of those that the API shows.
    """
    claims: Iterable[ResourceClaim] = objects.claims.values()
    if held is not None:
        claims = (ResourceClaim(namespace="", name="", allocation=c.allocation) for c in held)
    uses = defaultdict(list)
    for claim in claims:
        for result in claim.allocation.devices if claim.allocation else ():
            if not result.admin_access:
                uses[result.driver, result.pool, result.device].append((claim, result))
    rules = tuple(objects.taint_rules.values())
    return {
        node: tuple(_with_usage(layout, uses) for layout in layouts)
        for node, slices in slices_by_node(objects.slices.values()).items()
        if (layouts := _layouts(slices, rules))
    }


def idle_cards(slices: tuple[ResourceSlice, ...]) -> list[Card]:
    """Return the cards in the slices of one node or template, without their use."""
    return [layout.card for layout in _layouts(slices, ())] if slices else []


def _with_usage(layout: _Layout, uses: _Uses) -> Card:
    taken = [
        (claim, result, whole if result.consumed is None else _amounts(result.consumed))
        for device, whole in layout.devices.items()
        for claim, result in uses.get(device, ())
    ]
    if not taken:
        return layout.card
    shares = tuple(
        CardShare(
            claim=claim.key,
            pod_uids=claim.reserved_for,
            device=result.device,
            memory_mib=amounts.get("memory", 0) // _MIB,
            cores=amounts.get("cores", 0) // NANO,
            fraction=1.0 if amounts is layout.total else _fraction(amounts, layout.total),
        )
        for claim, result, amounts in taken
    )
    used = shares[0].fraction
    if len(shares) > 1:
        used = _fraction(_sum(amounts for _, _, amounts in taken), layout.total)
    return replace(layout.card, used=used, shares=shares)


def _fraction(used: Amounts, total: Amounts) -> float:
    ratios = {name: min(1.0, used.get(name, 0) / size) for name, size in total.items() if size}
    measured = [ratios[name] for name in _MEASURES if name in ratios]
    return max(measured) if measured else sum(ratios.values()) / max(len(ratios), 1)


@lru_cache(maxsize=NODES_CACHED_MAX)
def _layouts(
    slices: tuple[ResourceSlice, ...], rules: tuple[TaintRule, ...]
) -> tuple[_Layout, ...]:
    pools = pools_of((part for part in slices if is_accelerator_driver(part.driver)), rules)
    return tuple(layout for pool in pools for layout in _pool_layouts(pool))


def _pool_layouts(pool: ResourcePool) -> Iterator[_Layout]:
    by_counter_set, by_identity = defaultdict(list), defaultdict(list)
    for device in pool.candidates:
        for use in device.device.consumes:
            by_counter_set[use.name].append(device)
        if not device.device.consumes:
            identity = device.attribute("parentUUID") or device.attribute("pciBusID")
            by_identity[identity or device.device.name].append(device)
    for name, devices in by_counter_set.items():
        yield _dynamic_layout(name, pool.counters.get(name, {}), devices)
    yield from map(_static_layout, by_identity.values())


def _dynamic_layout(name: str, counters: Amounts, devices: Sequence[PoolDevice]) -> _Layout:
    """Return a card whose devices overlap, and which may be partitioned in many ways."""
    takes = {
        device.id: (_capacity(device) if len(device.device.consumes) == 1 else {})
        | {
            counter: amount.nano
            for use in device.device.consumes
            if use.name == name
            for counter, amount in use.counters
        }
        for device in devices
    }
    total = {**_largest(takes.values()), **counters}
    whole = [device for device in devices if _fraction(takes[device.id], total) == 1]
    card = _card(whole[0].device.name if whole else name, devices, total, slots=0)
    return _Layout(card=card, total=total, devices=takes)


def _static_layout(devices: Sequence[PoolDevice]) -> _Layout:
    """Return a card with fixed partitions, or one whose devices each stand for all of it."""
    first = devices[0]
    if parent := first.attribute("parentUUID"):
        takes = {device.id: _capacity(device) or {"devices": 1} for device in devices}
        total = _sum(takes.values())
        card = replace(_card(parent, devices, total, slots=len(devices)), is_partitioned=True)
        return _Layout(card=card, total=total, devices=takes)
    total = _largest(map(_capacity, devices)) or {"devices": 1}
    slots = total.get("shares", 0) // NANO if first.device.allows_multiple else 1
    card = _card(first.device.name, devices, total, slots=slots)
    if (
        first.device.allows_multiple
        and (share := capacity.consumption(first.device, {})) is not None
    ):
        card = replace(card, is_shared=capacity.has_capacity(first.device, share, used=share))
    return _Layout(card=card, total=total, devices={device.id: total for device in devices})


def _card(name: str, devices: Sequence[PoolDevice], total: Amounts, *, slots: int) -> Card:
    return Card(
        name=name,
        driver=devices[0].pool.driver,
        uuid=devices[0].attribute("parentUUID") or devices[0].attribute("uuid"),
        product=devices[0].attribute("productName"),
        memory_mib=total.get("memory", 0) // _MIB,
        cores=total.get("cores", 0) // NANO,
        slots=slots,
        is_partitioned=False,
        is_tainted=all(
            any(taint.effect != "None" for taint in device.device.taints) for device in devices
        ),
    )


def _sum(sizes: Iterable[Amounts]) -> dict[str, int]:
    return dict(sum(map(Counter, sizes), Counter[str]()))


def _largest(sizes: Iterable[Amounts]) -> dict[str, int]:
    largest = Counter[str]()
    for size in sizes:
        largest |= Counter(size)
    return dict(largest)


def _capacity(device: PoolDevice) -> dict[str, int]:
    return _amounts((item.name, item.value) for item in device.device.capacity)


def _amounts(quantities: Iterable[tuple[str, Quantity]]) -> dict[str, int]:
    return {_unqualified(name): amount.nano for name, amount in quantities}


def _unqualified(name: str) -> str:
    return name.rpartition("/")[2]
