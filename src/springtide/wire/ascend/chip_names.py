"""Parses and formats the names that MindCluster's device plugin gives to chips."""

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from springtide.model.npu import CHIPS_MAX
from springtide.wire.values import invalid_value

_CHIP: Final = re.compile(r"(?:[A-Za-z]\w*-)?([0-9]{1,2})")
_VNPU: Final = re.compile(r"\w+-[0-9]+c[\w.]*-[0-9]+-([0-9]{1,2})(?:_[0-9]+)?")


@lru_cache(maxsize=4096)
def parse_chips(text: str, field: str) -> tuple[int, ...]:
    """Return the ids in a list such as `Ascend910-0,Ascend910-1`. A vNPU stands for its chip."""
    chips = set()
    for name in filter(None, map(str.strip, text.split(","))):
        match = _CHIP.fullmatch(name) or _VNPU.fullmatch(name)
        if match is None or int(match[1]) >= CHIPS_MAX:
            raise invalid_value(
                name, field, f"a name like Ascend910-0 with an id below {CHIPS_MAX}"
            )
        chips.add(int(match[1]))
    return tuple(sorted(chips))


def format_chips(resource: str, chips: Iterable[int]) -> str:
    """Return chips as the device plugin names them."""
    prefix = resource.rpartition("/")[2]
    return ",".join([f"{prefix}-{chip}" for chip in chips])
