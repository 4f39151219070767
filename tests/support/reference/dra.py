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
    search = ExhaustiveSearch(claims, devices, used, shared)
    return next(search.solutions(slots, []), None)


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
        (claim, claim_request), rest = slots[0], slots[1:]
        alternatives = (
            [(claim_request.request.name, claim_request.request)]
            if isinstance(claim_request, ExactRequest)
            else [
                (f"{claim_request.name}/{option.name}", option)
                for option in claim_request.alternatives
            ]
        )
        for name, request in alternatives:
            for extended in self.allocate_request(claim, name, request, chosen):
                yield from self.solutions(rest, extended)

    def allocate_request(
        self, claim: int, name: str, request: ClaimDeviceRequest, chosen: list[Choice]
    ) -> Iterator[list[Choice]]:
        """Yield the allocations of one request or alternative."""
        if request.mode != ALL:
            yield from self.picks(claim, name, request, chosen, request.count)
            return
        matching = [device for device in self.devices if selects(request, device)]
        for device in matching:
            if not self.is_free(claim, request, device, chosen) or not self.fits_counters(
                device, chosen
            ):
                return
            chosen = [*chosen, (claim, name, request, device)]
            if not self.meets_constraints(claim, chosen):
                raise UnsatisfiableError
        if matching:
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
            extended = [*chosen, (claim, name, request, device)]
            if self.fits_counters(device, chosen) and self.meets_constraints(claim, extended):
                yield from self.picks(claim, name, request, extended, count - 1)

    def is_free(
        self, claim: int, request: ClaimDeviceRequest, device: SliceDevice, chosen: Sequence[Choice]
    ) -> bool:
        """Return whether the device is available, allowing for admin access."""
        users = [index for index, _, _, other in chosen if other is device]
        if request.admin_access:
            return claim not in users
        return not users and device.name not in self.used

    def fits_counters(self, device: SliceDevice, chosen: Sequence[Choice]) -> bool:
        """Return whether the counters allow one more device."""
        remaining = dict(self.shared)
        for other in self.devices:
            if other.name in self.used:
                consume(remaining, other)
        if any(amount < 0 for amount in remaining.values()):
            return False
        for _, _, _, other in chosen:
            consume(remaining, other)
        consume(remaining, device)
        return not device.consumes or all(amount >= 0 for amount in remaining.values())

    def meets_constraints(self, claim: int, chosen: Sequence[Choice]) -> bool:
        """Return whether the constraints of a claim hold."""
        of_claim = [choice for choice in chosen if choice[0] == claim]
        return all(holds(constraint, of_claim) for constraint in self.claims[claim].constraints)


def selects(request: ClaimDeviceRequest, device: SliceDevice) -> bool:
    """Return whether the device matches the request's attribute selectors."""
    values = {name.partition("/")[2]: str(value) for name, value in device.attributes}
    return all(
        values[selector.partition("=")[0]] == selector.partition("=")[2]
        for selector in request.selectors
    )


def consume(remaining: dict[str, int], device: SliceDevice) -> None:
    """Take what the device consumes off the counters."""
    for use in device.consumes:
        for name, amount in use.counters:
            remaining[name] -= amount.value()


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
