"""Evaluates one pod's claims on nodes, and explains why they cannot be allocated.

Nodes with equal devices, in the same order and with the same usage, share a cached result. Errors
are not cached, because they name a device.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.base.taints import first_untolerated
from springtide.engine.scheduler.dra import capacity
from springtide.engine.scheduler.dra.capacity import CapacityAmounts
from springtide.engine.scheduler.dra.errors import (
    CANNOT_ALLOCATE,
    ClaimAllocationError,
    SearchLimitError,
)
from springtide.engine.scheduler.dra.pool_index import NodePools
from springtide.engine.scheduler.dra.pools import PoolDevice, PoolView
from springtide.engine.scheduler.dra.requests import (
    PreparedClaim,
    RequestAlternative,
    names_referenced_by,
)
from springtide.engine.scheduler.dra.results import allocation_score
from springtide.engine.scheduler.dra.search import DeviceSearch, Solution
from springtide.engine.scheduler.dra.search_state import ChosenDevice, SearchState
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.model.claim_usage import DevicePoolUsage
from springtide.model.resource_claims import ALL
from springtide.model.resource_slices import PoolName

TOGETHER = "each request can be satisfied alone, but not all together"

INVALID_POOLS: Final = "invalid resource pools were encountered"
RESULTS_MAX: Final = 4096

UsageOf = Callable[[PoolName], DevicePoolUsage]


def describe_shortfall(
    claims: Sequence[PreparedClaim],
    views: Sequence[PoolView],
    usage: Callable[[PoolName], DevicePoolUsage],
    matching: SelectorCache,
) -> str:
    """Describe the first request that cannot be satisfied even on its own.

    kube-scheduler reports only that allocation failed. This adds whether the devices are missing,
    do not match, or are in use.
    """
    available = _AvailableDevices(views, SearchState(claims, views, usage), matching)
    for index, claim in enumerate(claims):
        for alternatives in claim.requests:
            shortages = [available.lack(index, each) for each in alternatives]
            if all(shortages):
                return f"claim {claim.text}, request {alternatives[0].last_name}: {shortages[0]}"
    return TOGETHER


class _AvailableDevices:
    """The devices that one node can access."""

    def __init__(
        self, views: Sequence[PoolView], choices: SearchState, matching: SelectorCache
    ) -> None:
        whole = (view for view in views if not view.pool.is_incomplete and not view.pool.fault)
        self._devices = [each for view in whole for each, is_own in view.devices if is_own]
        self._choices = choices
        self._matching = matching

    def lack(self, claim: int, wanted: RequestAlternative) -> str:
        """Describe the first condition that too few devices meet, or return an empty string."""
        requested = 1 if wanted.request.mode == ALL else wanted.request.count
        left = self._devices
        for what, passes in self._conditions(claim, wanted):
            before, left = left, list(filter(passes, left))
            if len(left) < requested:
                count = f"{len(left)} of {len(before)}" if before else "none"
                return f"{requested} device{'s' * (requested > 1)} requested, {count} {what}"
        return ""

    def _conditions(
        self, claim: int, wanted: RequestAlternative
    ) -> Iterator[tuple[str, Callable[[PoolDevice], bool]]]:
        own_class, tolerated = wanted.device_class, wanted.request.tolerations
        yield f"of class {own_class.name}", self._selected(own_class.selectors)
        yield "matching its selectors", self._selected(wanted.request.selectors)
        yield (
            "without taints",
            lambda each: first_untolerated(each.device.taints, tolerated) is None,
        )
        yield (
            "with enough capacity",
            lambda each: capacity.consumption(each.device, wanted.capacity) is not None,
        )
        yield "free", lambda each: self._choices.is_free(claim, wanted, each)

    def _selected(self, expressions: tuple[str, ...]) -> Callable[[PoolDevice], bool]:
        def is_selected(candidate: PoolDevice) -> bool:
            try:
                return self._matching.selects(expressions, candidate, whose="")
            except ClaimAllocationError:
                return False

        return is_selected


class ClaimsResult(msgspec.Struct, frozen=True, kw_only=True):
    """`reason` is empty if the claims can be allocated. `is_fault` aborts the attempt."""

    reason: str = ""
    is_fault: bool = False
    score: int = 0


ALLOCATABLE: Final = ClaimsResult()


class _Pick(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """A chosen device, identified by its position in a node's pools."""

    wanted: RequestAlternative
    view: int
    index: int
    consumed: CapacityAmounts | None


class _CacheEntry(msgspec.Struct, frozen=True, eq=False):
    """A result and, on success, the devices of each claim."""

    answer: ClaimsResult
    picks: tuple[tuple[_Pick, ...], ...] = ()


class ClaimsEvaluator:
    """Evaluates one set of claims, with a cache."""

    def __init__(self, claims: Sequence[PreparedClaim], matching: SelectorCache) -> None:
        self._claims = claims
        self._matching = matching
        self._referenced_names = names_referenced_by(claims)
        self._known: dict[tuple[int, tuple[DevicePoolUsage, ...]], _CacheEntry] = {}

    def answer(self, offer: NodePools, usage: UsageOf) -> ClaimsResult:
        return self._lookup(offer, usage).answer if self._claims else ALLOCATABLE

    def found(self, offer: NodePools, usage: UsageOf) -> Solution | None:
        """Return the devices chosen on a node, or None if allocation fails."""
        entry = self._lookup(offer, usage)
        if entry.answer.reason:
            return None
        return tuple(tuple(_chosen(pick, offer) for pick in claim) for claim in entry.picks)

    def shortfall(self, offer: NodePools, usage: UsageOf) -> str:
        """Describe the request that a rejected node cannot satisfy."""
        return describe_shortfall(self._claims, offer.views, usage, self._matching)

    def _lookup(self, offer: NodePools, usage: UsageOf) -> _CacheEntry:
        key = (
            offer.content(self._referenced_names),
            tuple(usage(each.pool.name) for each in offer.views),
        )
        entry = self._known.get(key)
        if entry is None:
            entry = self._search(offer.views, usage)
            if entry.answer.is_fault:
                return entry
            if len(self._known) >= RESULTS_MAX:
                self._known.clear()
            self._known[key] = entry
        return entry

    def _search(self, views: Sequence[PoolView], usage: UsageOf) -> _CacheEntry:
        search = DeviceSearch(self._claims, views, usage, self._matching)
        try:
            found = search.find()
        except ClaimAllocationError as error:
            return _CacheEntry(ClaimsResult(reason=str(error), is_fault=True))
        except SearchLimitError as error:
            return _CacheEntry(ClaimsResult(reason=str(error)))
        if found is not None:
            return _CacheEntry(ClaimsResult(score=allocation_score(found)), _picks(found, views))
        reason = INVALID_POOLS if search.has_met_invalid_pool else CANNOT_ALLOCATE
        return _CacheEntry(ClaimsResult(reason=reason))


def _picks(found: Solution, views: Sequence[PoolView]) -> tuple[tuple[_Pick, ...], ...]:
    places = {
        id(candidate): (view, index)
        for view, seen in enumerate(views)
        for index, (candidate, _) in enumerate(seen.devices)
    }
    return tuple(tuple(_pick(each, places) for each in claim) for claim in found)


def _pick(chosen: ChosenDevice, places: Mapping[int, tuple[int, int]]) -> _Pick:
    view, index = places[id(chosen.candidate)]
    return _Pick(wanted=chosen.wanted, view=view, index=index, consumed=chosen.consumed)


def _chosen(pick: _Pick, offer: NodePools) -> ChosenDevice:
    candidate, _ = offer.views[pick.view].devices[pick.index]
    return ChosenDevice(wanted=pick.wanted, candidate=candidate, consumed=pick.consumed)
