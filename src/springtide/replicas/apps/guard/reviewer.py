"""Admission decisions for replica changes.

Increases are allowed without any lookup, so a guard without data never blocks a scale-up.
"""

import asyncio
from enum import StrEnum
from typing import Final
from urllib.parse import quote

import msgspec

from springtide.edge.cluster.errors import ClusterError, MalformedApiResponseError
from springtide.edge.json_log import Log
from springtide.edge.kube.status_errors import object_error
from springtide.edge.kube.transport import ApiRequest, ApiTransport
from springtide.replicas.apps.adapter.provider import MetricProvider
from springtide.replicas.apps.guard.settings import GuardSettings
from springtide.replicas.engine.guard import (
    GuardReason,
    ReplicaChange,
    ScaleDownRejection,
    UnknownFloor,
    check_scale_down,
)
from springtide.replicas.engine.metrics import MetricRejection, parse_metric_request
from springtide.replicas.wire.scale_review import ScaledWorkloadRef, ScaleReview

TRUE: Final = "true"
_OK: Final = 200
_NOT_FOUND: Final = 404


class _Metadata(msgspec.Struct, frozen=True):
    labels: dict[str, str] | None = None
    annotations: dict[str, str] | None = None


class _Spec(msgspec.Struct, frozen=True):
    replicas: int = 1


class GuardedWorkload(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _Spec = _Spec()

    def has_mark(self, mark: str) -> bool:
        """Return whether the label or annotation `mark` is "true"."""
        metadata = self.metadata
        values = ((metadata.labels or {}).get(mark), (metadata.annotations or {}).get(mark))
        return bool(mark) and TRUE in values


_DECODER: Final = msgspec.json.Decoder(GuardedWorkload)


async def read_workload(api: ApiTransport, workload: ScaledWorkloadRef) -> GuardedWorkload | None:
    """Return the workload, or None if it does not exist; raises `ClusterError`.

    There is no cache: a new mark must apply immediately, and scale-downs are rare.
    """
    namespace, name = quote(workload.namespace, safe=""), quote(workload.name, safe="")
    path = f"/apis/apps/v1/namespaces/{namespace}/{workload.resource}/{name}"
    response = await api.send(ApiRequest(method="GET", path=path))
    if response.status == _NOT_FOUND:
        return None
    if response.status != _OK:
        raise object_error(response, f"{workload.resource} {workload.name}")
    try:
        return _DECODER.decode(response.body)
    except msgspec.DecodeError as error:
        raise MalformedApiResponseError(f"{workload.name} cannot be read: {error}.") from error


class FloorReader:
    def __init__(self, provider: MetricProvider, settings: GuardSettings) -> None:
        self._provider = provider
        self._settings = settings

    async def read(self, workload: ScaledWorkloadRef) -> int | UnknownFloor:
        """Return the highest index that holds state, or the reason why it is unknown."""
        index = self._settings.of_kind(workload.kind)
        request = parse_metric_request(
            index.metric, workload.namespace, f"{index.name_label}={workload.name}"
        )
        result = (
            request
            if isinstance(request, MetricRejection)
            else await self._provider.get_metric(index, request)
        )
        if isinstance(result, MetricRejection):
            return UnknownFloor(reason=GuardReason.FLOOR_UNKNOWN, why=result.message)
        return int(result.value)


class AllowReason(StrEnum):
    ELSEWHERE = "elsewhere"
    RAISED = "raised"
    UNGUARDED = "unguarded"
    EXEMPT = "exempt"
    DRAINED = "drained"


class ScaleReviewResult(msgspec.Struct, frozen=True, kw_only=True):
    """`message` is the rejection reason; it is empty if the change is allowed."""

    outcome: str
    message: str = ""


class ScaleReviewer:
    def __init__(
        self, api: ApiTransport, floors: FloorReader, settings: GuardSettings, *, log: Log
    ) -> None:
        self._api = api
        self._floors = floors
        self._settings = settings
        self._log = log

    async def review(self, request: ScaleReview) -> ScaleReviewResult:
        workload = request.workload
        if workload is None:
            return ScaleReviewResult(outcome=AllowReason.ELSEWHERE)
        if request.before is not None and request.after >= request.before:
            return ScaleReviewResult(outcome=AllowReason.RAISED)
        current = await self._read_workload(workload)
        change = _change(request, workload, current)
        if not change.is_scale_down:
            return ScaleReviewResult(outcome=AllowReason.RAISED)
        if not self._is_guarded(workload, current):
            return ScaleReviewResult(outcome=AllowReason.UNGUARDED)
        rejection = await self._rejection(change, workload, current)
        if rejection is None:
            return ScaleReviewResult(outcome=AllowReason.DRAINED)
        return self._reject_unless_exempt(request, change, rejection)

    def _reject_unless_exempt(
        self, request: ScaleReview, change: ReplicaChange, rejection: ScaleDownRejection
    ) -> ScaleReviewResult:
        """Reject the change unless the user is exempt."""
        is_exempt = self._settings.is_exempt(request.user, request.groups)
        self._log(
            "lowering_let_pass" if is_exempt else "lowering_refused",
            user=request.user,
            workload=change.workload,
            replicas=change.after,
            reason=rejection.reason,
        )
        if is_exempt:
            return ScaleReviewResult(outcome=AllowReason.EXEMPT)
        return ScaleReviewResult(
            outcome=rejection.reason, message=f"{rejection.reason}: {rejection.message}"
        )

    def _is_guarded(
        self, workload: ScaledWorkloadRef, current: GuardedWorkload | UnknownFloor
    ) -> bool:
        """An unreadable workload is treated as guarded."""
        if workload in self._settings.listed or isinstance(current, UnknownFloor):
            return True
        return current.has_mark(self._settings.mark)

    async def _rejection(
        self,
        change: ReplicaChange,
        workload: ScaledWorkloadRef,
        current: GuardedWorkload | UnknownFloor,
    ) -> ScaleDownRejection | None:
        is_listed = workload in self._settings.listed
        if isinstance(current, UnknownFloor) and not is_listed:
            return check_scale_down(change, current)
        return check_scale_down(change, await self._floor(workload))

    async def _read_workload(self, workload: ScaledWorkloadRef) -> GuardedWorkload | UnknownFloor:
        """Read the workload; a missing one is returned with default values."""
        try:
            async with asyncio.timeout(self._settings.deadlines.request_s):
                return await read_workload(self._api, workload) or GuardedWorkload()
        except (ClusterError, TimeoutError) as error:
            self._log("workload_unread", is_fault=True, workload=workload.name, message=str(error))
            reason = "The guard cannot read the workload; check the guard's log."
            return UnknownFloor(reason=GuardReason.WORKLOAD_UNREAD, why=reason)

    async def _floor(self, workload: ScaledWorkloadRef) -> int | UnknownFloor:
        try:
            async with asyncio.timeout(self._settings.deadlines.request_s):
                return await self._floors.read(workload)
        except TimeoutError:
            reason = "Prometheus or the API server timed out; check the guard's log."
            return UnknownFloor(reason=GuardReason.FLOOR_UNKNOWN, why=reason)


def _change(
    request: ScaleReview,
    workload: ScaledWorkloadRef,
    current: GuardedWorkload | UnknownFloor,
) -> ReplicaChange:
    """Build the change. A new HPA is compared with the workload's current replicas."""
    before = request.before
    if before is None:
        # If the workload is unreadable, assume a scale-down.
        before = request.after + 1 if isinstance(current, UnknownFloor) else current.spec.replicas
    return ReplicaChange(
        kind=workload.kind,
        namespace=workload.namespace,
        name=workload.name,
        before=before,
        after=request.after,
        autoscaler=request.autoscaler,
    )
