"""Computes the usage report from the accounts of the nodes."""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial

from msgspec.structs import asdict, replace

from springtide.apps.usage import waste
from springtide.apps.usage.accounts import (
    Amount,
    Charge,
    ChargeKey,
    NodeAccount,
    PodFilter,
    Totals,
    node_account,
)
from springtide.apps.usage.devices import ClusterDevices, DeviceLister, name_order
from springtide.apps.usage.measured.compose import compose
from springtide.apps.usage.measured.history import Measurement
from springtide.apps.usage.report import (
    Bill,
    ConsumerUsage,
    DeviceUsage,
    ModelUsage,
    NodeStatus,
    UsageReport,
)
from springtide.base import kueue_keys
from springtide.base.formatting import pluralize
from springtide.base.generations import GenerationCache
from springtide.model.gang import GangApi
from springtide.model.gang_job import DEFAULT_QUEUE
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import POOL_LABELS
from springtide.model.pod import Pod
from springtide.state.checks.completeness import headroom_problems
from springtide.state.evaluation import Demand, Evaluation, evaluate
from springtide.state.queues.admission import Queues
from springtide.state.registry import PlacementPolicies
from springtide.state.relevance import Subject
from springtide.state.reporting.prices import Price, PriceList, explain_unknown, price_sources
from springtide.state.reporting.text import format_devices, format_hourly, format_monthly
from springtide.state.usage.holders import HolderFaults
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.gang_links import QUEUE_ANNOTATION


def run(
    decoded: DecodedInput,
    policies: PlacementPolicies,
    selection: PodFilter | None = None,
    measurement: Measurement | None = None,
) -> UsageReport:
    """Return the report."""
    # Only running pods hold devices.
    evaluation = evaluate(decoded, policies, scope=None, demand=Demand.NONE, queues=Queues.NONE)
    return UsageCounter(selection).report(
        evaluation, DeviceLister().devices(decoded, evaluation.state), measurement
    )


class UsageCounter:
    """Reports on successive states of a cluster, counting only the nodes that changed."""

    def __init__(self, selection: PodFilter | None = None) -> None:
        self._selection = selection
        self._accounts = GenerationCache[NodeAccount]()

    def report(
        self,
        evaluation: Evaluation,
        devices: ClusterDevices,
        measurement: Measurement | None = None,
    ) -> UsageReport:
        """Return the report."""
        decoded, price_list = evaluation.decoded, PriceList.of(evaluation.decoded)
        accounts, prices = self._count(evaluation, devices, price_list)
        totals, models = Totals(), defaultdict[str, Totals](Totals)
        charges = defaultdict[ChargeKey, Charge](Charge)
        for account in accounts:
            totals.add(account.totals)
            for name, row in account.models.items():
                models[name].add(row)
            for holder in account.holders:
                charges[holder.key].merge(holder.charge)
        uncounted = tuple(pod for account in accounts for pod in account.uncounted)
        gaps = headroom_problems(
            replace(decoded, pods=uncounted, manifests=()), evaluation.state, ()
        )
        measured = compose(measurement, accounts, self._selection, price_list.currency)
        outcome = evaluation.conclude(
            subject=Subject(counts_nodes=True),
            problems=(*devices.problems, *gaps, *measured.problems),
            notes=(
                *explain_unknown("No price is known for", prices),
                *price_list.notes(),
                *measured.notes,
            ),
        )
        total, bill, currency = totals.usage("Total"), _bill(totals), price_list.currency
        is_all, items = self._selection is None, list(waste.not_running(accounts))
        if is_all:
            items += (*waste.idle(accounts), *waste.unavailable(accounts))
            summary = _summary(bill, currency)
        else:
            summary = _selected_summary(_regroup(charges, lambda *_: "Selected"), total, currency)
        queue_of = _queue_finder(decoded)
        return UsageReport(
            summary=summary + measured.summary,
            bill=bill,
            waste=waste.ranked((*items, *measured.waste)),
            measured=measured.use,
            monthly_idle_price=None if total.idle_price is None else bill.idle.monthly_price,
            total=total,
            models=tuple(_model_usage(name, models[name]) for name in sorted(models)),
            namespaces=_regroup(charges, lambda name, _: name.split("/")[1]),
            workloads=_regroup(charges, lambda name, _: name),
            queues=_regroup(charges, lambda _, pod: queue_of(pod) if pod else ""),
            nodes=tuple(account.usage for account in accounts if is_all or account.holders),
            problems=outcome.problems,
            input=outcome.input,
            currency=currency,
            price_sources=price_sources(price for _, price in prices),
        )

    def _count(
        self, evaluation: Evaluation, devices: ClusterDevices, price_list: PriceList
    ) -> tuple[list[NodeAccount], list[tuple[str, Price]]]:
        """Return the accounts of the nodes by name, and the prices that the report shows."""
        snapshot, selection = evaluation.state.snapshot, self._selection
        groups = {group.name: group for group in evaluation.decoded.groups}
        count, accounts = partial(node_account, selection=selection), []
        prices: dict[tuple[str, Price], None] = {}
        self._accounts.advance()
        holder_faults = HolderFaults(evaluation.decoded)
        for row, cells in enumerate(devices.nodes):
            if not cells.devices and cells.status is not NodeStatus.DEGRADED:
                continue
            node, group = snapshot.ledger.nodes[row], groups.get(cells.group)
            price, pods = price_list.node_price(node, group), snapshot.evictable.residents.on(row)
            pool, faults = _pool(node, group), holder_faults.on(pods)
            account = self._accounts.get(node.name, count, cells, pool, pods, faults, price.hourly)
            accounts.append(account)
            if selection is None or account.holders:
                prices[group.name if group else node.name, price] = None
        return sorted(accounts, key=lambda account: name_order(account.usage.name)), list(prices)


def _pool(node: Node, group: NodeGroup | None) -> str:
    """Name a node's group, or the pool that was split into groups by zone and type; or ''."""
    if group and not group.is_discovered:
        return group.name
    labelled = next((node.labels[key] for key in POOL_LABELS if key in node.labels), "")
    return labelled or (group.name if group else "")


def _bill(totals: Totals) -> Bill:
    wasted = Amount()
    for amount in totals.not_running, totals.idle, totals.unavailable:
        wasted.add(amount)
    return Bill(
        running=waste.cost(totals.running),
        not_running=waste.cost(totals.not_running),
        idle=waste.cost(totals.idle),
        unavailable=waste.cost(totals.unavailable),
        wasted=waste.cost(wasted),
        total=waste.cost(totals.bill()),
    )


def _model_usage(name: str, totals: Totals) -> ModelUsage:
    return ModelUsage(
        **asdict(totals.usage(name)),
        not_running=round(totals.not_running.devices, 3),
        known_price=totals.bill().known_price,
        known_idle_price=totals.idle.known_price,
    )


def _regroup(
    by_key: Mapping[ChargeKey, Charge], row_name: Callable[[str, Pod | None], str]
) -> tuple[ConsumerUsage, ...]:
    charges = defaultdict[str, Charge](Charge)
    for (workload, _), charge in by_key.items():
        if name := row_name(workload, charge.pod):
            charges[name].merge(charge)
    rows = (
        ConsumerUsage(
            name=name,
            pods=charge.pods,
            devices=round(charge.devices, 3),
            memory_mib=charge.memory_mib,
            price=charge.full_price,
            models=tuple(sorted(charge.models)),
            known_price=charge.known_price,
        )
        for name, charge in charges.items()
    )
    return tuple(sorted(rows, key=lambda row: (-row.devices, row.name)))


def _queue_finder(decoded: DecodedInput) -> Callable[[Pod], str]:
    """Return a function that names a running pod's ClusterQueue or Volcano queue, or ''."""
    volcano = {
        (group.namespace, group.name): group.queue
        for group in decoded.pod_groups
        if group.api == GangApi.VOLCANO
    }
    find_workload = None
    if decoded.kueue:
        from springtide.state.kueue.jobs import workload_finder  # noqa: PLC0415 - rarely needed

        find_workload = workload_finder(decoded)

    def queue_of(pod: Pod) -> str:
        workload = find_workload(pod) if find_workload else None
        if name := (workload and workload.cluster_queue) or pod.labels.get(kueue_keys.ADMITTED_BY):
            return name
        annotated = pod.annotations.get(QUEUE_ANNOTATION, "")
        for link in pod.gang_links:
            if (key := (pod.namespace, link.name)) in volcano:
                return volcano[key] or annotated or DEFAULT_QUEUE
        return annotated

    return queue_of


def _summary(bill: Bill, currency: str) -> str:
    wasted, total = bill.wasted, bill.total
    if not total.devices:
        return "No device was counted."
    devices = pluralize(round(total.devices), "device")
    if not wasted.devices:
        return f"Running pods hold {'the only device' if total.devices == 1 else f'all {devices}'}."
    count = format_devices(wasted.devices)
    text = f"{count} of {devices} {'does' if count == '1' else 'do'} no work"
    if not wasted.monthly_price:
        return f"{text}."
    price = format_monthly(wasted.monthly_price, currency)
    if not wasted.unpriced_devices:
        return f"{text}, which costs {price}."
    unpriced = max(round(wasted.unpriced_devices), 1)
    verb = "has" if unpriced == 1 else "have"
    return f"{text}, which costs at least {price}; {unpriced} of them {verb} no price."


def _selected_summary(rows: Sequence[ConsumerUsage], total: DeviceUsage, currency: str) -> str:
    if not rows:
        return "No selected pod holds a device."
    (row,) = rows
    verb = "costs at least" if row.price is None else "costs"
    price = f", which {verb} {format_hourly(row.known_price, currency)}" if row.known_price else ""
    devices = pluralize(total.devices, "device")
    return f"The selected pods hold {round(row.devices, 2):g} of the cluster's {devices}{price}."
