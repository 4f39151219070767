"""The gang scheduler's status, and the names of its ConfigMaps."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

import msgspec

from springtide.base.timestamps import parse_timestamp

STATUS_KEY: Final = "status"
CACHE_KEY: Final = "cache"
WAITING_JOBS_MAX: Final = 200


class QueueStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One resource of one queue. CPU is in millicores."""

    name: str
    resource: str
    used: int
    demand: int
    fair_share: float
    limit: int | None = None


class WaitingJob(msgspec.Struct, frozen=True, kw_only=True):
    """A job with pending pods, or an evicted one whose pods are yet to be created again."""

    name: str
    queue: str
    running: int
    pending: int
    reason: str
    message: str


class MoveStatus(msgspec.Struct, frozen=True, kw_only=True):
    """A `replica` whose `successor` goes to the `node`, so that the `gang` starts."""

    replica: str
    successor: str
    node: str
    gang: str
    step: str


class GangStatus(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The state of the leader. The counts begin when its process starts."""

    time: str = ""
    queues: tuple[QueueStatus, ...] = ()
    waiting: tuple[WaitingJob, ...] = ()
    waiting_count: int = 0
    returned: int = 0
    misses: dict[str, int] = {}
    hit_rate: float | None = None
    evictions: dict[str, int] = {}
    moves: tuple[MoveStatus, ...] = ()
    problems: tuple[str, ...] = ()


def config_map_name(scheduler_name: str, key: str) -> str:
    """Return the name of the ConfigMap that holds `STATUS_KEY` or `CACHE_KEY`."""
    return f"{scheduler_name}-{key}"


def written_s(data: Mapping[str, str]) -> float:
    """Return the time of the status in a ConfigMap's data, or 0."""
    with suppress(msgspec.DecodeError):
        return parse_timestamp(msgspec.json.decode(data.get(STATUS_KEY, ""), type=GangStatus).time)
    return 0.0
