"""Sums of devices and their prices."""

from collections import defaultdict
from collections.abc import Iterable
from functools import partial
from typing import Final

import msgspec

from springtide.apps.usage.report import Bill, CardState, Cost, DeviceUsage, StateCost
from springtide.model.pod import Pod
from springtide.model.prices import HOURS_PER_MONTH

WASTED: Final = (CardState.UNUSED, CardState.NOT_RUNNING, CardState.IDLE, CardState.UNAVAILABLE)
# The four states of the bill, which the cluster alone cannot tell apart any further.
_RUNNING: Final = (CardState.RUNNING, CardState.UNUSED, CardState.UNREQUESTED)
_IDLE: Final = (CardState.IDLE, CardState.UNKNOWN)
_UNAVAILABLE: Final = (CardState.UNAVAILABLE, CardState.STARTING)


class Amount(msgspec.Struct, gc=False):
    """Devices, and the hourly price of those that are not `unpriced`."""

    devices: float = 0.0
    unpriced: float = 0.0
    price: float = 0.0

    def count(self, devices: float, unit_price: float | None) -> None:
        self.devices += devices
        if unit_price is None:
            self.unpriced += devices
        else:
            self.price += devices * unit_price

    def add(self, other: Amount) -> None:
        self.devices += other.devices
        self.unpriced += other.unpriced
        self.price += other.price

    @property
    def known_price(self) -> float:
        return round(self.price, 6)

    @property
    def full_price(self) -> float | None:
        """Return the price, or None if a part of it is unknown."""
        return None if self.unpriced else self.known_price

    def cost(self) -> Cost:
        """Return the amount as it is reported."""
        return Cost(
            devices=round(self.devices, 3),
            unpriced_devices=round(self.unpriced, 3),
            monthly_price=round(self.price * HOURS_PER_MONTH, 2),
        )


def total(amounts: Iterable[Amount]) -> Amount:
    result = Amount()
    for amount in amounts:
        result.add(amount)
    return result


class Totals(msgspec.Struct, gc=False):
    """Devices by state. Each is in exactly one, unless its pods are in different states."""

    states: defaultdict[CardState, Amount] = msgspec.field(
        default_factory=partial(defaultdict, Amount)
    )
    memory_mib: int = 0
    memory_allocated_mib: int = 0

    def add(self, other: Totals) -> None:
        for state, amount in other.states.items():
            self.states[state].add(amount)
        self.memory_mib += other.memory_mib
        self.memory_allocated_mib += other.memory_allocated_mib

    def of(self, *states: CardState) -> Amount:
        return total(amount for state, amount in self.states.items() if state in states)

    @property
    def all(self) -> Amount:
        return total(self.states.values())

    @property
    def idle(self) -> Amount:
        return self.of(*_IDLE)

    def bill(self) -> Bill:
        costs = ((state, self.of(state).cost()) for state in CardState)
        return Bill(
            running=self.of(*_RUNNING).cost(),
            not_running=self.of(CardState.NOT_RUNNING).cost(),
            idle=self.idle.cost(),
            unavailable=self.of(*_UNAVAILABLE).cost(),
            wasted=self.of(*WASTED).cost(),
            total=self.all.cost(),
            states=tuple(
                StateCost(state=state, cost=cost, is_waste=state in WASTED)
                for state, cost in costs
                if cost.devices
            ),
        )

    def usage(self, name: str) -> DeviceUsage:
        everything, idle = self.all, self.idle
        devices, unavailable = round(everything.devices), round(self.of(*_UNAVAILABLE).devices)
        return DeviceUsage(
            name=name,
            devices=devices,
            usable=devices - unavailable,
            allocated=devices - unavailable - round(idle.devices),
            idle=round(idle.devices),
            unavailable=unavailable,
            memory_mib=self.memory_mib,
            memory_allocated_mib=self.memory_allocated_mib,
            price=everything.full_price,
            idle_price=idle.full_price,
        )


class Charge(Amount, gc=False):
    """What one pod holds on its node, or the sum for several. A claim may have no `pod`."""

    pod: Pod | None = None
    pods: int = 0
    memory_mib: int = 0
    models: frozenset[str] = frozenset()
    wasted: Amount = msgspec.field(default_factory=Amount)

    def merge(self, other: Charge) -> None:
        self.add(other)
        if other.wasted.devices:
            self.wasted.add(other.wasted)
        self.pod = self.pod or other.pod
        self.pods += other.pods
        self.memory_mib += other.memory_mib
        if not other.models <= self.models:
            self.models |= other.models
