"""Says for each pool with idle devices what can be done about them, by the rules of `consolidate`."""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from springtide.apps.consolidate.report import ConsolidationReport, PoolOutcome, PoolWaiter
from springtide.base.clock import Clock
from springtide.base.formatting import pluralize
from springtide.engine.scaledown.results import UnremovableReason
from springtide.state.evaluation import Evaluation
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.state.reporting.text import format_monthly

_CONSOLIDATE: Final = "`springtide consolidate`"


class PoolOutlook(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What can be done about the idle devices of a `pool`, whose name is empty for nodes in none.

    `removable_nodes` and `monthly_saving` are those of `consolidate` for the pool's device nodes.
    The saving leaves out the `prepaid_nodes` and the `unpriced_nodes`. If it is `at_list_prices`, a
    commitment that no label shows may cancel it. The `waiting` jobs have a pod that fits no node now,
    but would fit an empty one of this pool. If the pool `is_prepaid`, its nodes with idle devices are
    in a reservation.
    """

    pool: str
    removable_nodes: int
    monthly_saving: float
    unpriced_nodes: int
    waiting: tuple[PoolWaiter, ...]
    is_prepaid: bool
    advice: str
    prepaid_nodes: int = 0
    at_list_prices: bool = False


def outlooks_of(report: ConsolidationReport, pools: Iterable[str]) -> tuple[PoolOutlook, ...]:
    """Return the outlook of each of these pools that has device nodes, in the given order."""
    return _outlooks(report.pools, pools, report.currency)


def compute_outlooks(
    evaluation: Evaluation,
    pools: Iterable[str],
    *,
    now_s: float,
    clock: Clock,
    reporter: Reporter = NULL_REPORTER,
) -> tuple[PoolOutlook, ...]:
    """Return the same as `outlooks_of`, without the rest of a report. The ledger is left unchanged.

    The evaluation must come from `evaluate_for_removals`.
    """
    if not (names := list(pools)):
        return ()
    # Imported late, because a cluster without idle devices needs no simulation.
    from springtide.apps.consolidate.pools import pool_keys, pool_outcomes  # noqa: PLC0415
    from springtide.apps.consolidate.removals import open_removals  # noqa: PLC0415

    with open_removals(evaluation, {}, now_s=now_s, clock=clock) as removals:
        result, _ = removals.search(reporter.progress)
        result = removals.with_holders(result)
        outcomes = pool_outcomes(removals, result, pool_keys(removals, result))
    return _outlooks(outcomes, names, removals.prices.currency)


def _outlooks(
    outcomes: Sequence[PoolOutcome], names: Iterable[str], currency: str
) -> tuple[PoolOutlook, ...]:
    by_name = {pool.name: pool for pool in outcomes if pool.has_devices}
    pools = [by_name[name] for name in dict.fromkeys(names) if name in by_name]
    return tuple(
        PoolOutlook(
            pool=pool.name,
            removable_nodes=pool.removable,
            monthly_saving=pool.monthly_saving,
            unpriced_nodes=pool.unpriced_nodes,
            waiting=pool.waiting,
            is_prepaid=pool.is_prepaid,
            advice=_advice(pool, currency),
            prepaid_nodes=pool.prepaid_nodes,
            at_list_prices=pool.at_list_prices,
        )
        for pool in pools
    )


def _advice(pool: PoolOutcome, currency: str) -> str:
    # 1. Money comes first: only a node that is billed by the hour saves any.
    if pool.removable > pool.prepaid_nodes:
        return _saving(pool, currency)
    # 2. What a reservation costs is certain, whatever the input lacks.
    if pool.is_prepaid or pool.prepaid_nodes:
        subject = "It is" if pool.is_prepaid else "The nodes that can go are"
        paid = f"{subject} reserved in the cloud, and paid for anyway"
        return f"{paid}. {_waiting(pool)}" if pool.waiting else f"{paid}: give it more work."
    # 3. Every other advice says that no node can go, which must be known.
    if pool.unevaluated_nodes:
        return f"The input is too incomplete to say whether nodes can go; {_CONSOLIDATE} says why."
    if pool.waiting:
        return f"No node can go. {_waiting(pool)}"
    if pool.reason == UnremovableReason.MIN_SIZE:
        return "It is paid for anyway, because the group is at its minimum size. Lower that."
    return f"No node can go; one stays because {pool.message}."


def _saving(pool: PoolOutcome, currency: str) -> str:
    text = f"{pluralize(pool.removable, 'node')} can go"
    if pool.prepaid_nodes:
        text += f" ({pool.prepaid_nodes} prepaid)"
    if pool.monthly_saving > 0:
        text += _money(pool, currency)
    if pool.held_by:
        return f"{text}, but {pool.held_by}."
    text += f"; {_CONSOLIDATE} lists {'it' if pool.removable == 1 else 'them'}."
    if pool.unevaluated_nodes:
        text += f" {pool.unevaluated_nodes} more could not be evaluated."
    return text


def _money(pool: PoolOutcome, currency: str) -> str:
    at_least = "at least " if pool.unpriced_nodes else ""
    amount = at_least + format_monthly(pool.monthly_saving, currency)
    if not pool.at_list_prices:
        return f", saving {amount}"
    subject = ", and the rest" if pool.prepaid_nodes else ", and"
    verb = "costs" if pool.removable == 1 else "cost"
    return f"{subject} {verb} {amount} at list prices"


def _waiting(pool: PoolOutcome) -> str:
    """Name one job, if possible one that moves would start."""
    first = min(pool.waiting, key=lambda job: not job.fits_after_moves)
    text = f"{first.job.replace('/', ' ', 1)} waits for {first.wants}"
    if first.devices > 1:
        text += " on one node"
    if others := len(pool.waiting) - 1:
        text += f" ({pluralize(others, 'more job')} {'waits' if others == 1 else 'wait'})"
    if first.fits_after_moves:
        return f"{text}; `springtide plan` lists moves that make room."
    return f"{text}."
