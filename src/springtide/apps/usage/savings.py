"""Adds to the waste what can be done with it: nodes that can go, and jobs that would start."""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from springtide.apps.usage.accounts import NodeAccount
from springtide.apps.usage.outlook import PoolOutlook
from springtide.apps.usage.report import CardState, UsageReport, WasteItem, WasteKind
from springtide.base.formatting import pluralize
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation
from springtide.state.reporting.text import format_monthly

Starts = Mapping[str, tuple[str, ...]]
"""The waiting jobs that would start without a workload's wasted pods."""
_HELD_IN_VAIN = frozenset({CardState.NOT_RUNNING, CardState.UNUSED})


def wasting_pools(accounts: Sequence[NodeAccount]) -> list[str]:
    """Return the pools with devices that no pod holds, and that are waste."""
    free = {CardState.IDLE, CardState.UNAVAILABLE}
    return sorted({a.pool for a in accounts if not free.isdisjoint(a.totals.states)})


def wasting_pods(report: UsageReport, accounts: Sequence[NodeAccount]) -> dict[str, list[Pod]]:
    """Return the pods that do no work on any of their devices, the dearest workload first."""
    pods = defaultdict(list)
    for account in accounts:
        if _HELD_IN_VAIN.isdisjoint(account.totals.states):
            continue
        for holder in account.holders:
            if not (holder.charge.pod and holder.charge.wasted.devices):
                continue
            if holder.fault:
                is_wasting = not any(card.is_disputed for card, _ in holder.cards)
                is_wasting &= not holder.fault.is_starting
            else:
                is_wasting = all(card.state is CardState.UNUSED for card, _ in holder.cards)
            if is_wasting:
                pods[holder.key[0]].append(holder.charge.pod)
    return {item.owner: pods[item.owner] for item in report.waste if item.owner in pods}


def jobs_that_would_start(evaluation: Evaluation, wasting: Mapping[str, Sequence[Pod]]) -> Starts:
    """The evaluation must have all demand and queues."""
    snapshot = evaluation.state.snapshot
    if not (wasting and (snapshot.pending or snapshot.blocked or snapshot.denied)):
        return {}
    from springtide.state.reclaim import unblocked_jobs  # noqa: PLC0415 - only if jobs wait

    return unblocked_jobs(evaluation, wasting)


def with_savings(
    report: UsageReport,
    accounts: Sequence[NodeAccount],
    outlooks: Sequence[PoolOutlook],
    starts: Starts,
) -> UsageReport:
    """Return the report with the outlook of its `wasting_pools`, and the jobs that would start."""
    working = working_nodes(accounts)
    pools = {pool.pool: _vetoed(pool, working.get(pool.pool, "")) for pool in outlooks}
    pool_of = {account.usage.name: account.pool for account in accounts}
    told = {pool_of[item.nodes[0]] for item in report.waste if item.kind is WasteKind.IDLE}
    items = []
    for item in report.waste:
        outlook = pools.get(pool_of[item.nodes[0]])
        can_go = bool(outlook and outlook.removable_nodes and outlook.pool not in told)
        if item.kind is WasteKind.IDLE and outlook:
            items.append(replace(item, remedy=outlook.advice))
        elif item.kind is WasteKind.UNAVAILABLE and outlook and can_go:
            # The pool has no idle devices, whose row would state its saving.
            told.add(outlook.pool)
            items.append(replace(item, remedy=f"{item.remedy} {outlook.advice}"))
        else:
            items.append(_with_jobs(item, starts.get(item.owner, ())))
    jobs = {job for item in items for job in item.would_start}
    sentences = report.summary, _saving(list(pools.values()), report.currency), _jobs(len(jobs))
    return replace(
        report,
        summary=" ".join(filter(None, sentences)),
        waste=tuple(items),
        pools=tuple(pools.values()),
    )


def working_nodes(accounts: Sequence[NodeAccount]) -> dict[str, str]:
    """Return, by pool, a node because of which no removal may be advised."""
    return {account.pool: account.usage.name for account in accounts if _works_unseen(account)}


def _works_unseen(account: NodeAccount) -> bool:
    """Return whether only the samples show a node's work, which `consolidate` does not read."""
    has_strays = CardState.UNREQUESTED in account.totals.states and not account.suspects
    return has_strays or bool(account.disputed)


def _vetoed(outlook: PoolOutlook, working_node: str) -> PoolOutlook:
    if not (working_node and outlook.removable_nodes):
        return outlook
    advice = f"Before you remove nodes, find out what works on {working_node}."
    return replace(
        outlook,
        removable_nodes=0,
        monthly_saving=0.0,
        unpriced_nodes=0,
        prepaid_nodes=0,
        at_list_prices=False,
        advice=advice,
    )


def _with_jobs(item: WasteItem, jobs: tuple[str, ...]) -> WasteItem:
    if not jobs:
        return item
    others = f" and {len(jobs) - 1} more" if jobs[1:] else ""
    problem = f"{item.problem} {jobs[0].replace('/', ' ', 1)}{others} would start on its devices."
    return replace(item, problem=problem, would_start=jobs)


def _saving(pools: Sequence[PoolOutlook], currency: str) -> str:
    saving = sum(pool.monthly_saving for pool in pools)
    if saving <= 0:
        return ""
    at_least = "at least " if any(pool.unpriced_nodes for pool in pools) else ""
    amount = at_least + format_monthly(saving, currency)
    billed = sum(pool.removable_nodes - pool.prepaid_nodes for pool in pools)
    if not any(pool.at_list_prices for pool in pools):
        return f"Removing {pluralize(billed, 'node')} saves {amount}."
    verb = "costs" if billed == 1 else "cost"
    return f"{pluralize(billed, 'removable node')} {verb} {amount} at list prices."


def _jobs(count: int) -> str:
    # Each starts if one workload stops, but not necessarily beside the others.
    return f"{pluralize(count, 'waiting job')} could use wasted devices." if count else ""
