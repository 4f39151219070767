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
DeviceStates = list[tuple[Device, DeviceUsage]]


def shapes_of(pod_classes: Sequence[PodClass]) -> list[Shape]:
    """Return the most common shapes as of the last refresh."""
    with_devices = [pod_class for pod_class in pod_classes if pod_class.device_requests]
    picked_at, due = 0, 64
    while due <= len(with_devices):
        picked_at, due = due, 2 * due
    sample = with_devices[:picked_at]
    return Counter(map(kind_of, sample)).most_common()


def kind_of(pod_class: PodClass) -> Kind:
    return pod_class.device_requests, max(dict(pod_class.amounts).get("cpu", 0), 1)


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
            for request in pod_class.device_requests:
                if request.family == family:
                    after = self.after_allocation(devices, request)
            weights = self.weights(family, ledger)
            gain += self.stranded(family, devices, weights, cpu=cpu)
            gain -= self.stranded(family, after, weights, cpu=cpu - amounts.get("cpu", 0))
        step = PARTS * STEP_MILLI * sum(weight for _, weight in self.shapes)
        return float(gain // max(step, 1))

    def weights(self, family, ledger):
        """Return each shape's size-adjusted weight and scarcity factor."""
        views = [ledger.view(row, family) for row in range(ledger.count)]
        devices = [device for view in views if view for device in view.inventory.devices]
        sized, eligible = [], []
        for (requests, _), pods in self.shapes:
            request = next((r for r in requests if r.family == family), None)
            fitting = {
                index: (device, DeviceUsage())
                for index, device in enumerate(devices)
                if fits(device, DeviceUsage(), self.portion(request, device))
            }
            count, need = self.bounds(request, list(fitting.values()))
            sized.append(pods * count**0.25 / (max(need / count, 100) if fitting else 1000))
            eligible.append(set(fitting))
        total, useful = sum(pods for _, pods in self.shapes), len(set().union(*eligible))
        return [
            (
                round(size / sum(sized) * total * 256) / 256,
                min(2 ** round(1.5 * log2(useful / len(indexes))), 256) if indexes else 1,
            )
            for size, indexes in zip(sized, eligible, strict=True)
        ]

    def stranded(self, family: str, devices: DeviceStates, weights, *, cpu: int) -> float:
        """Return the weighted device capacity that the shapes cannot use."""
        total = 0
        for ((requests, pod_cpu), _), (weight, scarcity) in zip(self.shapes, weights, strict=True):
            request = next((r for r in requests if r.family == family), None)
            offers = [
                self.free(family, device, use)
                for device, use in devices
                if fits(device, use, self.portion(request, device))
            ]
            count, need = self.bounds(request, devices)
            pods_by_cpu = np.float32(cpu) / np.float32(pod_cpu)
            usable = 0
            if len(offers) >= count and pods_by_cpu >= 1:
                cpu_backed = min(sum(offers), floor(pods_by_cpu * np.float32(need)))
                usable = (PARTS - 1) * sum(offers) + cpu_backed
            total_free = sum(self.free(family, device, use) for device, use in devices)
            total += weight * (PARTS * total_free - scarcity * usable)
        return total

    def bounds(self, request: PodDeviceRequest | None, devices: DeviceStates) -> tuple[int, int]:
        """Return the device count and total amount that a pod needs on this node."""
        portions = [
            (device, portion) for device, _ in devices if (portion := self.portion(request, device))
        ]
        counts = [portion.count for _, portion in portions]
        needs = [
            portion.count * self.milli(request.family, device, portion)
            for device, portion in portions
            if request is not None
        ]
        return max(counts, default=1), max(needs, default=0)

    def after_allocation(self, devices: DeviceStates, request: PodDeviceRequest) -> DeviceStates:
        """Return the devices after allocating on those that fragment least."""
        count, _ = self.bounds(request, devices)
        ranked = [
            (rank, position) for position, rank in enumerate(self.device_costs(devices, request))
        ]
        picked = {position for rank, position in sorted(ranked)[:count] if rank < (float("inf"),)}
        return [
            (
                device,
                with_portion(use, self.portion(request, device)) if position in picked else use,
            )
            for position, (device, use) in enumerate(devices)
        ]

    def device_costs(
        self, devices: DeviceStates, request: PodDeviceRequest
    ) -> list[tuple[float, ...]]:
        """Return each device's added fragmentation and free capacity."""
        costs: list[tuple[float, ...]] = []
        for device, use in devices:
            portion = self.portion(request, device)
            if not fits(device, use, portion):
                costs.append((float("inf"),))
                continue
            change = self.stranded_on_device(
                request.family, device, with_portion(use, portion)
            ) - self.stranded_on_device(request.family, device, use)
            costs.append((change, self.free(request.family, device, use)))
        return costs

    def stranded_on_device(self, family: str, device: Device, use: DeviceUsage) -> int:
        """Return the weighted free capacity of one device that shapes cannot use."""
        free = self.free(family, device, use)
        return sum(
            weight * free
            for (requests, _), weight in self.shapes
            if not any(
                request.family == family and fits(device, use, self.portion(request, device))
                for request in requests
            )
        )

    def ranks(self, request: PodDeviceRequest, view: DeviceView) -> tuple[int, ...]:
        """Return in which order a node's devices are tried."""
        costs = self.device_costs(devices_of(view), request)
        order = sorted(set(costs))
        return tuple(order.index(cost) for cost in costs)

    def portion(self, request: PodDeviceRequest | None, device: Device) -> DevicePortion | None:
        return None if request is None else self.families[request.family].portion(request, device)

    def free(self, family: str, device: Device, use: DeviceUsage) -> int:
        if use.opaque or not device.is_healthy:
            return 0
        remaining = DevicePortion(
            memory_mib=device.memory_mib - use.memory_mib, cores=device.cores - use.cores
        )
        return self.milli(family, device, remaining)

    def milli(self, family: str, device: Device, portion: DevicePortion) -> int:
        """Return a portion in thousandths: the mean of memory and, if requested, cores."""
        memory = 1000 * max(portion.memory_mib, 0) // max(device.memory_mib, 1)
        portions = [
            self.portion(request, device)
            for (requests, _), _ in self.shapes
            for request in requests
            if request.family == family
        ]
        if not any(other is not None and other.cores for other in portions):
            return memory
        return (memory + 1000 * max(portion.cores, 0) // max(device.cores, 1)) // 2


def devices_of(view: DeviceView) -> DeviceStates:
    return list(zip(view.inventory.devices, view.usages, strict=True))


def fits(device: Device, use: DeviceUsage, portion: DevicePortion | None) -> bool:
    return (
        portion is not None
        and not use.opaque
        and use.slots < device.slots
        and use.memory_mib + portion.memory_mib <= device.memory_mib
        and use.cores + portion.cores <= device.cores
    )


def with_portion(use: DeviceUsage, portion: DevicePortion | None) -> DeviceUsage:
    assert portion is not None
    return replace(
        use,
        slots=use.slots + 1,
        memory_mib=use.memory_mib + portion.memory_mib,
        cores=use.cores + portion.cores,
    )
