"""The order in which a node's devices are tried under each policy.

Devices are sorted ascending and tried from the end. The sort is stable, so ties keep their
registration order.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final, Literal

import msgspec

MUTEX: Final = "mutex"
TOPOLOGY_AWARE: Final = "topology-aware"
SPREAD: Final = "spread"
BINPACK: Final = "binpack"
NUMA: Final = "numa"

_CHAIN: Final = (BINPACK, SPREAD, NUMA)

SortKey = Literal["score", "-score", "numa", "-numa", "-slots", "index", "-rank"]


class DeviceSortValues(msgspec.Struct, frozen=True, kw_only=True):
    """Per-device score, NUMA node, used slots and registered index.

    `rank` comes from a `PlacementPolicy`, and is empty without one.
    """

    score: Sequence[float]
    numa: Sequence[int]
    slots: Sequence[int]
    index: Sequence[int]
    rank: Sequence[int] = ()


@lru_cache(maxsize=256)
def has_token(policy: str, token: str) -> bool:
    """Return whether a policy, a comma-separated list, contains this token."""
    return policy == token or any(item.strip() == token for item in policy.split(","))


@lru_cache(maxsize=256)
def sort_keys(policy: str, *, numa_bind: bool) -> tuple[SortKey, ...]:
    """Return a policy's sort keys, most significant first."""
    if "," in policy or policy == NUMA:
        return _chain_keys(policy, numa_bind=numa_bind)
    if policy == MUTEX:
        return ("-slots", "numa")
    if policy == BINPACK:
        return ("-numa", "score") if numa_bind else ("score", "numa")
    return ("numa", "-score") if numa_bind else ("-score", "numa")


@lru_cache(maxsize=256)
def ranked_keys(*, numa_bind: bool) -> tuple[SortKey, ...]:
    """Return the sort keys for ranked devices; utilization breaks ties."""
    return ("-numa", "-rank", "score") if numa_bind else ("-rank", "score", "numa")


def sort_positions(sort_values: DeviceSortValues, keys: Sequence[SortKey]) -> list[int]:
    """Return device positions in stable ascending order."""
    ranks = list(zip(*[_column(key, sort_values) for key in keys], strict=True))
    return sorted(range(len(ranks)), key=ranks.__getitem__)


def _chain_keys(policy: str, *, numa_bind: bool) -> tuple[SortKey, ...]:
    tokens = [token for item in policy.split(",") if (token := item.strip()) in _CHAIN]
    chain = list(dict.fromkeys(tokens)) or [SPREAD]
    if numa_bind and chain[0] != NUMA:
        chain = [NUMA, *(token for token in chain if token != NUMA)]
    names: dict[str, SortKey] = {BINPACK: "score", SPREAD: "-score", NUMA: "numa"}
    return (*(names[token] for token in chain), "index")


def _column(key: SortKey, sort_values: DeviceSortValues) -> Sequence[float]:
    if key.startswith("-"):
        return [-value for value in getattr(sort_values, key[1:])]
    values: Sequence[float] = getattr(sort_values, key)
    return values
