"""HAMi's standard fit: exact placement on one node, and its vectorized form for many nodes.

Devices are tried in the order of the pod's policy. Each is rejected by the first check that fails,
and `select` chooses among the rest. A family with a topology subclasses `StandardFit`.
"""

from collections.abc import Iterator, Sequence
from functools import lru_cache, partial
from itertools import islice
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.engine.devices import checks
from springtide.engine.devices.cells import (
    Codes,
    DeviceCells,
    count_per_row,
    finalize_results,
    lookup_table,
    merge_results,
)
from springtide.engine.devices.charges import positions
from springtide.engine.devices.containers import Grants, place_containers, split_independent
from springtide.engine.devices.family import ACCEPTED, DeviceHeadroom, DeviceResults
from springtide.engine.devices.filters import type_matches
from springtide.engine.devices.headroom import (
    PerDeviceUsage,
    columns_after,
    in_sets,
    pods_per_device,
    unknown_headroom,
)
from springtide.engine.devices.order import SPREAD
from springtide.engine.devices.standard_checks import (
    STANDARD_CHECKS,
    DeviceCheck,
    StandardTrial,
    requested_memory,
)
from springtide.engine.devices.standard_request import ChipRequest, ChipRequests, StandardPodRequest
from springtide.engine.devices.trial import (
    INVENTORIES_MAX,
    AddedUsage,
    charged_positions,
)
from springtide.model.columns import Bool, Float32, Rows, sorted_unique
from springtide.model.device import (
    Allocation,
    Attributes,
    Device,
    DeviceGrant,
    DeviceView,
    Inventory,
)
from springtide.model.device_columns import DeviceColumns
from springtide.model.rejection import Rejection

_CACHE_ENTRIES: Final = 4096


class StandardFit:
    """Fits one pod's requests to devices. Instances are cached and hold no node state."""

    device_checks: Sequence[type[DeviceCheck]] = STANDARD_CHECKS
    unhealthy_code = checks.UNHEALTHY
    has_bonus = False
    """Whether the family overrides `bonus` or `constant_bonus`."""

    def __init__(self, pod: StandardPodRequest) -> None:
        self.pod = pod
        self._checks = {
            request: [
                check for make in self.device_checks if (check := make(pod, request)).applies()
            ]
            for request in pod.all_requests()
        }

    # One node

    def place(self, view: DeviceView, ranks: tuple[int, ...] = ()) -> Allocation | Rejection:
        """Return the devices of each container on this node, or why the pod does not fit."""
        pod = self.pod
        granted: list[Grants] = []

        def fit(trial: StandardTrial, requests: ChipRequests) -> Grants | Rejection:
            while pod.requests[len(granted)] is None:
                granted.append(())
            trial.earlier = granted
            result = self._fit_container(trial, requests)
            if not isinstance(result, Rejection):
                granted.append(result)
            return result

        containers = place_containers(
            pod.requests,
            init_count=pod.init_count,
            new_trial=partial(StandardTrial, view, ranks),
            fit=fit,
            sidecars=pod.sidecars,
        )
        if isinstance(containers, Rejection):
            return containers
        return Allocation(
            family=pod.family,
            containers=containers,
            init_count=pod.init_count,
            sidecars=pod.sidecars,
        )

    def search(
        self, request: ChipRequest, trial: StandardTrial, order: list[int]
    ) -> list[int] | Rejection:
        """Return the positions that serve a request, given all candidates in order of preference."""
        rejected: dict[int, int] = {}
        picked = self.select(request, trial, self.passing(request, trial, order, rejected))
        if len(picked) == request.count:
            return picked
        return checks.rejection_of(self.pod.family, rejected, picked=len(picked), total=len(order))

    def select(
        self, request: ChipRequest, trial: StandardTrial, passing: Iterator[int]
    ) -> list[int]:
        """Choose among the devices that pass all checks; return all of them if they are too few."""
        return list(islice(passing, request.count))

    def passing(
        self, request: ChipRequest, trial: StandardTrial, order: list[int], rejected: dict[int, int]
    ) -> Iterator[int]:
        """Yield the positions that pass all checks, and count the others by code in `rejected`."""
        active = self._checks[request]
        trial.accepted = []
        for position in order:
            code = 0 if trial.devices[position].is_healthy else self.unhealthy_code
            for check in active:
                code = code or check.scalar(trial, position)
            if code:
                rejected[code] = rejected.get(code, 0) + 1
            else:
                trial.accepted.append(position)
                yield position

    def grant(self, request: ChipRequest, trial: StandardTrial, position: int) -> DeviceGrant:
        """Return what a request takes of a selected device."""
        device = trial.devices[position]
        return DeviceGrant(
            device_id=device.id,
            type=request.chip.common_word,
            memory_mib=request.memory_on(device),
            cores=request.cores_on(device),
            attributes=self.grant_attributes(request, device),
        )

    def grant_attributes(self, request: ChipRequest, device: Device) -> Attributes:
        """Return what the family's `extra_annotations` needs to know about a granted device."""
        return ()

    def charge(self, trial: StandardTrial, position: int, grant: DeviceGrant) -> None:
        """Make a grant visible to the pod's later containers."""
        trial.charge(position, memory_mib=grant.memory_mib, cores=grant.cores)

    def _fit_container(self, trial: StandardTrial, requests: ChipRequests) -> Grants | Rejection:
        pod = self.pod
        order = trial.order(
            pod.device_policy,
            partial(_added, requests),
            weights=pod.weights,
            numa_bind=pod.numa_bind,
        )
        charged = charged_positions(trial.inventory)
        grants: list[DeviceGrant] = []
        for request in requests:
            candidates = candidate_positions(request.chip.common_word, trial.inventory)
            if request.count > len(candidates):
                return checks.node_short(pod.family)
            picked = self.search(request, trial, [index for index in order if index in candidates])
            if isinstance(picked, Rejection):
                return picked
            for position in picked:
                grant = self.grant(request, trial, position)
                self.charge(trial, charged[position], grant)
                grants.append(grant)
        return tuple(grants)

    # Many nodes

    def evaluate(self, columns: DeviceColumns, rows: Rows) -> DeviceResults:
        """Return each row's result, which is an upper bound if requests depend on earlier ones."""
        pod = self.pod
        cells = DeviceCells(columns, rows)
        independent, dependent = split_independent(pod.requests, pod.init_count, pod.sidecars)
        results: DeviceResults | None = None
        for requests in dict.fromkeys(independent):
            for index, request in enumerate(requests):
                result = self._evaluate_request(request, cells)
                if index:
                    result.is_exact[:] = False
                results = result if results is None else merge_results(results, result)
        assert results is not None
        if dependent:
            np.logical_and(results.is_exact, ~results.fits, out=results.is_exact)
        return results

    def search_rows(
        self, request: ChipRequest, cells: DeviceCells, is_candidate: Bool
    ) -> DeviceResults:
        """Return the vectorized form of `search`."""
        codes = self._codes(request, cells)
        fits: Bool = count_per_row((codes == ACCEPTED) & is_candidate) >= request.count
        return DeviceResults(
            fits=fits, is_exact=np.full(len(fits), self.is_exact(request)), codes=codes
        )

    def is_exact(self, request: ChipRequest) -> bool:
        """Return whether any `count` devices that pass the vectorized checks serve the request."""
        return all(check.is_exact() for check in self._checks[request])

    def is_countable(self, request: ChipRequest) -> bool:
        """Return whether headroom follows from free slots, memory and cores alone."""
        is_standard = set(map(type, self._checks[request])).issubset(STANDARD_CHECKS)
        return is_standard and self.is_exact(request)

    def headroom(self, columns: DeviceColumns, rows: Rows) -> DeviceHeadroom:
        """Return how many such pods each row takes, if the pod has a single request."""
        pod = self.pod
        request, *others = pod.all_requests()
        if others or any(pod.requests[: pod.init_count]) or not self.is_countable(request):
            return unknown_headroom(columns, rows)
        cells = DeviceCells(columns, rows)
        accepts: Bool = (self._codes(request, cells) == ACCEPTED) & _candidates(request, cells)
        usage = PerDeviceUsage(
            memory=requested_memory(request, cells),
            cores=request.granted_cores,
            cores_total=pod.cores_total or cells.cores_total,
        )
        counts = pods_per_device(cells, usage, accepts, is_mutex=pod.is_mutex)
        is_known = ~columns.has_duplicate_ids[rows]
        if request.count > 1:
            counts, is_even = in_sets(counts, accepts, size=request.count)
            is_known &= is_even
        return DeviceHeadroom(
            counts=counts.sum(axis=1) // request.count,
            is_known=is_known,
            after=columns_after(columns, cells, usage, counts),
        )

    def _evaluate_request(self, request: ChipRequest, cells: DeviceCells) -> DeviceResults:
        is_candidate = _candidates(request, cells)
        results = self.search_rows(request, cells, is_candidate)
        is_short: Bool = count_per_row(is_candidate) < request.count
        node_checks = ((is_short, checks.NODE_SHORT), (cells.inventory < 0, checks.UNREGISTERED))
        finalize_results(results, is_candidate, node_checks)
        return results

    def _codes(self, request: ChipRequest, cells: DeviceCells) -> Codes:
        codes = cells.unhealthy(self.unhealthy_code)
        for check in self._checks[request]:
            check.vector(cells, codes)
        return codes

    # Node scores

    def scores(self, columns: DeviceColumns, rows: Rows, loads: Float32) -> Float32:
        """Return HAMi's node scores, negated under `spread` so that the highest is preferred."""
        total = loads + self.bonuses(columns, rows) if self.has_bonus else loads
        return -total if self.pod.node_policy == SPREAD else total

    def constant_bonus(self, inventory: Inventory) -> float | None:
        """Return the bonus of such a node if it does not depend on the placement."""
        return None

    def bonus(self, view: DeviceView, chosen: list[list[int]]) -> float:
        """Return what a placement adds to the node's score, given the positions of each request."""
        return 0.0

    def bonuses(self, columns: DeviceColumns, rows: Rows) -> Float32:
        """Return each row's bonus, placing the pod at most once per distinct device state."""
        kinds = columns.kind.take(rows)
        present = sorted_unique(kinds)
        constants = [
            _constant_bonus(self, columns.kinds[kind]) if kind >= 0 else 0.0
            for kind in present.tolist()
        ]
        bonuses: Float32 = np.array(constants, np.float32).take(present.searchsorted(kinds))
        reads_ids = self.pod.reads_ids
        cache: dict[object, float] = {}
        for index in np.flatnonzero(np.isnan(bonuses)).tolist():
            row = rows.item(index)
            identity = row if reads_ids else kinds.item(index)
            key = identity, columns.used[:, row].tobytes(), columns.tenants.get(row)
            if key not in cache:
                view = columns.view(row)
                assert view is not None
                shared = view if reads_ids else replace(view, inventory=view.cache_key)
                cache[key] = _placement_bonus(self, shared)
            bonuses[index] = cache[key]
        return bonuses


class IndexedFit(StandardFit):
    """A fit for device plugins that identify devices by index; see `granted_indexes`."""

    def grant_attributes(self, request: ChipRequest, device: Device) -> Attributes:
        return (("index", str(device.index)),)


def granted_indexes(grants: Grants) -> str:
    """Return the comma-separated `index` attributes of grants."""
    return ",".join(dict(grant.attributes).get("index", "") for grant in grants)


@lru_cache(maxsize=_CACHE_ENTRIES)
def _constant_bonus(fit: StandardFit, inventory: Inventory) -> float:
    bonus = fit.constant_bonus(inventory)
    return np.nan if bonus is None else bonus


@lru_cache(maxsize=INVENTORIES_MAX)
def _placement_bonus(fit: StandardFit, view: DeviceView) -> float:
    result = fit.place(view)
    if isinstance(result, Rejection):
        return 0.0
    by_id = positions(view.inventory)
    chosen = (by_id[grant.device_id][0] for grants in result.containers for grant in grants)
    return fit.bonus(
        view, [list(islice(chosen, request.count)) for request in fit.pod.all_requests()]
    )


@lru_cache(maxsize=INVENTORIES_MAX)
def candidate_positions(common_word: str, inventory: Inventory) -> frozenset[int]:
    """Return the devices whose type contains the word, so `Ascend910B4` matches `Ascend910B4-1`."""
    devices = enumerate(inventory.devices)
    return frozenset(
        position for position, device in devices if type_matches(common_word, device.type)
    )


def _candidates(request: ChipRequest, cells: DeviceCells) -> Bool:
    return cells.candidates(
        _type_table(request.chip.common_word, tuple(cells.columns.types.values))
    )


@lru_cache(maxsize=_CACHE_ENTRIES)
def _type_table(common_word: str, types: tuple[str, ...]) -> Bool:
    return lookup_table([type_matches(common_word, name) for name in types])


def _added(requests: ChipRequests, device: Device) -> AddedUsage | None:
    # HAMi adds a request to a device's load only if the types are exactly equal.
    for request in requests:
        if request.chip.common_word == device.type:
            return AddedUsage(1, request.cores, request.memory_on(device))
    return None
