"""A naive reference for the `fragmentation` policy: one node, device and shape at a time."""

from collections import Counter
from collections.abc import Mapping, Sequence
from math import floor, log2

import numpy as np
from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily, DevicePortion, PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.model.device import Device, DeviceUsage, DeviceView
from springtide.model.ledger import Ledger

STEP_MILLI = 10
PARTS = 16

Kind = tuple[tuple[PodDeviceRequest, ...], int]
Shape = tuple[Kind, int]
"""A device and CPU request, with its pod count."""
Placed = list[tuple[Device, DeviceUsage]]


def shapes_of(seen: Sequence[PodClass]) -> list[Shape]:
    """Return the most common shapes as of the last refresh."""
    asking = [each for each in seen if each.asks]
    picked_at, due = 0, 64
    while due <= len(asking):
        picked_at, due = due, 2 * due
    known = asking[:picked_at]
    return Counter(map(kind_of, known)).most_common()


def kind_of(pod_class: PodClass) -> Kind:
    return pod_class.asks, max(dict(pod_class.amounts).get("cpu", 0), 1)


class ReferencePolicy:
    """Scores and ranks under these shapes."""

    def __init__(self, families: Mapping[str, DeviceFamily], shapes: Sequence[Shape]) -> None:
        self.families = families
        self.shapes = shapes

    def score(self, pod_class: PodClass, ledger: Ledger, row: int) -> float:
        """Return the node's score: higher when the placement strands less capacity."""
        amounts = dict(pod_class.amounts)
        cpu = ledger.resources.free(row).get("cpu", 0)
        gain = 0
        for family in ledger.devices:
            view = ledger.view(row, family)
            devices = [] if view is None else devices_of(view)
            after = devices
            for ask in pod_class.asks:
                if ask.family == family:
                    after = self.served(devices, ask)
            weights = self.weights(family, ledger)
            gain += self.lost(family, devices, weights, cpu=cpu)
            gain -= self.lost(family, after, weights, cpu=cpu - amounts.get("cpu", 0))
        step = PARTS * STEP_MILLI * sum(weight for _, weight in self.shapes)
        return float(gain // max(step, 1))

    def weights(self, family, ledger):
        """Return each shape's size-adjusted weight and scarcity factor."""
        views = [ledger.view(row, family) for row in range(ledger.count)]
        devices = [device for view in views if view for device in view.inventory.devices]
        sized, eligible = [], []
        for (asks, _), pods in self.shapes:
            ask = next((each for each in asks if each.family == family), None)
            fitting = {
                index: (device, DeviceUsage())
                for index, device in enumerate(devices)
                if takes(device, DeviceUsage(), self.portion(ask, device))
            }
            count, need = self.bounds(ask, list(fitting.values()))
            sized.append(pods * count**0.25 / (max(need / count, 100) if fitting else 1000))
            eligible.append(set(fitting))
        total, useful = sum(pods for _, pods in self.shapes), len(set().union(*eligible))
        return [
            (
                round(size / sum(sized) * total * 256) / 256,
                min(2 ** round(1.5 * log2(useful / len(own))), 256) if own else 1,
            )
            for size, own in zip(sized, eligible, strict=True)
        ]

    def lost(self, family: str, devices: Placed, weights, *, cpu: int) -> float:
        """Return the weighted device capacity that the shapes cannot use."""
        lost = 0
        for ((asks, cpu_asked), _), (weight, scarcity) in zip(self.shapes, weights, strict=True):
            ask = next((each for each in asks if each.family == family), None)
            offers = [
                self.free(family, device, use)
                for device, use in devices
                if takes(device, use, self.portion(ask, device))
            ]
            count, need = self.bounds(ask, devices)
            room = np.float32(cpu) / np.float32(cpu_asked)
            usable = 0
            if len(offers) >= count and room >= 1:
                lasting = min(sum(offers), floor(room * np.float32(need)))
                usable = (PARTS - 1) * sum(offers) + lasting
            everything = sum(self.free(family, device, use) for device, use in devices)
            lost += weight * (PARTS * everything - scarcity * usable)
        return lost

    def bounds(self, ask: PodDeviceRequest | None, devices: Placed) -> tuple[int, int]:
        """Return the device count and total amount that a pod needs on this node."""
        portions = [
            (device, portion) for device, _ in devices if (portion := self.portion(ask, device))
        ]
        counts = [portion.count for _, portion in portions]
        needs = [
            portion.count * self.milli(ask.family, device, portion)
            for device, portion in portions
            if ask is not None
        ]
        return max(counts, default=1), max(needs, default=0)

    def served(self, devices: Placed, ask: PodDeviceRequest) -> Placed:
        """Return the devices after allocating on those that fragment least."""
        count, _ = self.bounds(ask, devices)
        ranked = [(rank, position) for position, rank in enumerate(self.spoilt(devices, ask))]
        picked = {position for rank, position in sorted(ranked)[:count] if rank < (float("inf"),)}
        return [
            (device, more(use, self.portion(ask, device)) if position in picked else use)
            for position, (device, use) in enumerate(devices)
        ]

    def spoilt(self, devices: Placed, ask: PodDeviceRequest) -> list[tuple[float, ...]]:
        """Return each device's added fragmentation and free capacity."""
        found: list[tuple[float, ...]] = []
        for device, use in devices:
            portion = self.portion(ask, device)
            if not takes(device, use, portion):
                found.append((float("inf"),))
                continue
            change = self.alone(ask.family, device, more(use, portion)) - self.alone(
                ask.family, device, use
            )
            found.append((change, self.free(ask.family, device, use)))
        return found

    def alone(self, family: str, device: Device, use: DeviceUsage) -> int:
        """Return the weighted free capacity of one device that shapes cannot use."""
        free = self.free(family, device, use)
        return sum(
            weight * free
            for (asks, _), weight in self.shapes
            if not any(
                each.family == family and takes(device, use, self.portion(each, device))
                for each in asks
            )
        )

    def ranks(self, ask: PodDeviceRequest, view: DeviceView) -> tuple[int, ...]:
        """Return in which order a node's devices are tried."""
        spoilt = self.spoilt(devices_of(view), ask)
        order = sorted(set(spoilt))
        return tuple(order.index(each) for each in spoilt)

    def portion(self, ask: PodDeviceRequest | None, device: Device) -> DevicePortion | None:
        return None if ask is None else self.families[ask.family].portion(ask, device)

    def free(self, family: str, device: Device, use: DeviceUsage) -> int:
        if use.opaque or not device.is_healthy:
            return 0
        left = DevicePortion(
            memory_mib=device.memory_mib - use.memory_mib, cores=device.cores - use.cores
        )
        return self.milli(family, device, left)

    def milli(self, family: str, device: Device, portion: DevicePortion) -> int:
        """Return a portion in thousandths: the mean of memory and, if requested, cores."""
        memory = 1000 * max(portion.memory_mib, 0) // max(device.memory_mib, 1)
        portions = [
            self.portion(each, device)
            for (asks, _), _ in self.shapes
            for each in asks
            if each.family == family
        ]
        if not any(each is not None and each.cores for each in portions):
            return memory
        return (memory + 1000 * max(portion.cores, 0) // max(device.cores, 1)) // 2


def devices_of(view: DeviceView) -> Placed:
    return list(zip(view.inventory.devices, view.uses, strict=True))


def takes(device: Device, use: DeviceUsage, portion: DevicePortion | None) -> bool:
    return (
        portion is not None
        and not use.opaque
        and use.slots < device.slots
        and use.memory_mib + portion.memory_mib <= device.memory_mib
        and use.cores + portion.cores <= device.cores
    )


def more(use: DeviceUsage, portion: DevicePortion | None) -> DeviceUsage:
    assert portion is not None
    return replace(
        use,
        slots=use.slots + 1,
        memory_mib=use.memory_mib + portion.memory_mib,
        cores=use.cores + portion.cores,
    )
