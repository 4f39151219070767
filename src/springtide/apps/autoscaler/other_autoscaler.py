"""Detects another autoscaler that is at work on the same groups.

As in leader election, a Lease is held until it has been seen unchanged for its duration, so the
other machine's clock does not matter. Without a Lease, its status ConfigMap is watched that way.
"""

from collections.abc import Collection
from datetime import datetime
from functools import lru_cache
from math import inf
from typing import Final, NamedTuple

from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents
from springtide.base.timestamps import parse_timestamp
from springtide.edge.cluster import CONFIG_MAP, ForbiddenError, NotFoundError, UnauthorizedError
from springtide.model.lease import Lease
from springtide.wire.autoscaler_status import (
    KEY,
    STALE_S,
    WRITER,
    AutoscalerStatus,
    decode_status,
    written_s,
)
from springtide.wire.errors import DocumentError
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAP

LEASE_S_DEFAULT: Final = 15
STATUS_S: Final = 60
"""How long a status stands in for a Lease. Cluster Autoscaler writes one per loop."""
STATUS_LAG_S_MAX: Final = 300.0
"""A status that is this much older than the Lease's renewal was written by an earlier holder."""


class _OtherAutoscaler(NamedTuple):
    """`groups` is empty if they are unknown."""

    namespace: str
    evidence: str
    groups: Collection[str]


class OtherAutoscalerGuard:
    """Watches the Leases in the settings by polling, which needs only permission to get them."""

    def __init__(
        self,
        context: AutoscalerContext,
        events: AutoscalerEvents,
        status_name: str,
        *,
        is_companion: bool,
    ) -> None:
        self._context = context
        self._events = events
        # A companion and a dry run are meant to run beside another autoscaler.
        is_exempt = is_companion or context.settings.is_dry_run
        self._leases = () if is_exempt else context.settings.other_leases
        self._status = context.settings.namespace, status_name
        self._seen: dict[tuple[str, str], tuple[object, float]] = {}
        self._statuses: dict[str, tuple[AutoscalerStatus | None, float]] = {}
        self._forbidden: set[tuple[str, str]] = set()
        self._running: list[_OtherAutoscaler] = []
        self._reported = ""

    async def poll(self) -> None:
        """Find the other autoscalers that are running. Raises `ClusterError`."""
        running = []
        for namespace, name in self._leases:
            if other := await self._find(namespace, name):
                running.append(other)
        self._running = running

    @property
    def is_alone(self) -> bool:
        return not self._running

    @property
    def shares_status(self) -> bool:
        """Return whether another autoscaler may write our status ConfigMap."""
        return any((other.namespace, STATUS_CONFIG_MAP) == self._status for other in self._running)

    def conflict(self, groups: Collection[str]) -> str:
        """Return why these groups must be left alone, or an empty string. Records each change."""
        reasons = (
            f"Paused: {other.evidence}, and {overlap}."
            for other in self._running
            if (overlap := self._overlap(other, groups))
        )
        message = next(reasons, "")
        if message and message != self._reported:
            self._events.record("OtherAutoscalerActive", message, is_warning=True)
        elif self._reported and not message:
            self._events.record("OtherAutoscalerGone", "No other autoscaler manages the groups.")
        self._reported = message
        return message

    async def _find(self, namespace: str, name: str) -> _OtherAutoscaler | None:
        try:
            lease = await self._context.cluster.read_lease(namespace, name)
        except NotFoundError:
            return await self._find_by_status(namespace, self._recent_s())
        except UnauthorizedError:
            raise
        except ForbiddenError:
            # Pausing would stop every installation whose Role predates this check.
            self._report_forbidden(namespace, name)
            return await self._find_by_status(namespace, -inf)
        record, duration_s = (lease.holder, lease.renewed), lease.duration_s or LEASE_S_DEFAULT
        if not lease.holder or self._is_expired((namespace, name), record, duration_s):
            # A Lease may be left over from before `--leader-elect=false`.
            after_s = max(self._recent_s(), parse_timestamp(lease.renewed) + duration_s)
            return await self._find_by_status(namespace, after_s)
        self._statuses.pop(namespace, None)
        status = await self._read_status(namespace)
        is_ours = (namespace, STATUS_CONFIG_MAP) == self._status and status and status.writer
        groups = () if not status or is_ours or _predates(status, lease) else _group_names(status)
        evidence = f"another autoscaler ({lease.holder}) holds Lease {namespace}/{name}"
        return _OtherAutoscaler(namespace, evidence, groups)

    async def _find_by_status(self, namespace: str, after_s: float) -> _OtherAutoscaler | None:
        """Find an autoscaler without a Lease, by the changes of its status.

        The first status that is seen counts as a change unless it was written before `after_s`.
        """
        status, now_s = await self._read_status(namespace), self._context.clock.monotonic_s()
        if status is None or status.writer == WRITER:
            self._statuses[namespace] = None, -inf
            return None
        if namespace not in self._statuses:
            self._statuses[namespace] = status, now_s if written_s(status) >= after_s else -inf
        elif status != self._statuses[namespace][0]:
            self._statuses[namespace] = status, now_s
        if now_s >= self._statuses[namespace][1] + STATUS_S:
            return None
        evidence = f"another autoscaler writes ConfigMap {namespace}/{STATUS_CONFIG_MAP}"
        return _OtherAutoscaler(namespace, evidence, _group_names(status))

    def _recent_s(self) -> float:
        return self._context.wall_clock.unix_s() - STALE_S

    def _is_expired(self, key: tuple[str, str], record: object, duration_s: float) -> bool:
        now_s = self._context.clock.monotonic_s()
        if key not in self._seen or self._seen[key][0] != record:
            self._seen[key] = record, now_s
        return now_s >= self._seen[key][1] + duration_s

    def _overlap(self, other: _OtherAutoscaler, groups: Collection[str]) -> str:
        """Return what the two autoscalers may have in common, with the remedy."""
        if common := sorted(name for name in groups if _short_name(name) in other.groups):
            return f"it manages group {common[0]} too. Stop one of them"
        if (other.namespace, STATUS_CONFIG_MAP) == self._status:
            return (
                "both use the same status ConfigMap. Stop it or, if it manages other groups, "
                "pass --status-config-map-name=springtide-autoscaler-status"
            )
        if not other.groups:
            return (
                f"ConfigMap {other.namespace}/{STATUS_CONFIG_MAP} does not show its groups. "
                "Stop it or, if it manages other groups, pass --other-autoscaler-lease=none"
            )
        return ""

    async def _read_status(self, namespace: str) -> AutoscalerStatus | None:
        try:
            stored = await self._context.cluster.read(
                CONFIG_MAP, STATUS_CONFIG_MAP, namespace=namespace
            )
        except NotFoundError, ForbiddenError:
            return None
        text = stored.data.get(KEY, "")
        return _decode(text) if text else None

    def _report_forbidden(self, namespace: str, name: str) -> None:
        if (namespace, name) not in self._forbidden:
            self._forbidden.add((namespace, name))
            message = (
                f"Lease {namespace}/{name} cannot be read, so another autoscaler is noticed only "
                "by its status ConfigMap, if that is readable. Grant get on the Lease."
            )
            self._events.record("OtherAutoscalerUnknown", message, is_warning=True)


@lru_cache(maxsize=4)
def _decode(text: str) -> AutoscalerStatus:
    try:
        return decode_status(text, STATUS_CONFIG_MAP)
    except DocumentError:
        # Cluster Autoscaler before 1.30 writes free text, which changes with each loop too.
        return AutoscalerStatus(message=text)


def _predates(status: AutoscalerStatus, lease: Lease) -> bool:
    """Return whether the status may not be the holder's. Both times are from the holder's clock."""
    try:
        written = datetime.fromisoformat(status.cluster_wide.health.last_probe_time or "")
        return (datetime.fromisoformat(lease.renewed) - written).total_seconds() > STATUS_LAG_S_MAX
    except ValueError, TypeError:
        return True


def _group_names(status: AutoscalerStatus) -> set[str]:
    return {_short_name(group.name) for group in status.node_groups}


def _short_name(group: str) -> str:
    """Drop the kind, namespace or URL with which some providers qualify a name."""
    return group.rpartition("/")[2]
