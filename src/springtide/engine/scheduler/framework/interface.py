"""The filter plugin interface.

`prepare` (PreFilter) runs once per pod and skips, rejects, fails, or succeeds with a check. The
check (Filter) can evaluate any rows of the same ledger repeatedly, including rows added later.
"""

from collections.abc import Hashable
from enum import StrEnum
from typing import Protocol

import msgspec
import numpy as np
import numpy.typing as npt

from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.columns import Bool, Int64, Rows
from springtide.model.ledger import Ledger
from springtide.model.rejection import Rejection

Bits = npt.NDArray[np.uint64]


class RowSelection(msgspec.Struct, frozen=True):
    """Rows to evaluate. `cells` indexes the same rows, as a slice where possible."""

    rows: Rows
    cells: Rows | slice

    def gather(self, columns: Int64) -> Int64:
        """Return the cells of several columns [columns, rows] at once."""
        if isinstance(self.cells, slice):
            return columns[:, self.cells]
        # Several times faster than `columns[:, cells]`.
        cells: Int64 = columns.take(self.cells, axis=1)
        return cells


def select_rows(rows: Rows) -> RowSelection:
    """Select rows; a contiguous range is read without copying."""
    if not len(rows):
        return RowSelection(rows, rows)
    first, last = int(rows[0]), int(rows[-1])
    is_run = last - first == len(rows) - 1 and bool((rows[1:] > rows[:-1]).all())
    return RowSelection(rows, slice(first, last + 1) if is_run else rows)


class PluginScope(StrEnum):
    """The cluster state that a plugin's result for a row depends on."""

    NODE = "node"
    """The Node object only. Placements have no effect."""
    USAGE = "usage"
    """Also the pods on the node. A placement affects only its own row."""
    CLUSTER = "cluster"
    """Also other nodes, so PreFilter must run again after any change.

    Its PreFilter rejections and errors must depend only on the pod.
    """


class PluginResult(msgspec.Struct, frozen=True, kw_only=True):
    """One plugin's result over n rows. The other arrays are valid only where `rejected`.

    `detail` has bits that the check decodes into reasons, or is None if there is only one reason.
    """

    rejected: Bool
    unresolvable: Bool
    detail: Bits | None = None


class FilterCheck(Protocol):
    """A plugin's Filter step, prepared for one pod."""

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        """Evaluate the selected rows; None means that all pass."""
        ...

    def reasons(self, detail: int) -> tuple[str, ...]:
        """Decode a row's detail bits."""
        ...


class PreFilterSkip(msgspec.Struct, frozen=True):
    """The plugin does not apply. With `is_stable`, no placement changes that."""

    is_stable: bool = True


class PreFilterReject(msgspec.Struct, frozen=True):
    """The pod is rejected on all nodes."""

    rejection: Rejection


class PluginFailure(msgspec.Struct, frozen=True):
    """A plugin error, which aborts the scheduling attempt."""

    message: str


class PreFilterSuccess(msgspec.Struct, frozen=True):
    """The plugin's check. `nodes`, unless None, are the only candidates.

    Without `is_stable`, any placement invalidates all rows. So does a change of
    `cross_node_state`.
    """

    check: FilterCheck
    nodes: frozenset[str] | None = None
    is_stable: bool = True
    cross_node_state: Hashable = None


PreFilterResult = PreFilterSkip | PreFilterReject | PluginFailure | PreFilterSuccess
SKIPPED = PreFilterSkip()


class FilterPlugin(Protocol):
    @property
    def name(self) -> str:
        """Return the upstream plugin name."""
        ...

    @property
    def scope(self) -> PluginScope:
        """Return the state that results depend on."""
        ...

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Run PreFilter."""
        ...


def is_static(plugin: FilterPlugin) -> bool:
    """Return whether the plugin's results are independent of placements."""
    return plugin.scope is PluginScope.NODE
