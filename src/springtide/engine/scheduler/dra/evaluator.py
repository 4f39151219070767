"""What one node says to the claims of one pod, found once for nodes that offer the same.

Two nodes offer the same if they see equal devices in equal order, of which the same ones are in use.
The answer of the first stands for all of them; only faults, which name a device, do not.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.base.taints import first_untolerated
from springtide.engine.scheduler.dra import capacity
from springtide.engine.scheduler.dra.capacity import CapacityAmounts
from springtide.engine.scheduler.dra.errors import ClaimAllocationError, SearchLimitError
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

TOGETHER = "each request could be met alone, but not all of them together"

CANNOT_ALLOCATE: Final = "cannot allocate all claims"
INVALID_POOLS: Final = "invalid resource pools were encountered"
RESULTS_MAX: Final = 4096

UsageOf = Callable[[PoolName], DevicePoolUsage]


def describe_shortfall(
    claims: Sequence[PreparedClaim],
    views: Sequence[PoolView],
    usage: Callable[[PoolName], DevicePoolUsage],
    matching: SelectorCache,
) -> str:
    """Return the first request that the devices on offer cannot meet, whatever the others get."""
    offered = _AvailableDevices(views, SearchState(claims, views, usage), matching)
    for index, claim in enumerate(claims):
        for forms in claim.requests:
            lacks = [offered.lack(index, each) for each in forms]
            if all(lacks):
                return f"claim {claim.text}, request {forms[0].last_name}: {lacks[0]}"
    return TOGETHER


class _AvailableDevices:
    """The devices that one node offers, counted for one form of a request after the other."""

    def __init__(
        self, views: Sequence[PoolView], choices: SearchState, matching: SelectorCache
    ) -> None:
        whole = (view for view in views if not view.pool.is_incomplete and not view.pool.fault)
        self._devices = [each for view in whole for each, is_own in view.devices if is_own]
        self._choices = choices
        self._matching = matching

    def lack(self, claim: int, wanted: RequestAlternative) -> str:
        """Return what there is too little of for this form, empty if there is enough of all."""
        asked = 1 if wanted.request.mode == ALL else wanted.request.count
        left = self._devices
        for what, passes in self._conditions(claim, wanted):
            before, left = left, list(filter(passes, left))
            if len(left) < asked:
                count = f"{len(left)} of {len(before)}" if before else "none"
                return f"{asked} device{'s' * (asked > 1)} asked, {count} {what}"
        return ""

    def _conditions(
        self, claim: int, wanted: RequestAlternative
    ) -> Iterator[tuple[str, Callable[[PoolDevice], bool]]]:
        own_class, tolerated = wanted.device_class, wanted.request.tolerations
        yield f"of class {own_class.name}", self._selected(own_class.selectors)
        yield "as its selectors ask", self._selected(wanted.request.selectors)
        yield (
            "without taints",
            lambda each: first_untolerated(each.device.taints, tolerated) is None,
        )
        yield (
            "with the capacity",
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
    """Whether the claims can be met: `reason` is empty if so. A fault ends the whole attempt."""

    reason: str = ""
    is_fault: bool = False
    score: int = 0


ALLOCATABLE: Final = ClaimsResult()


class _Pick(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """A chosen device by its place among those that a node offers."""

    wanted: RequestAlternative
    view: int
    index: int
    consumed: CapacityAmounts | None


class _CacheEntry(msgspec.Struct, frozen=True, eq=False):
    """An answer, and the devices of each claim if they are met."""

    answer: ClaimsResult
    picks: tuple[tuple[_Pick, ...], ...] = ()


class ClaimsEvaluator:
    """The answers of nodes to one set of claims."""

    def __init__(self, claims: Sequence[PreparedClaim], matching: SelectorCache) -> None:
        self._claims = claims
        self._matching = matching
        self._words = names_referenced_by(claims)
        self._known: dict[tuple[int, tuple[DevicePoolUsage, ...]], _CacheEntry] = {}

    def answer(self, offer: NodePools, usage: UsageOf) -> ClaimsResult:
        """Return what a node answers that offers this."""
        return self._ask(offer, usage).answer if self._claims else ALLOCATABLE

    def found(self, offer: NodePools, usage: UsageOf) -> Solution | None:
        """Return the devices on a node that offers this, None if it refuses."""
        known = self._ask(offer, usage)
        if known.answer.reason:
            return None
        return tuple(tuple(_chosen(pick, offer) for pick in claim) for claim in known.picks)

    def shortfall(self, offer: NodePools, usage: UsageOf) -> str:
        """Return which request a node cannot meet that offers this and refuses."""
        return describe_shortfall(self._claims, offer.views, usage, self._matching)

    def _ask(self, offer: NodePools, usage: UsageOf) -> _CacheEntry:
        key = (offer.content(self._words), tuple(usage(each.pool.name) for each in offer.views))
        known = self._known.get(key)
        if known is None:
            known = self._search(offer.views, usage)
            if known.answer.is_fault:
                return known
            if len(self._known) >= RESULTS_MAX:
                self._known.clear()
            self._known[key] = known
        return known

    def _search(self, views: Sequence[PoolView], usage: UsageOf) -> _CacheEntry:
        search = DeviceSearch(self._claims, views, usage, self._matching)
        try:
            found = search.find()
        except ClaimAllocationError as fault:
            return _CacheEntry(ClaimsResult(reason=str(fault), is_fault=True))
        except SearchLimitError as fault:
            return _CacheEntry(ClaimsResult(reason=str(fault)))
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
