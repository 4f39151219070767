"""Computes the usage report: divides each node's devices and price among the pods that hold them."""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from math import isnan, nan
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import asdict, replace

from springtide.apps.usage.devices import (
    ClusterDevices,
    DeviceCell,
    DeviceLister,
    NodeCells,
    name_order,
)
from springtide.apps.usage.report import (
    ConsumerUsage,
    DeviceUsage,
    NodeStatus,
    NodeUsage,
    UsageReport,
)
from springtide.base import kueue_keys
from springtide.base.formatting import pluralize
from springtide.base.generations import GenerationCache
from springtide.base.selectors import Selector
from springtide.model.gang import GangApi
from springtide.model.gang_job import DEFAULT_QUEUE
from springtide.model.pod import Pod
from springtide.model.prices import HOURS_PER_MONTH
from springtide.state.checks.completeness import headroom_problems
from springtide.state.checks.pods import has_hidden_request
from springtide.state.evaluation import Demand, Evaluation, evaluate
from springtide.state.pod_owners import workload_name
from springtide.state.queues.admission import Queues
from springtide.state.registry import PlacementPolicies
from springtide.state.reporting.prices import Price, PriceList, explain_unknown, price_sources
from springtide.state.reporting.text import format_hourly, format_monthly
from springtide.state.usage.records import CLAIM, DeviceState
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.gang_links import QUEUE_ANNOTATION

_CRON_RUN: Final = re.compile(r"(.+)-([0-9]{8})")
_CRON_DELAY_S_MAX: Final = 30 * 86_400
"""A number that is further from the pod's creation is something else, such as a date."""


class PodFilter(msgspec.Struct, frozen=True):
    """The pods to count; an empty `namespace` means all."""

    namespace: str
    selector: Selector

    def covers(self, holder: str, pod: Pod | None) -> bool:
        """Return whether a pod counts, or else a claim named `Kind/namespace/name`."""
        is_inside = self.namespace in {"", holder.split("/")[1]}
        return is_inside and self.selector.matches(pod.labels if pod else {})


class _Totals(NamedTuple):
    """The summable fields of `DeviceUsage`. An unknown price is NaN, so that its sums are too."""

    allocated: int = 0
    idle: int = 0
    unavailable: int = 0
    memory_mib: int = 0
    memory_allocated_mib: int = 0
    price: float = 0.0
    idle_price: float = 0.0


class _Charge(msgspec.Struct, gc=False):
    """What one pod holds on its node, or the sum for several. A claim may have no `pod`."""

    pod: Pod | None = None
    pods: int = 0
    devices: float = 0.0
    memory_mib: int = 0
    price: float = 0.0
    models: frozenset[str] = frozenset()

    def add(self, other: "_Charge") -> None:
        self.pod = self.pod or other.pod
        self.pods += other.pods
        self.devices += other.devices
        self.memory_mib += other.memory_mib
        self.price += other.price
        if not other.models <= self.models:
            self.models |= other.models


_ChargeKey = tuple[str, str]
"""A workload, and the pod group or queue that its pods name: these may differ within a workload."""


class _NodeAccount(msgspec.Struct, frozen=True, kw_only=True):
    """`uncounted` pods share devices in a way that their resources do not show."""

    uncounted: Sequence[Pod]
    usage: NodeUsage
    models: Mapping[str, _Totals]
    charges: Mapping[_ChargeKey, _Charge]


def run(
    decoded: DecodedInput, policies: PlacementPolicies, selection: PodFilter | None = None
) -> UsageReport:
    """Return the report."""
    # Only running pods hold devices.
    evaluation = evaluate(decoded, policies, scope=None, demand=Demand.NONE, queues=Queues.NONE)
    return UsageCounter(selection).report(
        evaluation, DeviceLister().devices(decoded, evaluation.state)
    )


class UsageCounter:
    """Reports on successive states of a cluster, counting only the nodes that changed."""

    def __init__(self, selection: PodFilter | None = None) -> None:
        self._selection = selection
        self._accounts = GenerationCache[_NodeAccount]()

    def report(self, evaluation: Evaluation, devices: ClusterDevices) -> UsageReport:
        """Return the report."""
        decoded, state = evaluation.decoded, evaluation.state
        snapshot, price_list = state.snapshot, PriceList.of(decoded)
        groups, accounts = {group.name: group for group in decoded.groups}, []
        prices: dict[tuple[str, Price], None] = {}
        is_all = self._selection is None
        self._accounts.advance()
        for row, node in enumerate(devices.nodes):
            if node.devices or node.status is NodeStatus.DEGRADED:
                price = price_list.node_price(snapshot.ledger.nodes[row], groups.get(node.group))
                pods = snapshot.evictable.residents.on(row)
                accounts.append(
                    self._accounts.get(
                        node.name, _account, node, pods, price.hourly, self._selection
                    )
                )
                if is_all or accounts[-1].charges:
                    prices[node.group if node.group in groups else node.name, price] = None
        models, charges = defaultdict(list), defaultdict[_ChargeKey, _Charge](_Charge)
        for account in accounts:
            for name, totals in account.models.items():
                models[name].append(totals)
            for key, charge in account.charges.items():
                charges[key].add(charge)
        by_model = {name: _sum(models[name]) for name in sorted(models)}
        total = _device_usage("Total", _sum(by_model.values()))
        usages = sorted(
            (account.usage for account in accounts if is_all or account.charges),
            key=lambda row: name_order(row.name),
        )
        queue_of = _queue_finder(decoded)
        uncounted = tuple(pod for account in accounts for pod in account.uncounted)
        gaps = headroom_problems(replace(decoded, pods=uncounted, manifests=()), state, ())
        outcome = evaluation.conclude(
            problems=(*devices.problems, *gaps),
            notes=(*explain_unknown("No price is known for", prices), *price_list.notes()),
        )
        monthly = total.idle_price and round(total.idle_price * HOURS_PER_MONTH, 2)
        currency = price_list.currency
        selected = () if is_all else _regroup(charges, lambda *_: "Selected")
        return UsageReport(
            summary=_summary(total, monthly, currency)
            if is_all
            else _selected_summary(selected, total, currency),
            monthly_idle_price=monthly,
            total=total,
            models=tuple(_device_usage(name, totals) for name, totals in by_model.items()),
            namespaces=_regroup(charges, lambda name, _: name.split("/")[1]),
            workloads=_regroup(charges, lambda name, _: name),
            queues=_regroup(charges, lambda _, pod: queue_of(pod) if pod else ""),
            nodes=tuple(usages),
            problems=outcome.problems,
            input=outcome.input,
            currency=currency,
            price_sources=price_sources(price for _, price in prices),
        )


def _account(
    node: NodeCells, pods: Sequence[Pod], price: float | None, selection: PodFilter | None
) -> _NodeAccount:
    by_key = {pod.key: pod for pod in pods}
    # Memory tells apart the sizes of MIG instances.
    has_sizes = all(device.memory_mib for device in node.devices)
    weights = [device.memory_mib if has_sizes else 1 for device in node.devices]
    unit_price = (nan if price is None else price) / (sum(weights) or 1)
    rows, charges = defaultdict(list), defaultdict[_ChargeKey, _Charge](_Charge)
    seen: set[str] = set()
    for device, weight in zip(node.devices, weights, strict=True):
        rows[device.type].append(_device_totals(device, unit_price * weight))
        models = frozenset((device.type,))
        for share, part in zip(device.shares, _parts(device), strict=True):
            pod = by_key.get(share.pod)
            is_new = pod is not None and share.pod not in seen
            seen.add(share.pod)
            key = _charge_key(pod) if pod else (_holder_name(share.pod), "")
            cost = part * unit_price * weight
            if selection is None or selection.covers(key[0], pod):
                charges[key].add(_Charge(pod, is_new, part, share.memory_mib, cost, models))
    totals = {name: _sum(items) for name, items in rows.items()}
    usage = NodeUsage(
        **asdict(_device_usage(node.name, _sum(totals.values()))) | {"price": price},
        group=node.group,
        models=tuple(totals),
        status=node.status,
        problem=node.problem,
        remedy=node.remedy,
        pods=len(seen & by_key.keys()),
    )
    uncounted = list(filter(has_hidden_request, pods))
    return _NodeAccount(uncounted=uncounted, usage=usage, models=totals, charges=charges)


def _charge_key(pod: Pod) -> _ChargeKey:
    group = next((link.name for link in pod.gang_links), "")
    return _cron_job(pod) or workload_name(pod), group or pod.labels.get(kueue_keys.QUEUE_LABEL, "")


def _cron_job(pod: Pod) -> str:
    """Name the pod's CronJob, or ''. Its Jobs end in the Unix minute for which they were due."""
    match = pod.owner and pod.owner.kind == "Job" and _CRON_RUN.fullmatch(pod.owner.name)
    if not match:
        return ""
    try:
        delay_s = datetime.fromisoformat(pod.created).timestamp() - 60 * int(match[2])
    except ValueError:
        return ""
    return f"CronJob/{pod.namespace}/{match[1]}" if abs(delay_s) <= _CRON_DELAY_S_MAX else ""


def _holder_name(holder: str) -> str:
    """Name a claim that no pod uses, or a pod that is not on the device's node."""
    key = holder.removeprefix(CLAIM)
    return f"{'Pod' if key == holder else 'ResourceClaim'}/{key}"


def _parts(device: DeviceCell) -> list[float]:
    """Return each holder's fraction: of memory or cores, whichever is larger, or else of slots."""
    parts = [
        share.fraction
        or max(
            share.memory_mib / device.memory_mib if device.memory_mib else 0.0,
            share.cores / device.cores if device.cores else 0.0,
        )
        or share.slots / (device.slots or 1)
        for share in device.shares
    ]
    total = max(sum(parts), 1.0)
    return [part / total for part in parts]


def _device_totals(device: DeviceCell, price: float) -> _Totals:
    if device.state is DeviceState.UNAVAILABLE:
        return _Totals(unavailable=1, price=price)
    if device.state is DeviceState.IDLE:
        return _Totals(idle=1, memory_mib=device.memory_mib, price=price, idle_price=price)
    allocated_mib = sum(share.memory_mib for share in device.shares)
    return _Totals(1, memory_mib=device.memory_mib, memory_allocated_mib=allocated_mib, price=price)


def _sum(rows: Iterable[_Totals]) -> _Totals:
    return _Totals(*map(sum, zip(*rows, strict=True)))


def _known(price: float) -> float | None:
    return None if isnan(price) else round(price, 6)


def _device_usage(name: str, totals: _Totals) -> DeviceUsage:
    usable = totals.allocated + totals.idle
    return DeviceUsage(
        name=name,
        devices=usable + totals.unavailable,
        usable=usable,
        allocated=totals.allocated,
        idle=totals.idle,
        unavailable=totals.unavailable,
        memory_mib=totals.memory_mib,
        memory_allocated_mib=totals.memory_allocated_mib,
        price=_known(totals.price),
        idle_price=_known(totals.idle_price),
    )


def _regroup(
    by_key: Mapping[_ChargeKey, _Charge], row_name: Callable[[str, Pod | None], str]
) -> tuple[ConsumerUsage, ...]:
    charges = defaultdict[str, _Charge](_Charge)
    for (workload, _), charge in by_key.items():
        if name := row_name(workload, charge.pod):
            charges[name].add(charge)
    rows = (
        ConsumerUsage(
            name=name,
            pods=charge.pods,
            devices=round(charge.devices, 3),
            memory_mib=charge.memory_mib,
            price=_known(charge.price),
            models=tuple(sorted(charge.models)),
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


def _summary(total: DeviceUsage, monthly: float | None, currency: str) -> str:
    if not total.devices:
        return "No device was counted."
    text = (
        f"Of {pluralize(total.devices, 'device')}, {total.allocated} "
        f"{'is' if total.allocated == 1 else 'are'} allocated, {total.idle} idle and "
        f"{total.unavailable} unavailable."
    )
    if not monthly:
        return text
    return f"{text} Idle devices cost {format_monthly(monthly, currency)}."


def _selected_summary(rows: Sequence[ConsumerUsage], total: DeviceUsage, currency: str) -> str:
    if not rows:
        return "No selected pod holds a device."
    (row,) = rows
    price = f", at {format_hourly(row.price, currency)}" if row.price else ""
    devices = pluralize(total.devices, "device")
    return f"The selected pods hold {round(row.devices, 2):g} of the cluster's {devices}{price}."
