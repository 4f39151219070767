"""The price expander of Cluster Autoscaler.

The score is the price of the new nodes divided by the value of their pods, with a stabilization
constant added to both. It is multiplied by an unfitness factor, which grows as the node's CPU
deviates from the preferred size and fades as more nodes are added. Accelerator nodes get a large
fixed factor, so price decides among them and CPU nodes win where they suffice.
"""

from collections.abc import Sequence
from math import tanh

import msgspec

from springtide.base.resource_names import CPU, MEMORY
from springtide.engine.scaleup.expander import ExpansionOption, OptionVerdict
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.accelerators import has_accelerators
from springtide.model.resources import Amounts, amounts

_GIB = 1 << 30
_MIB = 1 << 20
_STABILISATION: Amounts = {CPU: 500, MEMORY: 500 * _MIB}
_DEVICE_FACTOR = 1000.0
_FADING_NODES = 15.0
# Pairs of maximum cluster size and preferred node CPU in millicores.
_PREFERRED_CPU = ((2, 1000), (6, 2000), (20, 4000), (60, 8000), (200, 16000))
_PREFERRED_CPU_LARGEST = 32000


class PriceModel(msgspec.Struct, frozen=True, kw_only=True):
    """Hourly resource prices, used to compare options that schedule different pods.

    `preferred_cpu_milli` overrides the node size derived from `cluster_size`.
    """

    per_core_hour: float = 0.033174
    per_gib_hour: float = 0.004446
    cluster_size: int = 0
    preferred_cpu_milli: int | None = None

    def price_of(self, wanted: Amounts) -> float:
        """Return the hourly price of these requests."""
        cores, gib = wanted.get(CPU, 0) / 1000, wanted.get(MEMORY, 0) / _GIB
        return cores * self.per_core_hour + gib * self.per_gib_hour

    @property
    def preferred_node_cpu_milli(self) -> int:
        """Return the preferred CPU of a new node, in millicores."""
        if self.preferred_cpu_milli is not None:
            return self.preferred_cpu_milli
        fitting = (cpu for size, cpu in _PREFERRED_CPU if self.cluster_size <= size)
        return next(fitting, _PREFERRED_CPU_LARGEST)


class PriceExpander:
    """Keeps the options with the lowest score; an option without a price is dropped."""

    name = "price"

    def __init__(self, model: PriceModel) -> None:
        self._model = model

    def evaluate(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        scores = [self._score(option) for option in options]
        least = min((score for score in scores if score is not None), default=None)
        return [
            OptionVerdict(option, score is not None and score == least, _price_reason(option))
            for option, score in zip(options, scores, strict=True)
        ]

    def _score(self, option: ExpansionOption) -> float | None:
        price = option.group.price
        if price is None or price <= 0:
            return None
        count = option.node_count
        stabilization = self._model.price_of(_STABILISATION)
        pods_price = sum(
            self._model.price_of(pod_requests(pod.spec)) for pod in option.estimate.placed
        )
        return (
            self._factor(option, count)
            * (price * count + stabilization)
            / (pods_price + stabilization)
        )

    def _factor(self, option: ExpansionOption, count: int) -> float:
        if option.template.inventories or has_accelerators(option.template.node):
            return _DEVICE_FACTOR
        node_cpu = amounts(option.template.node.capacity).get(CPU, 0)
        if node_cpu <= 0:
            return _DEVICE_FACTOR
        preferred = self._model.preferred_node_cpu_milli
        distance = max(preferred / node_cpu, node_cpu / preferred)
        return (distance - 1.0) * (1.0 - tanh((count - 1) / _FADING_NODES)) + 1.0


def _price_reason(option: ExpansionOption) -> str:
    if not option.group.price or option.group.price < 0:
        return "the group has no price"
    total = option.group.price * option.node_count
    return f"{total:.2f} per hour for {len(option.estimate.placed)} pods"
