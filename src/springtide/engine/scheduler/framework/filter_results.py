"""Verdicts of all rules over rows, as columns: the first rule that refuses a row has the word."""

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
"""The row was never looked at: the pod is rejected as such, or restricted to other nodes."""
FIRST_PLUGIN: Final = 2

_ONLY: Final = np.uint64(1)
"""The bits of a rule that has one reason."""

_WORTH_GATHERING: Final = 0.25
"""Where less than this part of the rows is left, it is quicker to judge only these."""

Checks = tuple[tuple[int, FilterCheck], ...]
"""Checks of several rules by rule code, in official order."""


class FilterResults(msgspec.Struct, frozen=True, kw_only=True):
    """One verdict for each of n rows.

    `rule` is `PASSES`, `OUTSIDE` or the code of the first rule that refuses. Where one refuses,
    `detail` is its own set of bits, and `unresolvable` says that evicting pods could not help.
    """

    rule: npt.NDArray[np.uint8]
    detail: Bits
    unresolvable: Bool


def uniform_results(count: int, code: int, *, unresolvable: bool) -> FilterResults:
    """Return the same verdict for so many rows."""
    return FilterResults(
        # Zeros come several times faster than any other filling.
        rule=np.full(count, code, np.uint8) if code else np.zeros(count, np.uint8),
        detail=np.ones(count, np.uint64) if code else np.zeros(count, np.uint64),
        unresolvable=np.full(count, unresolvable) if unresolvable else np.zeros(count, np.bool_),
    )


def run_checks(groups: Sequence[Checks], ledger: Ledger, rows: Rows) -> FilterResults:
    """Return the verdicts over the rows by one group of checks after the other."""
    verdicts: FilterResults | None = None
    selected = select_rows(rows)
    for index, checks in enumerate(groups):
        if index and verdicts is not None and _is_worth_gathering(verdicts):
            left = np.flatnonzero(verdicts.rule == PASSES)
            put_results(verdicts, left, run_checks(groups[index:], ledger, rows[left]))
            break
        for code, check in checks:
            outcome = check.evaluate(ledger, selected)
            if outcome is None or not np.count_nonzero(outcome.refused):
                continue
            if verdicts is None:
                verdicts = _first(code, outcome)
            else:
                _merge(verdicts, code, outcome)
    return uniform_results(len(rows), PASSES, unresolvable=False) if verdicts is None else verdicts


def _is_worth_gathering(verdicts: FilterResults) -> bool:
    left = np.count_nonzero(verdicts.rule == PASSES)
    return bool(left < len(verdicts.rule) * _WORTH_GATHERING)


def mask_results(verdicts: FilterResults, mask: Bool) -> FilterResults:
    """Return the verdicts of the rows under the mask."""
    return FilterResults(
        rule=verdicts.rule[mask],
        detail=verdicts.detail[mask],
        unresolvable=verdicts.unresolvable[mask],
    )


def put_results(verdicts: FilterResults, at: Rows, others: FilterResults) -> None:
    """Write the other verdicts over some of these."""
    verdicts.rule[at] = others.rule
    verdicts.detail[at] = others.detail
    verdicts.unresolvable[at] = others.unresolvable


def _first(code: int, outcome: PluginResult) -> FilterResults:
    """Return the verdicts by the first rule that refuses any row."""
    count = len(outcome.refused)
    return FilterResults(
        rule=outcome.refused.view(np.uint8) * np.uint8(code),
        detail=np.ones(count, np.uint64) if outcome.detail is None else outcome.detail.copy(),
        unresolvable=outcome.refused & outcome.unresolvable,
    )


def _merge(verdicts: FilterResults, code: int, outcome: PluginResult) -> None:
    """Give the rule's verdict to the rows that it refuses and no rule before it did."""
    refused = outcome.refused & (verdicts.rule == PASSES)
    # Adding a product takes a fifth of the time of assigning through a mask.
    np.add(verdicts.rule, refused.view(np.uint8) * np.uint8(code), out=verdicts.rule)
    np.copyto(verdicts.detail, _ONLY if outcome.detail is None else outcome.detail, where=refused)
    np.logical_or(verdicts.unresolvable, refused & outcome.unresolvable, out=verdicts.unresolvable)
