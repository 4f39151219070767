"""Formats resource shortages on a new node."""

from collections.abc import Mapping

from springtide.base.quantity import Quantity, QuantityFormat
from springtide.base.resource_names import CPU, PODS
from springtide.engine.placement.classes import PodClass
from springtide.model.rejection import Rejection

_BYTES = ("memory", "ephemeral-storage", "hugepages-")


def describe_shortage(rejection: Rejection, pod_class: PodClass, free: Mapping[str, int]) -> str:
    """Return the requested and free amounts of each insufficient resource."""
    requested = dict(pod_class.amounts)
    return ", ".join(
        f"{format_amount(name, requested.get(name, 0))} {name} requested, "
        f"{format_amount(name, free.get(name, 0))} free"
        for name in rejection.short_resources
        if name != PODS
    )


def format_amount(name: str, amount: int) -> str:
    """Format an amount in scheduler units as a Kubernetes quantity."""
    nano = amount * 10**6 if name == CPU else amount * 10**9
    form = QuantityFormat.BINARY_SI if is_bytes(name) else QuantityFormat.DECIMAL_SI
    return Quantity(nano=nano, format=form).canonical()


def is_bytes(name: str) -> bool:
    return name.startswith(_BYTES)
