"""The limits on a cluster's total capacity, which `plan` and `autoscaler` share."""

import re
from collections.abc import Callable
from functools import wraps
from typing import Any, Final, NamedTuple

import click

from springtide.base.quantity import MalformedQuantityError, parse
from springtide.base.resource_names import CPU, MEMORY

GIB: Final = 1 << 30
_NOT_A_TYPE: Final = r"[0-9]+|.*:([-0-9].*)?"
"""What is left of a range without a type, or with a malformed minimum."""


class CapacityRange(NamedTuple):
    """The minimum stops scale-down, and the maximum scale-up."""

    resource: str
    minimum: int
    maximum: int


class CapacityRangeParam(click.ParamType[CapacityRange | None]):
    """`[MIN:]MAX` units of a resource, where a bare 0 is no limit; without one, `TYPE:[MIN:]MAX`."""

    name = "range"

    def __init__(self, example: str, resource: str = "", unit: int = 1) -> None:
        self._example = example
        self._resource = resource
        self._unit = unit

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str:
        return self._form

    @property
    def _form(self) -> str:
        return "[MIN:]MAX" if self._resource else "TYPE:[MIN:]MAX"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> CapacityRange | None:
        if self._resource and not str(value).strip("0"):
            return None
        text = f"{self._resource}:{value}" if self._resource else str(value)
        # Device types are free-form text, which may have colons.
        match = re.fullmatch(r"\s*([^\s:].*?)\s*:(?:(-?[0-9]{1,9}):)?\s*([^:]+?)\s*", text)
        if match and self._resource in {"", match[1]} and not re.fullmatch(_NOT_A_TYPE, match[1]):
            minimum, maximum = int(match[2] or 0), self._amount(match[3])
            if 0 <= minimum <= maximum:
                return CapacityRange(match[1], minimum * self._unit, maximum * self._unit)
        hint = f"Use {self._form} with MIN at most MAX, such as {self._example}."
        return self.fail(f"{value!r} is not a valid limit. {hint}", param, ctx)

    def _amount(self, text: str) -> int:
        """Return -1 if it is invalid. A suffix on an amount of GiB would multiply the two."""
        try:
            return parse(text).value() if text.isdecimal() or not self._resource else -1
        except MalformedQuantityError:
            return -1


def capacity_options[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    """Add the limits on cores, memory and devices as one argument, `capacity_ranges`."""

    @wraps(command)
    def with_ranges(
        *args: Any,
        cores_total: CapacityRange | None,
        memory_total: CapacityRange | None,
        gpu_total: tuple[CapacityRange, ...],
        **kwargs: Any,
    ) -> ResultT:
        ranges = tuple(filter(None, (cores_total, memory_total, *gpu_total)))
        return command(*args, capacity_ranges=ranges, **kwargs)

    return _CORES(_MEMORY(_DEVICES(with_ranges)))


_CORES: Final = click.option(
    "--cores-total",
    type=CapacityRangeParam("8:320", CPU),
    default=0,
    help="Limit on the CPU cores of the cluster. MIN applies to scale-down; 0 alone is unlimited.",
)
_MEMORY: Final = click.option(
    "--memory-total",
    type=CapacityRangeParam("32:2048", MEMORY, GIB),
    default=0,
    help="Limit on the memory of the cluster, in GiB.",
)
_DEVICES: Final = click.option(
    "--gpu-total",
    type=CapacityRangeParam("NVIDIA:16"),
    multiple=True,
    help="Limit on the devices of a family (NVIDIA) or type in the cluster. May be repeated.",
)
