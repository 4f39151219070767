"""Formats resource shortages on a new node."""

from collections.abc import Mapping

from springtide.base.resource_names import PODS
from springtide.engine.placement.classes import PodClass
from springtide.model.rejection import Rejection
from springtide.model.resources import format_amount


def describe_shortage(rejection: Rejection, pod_class: PodClass, free: Mapping[str, int]) -> str:
    """Return the requested and free amounts of each insufficient resource."""
    requested = dict(pod_class.amounts)
    return ", ".join(
        f"{format_amount(name, requested.get(name, 0))} {name} requested, "
        f"{format_amount(name, free.get(name, 0))} free"
        for name in rejection.short_resources
        if name != PODS
    )
