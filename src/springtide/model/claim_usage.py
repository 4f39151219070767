"""Usage of DRA devices: exclusive allocations and consumed capacity.

An allocation with admin access does not count as usage.
"""

from collections import Counter
from collections.abc import Iterable, Mapping

import msgspec

from springtide.model.resource_claims import ClaimAllocation, ClaimedDevice, HeldClaim
from springtide.model.resource_slices import PoolName

DeviceId = tuple[str, str, str]
"""Driver, pool and device."""
Consumed = tuple[tuple[str, int], ...]


class DevicePoolUsage(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """Devices in `exclusive` use, and `consumed` nano units by device and capacity."""

    exclusive: frozenset[str] = frozenset()
    consumed: tuple[tuple[str, Consumed], ...] = ()

    def consumed_capacity(self, device: str) -> Mapping[str, int]:
        """Return the capacity of a device consumed by all claims."""
        return dict(next((amounts for name, amounts in self.consumed if name == device), ()))

    @property
    def in_use(self) -> frozenset[str]:
        """Return the devices in exclusive or shared use."""
        return self.exclusive | {name for name, _ in self.consumed}


UNUSED = DevicePoolUsage()


class ClaimUsage:
    """Device usage by pool, updated as allocations are added and released."""

    def __init__(self, allocations: Iterable[ClaimAllocation] = ()) -> None:
        self._users: dict[DeviceId, int] = {}
        self._consumed: dict[DeviceId, dict[str, int]] = {}
        self._sharers: dict[DeviceId, int] = {}
        self._cache: dict[PoolName, DevicePoolUsage] = {}
        self._by_pool: dict[PoolName, set[str]] = {}
        for allocation in allocations:
            self.add(allocation)

    def add(self, allocation: ClaimAllocation, *, sign: int = 1) -> None:
        """Add an allocation (sign 1) or release it (sign -1)."""
        for claimed in allocation.devices:
            if not claimed.admin_access:
                self._add_device(claimed, sign)

    def for_pool(self, pool: PoolName) -> DevicePoolUsage:
        if pool not in self._by_pool:
            return UNUSED
        usage = self._cache.get(pool)
        if usage is None:
            usage = self._cache[pool] = self._pool_usage(pool)
        return usage

    def counts(self) -> object:
        """Return the non-zero usage, for consistency checks."""
        shared = {key: count for key, count in self._sharers.items() if count}
        exclusive = {key: count for key, count in self._users.items() if count}
        return exclusive, shared, {key: self._amounts(key) for key in shared}

    def _add_device(self, claimed: ClaimedDevice, sign: int) -> None:
        pool = PoolName(claimed.driver, claimed.pool)
        key = (claimed.driver, claimed.pool, claimed.device)
        self._cache.pop(pool, None)
        self._by_pool.setdefault(pool, set()).add(claimed.device)
        counts = self._users if claimed.consumed is None else self._sharers
        counts[key] = counts.get(key, 0) + sign
        if claimed.consumed is not None:
            amounts = self._consumed.setdefault(key, {})
            for name, amount in claimed.consumed:
                amounts[name] = amounts.get(name, 0) + sign * amount.nano

    def _pool_usage(self, pool: PoolName) -> DevicePoolUsage:
        keys = [(pool.driver, pool.pool, device) for device in sorted(self._by_pool[pool])]
        shared = [key for key in keys if self._sharers.get(key)]
        return DevicePoolUsage(
            exclusive=frozenset(key[2] for key in keys if self._users.get(key)),
            consumed=tuple((key[2], self._amounts(key)) for key in shared),
        )

    def _amounts(self, device: DeviceId) -> Consumed:
        return tuple(sorted(pair for pair in self._consumed[device].items() if pair[1]))


class HeldClaims:
    """All allocated claims. A claim uses its devices once, until its last holder releases it.

    `kept` are the claims, by key, that stay allocated whichever pods leave.
    """

    def __init__(self) -> None:
        self.usage = ClaimUsage()
        self.kept: Mapping[str, ClaimAllocation] = {}
        self._allocations: dict[str, ClaimAllocation] = {}
        self._users: dict[str, int] = {}
        self._private: Counter[ClaimAllocation] = Counter()

    def allocation(self, key: str) -> ClaimAllocation | None:
        """Return a claim's allocation, or None if it has none."""
        return self._allocations.get(key)

    def claims(self) -> list[HeldClaim]:
        """Return every allocated claim, once."""
        named = [HeldClaim(key, allocation) for key, allocation in self._allocations.items()]
        return named + [HeldClaim("", allocation) for allocation in self._private.elements()]

    def count(self, claim: HeldClaim, *, sign: int = 1) -> None:
        """Add a holder of a claim (sign 1) or remove one (sign -1)."""
        if not claim.key:
            if users := self._private.pop(claim.allocation, 0) + sign:
                self._private[claim.allocation] = users
            self.usage.add(claim.allocation, sign=sign)
            return
        users = self._users.pop(claim.key, 0) + sign
        assert users >= 0, f"{claim.key} is released twice"
        if not users:
            self.usage.add(self._allocations.pop(claim.key), sign=-1)
            return
        self._users[claim.key] = users
        if claim.key not in self._allocations:
            self._allocations[claim.key] = claim.allocation
            self.usage.add(claim.allocation)

    def keep(self, claims: Mapping[str, ClaimAllocation]) -> None:
        """Replace the `kept` claims."""
        for key, allocation in self.kept.items():
            if claims.get(key) != allocation:
                self.count(HeldClaim(key, allocation), sign=-1)
        for key, allocation in claims.items():
            if self.kept.get(key) != allocation:
                self.count(HeldClaim(key, allocation))
        self.kept = claims

    def counts(self) -> object:
        """Return the full state, for consistency checks."""
        return dict(self._allocations), dict(self._users), self.usage.counts()


def merge_pool_usage(left: DevicePoolUsage, right: DevicePoolUsage) -> DevicePoolUsage:
    if right is UNUSED:
        return left
    if left is UNUSED:
        return right
    amounts: dict[str, dict[str, int]] = {}
    for device, consumed in (*left.consumed, *right.consumed):
        totals = amounts.setdefault(device, {})
        for name, amount in consumed:
            totals[name] = totals.get(name, 0) + amount
    return DevicePoolUsage(
        exclusive=left.exclusive | right.exclusive,
        consumed=tuple(
            (device, tuple(sorted(totals.items()))) for device, totals in sorted(amounts.items())
        ),
    )
