"""The Filter step of the DynamicResources plugin.

It first searches devices for unallocated claims, and for DRA-backed extended resources that the
node does not advertise. Only then does it check that the node can access the allocated claims.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import Final

import numpy as np

from springtide.base.selectors import any_term_matches
from springtide.engine.scheduler.dra.allocator import ClaimAllocator
from springtide.engine.scheduler.dra.errors import CANNOT_ALLOCATE
from springtide.engine.scheduler.dra.evaluator import (
    ALLOCATABLE,
    ClaimsEvaluator,
    ClaimsResult,
    DeviceSupply,
)
from springtide.engine.scheduler.dra.pod_claims import ResolvedClaim
from springtide.engine.scheduler.dra.pool_index import NodePools
from springtide.engine.scheduler.dra.pools import can_skip_operations
from springtide.engine.scheduler.dra.requests import OWN_CLAIM
from springtide.engine.scheduler.dra.results import claim_allocations
from springtide.engine.scheduler.dra.states import NO_ROOM
from springtide.engine.scheduler.framework.interface import PluginResult, RowSelection
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.columns import Bool, Int64, Interner, Rows, sorted_unique
from springtide.model.ledger import Ledger
from springtide.model.pod import EXTENDED_CLAIM
from springtide.model.resource_claims import ClaimContent, ExactRequest, HeldClaim
from springtide.model.resource_slices import DeviceClass, PoolName

NOT_ON_NODE: Final = ClaimsResult(reason="resourceclaim not available on the node")


class ClaimsCheck:
    """Evaluates one pod's ResourceClaims, or raises `UnknownDeviceClassError`.

    `reused` has the claims that are allocated already, and `restricted` those that only some nodes
    can use. `extended` are the pod's resources that a DeviceClass backs. `errors` has the detail
    codes of the errors that have occurred so far, which abort an attempt.
    """

    def __init__(
        self,
        allocator: ClaimAllocator,
        info: PodInfo,
        *,
        unallocated: Sequence[ResolvedClaim],
        reused: tuple[HeldClaim, ...],
        restricted: Sequence[HeldClaim],
        extended: frozenset[str],
    ) -> None:
        self.errors: list[int] = []
        self._allocator = allocator
        self._spec = info.spec
        self._keys = [claim.key for claim in unallocated]
        self._reused = reused
        self._restricted = restricted
        self._extended = sorted(extended)
        self._results: Interner[ClaimsResult] = Interner((ALLOCATABLE,))
        own = tuple(claim.content for claim in unallocated)
        allocator.evaluator(own)
        # The claims to allocate, by the extended resources that a node leaves to DRA.
        self._contents: dict[tuple[str, ...], tuple[ClaimContent, ...]] = {(): own}

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        rows = selected.rows
        detail = np.zeros(len(rows), np.uint64)
        for evaluator, at in self.evaluators(ledger, rows):
            detail[at] = self._details(evaluator, ledger, rows[at])
        if self._restricted:
            for index in np.flatnonzero(detail == 0).tolist():
                if self._unavailable_at(ledger, rows[index]):
                    detail[index] = self._results.code(NOT_ON_NODE)
        rejected = detail > 0
        if not np.count_nonzero(rejected):
            return None
        return PluginResult(rejected=rejected, unresolvable=rejected, detail=detail)

    def evaluators(self, ledger: Ledger, rows: Rows) -> Iterator[tuple[ClaimsEvaluator, Bool]]:
        """Yield the evaluator of each set of claims to allocate, and to which rows it applies."""
        groups: dict[tuple[str, ...], Bool] = {(): np.ones(len(rows), np.bool_)}
        for name in self._extended:
            is_advertised = _advertised(ledger, rows, name)
            for names, among in list(groups.items()):
                groups[names] = among & is_advertised
                groups[*names, name] = among & ~is_advertised
        for names, among in groups.items():
            if np.count_nonzero(among) and (contents := self._claims_with(names)):
                yield self._allocator.evaluator(contents), among

    def reasons(self, detail: int) -> tuple[str, ...]:
        return (self._results.values[detail].reason,)

    def is_error(self, detail: int) -> bool:
        """Return whether a detail code is an error, which aborts the attempt."""
        return detail in self.errors

    def scores(self, ledger: Ledger, rows: Rows) -> Int64:
        """Return the raw scores of feasible rows."""
        scores = np.zeros(len(rows), np.int64)
        for evaluator, at in self.evaluators(ledger, rows):
            states = self._allocator.states(ledger, evaluator)
            distinct, positions = np.unique(states.of(rows[at]), return_inverse=True)
            by_state = [states.result(evaluator, state).score for state in distinct.tolist()]
            scores[at] = np.array(by_state)[positions]
        return scores

    def unavailable(self, ledger: Ledger, rows: Iterable[int]) -> frozenset[str]:
        """Return the allocated claims that make any of these rows infeasible."""
        keys: set[str] = set()
        for row in rows if self._restricted else ():
            if self.allocate(ledger, row) is not None:
                keys.update(self._unavailable_at(ledger, row))
        return frozenset(keys)

    def fits(self, ledger: Ledger, row: int) -> bool:
        """Return whether the claims that have no devices yet can get them on a row."""
        evaluator = self._allocator.evaluator(self._claims_at(ledger, row))
        usage = ledger.held_claims.usage.for_pool
        return not evaluator.evaluate(self._pools(ledger, row), usage).reason

    def allocate(self, ledger: Ledger, row: int) -> tuple[HeldClaim, ...] | None:
        """Return the claim allocations on a row, or None if allocation fails."""
        evaluator = self._allocator.evaluator(self._claims_at(ledger, row))
        solution = evaluator.allocate(self._pools(ledger, row), ledger.held_claims.usage.for_pool)
        if solution is None:
            return None
        allocated = claim_allocations(solution, node=ledger.names[row])
        # The claim for extended resources, if there is one, comes last.
        fresh = map(HeldClaim, (*self._keys, ""), allocated, strict=False)
        return (*self._reused, *fresh)

    def headroom(self, ledger: Ledger, rows: Rows, limits: Int64) -> Int64:
        """Return for how many pods, up to its limit, each row's own devices suffice."""
        counts = limits.copy()
        for evaluator, among in self.evaluators(ledger, rows):
            states = self._allocator.states(ledger, evaluator)
            at = np.flatnonzero(among & (limits > 0))
            current, count = states.of(rows[at]), 0
            while len(at):
                following = states.after(states.demand(evaluator), current)
                counts[at[following == NO_ROOM]] = count
                count += 1
                # Claims that change nothing, such as those with admin access, set no limit.
                goes_on = (following != NO_ROOM) & (following != current) & (limits[at] > count)
                at, current = at[goes_on], following[goes_on]
        return counts

    def supplies(self, ledger: Ledger, rows: Rows) -> Iterator[tuple[DeviceSupply, Rows]]:
        """Yield what the devices of these rows offer, with the positions of the rows that are alike."""
        for evaluator, among in self.evaluators(ledger, rows):
            states, at = self._allocator.states(ledger, evaluator), np.flatnonzero(among)
            numbers = states.of(rows[at])
            for state in sorted_unique(numbers).tolist():
                yield states.supply(evaluator, state), at[numbers == state]

    def selected_pools(self, ledger: Ledger, row: int) -> set[PoolName]:
        """Return the pools from which a row would serve the pod."""
        evaluator = self._allocator.evaluator(self._claims_at(ledger, row))
        return evaluator.selected_pools(self._pools(ledger, row))

    @cached_property
    def plain_class(self) -> DeviceClass | None:
        """Return the class of which the pod asks for nothing but a number of devices, in one way."""
        contents = self._claims_with(tuple(self._extended))
        if self._reused or any(self._keys) or len(self._extended) + bool(self._keys) > 1:
            return None
        names = set()
        for content in contents:
            for entry in content.requests:
                if content.constraints or not (
                    isinstance(entry, ExactRequest) and entry.request.is_plain
                ):
                    return None
                names.add(entry.request.class_name)
        return self._allocator.objects.classes[names.pop()] if len(names) == 1 else None

    def describe_shortfall(self, ledger: Ledger, row: int) -> str:
        """Describe the request that a row cannot satisfy, or return an empty string."""
        evaluator, pools = self._named_evaluator(ledger, row), self._pools(ledger, row)
        if evaluator.evaluate(pools, ledger.held_claims.usage.for_pool).reason != CANNOT_ALLOCATE:
            return ""
        return evaluator.describe_shortfall(pools, ledger.held_claims.usage.for_pool)

    def _details(self, evaluator: ClaimsEvaluator, ledger: Ledger, rows: Rows) -> list[int]:
        """Return the detail code of each row."""
        states = self._allocator.states(ledger, evaluator)
        numbers = states.of(rows).tolist()
        by_state, failing = {}, set()
        for state in set(numbers):
            result = states.result(evaluator, state)
            if result.is_error:
                failing.add(state)
            by_state[state] = self._results.code(result) if result.reason else 0
        details = [by_state[state] for state in numbers]
        for index, state in enumerate(numbers if failing else ()):
            if state in failing:
                details[index] = self._error_at(ledger, rows[index])
        return details

    def _error_at(self, ledger: Ledger, row: int) -> int:
        """Return the detail code of a row's error, which names the claim and the row's device."""
        usage = ledger.held_claims.usage.for_pool
        result = self._named_evaluator(ledger, row).evaluate(self._pools(ledger, row), usage)
        detail = self._results.code(result)
        if detail not in self.errors:
            self.errors.append(detail)
        return detail

    def _unavailable_at(self, ledger: Ledger, row: int) -> list[str]:
        """Return the claims whose devices the row's node cannot use."""
        node, name, keys = ledger.nodes[row], ledger.names[row], []
        for claim in self._restricted:
            terms = claim.allocation.terms
            is_selected = terms is None or any_term_matches(terms, node.labels, name=name)
            is_supported = not claim.allocation.skips_operations or can_skip_operations(node)
            if not (is_selected and is_supported):
                keys.append(claim.key)
        return keys

    def _named_evaluator(self, ledger: Ledger, row: int) -> ClaimsEvaluator:
        contents = self._claims_at(ledger, row)
        labels = [*(key or OWN_CLAIM for key in self._keys), EXTENDED_CLAIM]
        return self._allocator.named_evaluator(contents, labels[: len(contents)])

    def _claims_at(self, ledger: Ledger, row: int) -> tuple[ClaimContent, ...]:
        names = [name for name in self._extended if not _advertised(ledger, row, name)]
        return self._claims_with(tuple(names))

    def _claims_with(self, extended: tuple[str, ...]) -> tuple[ClaimContent, ...]:
        if extended not in self._contents:
            implicit = self._allocator.extended_claim(self._spec, extended)
            self._contents[extended] = (*self._contents[()], implicit)
        return self._contents[extended]

    def _pools(self, ledger: Ledger, row: int) -> NodePools:
        return self._allocator.pool_index.for_node(ledger.nodes[row], ledger.names[row])


def _advertised(ledger: Ledger, rows: Rows | int, resource: str) -> Bool:
    """Return which nodes advertise an extended resource."""
    index = ledger.resources.find(resource)
    if index is None:
        return np.zeros(np.shape(rows), np.bool_)
    is_advertised: Bool = ledger.resources.allocatable[index][rows] != 0
    return is_advertised
