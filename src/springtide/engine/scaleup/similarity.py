"""Decides whether node groups are similar enough to balance new nodes between them.

As in Cluster Autoscaler, templates need equal capacity (with a tolerance for memory), nearly equal
allocatable and free resources, and equal labels except for zone and the like. In addition, their
devices must match, ignoring IDs, health and order.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY, PODS
from springtide.engine.placement.classes import bound_amounts
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.device import Device, Inventory
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.resources import Amounts, amounts

IGNORED_LABELS: Final = frozenset(
    {
        HOSTNAME_LABEL,
        "failure-domain.beta.kubernetes.io/zone",
        "failure-domain.beta.kubernetes.io/region",
        "topology.kubernetes.io/zone",
        "topology.kubernetes.io/region",
        "beta.kubernetes.io/fluentd-ds-ready",
        "kops.k8s.io/instancegroup",
    }
)
"""Labels in which similar groups may differ."""

_ALWAYS_COUNTED: Final = (CPU, MEMORY, EPHEMERAL_STORAGE, PODS)


class GroupSimilarity(msgspec.Struct, frozen=True, kw_only=True):
    """Tolerances, as fractions of the larger amount, and additional labels to ignore."""

    memory_difference_max: float = 0.015
    allocatable_difference_max: float = 0.05
    free_difference_max: float = 0.05
    ignored_labels: frozenset[str] = frozenset()

    def holds(self, one: NodeTemplate, other: NodeTemplate) -> bool:
        """Return whether two templates are similar."""
        return (
            self._labels(one) == self._labels(other)
            and self._has_equal_capacity(one, other)
            and _are_near(
                amounts(one.node.allocatable),
                amounts(other.node.allocatable),
                self.allocatable_difference_max,
            )
            and _are_near(_free(one), _free(other), self.free_difference_max)
            and _devices(one) == _devices(other)
        )

    def _labels(self, template: NodeTemplate) -> dict[str, str]:
        ignored = IGNORED_LABELS | self.ignored_labels
        return {key: value for key, value in template.node.labels.items() if key not in ignored}

    def _has_equal_capacity(self, one: NodeTemplate, other: NodeTemplate) -> bool:
        own, others = dict(one.node.capacity), dict(other.node.capacity)
        if own.keys() != others.keys():
            return False
        return all(
            _is_near(quantity.nano, others[name].nano, self.memory_difference_max)
            if name == MEMORY
            else quantity.nano == others[name].nano
            for name, quantity in own.items()
        )


def _are_near(own: Amounts, others: Amounts, difference_max: float) -> bool:
    return own.keys() == others.keys() and all(
        _is_near(value, others[name], difference_max) for name, value in own.items()
    )


def _is_near(one: int, other: int, difference_max: float) -> bool:
    larger, smaller = max(one, other), min(one, other)
    return larger - smaller <= larger * difference_max


def _free(template: NodeTemplate) -> Mapping[str, int]:
    """Return allocatable minus the requests of the template's pods."""
    have = amounts(template.node.allocatable)
    taken = dict.fromkeys(_ALWAYS_COUNTED, 0)
    for pod in template.pods:
        for name, quantity in bound_amounts(pod):
            # The pod count is not compared as a request.
            if name != PODS:
                taken[name] = taken.get(name, 0) + quantity
    return {name: have.get(name, 0) - quantity for name, quantity in taken.items()}


def _devices(template: NodeTemplate) -> dict[str, Counter[Device]]:
    return {family: _without_ids(inventory) for family, inventory in template.inventories}


def _without_ids(inventory: Inventory) -> Counter[Device]:
    return Counter(
        replace(
            device,
            id="",
            index=0,
            is_healthy=True,
            is_cordoned=False,
            links=tuple(sorted(("", score) for _, score in device.links)),
        )
        for device in inventory.devices
    )
