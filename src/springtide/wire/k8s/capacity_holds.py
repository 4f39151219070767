"""Reads the objects that keep nodes although no pod needs them."""

from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec

from springtide.wire.k8s.custom_objects import CustomObject
from springtide.wire.k8s.pool_kinds import PoolObject
from springtide.wire.k8s.schema import ApiStruct

_AUTOSCALING_GROUP: Final = "autoscaling.x-k8s.io"
_REQUEST_ENDED: Final = frozenset({"Failed", "BookingExpired", "CapacityRevoked"})


class PoolBudget(ApiStruct, frozen=True):
    """A Karpenter disruption budget. Without `reasons`, it applies to all."""

    nodes: str | int = "10%"
    reasons: tuple[str, ...] | None = None
    schedule: str | None = None


def zero_budgets(pool_objects: Iterable[PoolObject]) -> Iterator[tuple[str, PoolBudget]]:
    """Yield the budgets that allow no disruption, with their NodePools. Unreadable ones allow none."""
    for kind, content, _ in pool_objects:
        if kind != "NodePool":
            continue
        try:
            entries = _field(content, "spec", "disruption", "budgets") or ()
            budgets = msgspec.convert(entries, tuple[PoolBudget, ...])
        except msgspec.ValidationError:
            budgets = (PoolBudget(nodes=0),)
        name = str(_field(content, "metadata", "name"))
        yield from ((name, budget) for budget in budgets if not str(budget.nodes).strip("0%"))


def capacity_requests(objects: Iterable[CustomObject]) -> Iterator[CustomObject]:
    """Yield the CapacityBuffers and ProvisioningRequests that may hold capacity."""
    for item in objects:
        if item.group != _AUTOSCALING_GROUP:
            continue
        if item.resource.kind == "CapacityBuffer":
            spec = item.spec
            if _field(spec, "replicas") != 0 or _field(spec, "percentage"):
                yield item
        elif item.resource.kind == "ProvisioningRequest" and _REQUEST_ENDED.isdisjoint(
            item.conditions("True")
        ):
            yield item


def _field(value: Any, *path: str) -> Any:
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value
