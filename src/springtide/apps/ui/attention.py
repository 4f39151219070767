"""Ranks what needs attention, from the other reports."""

from collections import Counter, defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from typing import Final, Literal

import msgspec

from springtide.apps.consolidate.report import ConsolidationReport, known_saving
from springtide.apps.groups.node_requests import NodeRequest, RequestedNodes, uncounted_parts
from springtide.apps.plan.compose import format_added
from springtide.apps.plan.moves_report import describe_moves
from springtide.apps.plan.report import PlanReport
from springtide.apps.ui.autoscaler import AutoscalerState
from springtide.apps.ui.waiting import FAILING, WaitingJob
from springtide.apps.usage.accounts import NodeAccount
from springtide.apps.usage.node_status import STARTING
from springtide.apps.usage.report import NodeStatus, NodeUsage, UsageReport
from springtide.apps.usage.savings import wasting_pools, working_nodes
from springtide.apps.why.report import (
    GETTING_ROOM,
    STUCK,
    VERDICT_TITLES,
    Verdict,
    without_subject,
)
from springtide.base.formatting import join_truncated, pluralize
from springtide.model.prices import HOURS_PER_MONTH

Severity = Literal["error", "warning", "info"]
_SEVERITIES: Final = ("error", "warning", "info")
_NODE_TITLES: Final[Mapping[NodeStatus, tuple[Severity, str]]] = {
    NodeStatus.NOT_READY: ("error", "Not ready"),
    NodeStatus.DEGRADED: ("warning", "Device faults"),
    NodeStatus.CORDONED: ("info", "Cordoned"),
}
_NO_CONCERN: Final = frozenset(
    VERDICT_TITLES[verdict]
    for verdict in (*GETTING_ROOM, Verdict.SCHEDULED, Verdict.AFTER_PREEMPTION)
)


class AttentionItem(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One finding. `link` is the view that has its details, and `price` a cost or saving per month.

    If `is_at_least`, some prices are missing from it. A saving `at_list_prices` may not reach the bill.
    """

    severity: Severity
    title: str
    detail: str
    remedy: str
    link: Mapping[str, str]
    price: float | None = None
    is_at_least: bool = False
    at_list_prices: bool = False


def attention(
    usage: UsageReport,
    jobs: Sequence[WaitingJob],
    autoscaler: AutoscalerState | None,
    plan: PlanReport | None,
    consolidation: ConsolidationReport | None,
    *,
    accounts: Sequence[NodeAccount] = (),
    requests: Mapping[str, NodeRequest] | None = None,
) -> list[AttentionItem]:
    """Return the findings, the most severe first. A report that is None has not been computed yet.

    The `accounts` are those of `usage`, and the `requests` for nodes are by pod key.
    """
    items = (
        *_jobs(jobs),
        *_nodes(usage.nodes),
        *(_autoscaler(autoscaler) if autoscaler else ()),
        *(_moves(plan) if plan else ()),
        *(_scale_up(plan, autoscaler, requests or {}) if plan else ()),
        *(_removals(consolidation, accounts) if consolidation else ()),
        *(_replacements(consolidation, accounts) if consolidation else ()),
    )
    return sorted(items, key=lambda item: _SEVERITIES.index(item.severity))


def _jobs(jobs: Sequence[WaitingJob]) -> Iterator[AttentionItem]:
    by_cause = defaultdict(list)
    for job in jobs:
        if job.answer and job.cause not in _NO_CONCERN:
            by_cause[job.cause].append(job)
    for cause, members in by_cause.items():
        oldest = members[0]
        name = oldest.job.partition("/")[2]
        yield AttentionItem(
            severity="error"
            if cause in {STUCK, FAILING, VERDICT_TITLES[Verdict.NEVER]}
            else "warning",
            title=f"{cause}: {pluralize(len(members), 'job')}",
            detail=_example(f"{name} {without_subject(oldest.answer)}", len(members) - 1),
            remedy=oldest.remedy,
            link={"view": "waiting", "cause": cause},
        )


def _example(text: str, others: int) -> str:
    return f"For example, {text}" if others else text


def _nodes(nodes: Sequence[NodeUsage]) -> Iterator[AttentionItem]:
    nodes = [node for node in nodes if node.problem != STARTING]
    for status, (severity, title) in _NODE_TITLES.items():
        members = sorted(
            (node for node in nodes if node.status is status), key=lambda node: -node.unavailable
        )
        if not members:
            continue
        devices = sum(node.unavailable for node in members)
        lost = f", {pluralize(devices, 'device')} unavailable" if devices else ""
        first, others = members[0], len(members) - 1
        yield AttentionItem(
            severity=severity,
            title=f"{title}: {pluralize(len(members), 'node')}{lost}",
            detail=_example(f"{first.name}: {first.problem}", others),
            remedy=first.remedy,
            link={"view": "usage", "rows": "nodes", "q": status},
        )


def _autoscaler(state: AutoscalerState) -> Iterator[AttentionItem]:
    status = state.status
    blocked = [g.name for g in status.node_groups if g.scale_up.status in {"Backoff", "Unhealthy"}]
    detail, remedy = " ".join(state.activity[:2]), "See springtide autoscaler status, and its log."
    if state.is_stale:
        title, detail = "The autoscaler does not report", f"Its last status is from {status.time}."
        remedy = "Check that it is running."
    elif status.message:
        title = "The autoscaler is paused"
    elif blocked:
        title = f"The autoscaler cannot scale up {join_truncated(blocked, limit=2)}"
    else:
        return
    yield AttentionItem(
        severity="error", title=title, detail=detail, remedy=remedy, link={"view": "capacity"}
    )


def _moves(plan: PlanReport) -> Iterator[AttentionItem]:
    if moves := plan.moves:
        starting = sum(len(node.starting) for node in moves.nodes)
        emptied = sum(bool(node.evicted) for node in moves.nodes)
        yield AttentionItem(
            severity="warning",
            title=f"Empty {pluralize(emptied, 'node')} for {pluralize(starting, 'pending pod')}",
            detail=f"Can be reused: {_first([node.name for node in moves.nodes])}.",
            remedy=f"First {describe_moves(moves.nodes)}; springtide plan -o wide lists the moves.",
            link={"view": "capacity"},
        )


def _scale_up(
    plan: PlanReport, autoscaler: AutoscalerState | None, requests: Mapping[str, NodeRequest]
) -> Iterator[AttentionItem]:
    needed = {group.name: group.size_after - group.size_before for group in plan.groups}
    needed = plan.moves.added if plan.moves else needed
    coming = _coming(plan, requests)
    added = Counter(needed) - coming
    if not added:
        return
    detail = f"After the moves, add {format_added(added)}." if plan.moves else plan.summary
    price = (plan.moves or plan).monthly_price or None
    if coming:
        detail = f"That is besides the {pluralize(coming.total(), 'node')} already requested."
        if price:
            hourly = sum((group.price or 0) * added[group.name] for group in plan.groups)
            price = round(hourly * HOURS_PER_MONTH, 2) or None
    is_running = bool(coming) or (autoscaler is not None and not autoscaler.is_stale)
    remedy = f"Add {format_added(added)}{', unless the autoscaler does' if is_running else ''}."
    yield AttentionItem(
        severity="info" if is_running else "warning",
        title=f"Scale up by {pluralize(added.total(), 'node')}",
        detail=detail,
        remedy=_if_complete(plan, remedy),
        link={"view": "capacity"},
        price=price,
    )


def _coming(plan: PlanReport, requests: Mapping[str, NodeRequest]) -> Counter[str]:
    """Count the nodes that are coming, under the group in which the plan has their pods."""
    coming, seen = Counter[str](), set[RequestedNodes]()
    for group in plan.groups:
        pods = (pod for node in group.nodes for pod in node.pods)
        for part in uncounted_parts(map(requests.get, pods)) - seen:
            coming[group.name] += part.coming
            seen.add(part)
    return coming


def _removals(
    report: ConsolidationReport, accounts: Sequence[NodeAccount]
) -> Iterator[AttentionItem]:
    # The waste states the saving of its own pools, and no node may go where one works unseen.
    left_out = _nodes_of({*wasting_pools(accounts), *working_nodes(accounts)}, accounts)
    nodes = [node for node in report.removable if node.name not in left_out]
    if not nodes:
        return
    names, pools = [node.name for node in nodes], {node.pool for node in nodes}
    moves = sum(len(node.moves) for node in nodes)
    saving = known_saving(nodes, report.added) * HOURS_PER_MONTH
    detail = f"Not needed: {_first(names)}. {pluralize(moves, 'pod')} would move."
    if prepaid := sum(node.is_prepaid for node in nodes):
        detail += f" The reservation of {pluralize(prepaid, 'node')} is billed anyway."
    if holds := [pool.held_by for pool in report.pools if pool.held_by and pool.name in pools]:
        detail += f" But {holds[0]}."
    title = f"Remove {pluralize(len(nodes), 'node')}"
    remedy = "Drain the nodes that springtide consolidate lists."
    if len(nodes) < len(report.removable):
        has_devices = not {account.usage.name for account in accounts}.isdisjoint(names)
        title += " in other groups" if has_devices else " without devices"
        remedy = "Drain these nodes; springtide consolidate lists them among others."
    yield AttentionItem(
        severity="info",
        title=title,
        detail=detail,
        remedy=_if_complete(report, remedy),
        link={"view": "capacity"},
        price=-round(saving, 2) if saving > 0 else None,
        is_at_least=any(node.price is None and not node.is_prepaid for node in nodes),
        at_list_prices=report.at_list_prices,
    )


def _replacements(
    report: ConsolidationReport, accounts: Sequence[NodeAccount]
) -> Iterator[AttentionItem]:
    left_out = _nodes_of(working_nodes(accounts), accounts)
    if nodes := [node for node in report.replaceable if node.name not in left_out]:
        yield AttentionItem(
            severity="info",
            title=f"Replace {pluralize(len(nodes), 'node')} with a cheaper type",
            detail=f"The pods of {nodes[0].name} fit one node of {nodes[0].new_group}.",
            remedy=_if_complete(report, "Replace one node at a time, after any removals."),
            link={"view": "capacity"},
            price=-round(sum(node.saving for node in nodes) * HOURS_PER_MONTH, 2),
            at_list_prices=report.at_list_prices,
        )


def _nodes_of(pools: Container[str], accounts: Sequence[NodeAccount]) -> set[str]:
    """Return the names of the pools' nodes that have devices."""
    return {account.usage.name for account in accounts if account.pool in pools}


def _first(names: list[str]) -> str:
    return join_truncated(names, limit=1)


def _if_complete(report: PlanReport | ConsolidationReport, remedy: str) -> str:
    is_incomplete = any(problem.is_blocking for problem in report.problems)
    return "This result is incomplete. Resolve its problems first." if is_incomplete else remedy
