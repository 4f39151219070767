"""Depth-first device allocation on one node, in kube-scheduler's order.

The search goes through claims, requests and devices in order, with backtracking. A request in mode
`All` has a precomputed device list and needs every entry.

Three kinds of branch are pruned without changing the result: permutations within a request,
branches with too few devices left, and everything after a request is known to be unsatisfiable.
A request is so if too few devices are selected, or too few of them fit the same card's counters.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from springtide.engine.scheduler.dra.errors import ClaimAllocationError, NodeFailureError
from springtide.engine.scheduler.dra.pools import PoolDevice, PoolView
from springtide.engine.scheduler.dra.requests import PreparedClaim, RequestAlternative
from springtide.engine.scheduler.dra.search_state import ChosenDevice, SearchState
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.model.claim_usage import DeviceId, DevicePoolUsage
from springtide.model.resource_claims import ALL, DEVICES_MAX
from springtide.model.resource_slices import PoolName, VersionAttribute

STEPS_MAX: Final = 50_000
DEPTH_MAX: Final = 500
"""Recursion limit: one level per device and several per request."""
LEVELS_PER_REQUEST: Final = 6
TIMED_OUT: Final = "timed out trying to allocate devices"
_INEXACT: Final = frozenset({tuple, VersionAttribute})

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
        selector_cache: SelectorCache,
        steps_max: int = STEPS_MAX,
    ) -> None:
        self._claims = claims
        self._views = views
        self._selector_cache = selector_cache
        complete = [view for view in views if not view.pool.is_incomplete]
        self._candidates = [
            entry for view in complete if not view.pool.error for entry in view.devices
        ]
        self._has_invalid_pool = any(view.pool.error for view in complete)
        self._state = SearchState(claims, views, usage)
        self._all: dict[int, list[PoolDevice]] = {}
        self._selected: dict[tuple[int, DeviceId], bool] = {}
        self._steps_max = steps_max
        self.steps = 0
        self._is_unsatisfiable = False
        self._impossible: dict[int, bool] = {}
        self.has_met_invalid_pool = False

    def find(self) -> Solution | None:
        """Return the devices of each claim, or None if there is no solution."""
        depth = sum(self._depth(claim) for claim in self._claims)
        if depth > DEPTH_MAX:
            raise NodeFailureError(TIMED_OUT)
        return tuple(map(tuple, self._state.by_claim)) if self._allocate_claim(0) else None

    # Counting

    def _depth(self, claim: PreparedClaim) -> int:
        """Return a claim's maximum recursion depth; raise if it requests too many devices."""
        counts = [
            [self._count(claim, alternative) for alternative in alternatives]
            for alternatives in claim.requests
        ]
        count_min = sum(min(options, default=0) for options in counts)
        if count_min > DEVICES_MAX:
            text = (
                f"number of requested devices {count_min} exceeds the claim limit of {DEVICES_MAX}"
            )
            raise ClaimAllocationError(f"claim {claim.label}: {text}")
        count_max = sum(max(options, default=0) for options in counts)
        return min(count_max, DEVICES_MAX) + LEVELS_PER_REQUEST * len(counts)

    def _count(self, claim: PreparedClaim, alternative: RequestAlternative) -> int:
        if alternative.request.mode != ALL:
            return alternative.request.count
        devices: list[PoolDevice] = []
        for view in self._views:
            _require_complete(view, claim, alternative)
            for candidate, is_reachable in view.devices:
                if candidate.unknown:
                    # The request fails if it may need such a device, which is never taken.
                    may_select = self._selector_cache.may_select(alternative.selectors, candidate)
                    is_needed = is_reachable and may_select
                else:
                    is_needed = (
                        self._selects(claim, alternative, candidate, is_reachable=is_reachable)
                        and self._state.consumption(alternative, candidate) is not None
                    )
                if is_needed:
                    devices.append(candidate)
        self._all[id(alternative)] = devices
        return len(devices)

    # Search

    def _allocate_claim(self, index: int) -> bool:
        return index == len(self._claims) or self._allocate_request(index, 0)

    def _allocate_request(self, claim: int, index: int) -> bool:
        requests = self._claims[claim].requests
        if index == len(requests):
            return self._allocate_claim(claim + 1)
        if any(
            self._allocate_alternative(claim, index, alternative) for alternative in requests[index]
        ):
            return True
        self._is_unsatisfiable |= all(
            self._is_impossible(claim, option) for option in requests[index]
        )
        return False

    def _is_impossible(self, claim: int, alternative: RequestAlternative) -> bool:
        """Return whether the request is known to fail regardless of other choices."""
        cached = self._impossible.get(id(alternative))
        if cached is None:
            cached = self._impossible[id(alternative)] = self._has_too_few(claim, alternative)
        return cached

    def _has_too_few(self, claim: int, alternative: RequestAlternative) -> bool:
        if alternative.request.mode == ALL:
            return not self._all[id(alternative)]
        prepared = self._claims[claim]
        available = (
            entry for entry in self._candidates if self._state.is_available(alternative, entry[0])
        )
        try:
            selected = [
                device
                for device, is_reachable in available
                if self._selects(prepared, alternative, device, is_reachable=is_reachable)
            ]
        except ClaimAllocationError:
            # The search may find a solution before it gets to that device.
            return False
        count = alternative.request.count
        if len(selected) < count:
            return True
        if self._state.only_looks(alternative):
            return False
        groups = _matching_groups(prepared, alternative, selected)
        return count > 1 and all(self._state.count_max(group) < count for group in groups)

    def _allocate_alternative(
        self, claim: int, index: int, alternative: RequestAlternative
    ) -> bool:
        def proceed() -> bool:
            return self._allocate_request(claim, index + 1)

        if alternative.request.mode == ALL:
            devices = self._all[id(alternative)]
            return bool(devices) and self._take_all(claim, alternative, devices, proceed)
        return self._take_some(claim, alternative, 0, alternative.request.count, proceed)

    def _take_all(
        self,
        claim: int,
        alternative: RequestAlternative,
        devices: Sequence[PoolDevice],
        proceed: _Next,
    ) -> bool:
        if not devices:
            return proceed()
        first, rest = devices[0], devices[1:]
        state = self._state
        if not self._fits_claim_limit(claim, len(devices)) or not state.is_free(
            claim, alternative, first
        ):
            return False
        if not state.take(claim, alternative, first, is_required=True):
            return False
        if self._take_all(claim, alternative, rest, proceed):
            return True
        state.undo(claim)
        return False

    def _take_some(
        self, claim: int, alternative: RequestAlternative, start: int, missing: int, proceed: _Next
    ) -> bool:
        """Choose `missing` devices, starting at index `start`."""
        if not missing:
            return proceed()
        if not self._fits_claim_limit(claim, missing):
            return False
        self.has_met_invalid_pool |= self._has_invalid_pool
        remaining = self._remaining(alternative, start)
        for index in range(start, len(self._candidates)):
            candidate, is_reachable = self._candidates[index]
            is_enough = remaining >= missing
            remaining -= self._selected.get((id(alternative), candidate.id), True)
            # Evaluate selectors even on pruned branches, because they may raise an error.
            if not self._may_take(claim, alternative, candidate, is_reachable=is_reachable):
                continue
            if self._is_unsatisfiable or not is_enough:
                continue
            if not self._state.take(claim, alternative, candidate, is_required=False):
                continue
            if self._take_some(claim, alternative, index + 1, missing - 1, proceed):
                return True
            self._state.undo(claim)
            if self._is_impossible(claim, alternative):
                return False
        return False

    def _remaining(self, alternative: RequestAlternative, start: int) -> int:
        """Count the devices from `start` on that are not known to mismatch."""
        cached = self._selected
        return sum(
            cached.get((id(alternative), device.id), True) for device, _ in self._candidates[start:]
        )

    def _fits_claim_limit(self, claim: int, count: int) -> bool:
        self.steps += 1
        if self.steps > self._steps_max:
            raise NodeFailureError(TIMED_OUT)
        return len(self._state.by_claim[claim]) + count <= DEVICES_MAX

    def _may_take(
        self,
        claim: int,
        alternative: RequestAlternative,
        candidate: PoolDevice,
        *,
        is_reachable: bool,
    ) -> bool:
        return self._state.is_free(claim, alternative, candidate) and self._selects(
            self._claims[claim], alternative, candidate, is_reachable=is_reachable
        )

    def _selects(
        self,
        claim: PreparedClaim,
        alternative: RequestAlternative,
        candidate: PoolDevice,
        *,
        is_reachable: bool,
    ) -> bool:
        key = (id(alternative), candidate.id)
        cached = self._selected.get(key)
        if cached is None:
            class_label, claim_label = (
                f"class {alternative.device_class.name}",
                f"claim {claim.label}",
            )
            selects = self._selector_cache.selects
            cached = self._selected[key] = (
                selects(alternative.device_class.selectors, candidate, owner=class_label)
                and selects(alternative.request.selectors, candidate, owner=claim_label)
                and is_reachable
            )
        return cached


def _matching_groups(
    claim: PreparedClaim, alternative: RequestAlternative, devices: Sequence[PoolDevice]
) -> Iterable[list[PoolDevice]]:
    """Split devices by the attributes in which all that a request gets must agree."""
    names = [
        constraint.attribute
        for constraint in claim.constraints
        if not constraint.is_distinct and constraint.applies_to(alternative.name)
    ]
    groups: dict[tuple[object, ...], list[PoolDevice]] = defaultdict(list)
    for device in devices:
        attributes = device.properties.attributes
        values = tuple([attributes.get(name) for name in names])
        # Lists and versions may match without being equal.
        if not _INEXACT.isdisjoint(map(type, values)):
            return [list(devices)]
        groups[values].append(device)
    return groups.values()


def _require_complete(
    view: PoolView, claim: PreparedClaim, alternative: RequestAlternative
) -> None:
    """Raise if an `All` request meets an incomplete or invalid pool. Before 1.38, that aborted the attempt."""
    pool = view.pool
    if pool.is_incomplete or pool.error:
        state = "currently being updated" if pool.is_incomplete else "currently invalid"
        problem = f"asks for all devices, but resource pool {pool.name.text} is {state}"
        text = f"request {alternative.last_name}"
        if view.has_1_38_rules:
            # Nodes with equal devices share this result, so it names no pool.
            raise NodeFailureError(f"{text}: asks for all devices, but a resource pool is {state}")
        raise ClaimAllocationError(f"claim {claim.label}, {text}: {problem}")
