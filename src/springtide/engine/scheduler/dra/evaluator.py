"""Evaluates one pod's claims on nodes, and explains why they cannot be allocated.

Nodes with equal devices, in the same order and with the same usage, share a cached result. Errors
are not cached, because they name a device.

Searches that fail in a row share one limit of steps, so that a claim that fits nowhere does not
reach that limit on every node. After that, a node gets only a short search.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import product
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.engine.scheduler.dra.capacity import CapacityAmounts
from springtide.engine.scheduler.dra.errors import (
    CANNOT_ALLOCATE,
    ClaimAllocationError,
    NodeFailureError,
)
from springtide.engine.scheduler.dra.pool_index import NodePools, PoolIndex
from springtide.engine.scheduler.dra.pools import PoolView
from springtide.engine.scheduler.dra.requests import (
    PreparedClaim,
    RequestAlternative,
    names_referenced_by,
)
from springtide.engine.scheduler.dra.results import allocation_score
from springtide.engine.scheduler.dra.search import STEPS_MAX, DeviceSearch, Solution
from springtide.engine.scheduler.dra.search_state import ChosenDevice
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.engine.scheduler.dra.shortfall import Condition, DeviceCount, NodeDevices
from springtide.engine.scheduler.dra.unknowns import (
    unknown_in_classes,
    unknown_in_devices,
    unknown_properties,
)
from springtide.model.claim_usage import UNUSED, DevicePoolUsage
from springtide.model.device_requests import class_resource
from springtide.model.resource_slices import PoolName, UnknownField

NOT_ALL_TOGETHER: Final = "each request can be satisfied alone, but not all together"
ENOUGH_DEVICES: Final = "there are enough devices, but too few of them meet the constraint"
INVALID_POOLS: Final = "invalid resource pools were encountered"
UNDESCRIBED: Final = "claims depend on what the template does not describe"
RESULTS_MAX: Final = 4096
SHORT_SEARCH_STEPS: Final = 100
"""Every node gets these steps. A search that never backtracks takes one for each device."""
_PRODUCT_NAMES: Final = frozenset({"productName", "profile"})

UsageOf = Callable[[PoolName], DevicePoolUsage]
_NodeKey = tuple[int, tuple[DevicePoolUsage, ...]]


class Shortfall(msgspec.Struct, frozen=True, kw_only=True):
    """Why a node's devices do not satisfy a pod's claims.

    It `is_lasting` if the claims would also fail on unused devices. `resource` is set if the node
    simply has too few of these cards, or too few free. The node `has_none` of a request's class.
    It `is_tainted` if enough devices are selected, but too few of them are without taints.
    """

    is_lasting: bool
    resource: str = ""
    has_none: bool = False
    is_tainted: bool = False


class DeviceSupply(msgspec.Struct, frozen=True, kw_only=True):
    """A node's cards for a pod's claims, by resource, and what it lacks if that is known.

    If a device `overlaps` others, as a partition does, taking it may leave several fewer.
    """

    counts: Mapping[str, DeviceCount]
    overlaps: bool
    shortfall: Shortfall | None = None


class ClaimsResult(msgspec.Struct, frozen=True, kw_only=True):
    """`reason` is empty if the claims can be allocated. An error aborts the attempt."""

    reason: str = ""
    is_error: bool = False
    score: int = 0


ALLOCATABLE: Final = ClaimsResult()


class _Pick(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """A chosen device, identified by its position in a node's pools."""

    alternative: RequestAlternative
    view: int
    index: int
    consumed: CapacityAmounts | None


class _CacheEntry(msgspec.Struct, frozen=True, eq=False):
    """A result and, on success, the devices of each claim."""

    result: ClaimsResult
    picks: tuple[tuple[_Pick, ...], ...] = ()


class ClaimsEvaluator:
    """Evaluates one set of claims, with a cache."""

    def __init__(self, claims: Sequence[PreparedClaim], selector_cache: SelectorCache) -> None:
        self._claims = claims
        self._selector_cache = selector_cache
        self.referenced_names = names_referenced_by(claims)
        self.unknown_class_field = unknown_in_classes(claims)
        self._cache: dict[_NodeKey, _CacheEntry] = {}
        self._counts: dict[_NodeKey, DeviceCount] = {}
        self._may_fail: bool | None = None
        self._steps_max = STEPS_MAX
        self._products: dict[tuple[int, str], set[tuple[str, str]]] = {}

    def evaluate(self, pools: NodePools, usage: UsageOf) -> ClaimsResult:
        return self._lookup(pools, usage).result if self._claims else ALLOCATABLE

    def allocate(self, pools: NodePools, usage: UsageOf) -> Solution | None:
        """Return the devices chosen on a node, or None if allocation fails."""
        entry = self._lookup(pools, usage)
        if entry.result.reason:
            return None
        return tuple(tuple(_chosen(pick, pools) for pick in claim) for claim in entry.picks)

    def supply(self, pools: NodePools, usage: UsageOf) -> DeviceSupply:
        devices = self._devices(pools, usage)
        supply = DeviceSupply(counts=devices.counts(), overlaps=devices.overlap())
        if not devices.is_complete or self.evaluate(pools, usage).reason != CANNOT_ALLOCATE:
            return supply
        is_lasting = self._is_lasting(pools)
        unmet = (self._devices(pools, _unused) if is_lasting else devices).unmet_request()
        if unmet is None:
            return replace(supply, shortfall=Shortfall(is_lasting=is_lasting))
        resource = class_resource(unmet.alternative.device_class)
        is_counted = resource in supply.counts and unmet.condition in {
            Condition.CLASS,
            Condition.FREE,
        }
        shortfall = Shortfall(
            is_lasting=is_lasting,
            resource=resource if is_counted else "",
            has_none=unmet.condition is Condition.CLASS and not unmet.passing,
            is_tainted=unmet.condition is Condition.TAINTS,
        )
        return replace(supply, shortfall=shortfall)

    def count(self, pools: NodePools, usage: UsageOf) -> DeviceCount:
        """Return how many devices a node has for the first request, and how many are free."""
        key = self._key(pools, usage)
        if key not in self._counts:
            if len(self._counts) >= RESULTS_MAX:
                self._counts.clear()
            self._counts[key] = self._devices(pools, usage).first_count()
        return self._counts[key]

    def describe_shortfall(self, pools: NodePools, usage: UsageOf) -> str:
        """Say what a rejected node lacks. What it would also lack if unused comes first."""
        if self._is_lasting(pools):
            usage = _unused
        text = describe_shortfall(self._claims, pools.views, usage, self._selector_cache)
        if text == NOT_ALL_TOGETHER and (constraints := self._deciding_constraints(pools, usage)):
            return f"{ENOUGH_DEVICES} {join_truncated(constraints)}"
        return text

    def products(self, pools: NodePools, resource: str) -> set[tuple[str, str]]:
        """Return the product and the MIG profile of a node's devices for a resource."""
        read = self.referenced_names
        key = pools.content_code(None if read is None else read | _PRODUCT_NAMES), resource
        if key not in self._products:
            selected = self._devices(pools, _unused).selected(resource)
            found = {
                (item.attribute("productName"), item.attribute("profile")) for item in selected
            }
            self._products[key] = found
        return self._products[key]

    def selected_pools(self, pools: NodePools) -> set[PoolName]:
        """Return the pools of a node that have a device which the claims select."""
        return {device.pool for device in self._devices(pools, _unused).selected()}

    def may_fail(self, index: PoolIndex) -> bool:
        """Return whether a selector fails with an error on any device, should a search reach it."""
        if self._may_fail is None:
            options = (item for claim in self._claims for own in claim.requests for item in own)
            devices = index.distinct_devices(self.referenced_names)
            self._may_fail = False
            try:
                for option, device in product(options, devices):
                    self._selector_cache.selects(option.selectors, device, owner="")
            except ClaimAllocationError:
                self._may_fail = True
        return self._may_fail

    def unknown(self, views: Sequence[PoolView]) -> list[str]:
        """Return the properties that the claims read and a template's devices do not describe."""
        devices = [device for view in views for device, _ in view.devices]
        return unknown_properties(self._claims, devices, self._selector_cache)

    def unknown_field(self, pools: NodePools) -> UnknownField | None:
        """Return a field that Springtide does not know, and that may decide on the claims on a node."""
        return self.unknown_class_field or unknown_in_devices(
            self._claims, pools.views, self._selector_cache
        )

    def _devices(self, pools: NodePools, usage: UsageOf) -> NodeDevices:
        views = () if self.unknown_class_field else pools.views
        return NodeDevices(self._claims, views, usage, self._selector_cache)

    def _is_lasting(self, pools: NodePools) -> bool:
        return self.evaluate(pools, _unused).reason == CANNOT_ALLOCATE

    def _deciding_constraints(self, pools: NodePools, usage: UsageOf) -> list[str]:
        """Return the constraints without which the claims can be allocated: one, if that is enough."""
        names = dict.fromkeys(item.text for claim in self._claims for item in claim.constraints)
        if not names:
            return []
        for dropped in (*([name] for name in names), list(names)):
            claims = []
            for claim in self._claims:
                kept = tuple(item for item in claim.constraints if item.text not in dropped)
                claims.append(replace(claim, constraints=kept))
            if not ClaimsEvaluator(claims, self._selector_cache).evaluate(pools, usage).reason:
                return dropped
        return []

    def _key(self, pools: NodePools, usage: UsageOf) -> _NodeKey:
        code = pools.content_code(self.referenced_names)
        return code, tuple([usage(view.pool.name) for view in pools.views])

    def _lookup(self, pools: NodePools, usage: UsageOf) -> _CacheEntry:
        key = self._key(pools, usage)
        entry = self._cache.get(key)
        if entry is None:
            if self.unknown_class_field:
                return _CacheEntry(ClaimsResult(reason=self.unknown_class_field.reason))
            entry = self._search(pools.views, usage)
            if entry.result.is_error:
                return entry
            if entry.result.reason == CANNOT_ALLOCATE and (unknown := self.unknown_field(pools)):
                # If the other devices would do once they are free, the node is merely full.
                is_unused = all(use == UNUSED for use in key[1])
                if is_unused or self.evaluate(pools, _unused).reason:
                    entry = _CacheEntry(ClaimsResult(reason=unknown.reason))
            if len(self._cache) >= RESULTS_MAX:
                self._cache.clear()
            self._cache[key] = entry
        return entry

    def _search(self, views: Sequence[PoolView], usage: UsageOf) -> _CacheEntry:
        search = DeviceSearch(self._claims, views, usage, self._selector_cache, self._steps_max)
        entry = self._outcome(search, views)
        if not entry.result.reason:
            self._steps_max = STEPS_MAX
        elif search.steps > SHORT_SEARCH_STEPS:
            self._steps_max = max(self._steps_max - search.steps, SHORT_SEARCH_STEPS)
        return entry

    def _outcome(self, search: DeviceSearch, views: Sequence[PoolView]) -> _CacheEntry:
        try:
            solution = search.find()
        except ClaimAllocationError as error:
            return _CacheEntry(ClaimsResult(reason=str(error), is_error=True))
        except NodeFailureError as error:
            return _CacheEntry(ClaimsResult(reason=str(error)))
        if solution is not None:
            return _CacheEntry(
                ClaimsResult(score=allocation_score(solution)), _picks(solution, views)
            )
        reason = INVALID_POOLS if search.has_met_invalid_pool else CANNOT_ALLOCATE
        if names := self.unknown(views):
            reason = f"{UNDESCRIBED}: {', '.join(names)}"
        return _CacheEntry(ClaimsResult(reason=reason))


def describe_shortfall(
    claims: Sequence[PreparedClaim],
    views: Sequence[PoolView],
    usage: UsageOf,
    selector_cache: SelectorCache,
) -> str:
    """Describe the first request that cannot be satisfied even on its own."""
    devices = NodeDevices(claims, views, usage, selector_cache)
    unmet = devices.unmet_request()
    return devices.describe(unmet) if unmet else NOT_ALL_TOGETHER


def _unused(_: PoolName) -> DevicePoolUsage:
    return UNUSED


def _picks(solution: Solution, views: Sequence[PoolView]) -> tuple[tuple[_Pick, ...], ...]:
    positions = {
        id(candidate): (view, index)
        for view, pool_view in enumerate(views)
        for index, (candidate, _) in enumerate(pool_view.devices)
    }
    return tuple(tuple(_pick(chosen, positions) for chosen in claim) for claim in solution)


def _pick(chosen: ChosenDevice, positions: Mapping[int, tuple[int, int]]) -> _Pick:
    view, index = positions[id(chosen.candidate)]
    return _Pick(alternative=chosen.alternative, view=view, index=index, consumed=chosen.consumed)


def _chosen(pick: _Pick, pools: NodePools) -> ChosenDevice:
    candidate, _ = pools.views[pick.view].devices[pick.index]
    return ChosenDevice(alternative=pick.alternative, candidate=candidate, consumed=pick.consumed)
