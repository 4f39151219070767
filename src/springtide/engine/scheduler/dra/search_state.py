"""The partial allocation of a device search, with its constraints and shared counters.

A device is free unless it is in use or chosen for another request. A device that allows multiple
allocations is shared until its capacity runs out, but is never chosen twice for one request. Admin
access ignores other users.

Since Kubernetes 1.38, admin access also ignores capacity and counters, and keeps no device from the
pod's other claims. A request may name a capacity with or without its driver's domain, and versions
that differ only in their build metadata are equal.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from itertools import accumulate

import msgspec

from springtide.base.taints import first_untolerated
from springtide.engine.scheduler.dra import capacity
from springtide.engine.scheduler.dra.errors import ClaimAllocationError
from springtide.engine.scheduler.dra.pools import PoolDevice, PoolView, ResourcePool
from springtide.engine.scheduler.dra.requests import PreparedClaim, RequestAlternative
from springtide.model.claim_usage import DeviceId, DevicePoolUsage
from springtide.model.resource_claims import DeviceConstraint
from springtide.model.resource_slices import AttributeScalar, PoolName, VersionAttribute

TypedValues = frozenset[tuple[type, AttributeScalar]]


class PoolCounters:
    """The remainder of a pool's shared counters (partitionable devices), in nano units."""

    __slots__ = ("_is_overdrawn", "_remaining")

    def __init__(self, pool: ResourcePool, use: DevicePoolUsage) -> None:
        self._remaining = {name: dict(counters) for name, counters in pool.counters.items()}
        in_use = use.in_use
        for candidate in pool.candidates:
            if candidate.device.name in in_use:
                self.take(candidate)
        self._is_overdrawn = any(
            amount < 0 for counters in self._remaining.values() for amount in counters.values()
        )

    def covers(self, candidate: PoolDevice) -> bool:
        """Return whether the counters cover a device. An overdrawn pool covers none."""
        return not self._is_overdrawn and all(
            self._remaining[use.name].get(counter, 0) >= amount.nano
            for use in candidate.device.consumes
            for counter, amount in use.counters
        )

    def count_max(self, name: str, devices: Sequence[PoolDevice]) -> int:
        """Return an upper bound on how many of the devices a counter set covers together."""
        amounts: dict[str, list[int]] = defaultdict(list)
        for candidate in devices:
            for use in candidate.device.consumes:
                if use.name == name:
                    for counter, amount in use.counters:
                        amounts[counter].append(amount.nano)
        count = len(devices)
        for counter, needed in amounts.items():
            remaining = self._remaining.get(name, {}).get(counter, 0)
            left_out = sum(total > remaining for total in accumulate(sorted(needed)))
            count = min(count, len(devices) - left_out)
        return count

    def take(self, candidate: PoolDevice, *, sign: int = 1) -> None:
        """Consume a device's counters, or release them with `sign=-1`."""
        for use in candidate.device.consumes:
            remaining = self._remaining.setdefault(use.name, {})
            for counter, amount in use.counters:
                remaining[counter] = remaining.get(counter, 0) - sign * amount.nano


class ConstraintTracker:
    """Tracks a matchAttribute or distinctAttribute constraint during a search.

    A device that lacks the attribute never satisfies the constraint. Lists match if one value is in
    all of them, and are distinct if no value is in two. A single value counts as a list of one.
    """

    __slots__ = ("_constraint", "_ignores_builds", "_values")

    def __init__(self, constraint: DeviceConstraint, *, ignores_builds: bool = False) -> None:
        self._constraint = constraint
        self._ignores_builds = ignores_builds
        # After each device: the values that any device has if they must differ, else that all have.
        self._values: list[TypedValues] = []

    def add(self, request: str, candidate: PoolDevice) -> bool:
        """Try to add a device for a request (`name` or `name/alternative`)."""
        if not self._constraint.applies_to(request):
            return True
        value = candidate.properties.attributes.get(self._constraint.attribute)
        if value is None:
            return False
        items = value if isinstance(value, tuple) else (value,)
        if self._ignores_builds and isinstance(items[0], VersionAttribute):
            items = tuple(map(_without_build, items))
        values = frozenset([(type(item), item) for item in items])
        if self._values:
            common = values & self._values[-1]
            if self._constraint.is_distinct == bool(common):
                return False
            values = common or values | self._values[-1]
        self._values.append(values)
        return True

    def remove(self, request: str) -> None:
        """Remove the last device added."""
        if self._constraint.applies_to(request):
            self._values.pop()


def _without_build(version: AttributeScalar) -> AttributeScalar:
    assert isinstance(version, VersionAttribute)
    return VersionAttribute(version.text.partition("+")[0])


def add_to_constraints(
    trackers: Sequence[ConstraintTracker], request: str, candidate: PoolDevice
) -> bool:
    """Add a device to all constraints, or to none if it violates one."""
    for index, tracker in enumerate(trackers):
        if not tracker.add(request, candidate):
            for earlier in trackers[:index]:
                earlier.remove(request)
            return False
    return True


class ChosenDevice(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """A device chosen for a request. `consumed` is None unless it is shared."""

    alternative: RequestAlternative
    candidate: PoolDevice
    consumed: capacity.CapacityAmounts | None = None


class SearchState:
    """The devices chosen for each claim, on top of existing usage."""

    def __init__(
        self,
        claims: Sequence[PreparedClaim],
        views: Sequence[PoolView],
        usage: Callable[[PoolName], DevicePoolUsage],
    ) -> None:
        self._claims = claims
        self._pools = {view.pool.name: view.pool for view in views}
        self._use = {name: usage(name) for name in self._pools}
        self._in_use = {name: use.in_use for name, use in self._use.items()}
        self._counters: dict[PoolName, PoolCounters] = {}
        self._initial_counters: dict[PoolName, PoolCounters] = {}
        self._can_skip = bool(views) and views[0].can_skip
        self.has_1_38_rules = is_new = bool(views) and views[0].has_1_38_rules
        self._trackers = [
            [ConstraintTracker(item, ignores_builds=is_new) for item in claim.constraints]
            for claim in claims
        ]
        self._users: dict[DeviceId, list[int]] = {}
        self._onlookers: dict[DeviceId, list[int]] = {}
        self.by_claim: list[list[ChosenDevice]] = [[] for _ in claims]

    def is_free(self, claim: int, alternative: RequestAlternative, candidate: PoolDevice) -> bool:
        """Return whether the device is still available to this request."""
        users = self._users.get(candidate.id, ())
        if self._onlookers and claim in self._onlookers.get(candidate.id, ()):
            return candidate.device.allows_multiple and not alternative.request.admin_access
        if alternative.request.admin_access:
            return claim not in users
        if candidate.device.allows_multiple:
            return self.is_available(alternative, candidate) and not any(
                chosen.candidate is candidate and chosen.alternative is alternative
                for chosen in self.by_claim[claim]
            )
        return not users and self.is_available(alternative, candidate)

    def is_available(self, alternative: RequestAlternative, candidate: PoolDevice) -> bool:
        """Return whether the device is available, ignoring this search's choices."""
        if alternative.request.admin_access:
            return True
        if candidate.device.allows_multiple:
            return candidate.device.name not in self._use[candidate.pool].exclusive
        return candidate.device.name not in self._in_use[candidate.pool]

    def is_supported(self, candidate: PoolDevice) -> bool:
        """Return whether the node's kubelet can run a pod with this device."""
        return self._can_skip or not candidate.skips_operations

    def only_looks(self, alternative: RequestAlternative) -> bool:
        """Return whether a request takes nothing from its devices."""
        return alternative.request.admin_access and self.has_1_38_rules

    def consumption(
        self, alternative: RequestAlternative, candidate: PoolDevice
    ) -> capacity.CapacityAmounts | None:
        """Return what a request consumes of a device, or None if even the unused device cannot serve it."""
        requested, device = alternative.capacity, candidate.device
        if requested and self.has_1_38_rules:
            requested = capacity.as_published(requested, device, candidate.pool.driver)
            if len(requested) < len(alternative.capacity):
                return None  # The request names one capacity twice.
        if alternative.request.admin_access and self.has_1_38_rules:
            return {} if capacity.is_large_enough(device, requested) else None
        return capacity.consumption(device, requested)

    def has_room(self, alternative: RequestAlternative, candidate: PoolDevice) -> bool:
        """Return whether other shares and partitions leave enough of the device's card."""
        if self._amounts(alternative, candidate) is None:
            return False
        return self.only_looks(alternative) or self._counters_of(candidate).covers(candidate)

    def count_max(self, devices: Sequence[PoolDevice]) -> int:
        """Return an upper bound on how many of the devices fit, ignoring this search's choices."""
        count = 0
        by_set: dict[tuple[PoolName, str], list[PoolDevice]] = defaultdict(list)
        for candidate in devices:
            if candidate.device.consumes:
                by_set[candidate.pool, candidate.device.consumes[0].name].append(candidate)
            else:
                count += 1
        for (pool, name), partitions in by_set.items():
            if pool not in self._initial_counters:
                self._initial_counters[pool] = PoolCounters(self._pools[pool], self._use[pool])
            count += self._initial_counters[pool].count_max(name, partitions)
        return count

    def take(
        self,
        claim: int,
        alternative: RequestAlternative,
        candidate: PoolDevice,
        *,
        is_required: bool,
    ) -> bool:
        """Try to choose a device. If it `is_required`, a violated constraint raises an error."""
        if candidate.unknown or (candidate.skips_operations and not self._can_skip):
            return False
        only_looks = alternative.request.admin_access and self.has_1_38_rules
        amounts = self._amounts(alternative, candidate)
        if amounts is None or not (only_looks or self._counters_of(candidate).covers(candidate)):
            return False
        if first_untolerated(candidate.device.taints, alternative.request.tolerations) is not None:
            return False
        if not add_to_constraints(self._trackers[claim], alternative.name, candidate):
            if is_required:
                raise _constraint_error(self._claims[claim], alternative, candidate)
            return False
        if only_looks:
            self._onlookers.setdefault(candidate.id, []).append(claim)
        else:
            self._counters_of(candidate).take(candidate)
            self._users.setdefault(candidate.id, []).append(claim)
        is_shared = candidate.device.allows_multiple and not only_looks
        consumed = amounts if is_shared else None
        self.by_claim[claim].append(
            ChosenDevice(alternative=alternative, candidate=candidate, consumed=consumed)
        )
        return True

    def undo(self, claim: int) -> None:
        """Undo the last choice for a claim."""
        chosen = self.by_claim[claim].pop()
        if self.only_looks(chosen.alternative):
            self._onlookers[chosen.candidate.id].pop()
        else:
            self._users[chosen.candidate.id].pop()
            self._counters_of(chosen.candidate).take(chosen.candidate, sign=-1)
        for tracker in self._trackers[claim]:
            tracker.remove(chosen.alternative.name)

    def _amounts(
        self, alternative: RequestAlternative, candidate: PoolDevice
    ) -> capacity.CapacityAmounts | None:
        """Return what the request consumes, None if there is not enough."""
        amounts = self.consumption(alternative, candidate)
        if amounts is None or not candidate.device.allows_multiple or self.only_looks(alternative):
            return amounts
        consumed = self._use[candidate.pool].consumed_capacity(candidate.device.name)
        used = capacity.as_published(consumed, candidate.device, candidate.pool.driver)
        for chosen in (choice for claim in self.by_claim for choice in claim):
            if chosen.candidate is candidate and chosen.consumed is not None:
                for name, amount in chosen.consumed.items():
                    used[name] = used.get(name, 0) + amount
        return amounts if capacity.has_capacity(candidate.device, amounts, used) else None

    def _counters_of(self, candidate: PoolDevice) -> PoolCounters:
        counters = self._counters.get(candidate.pool)
        if counters is None:
            pool, use = self._pools[candidate.pool], self._use[candidate.pool]
            counters = self._counters[candidate.pool] = PoolCounters(pool, use)
        return counters


def _constraint_error(
    claim: PreparedClaim, alternative: RequestAlternative, candidate: PoolDevice
) -> ClaimAllocationError:
    where = f"claim {claim.label}, request {alternative.last_name}"
    reason = "because a claim constraint would not be satisfied"
    return ClaimAllocationError(f"{where}: cannot add device {candidate.text} {reason}")
