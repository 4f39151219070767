"""Adds the simulated advice of `usage` to its counts, for as long as that advice applies.

The counts of a live cluster are newer than its simulations. If each change withdrew all advice, a
busy cluster would never show any. So a pool keeps its advice until its devices or the waiting jobs change.
"""

from collections.abc import Mapping, Sequence

import msgspec
from msgspec.structs import replace

from springtide.apps.consolidate.removals import evaluate_for_removals
from springtide.apps.consolidate.report import ConsolidationReport
from springtide.apps.usage.accounts import NodeAccount
from springtide.apps.usage.outlook import PoolOutlook, outlooks_of
from springtide.apps.usage.report import NodeUsage, UsageReport, WasteKind
from springtide.apps.usage.savings import (
    Starts,
    jobs_that_would_start,
    wasting_pods,
    wasting_pools,
    with_savings,
)
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.model.pod import Pod
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput


class AdviceBasis(msgspec.Struct, frozen=True, kw_only=True):
    """What advice is about: each pool's nodes, and the pod keys of waiting and of wasting workloads."""

    nodes: Mapping[str, Sequence[NodeUsage]]
    wasting_pools: Sequence[str]
    waiting: Mapping[str, frozenset[str]]
    wasting: Mapping[str, frozenset[str]]


class CountedUsage(msgspec.Struct, frozen=True, kw_only=True):
    """The report without advice, and what `with_savings` needs besides."""

    report: UsageReport
    accounts: Sequence[NodeAccount]
    wasting: Mapping[str, Sequence[Pod]]
    basis: AdviceBasis


class Savings(msgspec.Struct, frozen=True, kw_only=True):
    """The simulated advice, and the state that it is about."""

    basis: AdviceBasis
    outlooks: Sequence[PoolOutlook]
    starts: Starts


def counted_usage(
    report: UsageReport, accounts: Sequence[NodeAccount], jobs: Sequence[SelectedJob]
) -> CountedUsage:
    """`jobs` are those that wait."""
    nodes: dict[str, list[NodeUsage]] = {}
    for account in accounts:
        nodes.setdefault(account.pool, []).append(account.usage)
    wasting = wasting_pods(report, accounts)
    basis = AdviceBasis(
        nodes=nodes,
        wasting_pools=wasting_pools(accounts),
        waiting={job.label: _keys(job.pods) for job in jobs},
        wasting={owner: _keys(pods) for owner, pods in wasting.items()},
    )
    return CountedUsage(report=report, accounts=accounts, wasting=wasting, basis=basis)


def _keys(pods: Sequence[Pod]) -> frozenset[str]:
    return frozenset(pod.key for pod in pods)


def simulate_savings(
    counted: CountedUsage,
    decoded: DecodedInput,
    consolidation: ConsolidationReport,
    policies: PlacementPolicies,
) -> Savings:
    """Return the advice. The counts and the consolidation must be those of this input."""
    basis = counted.basis
    starts: Starts = {}
    # An evaluation of the whole cluster is costly, and finds nothing without both.
    if basis.wasting and basis.waiting:
        starts = jobs_that_would_start(evaluate_for_removals(decoded, policies), counted.wasting)
    outlooks = outlooks_of(consolidation, basis.wasting_pools)
    return Savings(basis=basis, outlooks=outlooks, starts=starts)


def advised(counted: CountedUsage, savings: Savings | None) -> tuple[UsageReport, bool]:
    """Return the report with the advice that applies, and whether that is all of it."""
    report, accounts, basis = counted.report, counted.accounts, counted.basis
    if savings and savings.basis == basis:
        return with_savings(report, accounts, savings.outlooks, savings.starts), True
    # The remedy for idle devices is the outlook of their pool, or else unknown.
    waste = (replace(i, remedy="") if i.kind is WasteKind.IDLE else i for i in report.waste)
    report = replace(report, waste=tuple(waste))
    if savings is None or savings.basis.waiting != basis.waiting:
        return report, False
    outlooks, starts = _still_valid(savings, counted)
    # The sums in the summary would lack the other groups.
    return replace(with_savings(report, accounts, outlooks, starts), summary=report.summary), False


def _still_valid(savings: Savings, counted: CountedUsage) -> tuple[list[PoolOutlook], Starts]:
    """Return the advice on the pools that have not changed, and on the workloads in them."""
    before, now = savings.basis, counted.basis
    pools = {pool for pool, nodes in now.nodes.items() if before.nodes.get(pool) == nodes}
    nodes = {node.name for pool in pools for node in now.nodes[pool]}
    starts = {}
    for owner, jobs in savings.starts.items():
        if now.wasting.get(owner) != before.wasting[owner]:
            continue
        if all(pod.node_name in nodes for pod in counted.wasting[owner]):
            starts[owner] = jobs
    return [outlook for outlook in savings.outlooks if outlook.pool in pools], starts
