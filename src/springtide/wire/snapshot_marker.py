"""The objects in which a snapshot records what it has lost, and how its source was read.

They are custom resources, so the snapshot stays a `List`. Add no kind to their group: earlier
releases take one that they do not know for a loss, and call every result incomplete.
"""

from collections.abc import Collection
from typing import Any, Final, Literal

import msgspec

from springtide.base.timestamps import format_timestamp, parse_timestamp
from springtide.wire.k8s.kinds import API_KINDS

GROUP: Final = "snapshot.springtide.io"
KIND: Final = "SnapshotLosses"
TIME_KIND: Final = "SnapshotTime"


class Losses(msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True):
    """The results that redacting or anonymising may have changed.

    `pods` holds the `namespace/name` of the controllers of pods, and of pods without one.
    """

    version: Literal[1]
    pods: tuple[str, ...] = ()
    affects_all: bool = False


EVERYTHING: Final = Losses(version=1, affects_all=True)


def to_object(losses: Losses) -> dict[str, Any]:
    return {
        "apiVersion": f"{GROUP}/v1",
        "kind": KIND,
        "metadata": {"name": "losses"},
        "status": msgspec.to_builtins(losses),
    }


def time_object(unix_s: float, forbidden_kinds: Collection[str] = ()) -> dict[str, Any]:
    """Return the record of when a cluster was read, and of the kinds that it refused to list."""
    metadata = {"name": "time", "creationTimestamp": format_timestamp(unix_s)}
    marker: dict[str, Any] = {"apiVersion": f"{GROUP}/v1", "kind": TIME_KIND, "metadata": metadata}
    if forbidden_kinds:
        marker["forbiddenKinds"] = sorted(forbidden_kinds)
    return marker


def read_forbidden_kinds(marker: Any) -> set[str]:
    """Return those of a `time_object` that Springtide reads. A malformed list may name any."""
    known = {kind.name for kind in API_KINDS}
    try:
        return known & msgspec.convert(marker.get("forbiddenKinds") or (), set[str])
    except msgspec.ValidationError:
        return known


def read_time(value: Any) -> float:
    """Return the time of a `time_object`, or 0 if it has none."""
    try:
        return max(0.0, parse_timestamp(value["metadata"]["creationTimestamp"]))
    except KeyError, TypeError:
        return 0.0


def read_losses(status: object) -> Losses:
    """Return the content of a marker. One that is not understood may affect any result."""
    try:
        return msgspec.convert(status, Losses)
    except msgspec.ValidationError:
        return EVERYTHING
