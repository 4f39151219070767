"""The annotations in which a sidecar tells `doctor` and `ui` about its pod."""

import re
from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.base.timestamps import format_timestamp, parse_timestamp

UNCOUNTED: Final = "springtide.io/never-counted"
DRAINED_AT: Final = "springtide.io/drained-at"
WORK_LEFT: Final = "springtide.io/work-left"


class Uncounted(msgspec.Struct, frozen=True):
    """A server that `is_probed` has passed its probes. Any other may still be loading."""

    reason: str
    is_probed: bool


class WorkLeft(msgspec.Struct, frozen=True, rename="camel"):
    """The running and queued requests of a draining pod, at the Unix time `counted_s`."""

    requests: int
    counted_s: float


def encode_work_left(mark: WorkLeft) -> str:
    return f"v1/{mark.requests}/{format_timestamp(mark.counted_s)}"


def decode_work_left(annotations: Mapping[str, str]) -> WorkLeft | None:
    match = re.fullmatch(r"v1/([0-9]{1,9})/(.+)", annotations.get(WORK_LEFT, ""))
    if match and (counted_s := parse_timestamp(match[2])):
        return WorkLeft(int(match[1]), counted_s)
    return None


def encode_uncounted(mark: Uncounted) -> str:
    return f"v1/{'ready' if mark.is_probed else 'unprobed'}/{mark.reason}"


def decode_uncounted(annotations: Mapping[str, str]) -> Uncounted | None:
    match = re.fullmatch(r"v1/(ready|unprobed)/([a-z0-9-]{1,30})", annotations.get(UNCOUNTED, ""))
    return Uncounted(match[2], is_probed=match[1] == "ready") if match else None


def encode_drained_at(unix_s: float) -> str:
    return f"v1/{format_timestamp(unix_s)}"


def decode_drained_at(annotations: Mapping[str, str]) -> float:
    """Return the Unix time, or 0 without a valid mark."""
    version, _, timestamp = annotations.get(DRAINED_AT, "").partition("/")
    return parse_timestamp(timestamp) if version == "v1" else 0.0
