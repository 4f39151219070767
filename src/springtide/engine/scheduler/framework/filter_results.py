"""Filter results as arrays. The first plugin that rejects a row determines its result."""

from collections.abc import Sequence
from typing import Final

import msgspec
import numpy as np
import numpy.typing as npt

from springtide.engine.scheduler.framework.interface import (
    Bits,
    FilterCheck,
    PluginResult,
    select_rows,
)
from springtide.model.columns import Bool, Rows
from springtide.model.ledger import Ledger

PASSES: Final = 0
OUTSIDE: Final = 1
"""PreFilter rejected the pod or excluded this row."""
FIRST_PLUGIN: Final = 2

_SINGLE_REASON: Final = np.uint64(1)
"""The detail bits of a plugin with a single reason."""

_WORTH_GATHERING: Final = 0.25
"""Below this fraction of remaining rows, it is faster to evaluate only those."""

Checks = tuple[tuple[int, FilterCheck], ...]
"""(plugin code, check) pairs in plugin order."""


class FilterResults(msgspec.Struct, frozen=True, kw_only=True):
    """One filter result for each of n rows.

    `rule` is `PASSES`, `OUTSIDE` or the code of the first rejecting plugin. For rejected rows,
    `detail` has that plugin's reason bits, and `unresolvable` means that preemption cannot help.
    """

    rule: npt.NDArray[np.uint8]
    detail: Bits
    unresolvable: Bool


def uniform_results(count: int, code: int, *, unresolvable: bool) -> FilterResults:
    """Return the same result for `count` rows."""
    return FilterResults(
        # `np.zeros` is several times faster than `np.full`.
        rule=np.full(count, code, np.uint8) if code else np.zeros(count, np.uint8),
        detail=np.ones(count, np.uint64) if code else np.zeros(count, np.uint64),
        unresolvable=np.full(count, unresolvable) if unresolvable else np.zeros(count, np.bool_),
    )


def run_checks(groups: Sequence[Checks], ledger: Ledger, rows: Rows) -> FilterResults:
    """Run the groups of checks on the rows, in order."""
    results: FilterResults | None = None
    selected = select_rows(rows)
    for index, checks in enumerate(groups):
        if index and results is not None and _is_worth_gathering(results):
            passing = np.flatnonzero(results.rule == PASSES)
            put_results(results, passing, run_checks(groups[index:], ledger, rows[passing]))
            break
        for code, check in checks:
            result = check.evaluate(ledger, selected)
            if result is None or not np.count_nonzero(result.rejected):
                continue
            if results is None:
                results = _first(code, result)
            else:
                _merge(results, code, result)
    return uniform_results(len(rows), PASSES, unresolvable=False) if results is None else results


def _is_worth_gathering(results: FilterResults) -> bool:
    passing = np.count_nonzero(results.rule == PASSES)
    return bool(passing < len(results.rule) * _WORTH_GATHERING)


def mask_results(results: FilterResults, mask: Bool) -> FilterResults:
    return FilterResults(
        rule=results.rule[mask],
        detail=results.detail[mask],
        unresolvable=results.unresolvable[mask],
    )


def put_results(results: FilterResults, at: Rows, others: FilterResults) -> None:
    """Overwrite the results at these indices."""
    results.rule[at] = others.rule
    results.detail[at] = others.detail
    results.unresolvable[at] = others.unresolvable


def _first(code: int, result: PluginResult) -> FilterResults:
    """Build results from the first plugin that rejects any row."""
    count = len(result.rejected)
    return FilterResults(
        rule=result.rejected.view(np.uint8) * np.uint8(code),
        detail=np.ones(count, np.uint64) if result.detail is None else result.detail.copy(),
        unresolvable=result.rejected & result.unresolvable,
    )


def _merge(results: FilterResults, code: int, result: PluginResult) -> None:
    """Record a plugin's rejections on the rows that have passed so far."""
    rejected = result.rejected & (results.rule == PASSES)
    # Adding a product takes a fifth of the time of assigning through a mask.
    np.add(results.rule, rejected.view(np.uint8) * np.uint8(code), out=results.rule)
    np.copyto(
        results.detail, _SINGLE_REASON if result.detail is None else result.detail, where=rejected
    )
    np.logical_or(results.unresolvable, rejected & result.unresolvable, out=results.unresolvable)
