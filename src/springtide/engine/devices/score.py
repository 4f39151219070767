"""Device scores in float32, and their per-pod weights.

HAMi orders devices by single-precision scores, so rounding decides between cards and is reproduced
exactly.
"""

import re
from functools import lru_cache
from typing import Final

import msgspec

from springtide.model.device_load import SCALE, round_float32, round_float32_triple

_CACHE_ENTRIES: Final = 4096

_KEYS: Final = ("slot", "core", "memory")
_INTEGER: Final = re.compile(r"[+-]?[0-9]{1,30}")
_INT64_MAX: Final = 2**63 - 1


class ScoreWeights(msgspec.Struct, frozen=True, kw_only=True, gc=False, cache_hash=True):
    slot: int = 1
    core: int = 1
    memory: int = 1


EQUAL_WEIGHTS: Final = ScoreWeights()


class DeviceLoad(msgspec.Struct, frozen=True, gc=False):
    """Usage and capacity of one device, or of all devices of a node."""

    slots_used: int
    slots: int
    cores_used: int
    cores: int
    memory_used_mib: int
    memory_mib: int


@lru_cache(maxsize=_CACHE_ENTRIES)
def load_score(load: DeviceLoad, weights: ScoreWeights = EQUAL_WEIGHTS) -> float:
    """Return 10 times the weighted sum of utilizations, or 0 if any capacity is 0."""
    if not (load.slots and load.cores and load.memory_mib):
        return 0.0
    slots, cores, memory = round_float32_triple(
        load.slots_used, load.cores_used, load.memory_used_mib
    )
    slots_total, cores_total, memory_total = round_float32_triple(
        load.slots, load.cores, load.memory_mib
    )
    slots, cores, memory = round_float32_triple(
        slots / slots_total, cores / cores_total, memory / memory_total
    )
    if weights != EQUAL_WEIGHTS:
        slots, cores = weights.slot * slots, weights.core * cores
        slots, cores, memory = round_float32_triple(slots, cores, weights.memory * memory)
    return round_float32(SCALE * round_float32(round_float32(slots + cores) + memory))


@lru_cache(maxsize=1024)
def parse_weights(value: str) -> ScoreWeights | str:
    """Parse a weights annotation, or return an error message."""
    parts = [part.strip() for part in value.split(",")]
    if len(parts) != len(_KEYS):
        return "expected slot, core, and memory weights"
    weights: dict[str, int] = {}
    for part in parts:
        problem = _read_weight(part, weights)
        if problem:
            return problem
    if not any(weights.values()):
        return "at least one weight must be positive"
    return ScoreWeights(**weights)


def _read_weight(part: str, weights: dict[str, int]) -> str:
    """Parse one `key=value` into `weights`; return an error message or an empty string."""
    key, equals, text = (piece.strip() for piece in part.partition("="))
    if not equals:
        return "expected key=value entries"
    if key in weights:
        return f'duplicate "{key}" weight'
    number = int(text) if _INTEGER.fullmatch(text) else None
    if number is None or not -_INT64_MAX - 1 <= number <= _INT64_MAX:
        return f'"{key}" weight must be an integer'
    if number < 0:
        return f'"{key}" weight must not be negative'
    if key not in _KEYS:
        return f'unknown weight "{key}"'
    weights[key] = number
    return ""
