"""Request and response bodies of the sidecar API.

Times are RFC 3339 in UTC. Fields may be added but never change meaning. Class names are published
in the OpenAPI document.
"""

from datetime import UTC, datetime, timedelta
from typing import Annotated, Final

import msgspec

LOAD_PATH: Final = "/v1/load"
ADMIN_FOLDER: Final = "/run/springtide-admin"
"""A volume that only the sidecar mounts. If the folder exists, the admin API has a socket in it."""
ADMIN_SOCKET: Final = f"{ADMIN_FOLDER}/admin.sock"
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


class _Page(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base class with camelCase field names."""


class LoadPage(_Page, frozen=True, kw_only=True):
    """One process's load, or null if that is unknown. An empty member has no label and no state."""

    boot: str
    load: Annotated[float, msgspec.Meta(ge=0)] | None
    is_empty: bool


class RoundPage(_Page, frozen=True, kw_only=True):
    """The current scaling round."""

    generation: int
    phase: str
    current: int
    expect: int
    start: str
    end: str
    scaling: str
    reason: str
    controller: str
    written: str
    victims: tuple[str, ...] = ()


class InputPage(_Page, frozen=True, kw_only=True):
    """A policy's last result and its validity."""

    policy: str
    value: float | None = None
    at: str = ""
    up_per_replica: int | float = 0
    down_per_replica: int | float = 0
    up_unknown: str = ""
    down_unknown: str = ""
    why: str = ""
    is_checked: bool = True
    never_scales_down: bool = False


class MemberPage(_Page, frozen=True, kw_only=True):
    """A member as its peers see it."""

    name: str
    index: int | None = None
    is_target: bool = False
    is_ready: bool = False
    is_stopping: bool = False
    is_alive: bool = True
    address: str = ""
    service: str = ""


class ComplaintPage(_Page, frozen=True, kw_only=True):
    """A problem that needs an operator's attention."""

    at: str
    message: str


class StatusPage(_Page, frozen=True, kw_only=True):
    """The current state of a member."""

    name: str
    at: str
    mode: str
    is_enabled: bool
    index: int | None = None
    is_target: bool
    is_ready: bool
    is_leader: bool
    is_stopping: bool
    leader: str = ""
    expected: int | None = None
    stateful_index: int | None = None
    floor: int = 0
    status_age_seconds: float | None = None
    store_fault: str = ""
    drain_overdue_seconds: float = 0.0
    clock_offset_seconds: float | None = None
    has_ready_check: bool = False
    has_stateful_check: bool = False
    ordered: int | None = None
    suggested_up: int | None = None
    suggested_down: int | None = None
    why: str = ""
    next_evaluation: str = ""
    round: RoundPage | None = None
    inputs: tuple[InputPage, ...] = ()
    members: tuple[MemberPage, ...] = ()
    complaints: tuple[ComplaintPage, ...] = ()


class OrderAsked(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True
):
    """A replica override; null clears it."""

    replicas: int | None
    force: bool = False


class ScheduleAsked(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True
):
    """Minimum delays from now to start, from start to end, and from end to scaling."""

    start_seconds: float = 0.0
    end_seconds: float = 0.0
    scaling_seconds: float = 0.0


class ShutdownAsked(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True
):
    """A request to drain this member after a delay."""

    in_seconds: float = 0.0


class ReleaseAsked(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True
):
    """A request to remove an index's protection; `operator` is logged."""

    index: int
    operator: str


class ThawAsked(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True
):
    """A request to resume scale-down; `operator` is logged."""

    operator: str


class RecoveredAsked(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True
):
    """Whether the application recovered the state of its previous run."""

    holds_state: bool


class Said(_Page, frozen=True, kw_only=True):
    """The result of an operation."""

    message: str


def format_timestamp(at_ms: int | None) -> str:
    """Format Unix milliseconds as RFC 3339; None gives an empty string."""
    if at_ms is None:
        return ""
    at = _EPOCH + timedelta(milliseconds=at_ms)
    return at.isoformat(timespec="milliseconds").replace("+00:00", "Z")
