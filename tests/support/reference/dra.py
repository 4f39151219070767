"""An exhaustive reference for DRA allocation that rechecks all constraints at each step."""

from collections.abc import Iterator, Mapping, Sequence

from springtide.model.resource_claims import (
    ALL,
    ClaimContent,
    ClaimDeviceRequest,
    DeviceConstraint,
    ExactRequest,
    FirstAvailableRequest,
)
from springtide.model.resource_slices import SliceDevice

Choice = tuple[int, str, ClaimDeviceRequest, SliceDevice]
"""A claim's index, the full name of a request, the request and a device."""
Slot = tuple[int, ExactRequest | FirstAvailableRequest]


class UnsatisfiableError(Exception):
    """A request for all devices violates a constraint."""


def first_solution(
    claims: Sequence[ClaimContent],
    devices: Sequence[SliceDevice],
    used: frozenset[str],
    shared: Mapping[str, int],
) -> list[Choice] | None:
    """Return the first choice of devices for all claims, None if there is none."""
    slots = [(index, request) for index, claim in enumerate(claims) for request in claim.requests]
    world = ExhaustiveSearch(claims, devices, used, shared)
    return next(world.solutions(slots, []), None)


class ExhaustiveSearch:
    """The devices of one pool whose counter set has `shared`, and those of them in use."""

    def __init__(
        self,
        claims: Sequence[ClaimContent],
        devices: Sequence[SliceDevice],
        used: frozenset[str],
        shared: Mapping[str, int],
    ) -> None:
        self.claims = claims
        self.devices = devices
        self.used = used
        self.shared = shared

    def solutions(self, slots: Sequence[Slot], chosen: list[Choice]) -> Iterator[list[Choice]]:
        """Yield the allocations that complete `chosen`."""
        if not slots:
            yield chosen
            return
        (claim, asked), rest = slots[0], slots[1:]
        forms = (
            [(asked.request.name, asked.request)]
            if isinstance(asked, ExactRequest)
            else [(f"{asked.name}/{each.name}", each) for each in asked.alternatives]
        )
        for name, request in forms:
            for more in self.form(claim, name, request, chosen):
                yield from self.solutions(rest, more)

    def form(
        self, claim: int, name: str, request: ClaimDeviceRequest, chosen: list[Choice]
    ) -> Iterator[list[Choice]]:
        """Yield the allocations of one request or alternative."""
        if request.mode != ALL:
            yield from self.picks(claim, name, request, chosen, request.count)
            return
        everything = [device for device in self.devices if selects(request, device)]
        for device in everything:
            if not self.is_free(claim, request, device, chosen) or not self.counts(device, chosen):
                return
            chosen = [*chosen, (claim, name, request, device)]
            if not self.meets(claim, chosen):
                raise UnsatisfiableError
        if everything:
            yield chosen

    def picks(
        self, claim: int, name: str, request: ClaimDeviceRequest, chosen: list[Choice], count: int
    ) -> Iterator[list[Choice]]:
        """Yield the ways to pick `count` more devices."""
        if not count:
            yield chosen
            return
        for device in self.devices:
            if not selects(request, device) or not self.is_free(claim, request, device, chosen):
                continue
            more = [*chosen, (claim, name, request, device)]
            if self.counts(device, chosen) and self.meets(claim, more):
                yield from self.picks(claim, name, request, more, count - 1)

    def is_free(
        self, claim: int, request: ClaimDeviceRequest, device: SliceDevice, chosen: Sequence[Choice]
    ) -> bool:
        """Return whether the device is available, allowing for admin access."""
        users = [index for index, _, _, other in chosen if other is device]
        if request.admin_access:
            return claim not in users
        return not users and device.name not in self.used

    def counts(self, device: SliceDevice, chosen: Sequence[Choice]) -> bool:
        """Return whether the counters allow one more device."""
        left = dict(self.shared)
        for each in self.devices:
            if each.name in self.used:
                take(left, each)
        if any(amount < 0 for amount in left.values()):
            return False
        for _, _, _, each in chosen:
            take(left, each)
        take(left, device)
        return not device.consumes or all(amount >= 0 for amount in left.values())

    def meets(self, claim: int, chosen: Sequence[Choice]) -> bool:
        """Return whether the constraints of a claim hold."""
        own = [choice for choice in chosen if choice[0] == claim]
        return all(holds(each, own) for each in self.claims[claim].constraints)


def selects(request: ClaimDeviceRequest, device: SliceDevice) -> bool:
    """Return whether the device matches the request's attribute selectors."""
    values = {name.partition("/")[2]: str(value) for name, value in device.attributes}
    return all(
        values[each.partition("=")[0]] == each.partition("=")[2] for each in request.selectors
    )


def take(left: dict[str, int], device: SliceDevice) -> None:
    """Take what the device consumes off the counters."""
    for use in device.consumes:
        for name, amount in use.counters:
            left[name] -= amount.value()


def holds(constraint: DeviceConstraint, chosen: Sequence[Choice]) -> bool:
    """Return whether the constraint holds among devices of the requests that it names."""
    names = constraint.requests
    values = [
        dict(device.attributes).get(constraint.attribute)
        for _, name, _, device in chosen
        if not names or name in names or name.partition("/")[0] in names
    ]
    if None in values:
        return False
    return len(set(values)) == (len(values) if constraint.is_distinct else min(len(values), 1))
