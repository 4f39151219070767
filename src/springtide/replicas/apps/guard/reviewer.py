"""Admission decisions for replica changes.

Increases are allowed without any lookup, so a guard without data never blocks a scale-up.
"""

import asyncio
from enum import StrEnum

import msgspec

from springtide.edge.cluster.errors import ClusterError
from springtide.edge.json_log import Log
from springtide.edge.kube.transport import ApiTransport
from springtide.replicas.apps.adapter.provider import MetricProvider
from springtide.replicas.apps.guard import workloads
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


class FloorReader:
    def __init__(self, values: MetricProvider, settings: GuardSettings) -> None:
        self._values = values
        self._settings = settings

    async def of(self, workload: ScaledWorkloadRef) -> int | UnknownFloor:
        """Return the highest index that holds state, or the reason why it is unknown."""
        index = self._settings.of_kind(workload.kind)
        request = parse_metric_request(
            index.metric, workload.namespace, f"{index.name_label}={workload.name}"
        )
        found = (
            request
            if isinstance(request, MetricRejection)
            else await self._values.of(index, request)
        )
        if isinstance(found, MetricRejection):
            return UnknownFloor(reason=GuardReason.FLOOR_UNKNOWN, why=found.message)
        return int(found.value)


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

    async def review(self, asked: ScaleReview) -> ScaleReviewResult:
        workload = asked.workload
        if workload is None:
            return ScaleReviewResult(outcome=AllowReason.ELSEWHERE)
        if asked.before is not None and asked.after >= asked.before:
            return ScaleReviewResult(outcome=AllowReason.RAISED)
        found = await self._seen(workload)
        change = _change(asked, workload, found)
        if not change.is_lowering:
            return ScaleReviewResult(outcome=AllowReason.RAISED)
        if not self._is_guarded(workload, found):
            return ScaleReviewResult(outcome=AllowReason.UNGUARDED)
        rejection = await self._rejection(change, workload, found)
        if rejection is None:
            return ScaleReviewResult(outcome=AllowReason.DRAINED)
        return self._answered(asked, change, rejection)

    def _answered(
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
        self, workload: ScaledWorkloadRef, found: workloads.GuardedWorkload | UnknownFloor
    ) -> bool:
        """An unreadable workload is treated as guarded."""
        if workload in self._settings.listed or isinstance(found, UnknownFloor):
            return True
        return found.has(self._settings.mark)

    async def _rejection(
        self,
        change: ReplicaChange,
        workload: ScaledWorkloadRef,
        found: workloads.GuardedWorkload | UnknownFloor,
    ) -> ScaleDownRejection | None:
        is_listed = workload in self._settings.listed
        if isinstance(found, UnknownFloor) and not is_listed:
            return check_scale_down(change, found)
        return check_scale_down(change, await self._floor(workload))

    async def _seen(self, workload: ScaledWorkloadRef) -> workloads.GuardedWorkload | UnknownFloor:
        """Read the workload; a missing one is returned with default values."""
        try:
            async with asyncio.timeout(self._settings.deadlines.request_s):
                return await workloads.read(self._api, workload) or workloads.GuardedWorkload()
        except (ClusterError, TimeoutError) as error:
            self._log("workload_unread", is_fault=True, workload=workload.name, message=str(error))
            why = "The guard cannot read the workload; check the guard's log."
            return UnknownFloor(reason=GuardReason.WORKLOAD_UNREAD, why=why)

    async def _floor(self, workload: ScaledWorkloadRef) -> int | UnknownFloor:
        try:
            async with asyncio.timeout(self._settings.deadlines.request_s):
                return await self._floors.of(workload)
        except TimeoutError:
            why = "Prometheus or the API server timed out; check the guard's log."
            return UnknownFloor(reason=GuardReason.FLOOR_UNKNOWN, why=why)


def _change(
    request: ScaleReview,
    workload: ScaledWorkloadRef,
    found: workloads.GuardedWorkload | UnknownFloor,
) -> ReplicaChange:
    """Build the change. A new HPA is compared with the workload's current replicas."""
    before = request.before
    if before is None:
        # If the workload is unreadable, assume a scale-down.
        before = request.after + 1 if isinstance(found, UnknownFloor) else found.spec.replicas
    return ReplicaChange(
        kind=workload.kind,
        namespace=workload.namespace,
        name=workload.name,
        before=before,
        after=request.after,
        autoscaler=request.autoscaler,
    )
