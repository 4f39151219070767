"""Divides one node's devices and price among the states, and among the pods that hold them."""

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Final

import msgspec

from springtide.apps.usage.devices import DeviceCell, NodeCells
from springtide.apps.usage.report import DeviceUsage, NodeUsage
from springtide.base import kueue_keys
from springtide.base.selectors import Selector
from springtide.model.pod import Pod
from springtide.state.checks.pods import has_hidden_request
from springtide.state.pod_owners import workload_name
from springtide.state.usage.holders import UNUSED_CLAIM, Fault
from springtide.state.usage.records import CLAIM, DeviceState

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


class Amount(msgspec.Struct, gc=False):
    """Devices, and the hourly price of those that are not `unpriced`."""

    devices: float = 0.0
    unpriced: float = 0.0
    price: float = 0.0

    def count(self, devices: float, unit_price: float | None) -> None:
        self.devices += devices
        if unit_price is None:
            self.unpriced += devices
        else:
            self.price += devices * unit_price

    def add(self, other: "Amount") -> None:
        self.devices += other.devices
        self.unpriced += other.unpriced
        self.price += other.price

    @property
    def known_price(self) -> float:
        return round(self.price, 6)

    @property
    def full_price(self) -> float | None:
        """Return the price, or None if a part of it is unknown."""
        return None if self.unpriced else self.known_price


class Totals(msgspec.Struct, gc=False):
    """Devices by state. Each is in exactly one, or is divided between the first two."""

    running: Amount = msgspec.field(default_factory=Amount)
    not_running: Amount = msgspec.field(default_factory=Amount)
    idle: Amount = msgspec.field(default_factory=Amount)
    unavailable: Amount = msgspec.field(default_factory=Amount)
    memory_mib: int = 0
    memory_allocated_mib: int = 0

    def add(self, other: "Totals") -> None:
        self.running.add(other.running)
        self.not_running.add(other.not_running)
        self.idle.add(other.idle)
        self.unavailable.add(other.unavailable)
        self.memory_mib += other.memory_mib
        self.memory_allocated_mib += other.memory_allocated_mib

    def bill(self) -> Amount:
        """Return the sum of all states."""
        total = Amount()
        for amount in self.running, self.not_running, self.idle, self.unavailable:
            total.add(amount)
        return total

    def usage(self, name: str) -> DeviceUsage:
        allocated = round(self.running.devices + self.not_running.devices)
        idle, unavailable = round(self.idle.devices), round(self.unavailable.devices)
        return DeviceUsage(
            name=name,
            devices=allocated + idle + unavailable,
            usable=allocated + idle,
            allocated=allocated,
            idle=idle,
            unavailable=unavailable,
            memory_mib=self.memory_mib,
            memory_allocated_mib=self.memory_allocated_mib,
            price=self.bill().full_price,
            idle_price=self.idle.full_price,
        )


class Charge(Amount, gc=False):
    """What one pod holds on its node, or the sum for several. A claim may have no `pod`."""

    pod: Pod | None = None
    pods: int = 0
    memory_mib: int = 0
    models: frozenset[str] = frozenset()

    def merge(self, other: "Charge") -> None:
        self.add(other)
        self.pod = self.pod or other.pod
        self.pods += other.pods
        self.memory_mib += other.memory_mib
        if not other.models <= self.models:
            self.models |= other.models


ChargeKey = tuple[str, str]
"""A workload, and the pod group or queue that its pods name: these may differ within a workload."""


class Holder(msgspec.Struct, kw_only=True, gc=False):
    """A pod or claim on one node. With a `fault`, `wasted` is what it keeps from other pods."""

    key: ChargeKey
    charge: Charge
    fault: Fault | None
    wasted: Amount


class NodeAccount(msgspec.Struct, frozen=True, kw_only=True):
    """`holders` are the selected ones. `uncounted` pods share devices that no resource shows."""

    pool: str
    usage: NodeUsage
    totals: Totals
    models: Mapping[str, Totals]
    holders: Sequence[Holder]
    uncounted: Sequence[Pod]


def node_account(
    node: NodeCells,
    pool: str,
    pods: Sequence[Pod],
    faults: Mapping[str, Fault],
    price: float | None,
    *,
    selection: PodFilter | None,
) -> NodeAccount:
    """Return the account of a node whose hourly price is `price`. `faults` are by pod key."""
    by_key = {pod.key: pod for pod in pods}
    # Memory tells apart the sizes of MIG instances.
    has_sizes = all(device.memory_mib for device in node.devices)
    weights = [device.memory_mib if has_sizes else 1 for device in node.devices]
    total_weight = sum(weights)
    models = defaultdict[str, Totals](Totals)
    holders: dict[str, Holder] = {}
    for device, weight in zip(node.devices, weights, strict=True):
        for share in device.shares:
            if share.pod not in holders:
                holders[share.pod] = _holder(share.pod, by_key.get(share.pod), faults)
        device_price = None if price is None else price * weight / total_weight
        _count_device(device, device_price, models[device.type], holders)
    totals = Totals()
    for row in models.values():
        totals.add(row)
    usage = NodeUsage(
        **msgspec.structs.asdict(totals.usage(node.name)) | {"price": price},
        group=node.group,
        models=tuple(models),
        status=node.status,
        problem=node.problem,
        remedy=node.remedy,
        pods=len(holders.keys() & by_key.keys()),
    )
    return NodeAccount(
        pool=pool,
        usage=usage,
        totals=totals,
        models=models,
        holders=[
            holder
            for holder in holders.values()
            if selection is None or selection.covers(holder.key[0], holder.charge.pod)
        ],
        uncounted=list(filter(has_hidden_request, pods)),
    )


def _count_device(
    device: DeviceCell, price: float | None, totals: Totals, holders: Mapping[str, Holder]
) -> None:
    stopped, allocated_mib = [], 0
    for share, part in zip(device.shares, _parts(device), strict=True):
        holder = holders[share.pod]
        holder.charge.count(part, price)
        holder.charge.memory_mib += share.memory_mib
        allocated_mib += share.memory_mib
        if device.type not in holder.charge.models:
            holder.charge.models |= {device.type}
        if holder.fault:
            stopped.append((holder, part))
    if device.state is DeviceState.UNAVAILABLE:
        totals.unavailable.count(1, price)
        return
    totals.memory_mib += device.memory_mib
    totals.memory_allocated_mib += allocated_mib
    if not stopped:
        (totals.running if device.shares else totals.idle).count(1, price)
        return
    held = sum(part for _, part in stopped)
    # A device on which nothing runs is wasted as a whole, however little of it is held.
    wasted = 1 if len(stopped) == len(device.shares) else held
    totals.running.count(1 - wasted, price)
    totals.not_running.count(wasted, price)
    for holder, part in stopped:
        holder.wasted.count(wasted * part / held if held else wasted / len(stopped), price)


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
    total = sum(parts)
    return [part / total for part in parts] if total > 1 else parts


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
    return Holder(key=key, charge=charge, fault=fault, wasted=Amount())


def _charge_key(pod: Pod) -> ChargeKey:
    group = next((link.name for link in pod.gang_links), "")
    return charged_workload(pod), group or pod.labels.get(kueue_keys.QUEUE_LABEL, "")


def charged_workload(pod: Pod) -> str:
    """Return `Kind/namespace/name` of the workload that pays for a pod."""
    return _cron_job(pod) or workload_name(pod)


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
