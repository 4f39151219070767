"""The least-waste expander.

Cluster Autoscaler sums the unused fractions of CPU and memory on the new nodes. Devices dominate a
node's cost, so unused device memory and cores are added too.
"""

from collections.abc import Sequence

import msgspec

from springtide.base.resource_names import CPU, MEMORY
from springtide.engine.scaleup.expander import ExpansionOption, OptionVerdict
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.resources import amounts


class Waste(msgspec.Struct, frozen=True, kw_only=True):
    """Unused fractions of the new nodes, from 0 to 1; None without devices."""

    cpu: float
    memory: float
    device_memory: float | None = None
    device_cores: float | None = None

    @property
    def total(self) -> float:
        return self.cpu + self.memory + (self.device_memory or 0) + (self.device_cores or 0)

    @property
    def text(self) -> str:
        parts = (
            ("device memory", self.device_memory),
            ("device cores", self.device_cores),
            ("cpu", self.cpu),
            ("memory", self.memory),
        )
        shares = [f"{part:.0%} of {name}" for name, part in parts if part is not None]
        return f"{', '.join(shares[:-1])} and {shares[-1]} stay free"


class LeastWasteExpander:
    """Keeps the options with the least waste, including exact ties."""

    name = "least-waste"

    def evaluate(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        wastes = [compute_waste(option) for option in options]
        least = min(waste.total for waste in wastes)
        return [
            OptionVerdict(option, waste.total == least, waste.text)
            for option, waste in zip(options, wastes, strict=True)
        ]


def compute_waste(option: ExpansionOption) -> Waste:
    capacity = amounts(option.template.node.capacity)
    count = option.node_count
    requested = {CPU: 0, MEMORY: 0}
    for pod in option.estimate.placed:
        requests = pod_requests(pod.spec)
        for name in requested:
            requested[name] += requests.get(name, 0)
    devices = option.estimate.devices
    memory_total = _scale_to_node_count(option, sum(device.memory_total_mib for device in devices))
    cores_total = _scale_to_node_count(option, sum(device.cores_total for device in devices))
    return Waste(
        cpu=_unused(requested[CPU], count * capacity.get(CPU, 0)),
        memory=_unused(requested[MEMORY], count * capacity.get(MEMORY, 0)),
        device_memory=_unused(sum(device.memory_used_mib for device in devices), memory_total)
        if memory_total
        else None,
        device_cores=_unused(sum(device.cores_used for device in devices), cores_total)
        if cores_total
        else None,
    )


def _scale_to_node_count(option: ExpansionOption, total: int) -> int:
    """Scale a total from the nodes that receive pods to all nodes that are added."""
    return total * option.node_count // max(1, option.estimate.node_count)


def _unused(used: int, total: int) -> float:
    return (total - used) / total if total else 0.0
