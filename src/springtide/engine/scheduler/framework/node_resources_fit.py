"""NodeResourcesFit: the node has enough free resources. Every shortage is reported.

A shortage is unresolvable if the request exceeds allocatable. Each pod also requests one of `pods`,
whose shortage is always resolvable.
"""

from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.base.resource_names import (
    CPU,
    EPHEMERAL_STORAGE,
    MEMORY,
    PODS,
    is_extended_resource,
)
from springtide.engine.scheduler.framework.interface import (
    Bits,
    PluginResult,
    PluginScope,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.requests import is_counted, pod_requests
from springtide.model.columns import Bool, Int64, ResourceColumns
from springtide.model.ledger import Ledger
from springtide.model.rejection import shortage_reason

NATIVE_ORDER: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)
BITS: Final = 64
_ALWAYS_FITS: Final = np.iinfo(np.int64).min
_PODS_ROW: Final = 0


class NodeResourcesFit:
    name = "NodeResourcesFit"
    scope = PluginScope.USAGE

    def __init__(
        self,
        ignored_resources: frozenset[str] = frozenset(),
        ignored_groups: frozenset[str] = frozenset(),
        delegated: frozenset[str] = frozenset(),
    ) -> None:
        """Leave `delegated` resources to DRA on nodes that do not advertise them."""
        self._ignored_resources = ignored_resources
        self._ignored_groups = ignored_groups
        self._delegated = delegated

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Collect the checked requests, in the order in which shortages are reported."""
        requested = pod_requests(info.spec)
        native = (name for name in NATIVE_ORDER if name in requested)
        scalar = sorted(name for name in requested if name not in NATIVE_ORDER)
        counted = (
            name
            for name in (*native, *scalar)
            if requested[name] > 0 and self.checks_resource(name, info)
        )
        return PreFilterSuccess(
            _ResourcesCheck(
                [(PODS, 1), *((name, requested[name]) for name in counted)],
                self._delegated,
                dict(info.device_model.per_node),
            )
        )

    def checks_resource(self, name: str, info: PodInfo | None = None) -> bool:
        """Return whether this resource is checked; `pods` always is."""
        is_forced = info is not None and name in info.device_model.counted
        return name == PODS or (is_counted(name) and (is_forced or not self._is_ignored(name)))

    def _is_ignored(self, name: str) -> bool:
        # kube-scheduler ignores extended resources only, whatever its configuration lists.
        return is_extended_resource(name) and (
            name in self._ignored_resources or name.partition("/")[0] in self._ignored_groups
        )


class _ResourcesCheck:
    def __init__(
        self, amounts: list[tuple[str, int]], delegated: frozenset[str], families: dict[str, str]
    ) -> None:
        self._families = families
        self._amounts = amounts
        self._delegated = delegated & {name for name, _ in amounts}
        self._requested: Int64 | None = None
        self._unresolvable_below: Int64 = np.zeros((0, 1), np.int64)
        self._bits: Bits = np.zeros((0, 1), np.uint64)

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        resources = ledger.resources
        if self._requested is None:
            self._requested = self._aligned_requests(resources)
        if self._requested is None:
            return self._evaluate_per_resource(ledger, selected)
        height = len(self._requested)
        allocatable = selected.gather(resources.allocatable[:height])
        insufficient = allocatable - selected.gather(resources.used[:height]) < self._requested
        if not np.count_nonzero(insufficient):
            return None
        # A request that exceeds allocatable also exceeds the free amount.
        exceeds_allocatable = allocatable < self._unresolvable_below
        detail = np.add.reduce(insufficient * self._bits, axis=0)
        return PluginResult(
            rejected=detail != 0,
            unresolvable=np.logical_or.reduce(exceeds_allocatable, axis=0),
            detail=detail,
        )

    def _aligned_requests(self, resources: ResourceColumns) -> Int64 | None:
        """Return the requests aligned with the ledger's resources, or None to use the slow path.

        Unrequested resources get a value that always fits.
        """
        lookups = [resources.find(name) for name, _ in self._amounts]
        indices = [index for index in lookups if index is not None]
        if len(indices) < len(lookups) or len(lookups) > BITS or self._delegated or self._families:
            return None
        height = max(indices) + 1
        requested = np.full((height, 1), _ALWAYS_FITS, np.int64)
        self._bits = np.zeros((height, 1), np.uint64)
        for bit, (index, (_, amount)) in enumerate(zip(indices, self._amounts, strict=True)):
            requested[index], self._bits[index] = amount, 1 << bit
        self._unresolvable_below = requested.copy()
        self._unresolvable_below[_PODS_ROW] = _ALWAYS_FITS
        return requested

    def _evaluate_per_resource(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        shortages = _Shortages(len(selected.rows))
        resources, cells = ledger.resources, selected.cells
        for bit, (name, requested) in enumerate(self._amounts):
            index = resources.find(name)
            if index is None:
                allocatable = used = np.zeros(len(selected.rows), np.int64)
            else:
                allocatable, used = (
                    resources.allocatable[index][cells],
                    resources.used[index][cells],
                )
            insufficient: Bool = allocatable - used < requested
            if name in self._delegated:
                insufficient &= allocatable > 0
            elif name in self._families:
                # A template with a device profile need not list the resource.
                insufficient &= (allocatable > 0) | ~ledger.is_registered(
                    self._families[name], selected.rows
                )
            if np.count_nonzero(insufficient):
                shortages.add(
                    bit,
                    insufficient,
                    insufficient & (allocatable < requested) if name != PODS else None,
                )
        return shortages.outcome

    def reasons(self, detail: int) -> tuple[str, ...]:
        indexed = zip(range(BITS), self._amounts, strict=False)
        return tuple(shortage_reason(name) for bit, (name, _) in indexed if detail >> bit & 1)


class _Shortages:
    """Accumulates shortages as one bit per resource and row."""

    def __init__(self, rows: int) -> None:
        self._octets: dict[int, npt.NDArray[np.uint8]] = {}
        self._unresolvable: Bool = np.zeros(rows, np.bool_)

    def add(self, bit: int, insufficient: Bool, unresolvable: Bool | None) -> None:
        """Record where a resource is insufficient, and where that is unresolvable."""
        # Resources beyond the last bit are reported under that bit's name.
        octet, weight = divmod(min(bit, BITS - 1), 8)
        weighted = insufficient.view(np.uint8) * np.uint8(1 << weight)
        previous = self._octets.get(octet)
        self._octets[octet] = weighted if previous is None else previous | weighted
        if unresolvable is not None:
            self._unresolvable |= unresolvable

    @property
    def outcome(self) -> PluginResult | None:
        """Return the result, or None without shortages."""
        if not self._octets:
            return None
        detail = np.zeros(len(self._unresolvable), np.uint64)
        for octet, weighted in self._octets.items():
            detail |= weighted.astype(np.uint64) << np.uint64(8 * octet)
        return PluginResult(rejected=detail != 0, unresolvable=self._unresolvable, detail=detail)
