"""NodeResourcesFit: the node has enough free resources. Every shortage is reported.

A shortage is unresolvable if the request exceeds allocatable. Each pod also requests one of `pods`,
whose shortage is always resolvable.
"""

from itertools import count
from typing import Final

import numpy as np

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
from springtide.model.columns import Int64, ResourceColumns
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
    """Compares all resources at once. Those that the ledger does not know follow as rows of zeros."""

    def __init__(
        self, amounts: list[tuple[str, int]], delegated: frozenset[str], families: dict[str, str]
    ) -> None:
        self._families = families
        self._amounts = amounts
        self._delegated = delegated
        self._known = 0
        self._height = 0
        self._requested: Int64 = np.zeros((0, 1), np.int64)
        self._unresolvable_below = self._requested
        self._bits: Bits = np.zeros((0, 1), np.uint64)
        # The resources that a node may have without advertising them, with their indices.
        self._optional: list[tuple[str, int]] = []

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        resources = ledger.resources
        if self._known != len(resources.names.values):
            self._align(resources)
        allocatable = selected.gather(resources.allocatable[: self._height])
        free = allocatable - selected.gather(resources.used[: self._height])
        if unknown := len(self._requested) - self._height:
            zeros = np.zeros((unknown, len(selected.rows)), np.int64)
            allocatable, free = np.concatenate((allocatable, zeros)), np.concatenate((free, zeros))
        insufficient = free < self._requested
        for name, index in self._optional:
            is_checked = allocatable[index] > 0
            if name not in self._delegated:
                # A template with a device profile need not list the resource.
                is_checked |= ~ledger.is_registered(self._families[name], selected.rows)
            insufficient[index] &= is_checked
        if not np.count_nonzero(insufficient):
            return None
        exceeds_allocatable = allocatable < self._unresolvable_below
        if self._optional:
            exceeds_allocatable &= insufficient
        detail = np.bitwise_or.reduce(insufficient * self._bits, axis=0)
        return PluginResult(
            rejected=detail != 0,
            unresolvable=np.logical_or.reduce(exceeds_allocatable, axis=0),
            detail=detail,
        )

    def _align(self, resources: ResourceColumns) -> None:
        """Align the requests with the ledger's resources. Unrequested ones always fit."""
        self._known = len(resources.names.values)
        lookups = [resources.find(name) for name, _ in self._amounts]
        self._height = max(index for index in lookups if index is not None) + 1
        unknown = count(self._height)
        indices = [next(unknown) if index is None else index for index in lookups]
        self._requested = np.full((max(indices) + 1, 1), _ALWAYS_FITS, np.int64)
        self._bits = np.zeros(self._requested.shape, np.uint64)
        self._optional = []
        for bit, (index, (name, amount)) in enumerate(zip(indices, self._amounts, strict=True)):
            # Resources beyond the last bit are reported under that bit's name.
            self._requested[index], self._bits[index] = amount, 1 << min(bit, BITS - 1)
            if name in self._delegated or name in self._families:
                self._optional.append((name, index))
        self._unresolvable_below = self._requested.copy()
        self._unresolvable_below[_PODS_ROW] = _ALWAYS_FITS

    def reasons(self, detail: int) -> tuple[str, ...]:
        indexed = zip(range(BITS), self._amounts, strict=False)
        return tuple(shortage_reason(name) for bit, (name, _) in indexed if detail >> bit & 1)
