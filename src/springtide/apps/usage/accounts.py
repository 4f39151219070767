"""Divides one node's devices and price among the states, and among the pods that hold them."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import msgspec

from springtide.apps.usage.amounts import Amount, Charge, Totals
from springtide.apps.usage.cards import Card, NodeDoubts, judge
from springtide.apps.usage.devices import DeviceCell, NodeCells
from springtide.apps.usage.report import CardState, NodeUsage
from springtide.apps.usage.samples.join import JoinedNode, NodeSamples, join
from springtide.base import kueue_keys
from springtide.base.selectors import Selector
from springtide.model.pod import Pod
from springtide.state.checks.pods import has_hidden_request
from springtide.state.pod_owners import cron_job, top_name
from springtide.state.usage.holders import UNUSED_CLAIM, Fault
from springtide.state.usage.records import CLAIM

NO_LABEL: Final = "(none)"
"""The row of the pods that lack a label. No value of a label has parentheses."""


class PodFilter(msgspec.Struct, frozen=True):
    """The pods to count; an empty `namespace` means all."""

    namespace: str
    selector: Selector

    def covers(self, holder: str, pod: Pod | None) -> bool:
        """Return whether a pod counts, or else a claim named `Kind/namespace/name`."""
        is_inside = self.namespace in {"", holder.split("/")[1]}
        return is_inside and self.selector.matches(pod.labels if pod else {})

    def covers_past(self, namespace: str, pod: Pod | None) -> bool:
        """Return whether a pod counts that may have ended. Its labels are then unknown."""
        if self.namespace not in {"", namespace}:
            return False
        return self.selector.matches(pod.labels) if pod else self.selector.is_empty


ChargeKey = tuple[str, str]
"""A workload, and the pod group or queue that its pods name: these may differ within a workload."""


class Holder(msgspec.Struct, kw_only=True, gc=False):
    """A pod or claim on one node. What it wastes is not running if it has a `fault`, or else unused."""

    name: str
    key: ChargeKey
    charge: Charge
    fault: Fault | None
    cards: list[tuple[Card, float]] = []
    """Each with the part that it holds."""
    wasted_cards: tuple[Card, ...] = ()


class NodeEvidence(msgspec.Struct, frozen=True, kw_only=True):
    """All that is known of a node with devices. `price` is per hour, and `faults` are by pod key.

    If it `lacks_holders`, the input may not show all that hold its devices.
    """

    cells: NodeCells
    pool: str
    price: float | None
    pods: Sequence[Pod]
    faults: Mapping[str, Fault]
    suspects: Sequence[Pod]
    lacks_holders: bool
    samples: NodeSamples | None


class NodeAccount(msgspec.Struct, frozen=True, kw_only=True):
    """`holders` are the selected ones. `ownerless` devices are unused, but their pods are not known.

    `uncounted` pods share devices that no resource shows, and `suspects` see devices without a request.
    """

    pool: str
    usage: NodeUsage
    totals: Totals
    models: Mapping[str, Totals]
    cards: Sequence[Card]
    holders: Sequence[Holder]
    all_holders: Sequence[Holder]
    uncounted: Sequence[Pod]
    suspects: Sequence[Pod]
    joined: JoinedNode
    ownerless: Amount
    disputed: Sequence[Card]


def node_account(evidence: NodeEvidence, *, selection: PodFilter | None) -> NodeAccount:
    """Return the account of a node."""
    node, by_key = evidence.cells, {pod.key: pod for pod in evidence.pods}
    holders = {
        name: _holder(name, by_key.get(name), evidence.faults)
        for name in dict.fromkeys(share.pod for cell in node.devices for share in cell.shares)
    }
    faults = {name: holder.fault for name, holder in holders.items() if holder.fault}
    joined = join(node.devices, by_key, faults.keys(), evidence.samples)
    uncounted = list(filter(has_hidden_request, evidence.pods))
    suspects = evidence.suspects
    hidden = [pod for pod in uncounted if pod.key not in holders]
    doubts = NodeDoubts(
        is_starting=node.is_starting,
        may_have_users=bool(evidence.lacks_holders or hidden or suspects or joined.cards_found),
    )
    prices, ownerless = _device_prices(node.devices, evidence.price), Amount()
    cards, models, totals = [], defaultdict[str, Totals](Totals), Totals()
    for cell, price, reading in zip(joined.devices, prices, joined.readings, strict=True):
        cards.append(judge(cell, price, reading, faults, doubts))
        _count_card(cards[-1], models[cell.type], holders, ownerless)
    for row in models.values():
        totals.add(row)
    usage = NodeUsage(
        **msgspec.structs.asdict(
            msgspec.structs.replace(totals.usage(node.name), price=evidence.price)
        ),
        group=node.group,
        models=tuple(models),
        status=node.status,
        problem=node.problem,
        remedy=node.remedy,
        pods=len(holders.keys() & by_key.keys()),
    )
    return NodeAccount(
        pool=evidence.pool,
        usage=usage,
        totals=totals,
        models=models,
        cards=cards,
        holders=[
            holder
            for holder in holders.values()
            if selection is None or selection.covers(holder.key[0], holder.charge.pod)
        ],
        all_holders=list(holders.values()),
        uncounted=uncounted,
        suspects=suspects,
        joined=joined,
        ownerless=ownerless,
        disputed=[card for card in cards if card.is_disputed],
    )


def _device_prices(devices: Sequence[DeviceCell], price: float | None) -> Sequence[float | None]:
    if price is None:
        return [None] * len(devices)
    # Memory tells apart the sizes of MIG instances.
    has_sizes = all(device.memory_mib for device in devices)
    weights = [device.memory_mib if has_sizes else 1 for device in devices]
    total_weight = sum(weights)
    return [price * weight / total_weight for weight in weights]


def _count_card(
    card: Card, totals: Totals, holders: Mapping[str, Holder], ownerless: Amount
) -> None:
    cell, price = card.cell, card.price
    running: list[tuple[Holder, float]] = []
    stopped: list[tuple[Holder, float]] = []
    for share, part in zip(cell.shares, card.parts, strict=True):
        holder = holders[share.pod]
        holder.cards.append((card, part))
        holder.charge.count(part, price)
        holder.charge.memory_mib += share.memory_mib
        if cell.type not in holder.charge.models:
            holder.charge.models |= {cell.type}
        (stopped if holder.fault and not card.is_disputed else running).append((holder, part))
    if card.state not in {CardState.UNAVAILABLE, CardState.STARTING}:
        totals.memory_mib += cell.memory_mib
        totals.memory_allocated_mib += sum(share.memory_mib for share in cell.shares)
    rest = 1.0
    if stopped and card.state is not CardState.UNAVAILABLE:
        # A device on which nothing runs is wasted as a whole, however little of it is held.
        wasted = sum(part for _, part in stopped) if running else 1.0
        totals.states[CardState.NOT_RUNNING].count(wasted, price)
        for holder, devices in _divided(wasted, stopped):
            holder.charge.wasted.count(devices, price)
            holder.wasted_cards += (card,)
        rest -= wasted
    totals.states[card.state].count(rest, price)
    if card.state is not CardState.UNUSED:
        return
    if card.reading and card.reading.is_certain:
        for holder, devices in _divided(rest, running):
            holder.charge.wasted.count(devices, price)
            holder.wasted_cards += (card,)
    else:
        ownerless.count(rest, price)


def _divided(
    devices: float, parts: Sequence[tuple[Holder, float]]
) -> Iterator[tuple[Holder, float]]:
    held = sum(part for _, part in parts)
    for holder, part in parts:
        yield holder, devices * part / held if held else devices / len(parts)


def _holder(name: str, pod: Pod | None, faults: Mapping[str, Fault]) -> Holder:
    """Without a `pod`, it is a claim that no pod uses, or a pod that is not on the device's node."""
    if pod:
        key, fault = _charge_key(pod), faults.get(name)
        if fault and fault.job:
            key = fault.job, key[1]
    elif name.startswith(CLAIM):
        key, fault = (f"ResourceClaim/{name.removeprefix(CLAIM)}", ""), UNUSED_CLAIM
    else:
        key, fault = (f"Pod/{name}", ""), None
    charge = Charge(pod=pod, pods=int(pod is not None))
    return Holder(name=name, key=key, charge=charge, fault=fault)


def _charge_key(pod: Pod) -> ChargeKey:
    group = next((link.name for link in pod.gang_links), "")
    return charged_workload(pod), group or pod.labels.get(kueue_keys.QUEUE_LABEL, "")


def charged_workload(pod: Pod) -> str:
    """Return `Kind/namespace/name` of the workload that pays for a pod."""
    name = cron_job(pod)
    return f"CronJob/{pod.namespace}/{name}" if name else top_name(pod)
