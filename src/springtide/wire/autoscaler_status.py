"""The autoscaler's status document, stored under the key `status` of a ConfigMap.

It has Cluster Autoscaler's layout. The fields `backoffs`, `pendingPods`, `scaleUpChecks`, `upcoming`,
`waitingFor`, `warnings`, `writer`, `problems`, `poolFailures`, `unremovable` and those of requests,
buffers, idle nodes and drifted nodes are additions.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from enum import StrEnum
from math import inf
from typing import Any, Final, Literal

import msgspec
import yaml as pyyaml

from springtide.base.formatting import join_truncated
from springtide.model.gang_scale_up import GangScaleUp
from springtide.model.own_instances import OwnInstances
from springtide.model.pool_failure import PoolFailure
from springtide.model.template_mismatch import ScaleUpChecks, Seconds
from springtide.wire import yaml
from springtide.wire.errors import DocumentError, InvalidDocumentError

KEY: Final = "status"
CHECKS_VERSION: Final = 1
PAUSED_KEY: Final = "pausedStatus"
"""Holds the document while another autoscaler writes `KEY` of the same ConfigMap."""
GANGS_KEY: Final = "gangScaleUps"
"""A document of its own, because it is written before a scale-up and the status after it."""
DRIFTS_KEY: Final = "driftTimers"
OWN_KEY: Final = "ownInstances"
"""Also written before a scale-up."""
PROVIDER_KEY: Final = "provider"
GANGS_VERSION: Final = 1
POOLS_VERSION: Final = 1
WRITER: Final = "springtide"
STALE_S: Final = 300.0


class _Section(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    pass


class StatusCondition(_Section, frozen=True, kw_only=True):
    """The health, scale-up or scale-down condition of the cluster or a group."""

    status: str = ""
    node_counts: dict[str, object] = {}
    cloud_provider_target: int | None = None
    min_size: int | None = None
    max_size: int | None = None
    size_limit: str = ""
    """`None` or `Unknown` if `max_size` is only a bound for planning."""
    backoff_info: dict[str, str] = {}
    upcoming: int = 0
    waiting_for: str = ""
    warnings: tuple[str, ...] = ()
    candidates: int = 0
    unremovable: dict[str, int] = {}
    last_probe_time: str | None = None
    last_transition_time: str | None = None


class ScopeStatus(_Section, frozen=True, kw_only=True):
    """The conditions of a node group or, without a name, of the cluster."""

    name: str = ""
    health: StatusCondition = StatusCondition()
    scale_up: StatusCondition = StatusCondition()
    scale_down: StatusCondition = StatusCondition()


class StoredBackoff(_Section, frozen=True, kw_only=True):
    """A backoff that the next leader resumes. `until` is in Unix seconds."""

    until: Seconds
    seconds: Seconds
    error_code: str
    error_message: str = ""


class PendingPods(_Section, frozen=True, kw_only=True):
    """Pods that no scale-up helps, with one of them as an example."""

    count: int
    example: str
    message: str


class KeptNode(_Section, frozen=True, kw_only=True):
    """A device node that stays although it is underutilized or drifted, and the `pod` responsible, if any."""

    name: str
    reason: str
    pod: str = ""
    message: str = ""


class DriftTimers(_Section, frozen=True, kw_only=True):
    """How far the replacement of a drifted node has got. Times are Unix seconds.

    No drifted node of its pool has been drained `since`. While the node is being replaced, `attempt`
    is the time of the last progress. After a failure for this `cause`, the next attempt waits until
    `retry`, and `seconds` is the longest such wait so far.
    """

    since: Seconds
    attempt: Seconds | None = None
    retry: Seconds = 0.0
    seconds: Seconds = 0.0
    cause: KeptNode | None = None


class RequestStatus(_Section, frozen=True, kw_only=True):
    """A request or buffer, by `namespace/name`. This is for display: its conditions are the state."""

    name: str
    state: str
    pods: int = 0
    message: str = ""


class Scope(StrEnum):
    """What an error affects: all scaling, the removal of nodes, or one object."""

    CLUSTER = "Cluster"
    SCALE_DOWN = "ScaleDown"
    NODE_GROUP = "NodeGroup"
    NODE_POOL = "NodePool"
    BUFFER = "CapacityBuffer"


class Problem(_Section, frozen=True, kw_only=True):
    """An error that lasts, with its `Scope` and `ErrorClass`. A later release may add to both."""

    scope: str
    name: str = ""
    error_class: str
    message: str


class AutoscalerStatus(_Section, frozen=True, kw_only=True):
    """The whole document. `message` explains why the autoscaler is paused.

    `scale_up_checks` and `pool_failures` have their own versions, so that the rest stays readable
    when their layouts change.
    """

    time: str = ""
    autoscaler_status: str = ""
    message: str = ""
    writer: str = ""
    cluster_wide: ScopeStatus = ScopeStatus()
    node_groups: tuple[ScopeStatus, ...] = ()
    backoffs: dict[str, StoredBackoff] = {}
    pending_pods: tuple[PendingPods, ...] = ()
    scale_up_checks: dict[str, Any] = {}
    provisioning_requests: tuple[RequestStatus, ...] = ()
    omitted_requests: int = 0
    capacity_buffers: tuple[RequestStatus, ...] = ()
    omitted_buffers: int = 0
    idle_nodes: tuple[KeptNode, ...] = ()
    omitted_idle_nodes: int = 0
    problems: tuple[Problem, ...] = ()
    pool_failures: dict[str, Any] = {}
    drifted_nodes: tuple[KeptNode, ...] = ()
    omitted_drifted_nodes: int = 0


class _GangScaleUps(_Section, frozen=True):
    version: int
    scale_ups: msgspec.Raw


def encode_gang_scale_ups(entries: Sequence[GangScaleUp]) -> str:
    """Return the value of `GANGS_KEY`, which is empty without entries."""
    document = {"version": GANGS_VERSION, "scaleUps": entries}
    return msgspec.json.encode(document).decode() if entries else ""


def decode_gang_scale_ups(text: str, source: str) -> list[GangScaleUp]:
    """Read the value of `GANGS_KEY`. Raises `DocumentError`."""
    if not text:
        return []
    try:
        stored = msgspec.json.decode(text, type=_GangScaleUps)
        if stored.version == GANGS_VERSION:
            return msgspec.json.decode(stored.scale_ups, type=list[GangScaleUp])
        problem = f"has the unknown version {stored.version}"
    except msgspec.DecodeError as error:
        problem = f"is invalid ({error})"
    reason = f"it {problem}, so the nodes of a failed gang wait for the usual scale-down."
    raise InvalidDocumentError(source, line=0, field=f"data.{GANGS_KEY}", reason=reason)


class StoredOwnInstances(_Section, frozen=True, kw_only=True):
    """The value of `OWN_KEY`. `time` is when `groups` last changed, in Unix seconds."""

    version: Literal[1]
    time: Seconds
    groups: dict[str, OwnInstances]


def encode_own_instances(groups: Mapping[str, OwnInstances], now_s: float) -> str:
    """Return the value of `OWN_KEY`, which is empty without groups."""
    stored = StoredOwnInstances(version=1, time=now_s, groups=dict(groups))
    return msgspec.json.encode(stored, order="deterministic").decode() if groups else ""


def decode_own_instances(text: str, source: str) -> StoredOwnInstances:
    """Read the value of `OWN_KEY`. Raises `DocumentError`."""
    try:
        return msgspec.json.decode(text, type=StoredOwnInstances)
    except msgspec.DecodeError as error:
        reason = (
            f"it is invalid ({error}), so the instances of groups without a node are left alone."
        )
        raise InvalidDocumentError(
            source, line=0, field=f"data.{OWN_KEY}", reason=reason
        ) from error


class _StoredDrifts(_Section, frozen=True):
    version: Literal[1]
    nodes: dict[str, DriftTimers]


def encode_drift_timers(nodes: Mapping[str, DriftTimers]) -> str:
    """Return the value of `DRIFTS_KEY`, which is empty without nodes."""
    return msgspec.json.encode(_StoredDrifts(1, dict(nodes))).decode() if nodes else ""


def decode_drift_timers(text: str, source: str) -> dict[str, DriftTimers]:
    """Read the value of `DRIFTS_KEY`. Raises `DocumentError`."""
    try:
        return msgspec.json.decode(text, type=_StoredDrifts).nodes
    except msgspec.DecodeError as error:
        reason = f"it is invalid ({error}), so the replacements of drifted nodes start afresh."
        field = f"data.{DRIFTS_KEY}"
        raise InvalidDocumentError(source, line=0, field=field, reason=reason) from error


def encode_checks(checks: ScaleUpChecks) -> dict[str, Any]:
    """Return the value of `scaleUpChecks`."""
    return (
        {}
        if checks == ScaleUpChecks()
        else {"version": CHECKS_VERSION, **msgspec.to_builtins(checks)}
    )


def decode_checks(status: AutoscalerStatus, source: str) -> ScaleUpChecks:
    """Read `scaleUpChecks`, which may be absent. Raises `DocumentError`."""
    stored = status.scale_up_checks
    try:
        if not stored or stored.get("version") == CHECKS_VERSION:
            return msgspec.convert(stored, ScaleUpChecks)
        problem = f"has the unknown version {stored.get('version')}"
    except msgspec.ValidationError as error:
        problem = f"is invalid ({error})"
    reason = f"scaleUpChecks {problem}, so new nodes are checked afresh."
    raise InvalidDocumentError(source, line=0, field=f"data.{KEY}", reason=reason)


def encode_pool_failures(failures: Mapping[str, PoolFailure]) -> dict[str, Any]:
    """Return the value of `poolFailures`."""
    return {"version": POOLS_VERSION, "pools": msgspec.to_builtins(failures)} if failures else {}


def decode_pool_failures(status: AutoscalerStatus, source: str) -> dict[str, PoolFailure]:
    """Read `poolFailures`, which may be absent. Raises `DocumentError`."""
    stored = status.pool_failures
    try:
        if not stored or stored.get("version") == POOLS_VERSION:
            return msgspec.convert(stored.get("pools", {}), dict[str, PoolFailure])
        problem = f"has the unknown version {stored.get('version')}"
    except msgspec.ValidationError as error:
        problem = f"is invalid ({error})"
    reason = f"poolFailures {problem}, so the node pools are judged afresh."
    raise InvalidDocumentError(source, line=0, field=f"data.{KEY}", reason=reason)


def encode_status(status: AutoscalerStatus) -> str:
    """Return the document as YAML."""
    dumper = getattr(pyyaml, "CSafeDumper", pyyaml.SafeDumper)
    return pyyaml.dump(msgspec.to_builtins(status), Dumper=dumper, sort_keys=False)


def decode_status(text: str, source: str) -> AutoscalerStatus:
    """Read our document or that of Cluster Autoscaler 1.30 or later. Raises `DocumentError`."""
    documents = yaml.load_documents(text.encode(), source)
    try:
        return msgspec.convert(documents[0].value if documents else None, AutoscalerStatus)
    except msgspec.ValidationError as error:
        reason = f"this is not an autoscaler status ({error}); check the name of the ConfigMap."
        raise InvalidDocumentError(source, line=0, field=f"data.{KEY}", reason=reason) from error


def current_status(data: Mapping[str, str], source: str, now_s: float) -> AutoscalerStatus:
    """Read the status from the data of its ConfigMap. Raises `DocumentError`."""
    # While we wait for another autoscaler, the usual key is that one's.
    status = decode_status(data.get(PAUSED_KEY, "{}"), source)
    if is_stale(status, now_s) and (KEY in data or not status.time):
        return decode_status(data.get(KEY, ""), source)
    return status


def own_status(data: Mapping[str, str], key: str) -> AutoscalerStatus | None:
    """Return the status under a key of its ConfigMap, if Springtide has written it."""
    with suppress(DocumentError):
        if WRITER in (text := str(data.get(key, ""))):
            status = decode_status(text, "")
            return status if status.writer == WRITER else None
    return None


def is_stale(status: AutoscalerStatus, now_s: float) -> bool:
    """Return whether the status has no valid time, or is older than `STALE_S`."""
    return now_s - written_s(status) > STALE_S


def written_s(status: AutoscalerStatus) -> float:
    """Return when the status was written, or minus infinity."""
    with suppress(ValueError):
        return datetime.fromisoformat(status.cluster_wide.health.last_probe_time or "").timestamp()
    return -inf


def describe_drift(names: list[str], cause: str) -> str:
    subject = "Each of the drifted nodes" if names[1:] else "Drifted node"
    return f"{subject} {join_truncated(names)} stays: {cause}."


def describe_activity(status: AutoscalerStatus) -> Iterator[str]:
    """Yield a sentence for each thing that delays or blocks a scale-up."""
    if status.message:
        yield status.message
    groups = defaultdict(list)
    for problem in status.problems:
        if problem.scope in {Scope.NODE_GROUP, Scope.NODE_POOL}:
            groups[problem.error_class, problem.message].append(problem.name)
    for (error_class, message), names in groups.items():
        yield f"{join_truncated(names)} ({error_class}): {message}"
    for group in status.node_groups:
        activity = group.scale_up
        if group.scale_down.waiting_for:
            yield f"{group.name}: {group.scale_down.waiting_for}"
        if info := activity.backoff_info:
            stored = status.backoffs.get(group.name)
            until = (
                f" until {datetime.fromtimestamp(stored.until, UTC):%H:%M} UTC" if stored else ""
            )
            reason = info.get("errorMessage") or info.get("errorCode", "")
            yield f"{group.name} is in backoff{until}: {reason.removesuffix('.')}."
        yield from activity.warnings
        if activity.status == "InProgress":
            detail = f" ({activity.waiting_for})" if activity.waiting_for else ""
            yield f"{group.name} is scaling up to size {group.health.cloud_provider_target}{detail}."
        elif activity.status == "Unhealthy":
            yield f"{group.name} is not scaled up, because too many of its nodes are unready."
