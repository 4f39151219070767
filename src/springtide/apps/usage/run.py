"""Computes the usage report from the accounts of the nodes."""

from collections import defaultdict
from collections.abc import Sequence
from functools import partial

import msgspec
from msgspec.structs import asdict, replace

from springtide.apps.consolidate.removals import evaluate_for_removals
from springtide.apps.usage import waste
from springtide.apps.usage.accounts import NodeAccount, NodeEvidence, PodFilter, node_account
from springtide.apps.usage.amounts import Totals
from springtide.apps.usage.consumers import Consumers
from springtide.apps.usage.devices import ClusterDevices, DeviceLister, name_order
from springtide.apps.usage.doubts import node_doubts
from springtide.apps.usage.incomplete import (
    group_faults,
    stalled_groups,
    with_group_faults,
    without_working,
)
from springtide.apps.usage.measured.compose import MeasuredCluster, MeasuredResult, failure
from springtide.apps.usage.measured.items import little_used, may_work_unseen, unused
from springtide.apps.usage.outlook import compute_outlooks
from springtide.apps.usage.report import (
    CardState,
    DoubtItem,
    ModelUsage,
    NodeStatus,
    UsageReport,
    WasteItem,
)
from springtide.apps.usage.samples.history import Measurement
from springtide.apps.usage.savings import (
    jobs_that_would_start,
    wasting_pods,
    wasting_pools,
    with_savings,
)
from springtide.apps.usage.summary import selected_summary, summary
from springtide.base.clock import Clock
from springtide.base.generations import GenerationCache
from springtide.engine.scheduler.dra.pod_claims import claim_keys
from springtide.model.node_group import pool_name
from springtide.state.checks.completeness import headroom_problems, missing_pods
from springtide.state.evaluation import Evaluation
from springtide.state.partial_groups import PartialGroup
from springtide.state.queues.admission import Queues
from springtide.state.registry import PlacementPolicies
from springtide.state.relevance import Subject
from springtide.state.reporting.prices import Price, PriceList, explain_unknown, price_sources
from springtide.state.usage.holders import HolderFaults
from springtide.state.usage.unrequested import may_use_unrequested_devices
from springtide.wire.documents import DecodedInput


class UsageRequest(msgspec.Struct, frozen=True, kw_only=True):
    """What to report. There is a row for each value of the pods' `label`."""

    policies: PlacementPolicies
    now_s: float
    selection: PodFilter | None = None
    label: str = ""


def run(
    decoded: DecodedInput,
    request: UsageRequest,
    measurement: Measurement | None = None,
    *,
    clock: Clock,
) -> UsageReport:
    """Return the report."""
    full = evaluate_for_removals(decoded, request.policies)
    # Only running pods hold devices, so no queue can make the count incomplete.
    counted = Evaluation(
        full.decoded, full.submitted, request.policies, scope=None, queues=Queues.NONE
    )
    counter = UsageCounter(request.selection, request.label)
    report = counter.report(counted, DeviceLister().devices(decoded, counted.state), measurement)
    accounts = counter.accounts
    pools = wasting_pools(accounts) if request.selection is None else ()
    outlooks = compute_outlooks(full, pools, now_s=request.now_s, clock=clock)
    starts = jobs_that_would_start(full, wasting_pods(report, accounts))
    return with_savings(report, accounts, outlooks, starts)


class UsageCounter:
    """Reports on successive states of a cluster, counting only the nodes that changed."""

    def __init__(self, selection: PodFilter | None = None, label: str = "") -> None:
        self._selection = selection
        self._label = label
        self._cache = GenerationCache[NodeAccount]()
        self.accounts: Sequence[NodeAccount] = ()
        """Those of the last report, by name."""

    def report(
        self,
        evaluation: Evaluation,
        devices: ClusterDevices,
        measurement: Measurement | None = None,
    ) -> UsageReport:
        """Return the report."""
        decoded, price_list = evaluation.decoded, PriceList.of(evaluation.decoded)
        selection, is_all = self._selection, self._selection is None

        # 1. Give each device its state, from the cluster and the samples together.
        overlay, measured = None, MeasuredResult()
        if measurement and measurement.history:
            nodes = evaluation.state.snapshot.ledger.nodes
            overlay = MeasuredCluster(measurement, decoded, nodes, devices.counted)
        self._cache.advance()
        stalled = stalled_groups(decoded, evaluation.policies)
        accounts, prices = self._count(evaluation, devices, price_list, overlay, stalled)
        # Work on one device shows that the whole group works, so its other devices are no waste.
        if stalled and len(rest := without_working(stalled, accounts)) < len(stalled):
            accounts, prices = self._count(evaluation, devices, price_list, overlay, rest)
        self.accounts = accounts
        if overlay:
            measured = overlay.result(accounts, selection)
        elif measurement:
            measured = failure(measurement)

        # 2. Add them up.
        totals, models = Totals(), defaultdict[str, Totals](Totals)
        for account in accounts:
            totals.add(account.totals)
            for name, row in account.models.items():
                models[name].add(row)
        total, bill, currency = totals.usage("Total"), totals.bill(), price_list.currency
        consumers = Consumers(decoded, accounts)

        # 3. Say what is missing.
        uncounted = tuple(pod for account in accounts for pod in account.uncounted)
        gaps = headroom_problems(
            replace(decoded, pods=uncounted, manifests=()), evaluation.state, ()
        )
        no_pods = missing_pods(decoded) if total.devices else ()
        outcome = evaluation.conclude(
            subject=Subject(counts_nodes=True),
            problems=(*no_pods, *devices.problems, *gaps, *measured.problems),
            notes=(
                *explain_unknown("No price is known for", prices),
                *price_list.notes(),
                *measured.notes,
            ),
        )
        items, doubts = _items(accounts, is_all=is_all, is_measured=overlay is not None)
        may_work = overlay is not None and may_work_unseen(accounts)
        if is_all:
            text = summary(
                bill, currency, has_prometheus=measurement is not None, may_work=may_work
            )
        else:
            text = selected_summary(consumers.total(), total, currency, may_work=may_work)
        return UsageReport(
            summary=text,
            bill=bill,
            waste=items,
            not_waste=doubts,
            measured=measured.use,
            monthly_idle_price=None if total.idle_price is None else bill.idle.monthly_price,
            total=total,
            models=tuple(_model_usage(name, models[name]) for name in sorted(models)),
            namespaces=consumers.namespaces(),
            workloads=consumers.workloads(),
            queues=consumers.queues(),
            labels=consumers.labels(self._label) if self._label else (),
            nodes=tuple(account.usage for account in accounts if is_all or account.holders),
            problems=outcome.problems,
            input=outcome.input,
            currency=currency,
            price_sources=price_sources(price for _, price in prices),
        )

    def _count(
        self,
        evaluation: Evaluation,
        devices: ClusterDevices,
        price_list: PriceList,
        overlay: MeasuredCluster | None,
        stalled: Sequence[PartialGroup],
    ) -> tuple[list[NodeAccount], list[tuple[str, Price]]]:
        """Return the accounts of the nodes by name, and the prices that the report shows."""
        decoded, snapshot, selection = (
            evaluation.decoded,
            evaluation.state.snapshot,
            self._selection,
        )
        groups = {group.name: group for group in decoded.groups}
        count, accounts = partial(node_account, selection=selection), []
        prices: dict[tuple[str, Price], None] = {}
        holders, incomplete = HolderFaults(decoded), _nodes_without_holders(decoded)
        by_group = group_faults(stalled, decoded)
        for row, cells in enumerate(devices.nodes):
            if not cells.devices and cells.status is not NodeStatus.DEGRADED:
                continue
            node, group = snapshot.ledger.nodes[row], groups.get(cells.group)
            price, pods = price_list.node_price(node, group), snapshot.evictable.residents.on(row)
            faults = holders.on(pods)
            if by_group:
                faults = with_group_faults(faults, by_group, (pod.key for pod in pods))
            evidence = NodeEvidence(
                cells=cells,
                pool=pool_name(node, group),
                price=price.hourly,
                pods=pods,
                faults=faults,
                suspects=[
                    p for p in pods if may_use_unrequested_devices(p, decoded.device_objects)
                ],
                lacks_holders=node.name in incomplete,
                samples=overlay.samples(node) if overlay else None,
            )
            accounts.append(self._cache.get(node.name, count, evidence))
            if selection is None or accounts[-1].holders:
                prices[group.name if group else node.name, price] = None
        return sorted(accounts, key=lambda account: name_order(account.usage.name)), list(prices)


def _nodes_without_holders(decoded: DecodedInput) -> set[str]:
    """Return the nodes for which the input lacks the pods, or their ResourceClaims."""
    if missing_pods(decoded):
        return {node.name for node in decoded.nodes}
    claims, names = decoded.device_objects.claims, set()
    for pod in decoded.pods:
        if not pod.is_finished and any(key not in claims for key in claim_keys(pod)):
            names.add(pod.node_name)
    return names


def _items(
    accounts: Sequence[NodeAccount], *, is_all: bool, is_measured: bool
) -> tuple[tuple[WasteItem, ...], tuple[DoubtItem, ...]]:
    """Return what is waste, and what is not. Those of nodes and pools are of no selected pod."""
    items = list(waste.not_running(accounts))
    doubts: list[DoubtItem] = []
    if is_measured:
        items += unused(accounts, with_nodes=is_all)
        doubts += little_used(accounts)
    if is_all:
        items += (*waste.idle(accounts), *waste.unavailable(accounts))
        doubts += (item for account in accounts for item in node_doubts(account))
    return waste.ranked(items), waste.ranked(doubts)


def _model_usage(name: str, totals: Totals) -> ModelUsage:
    return ModelUsage(
        **asdict(totals.usage(name)),
        not_running=round(totals.of(CardState.NOT_RUNNING).devices, 3),
        known_price=totals.all.known_price,
        known_idle_price=totals.idle.known_price,
    )
