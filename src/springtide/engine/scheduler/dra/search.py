"""Depth-first device allocation on one node, in kube-scheduler's order.

The search goes through claims, requests and devices in order, with backtracking. A request in mode
`All` has a precomputed device list and needs every entry.

Three kinds of branch are pruned without changing the result: permutations within a request,
branches with too few devices left, and everything after a request is known to be unsatisfiable.
"""

from collections.abc import Callable, Sequence
from typing import Final

from springtide.engine.scheduler.dra import capacity
from springtide.engine.scheduler.dra.errors import ClaimAllocationError, SearchLimitError
from springtide.engine.scheduler.dra.pools import PoolDevice, PoolView
from springtide.engine.scheduler.dra.requests import PreparedClaim, RequestAlternative
from springtide.engine.scheduler.dra.search_state import ChosenDevice, SearchState
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.model.claim_usage import DeviceId, DevicePoolUsage
from springtide.model.resource_claims import ALL
from springtide.model.resource_slices import PoolName

DEVICES_MAX: Final = 32
"""Maximum number of devices per claim."""
STEPS_MAX: Final = 50_000
DEPTH_MAX: Final = 500
"""Recursion limit: one level per device and several per request."""
LEVELS_PER_REQUEST: Final = 6
TOO_LONG: Final = "timed out trying to allocate devices"

Solution = tuple[tuple[ChosenDevice, ...], ...]
"""The devices of each claim."""

_Next = Callable[[], bool]


class DeviceSearch:
    """One search for a set of claims in a node's pools."""

    def __init__(
        self,
        claims: Sequence[PreparedClaim],
        views: Sequence[PoolView],
        usage: Callable[[PoolName], DevicePoolUsage],
        matching: SelectorCache,
    ) -> None:
        self._claims = claims
        self._views = views
        self._matching = matching
        complete = [view for view in views if not view.pool.is_incomplete]
        self._open = [each for view in complete if not view.pool.fault for each in view.devices]
        self._has_invalid_pool = any(view.pool.fault for view in complete)
        self._choices = SearchState(claims, views, usage)
        self._all: dict[int, list[PoolDevice]] = {}
        self._selected: dict[tuple[int, DeviceId], bool] = {}
        self._steps = 0
        self._is_hopeless = False
        self._impossible: dict[int, bool] = {}
        self.has_met_invalid_pool = False

    def find(self) -> Solution | None:
        """Return the devices of each claim, or None if there is no solution."""
        depth = sum(self._depth(claim) for claim in self._claims)
        if depth > DEPTH_MAX:
            raise SearchLimitError(TOO_LONG)
        return tuple(map(tuple, self._choices.by_claim)) if self._claim(0) else None

    # Counting

    def _depth(self, claim: PreparedClaim) -> int:
        """Return a claim's maximum recursion depth; raise if it requests too many devices."""
        counts = [
            [self._count(claim, wanted) for wanted in alternatives]
            for alternatives in claim.requests
        ]
        least = sum(min(each, default=0) for each in counts)
        if least > DEVICES_MAX:
            text = f"number of requested devices {least} exceeds the claim limit of {DEVICES_MAX}"
            raise ClaimAllocationError(f"claim {claim.text}: {text}")
        most = sum(max(each, default=0) for each in counts)
        return min(most, DEVICES_MAX) + LEVELS_PER_REQUEST * len(counts)

    def _count(self, claim: PreparedClaim, wanted: RequestAlternative) -> int:
        if wanted.request.mode != ALL:
            return wanted.request.count
        found: list[PoolDevice] = []
        for view in self._views:
            _require_complete(view, claim, wanted)
            for candidate, is_reachable in view.devices:
                if self._selects(claim, wanted, candidate, is_reachable=is_reachable) and (
                    capacity.consumption(candidate.device, wanted.capacity) is not None
                ):
                    found.append(candidate)
        self._all[id(wanted)] = found
        return len(found)

    # Search

    def _claim(self, index: int) -> bool:
        return index == len(self._claims) or self._request(index, 0)

    def _request(self, claim: int, index: int) -> bool:
        requests = self._claims[claim].requests
        if index == len(requests):
            return self._claim(claim + 1)
        if any(self._form(claim, index, wanted) for wanted in requests[index]):
            return True
        self._is_hopeless |= all(self._is_impossible(claim, each) for each in requests[index])
        return False

    def _is_impossible(self, claim: int, wanted: RequestAlternative) -> bool:
        """Return whether the request is known to fail regardless of other choices."""
        cached = self._impossible.get(id(wanted))
        if cached is None:
            cached = self._impossible[id(wanted)] = self._has_too_few(claim, wanted)
        return cached

    def _has_too_few(self, claim: int, wanted: RequestAlternative) -> bool:
        if wanted.request.mode == ALL:
            return not self._all[id(wanted)]
        prepared = self._claims[claim]
        open_to = (each for each in self._open if self._choices.is_open_to(wanted, each[0]))
        try:
            count = sum(
                self._selects(prepared, wanted, each, is_reachable=on) for each, on in open_to
            )
        except ClaimAllocationError:
            # The search may find a solution before it gets to that device.
            return False
        return count < wanted.request.count

    def _form(self, claim: int, index: int, wanted: RequestAlternative) -> bool:
        def go_on() -> bool:
            return self._request(claim, index + 1)

        if wanted.request.mode == ALL:
            devices = self._all[id(wanted)]
            return bool(devices) and self._take_all(claim, wanted, devices, go_on)
        return self._take_some(claim, wanted, 0, wanted.request.count, go_on)

    def _take_all(
        self, claim: int, wanted: RequestAlternative, devices: Sequence[PoolDevice], proceed: _Next
    ) -> bool:
        if not devices:
            return proceed()
        first, rest = devices[0], devices[1:]
        choices = self._choices
        if not self._has_place(claim, len(devices)) or not choices.is_free(claim, wanted, first):
            return False
        if not choices.take(claim, wanted, first, must=True):
            return False
        if self._take_all(claim, wanted, rest, proceed):
            return True
        choices.give_back(claim)
        return False

    def _take_some(
        self, claim: int, wanted: RequestAlternative, start: int, missing: int, proceed: _Next
    ) -> bool:
        """Choose `missing` devices, starting at index `start`."""
        if not missing:
            return proceed()
        if not self._has_place(claim, missing):
            return False
        self.has_met_invalid_pool |= self._has_invalid_pool
        left = self._left(wanted, start)
        for index in range(start, len(self._open)):
            candidate, is_reachable = self._open[index]
            is_enough = left >= missing
            left -= self._selected.get((id(wanted), candidate.id), True)
            # Evaluate selectors even on pruned branches, because they may raise an error.
            if not self._may_take(claim, wanted, candidate, is_reachable=is_reachable):
                continue
            if self._is_hopeless or not is_enough:
                continue
            if not self._choices.take(claim, wanted, candidate, must=False):
                continue
            if self._take_some(claim, wanted, index + 1, missing - 1, proceed):
                return True
            self._choices.give_back(claim)
        return False

    def _left(self, wanted: RequestAlternative, start: int) -> int:
        """Count the devices from `start` on that are not known to mismatch."""
        cached = self._selected
        return sum(cached.get((id(wanted), each.id), True) for each, _ in self._open[start:])

    def _has_place(self, claim: int, count: int) -> bool:
        self._steps += 1
        if self._steps > STEPS_MAX:
            raise SearchLimitError(TOO_LONG)
        return len(self._choices.by_claim[claim]) + count <= DEVICES_MAX

    def _may_take(
        self, claim: int, wanted: RequestAlternative, candidate: PoolDevice, *, is_reachable: bool
    ) -> bool:
        return self._choices.is_free(claim, wanted, candidate) and self._selects(
            self._claims[claim], wanted, candidate, is_reachable=is_reachable
        )

    def _selects(
        self,
        claim: PreparedClaim,
        wanted: RequestAlternative,
        candidate: PoolDevice,
        *,
        is_reachable: bool,
    ) -> bool:
        key = (id(wanted), candidate.id)
        cached = self._selected.get(key)
        if cached is None:
            name, own = f"class {wanted.device_class.name}", f"claim {claim.text}"
            selects = self._matching.selects
            cached = self._selected[key] = (
                selects(wanted.device_class.selectors, candidate, whose=name)
                and selects(wanted.request.selectors, candidate, whose=own)
                and is_reachable
            )
        return cached


def _require_complete(view: PoolView, claim: PreparedClaim, wanted: RequestAlternative) -> None:
    """Raise if an `All` request meets an incomplete or invalid pool."""
    pool = view.pool
    if pool.is_incomplete or pool.fault:
        state = "currently being updated" if pool.is_incomplete else "currently invalid"
        what = f"asks for all devices, but resource pool {pool.name.text} is {state}"
        raise ClaimAllocationError(f"claim {claim.text}, request {wanted.last_name}: {what}")
