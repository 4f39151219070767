"""What a review comes to: whom and what it is about, and whether that may be.

What takes nothing away is not looked at any further, so a guard that knows nothing keeps nobody from having
more replicas.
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
    """Tells of floors."""

    def __init__(self, values: MetricProvider, settings: GuardSettings) -> None:
        self._values = values
        self._settings = settings

    async def of(self, workload: ScaledWorkloadRef) -> int | UnknownFloor:
        """Return the floor of a workload, or why it is not known."""
        index = self._settings.of_kind(workload.kind)
        asked = parse_metric_request(
            index.metric, workload.namespace, f"{index.name_label}={workload.name}"
        )
        found = asked if isinstance(asked, MetricRejection) else await self._values.of(index, asked)
        if isinstance(found, MetricRejection):
            return UnknownFloor(reason=GuardReason.FLOOR_UNKNOWN, why=found.message)
        return int(found.value)


class AllowReason(StrEnum):
    """Why a change may be; that it may not be has reasons of its own."""

    ELSEWHERE = "elsewhere"
    RAISED = "raised"
    UNGUARDED = "unguarded"
    EXEMPT = "exempt"
    DRAINED = "drained"


class ScaleReviewResult(msgspec.Struct, frozen=True, kw_only=True):
    """The answer: `message` says why not, empty if it may be."""

    outcome: str
    message: str = ""


class ScaleReviewer:
    """Reviews changes of replicas."""

    def __init__(
        self, api: ApiTransport, floors: FloorReader, settings: GuardSettings, *, log: Log
    ) -> None:
        self._api = api
        self._floors = floors
        self._settings = settings
        self._log = log

    async def review(self, asked: ScaleReview) -> ScaleReviewResult:
        """Return whether a change may be."""
        workload = asked.workload
        if workload is None:
            return ScaleReviewResult(outcome=AllowReason.ELSEWHERE)
        if asked.before is not None and asked.after >= asked.before:
            # Nobody has to be asked about more.
            return ScaleReviewResult(outcome=AllowReason.RAISED)
        found = await self._seen(workload)
        change = _change(asked, workload, found)
        if not change.is_lowering:
            return ScaleReviewResult(outcome=AllowReason.RAISED)
        if not self._is_guarded(workload, found):
            return ScaleReviewResult(outcome=AllowReason.UNGUARDED)
        refused = await self._refused(change, workload, found)
        if refused is None:
            return ScaleReviewResult(outcome=AllowReason.DRAINED)
        return self._answered(asked, change, refused)

    def _answered(
        self, asked: ScaleReview, change: ReplicaChange, refused: ScaleDownRejection
    ) -> ScaleReviewResult:
        """Return the refusal, unless whoever asks may do so all the same."""
        is_exempt = self._settings.is_exempt(asked.user, asked.groups)
        self._log(
            "lowering_let_pass" if is_exempt else "lowering_refused",
            user=asked.user,
            workload=change.workload,
            replicas=change.after,
            reason=refused.reason,
        )
        if is_exempt:
            return ScaleReviewResult(outcome=AllowReason.EXEMPT)
        return ScaleReviewResult(
            outcome=refused.reason, message=f"{refused.reason}: {refused.message}"
        )

    def _is_guarded(
        self, workload: ScaledWorkloadRef, found: workloads.GuardedWorkload | UnknownFloor
    ) -> bool:
        """Return whether a workload is guarded; one that cannot be read may be."""
        if workload in self._settings.listed or isinstance(found, UnknownFloor):
            return True
        return found.has(self._settings.mark)

    async def _refused(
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
        """Return what the cluster says of a workload; of one that is not there, nothing."""
        try:
            async with asyncio.timeout(self._settings.deadlines.request_s):
                return await workloads.read(self._api, workload) or workloads.GuardedWorkload()
        except (ClusterError, TimeoutError) as fault:
            self._log("workload_unread", is_fault=True, workload=workload.name, message=str(fault))
            why = "The guard cannot read it, nor whether it is guarded: look at the guard's log."
            return UnknownFloor(reason=GuardReason.WORKLOAD_UNREAD, why=why)

    async def _floor(self, workload: ScaledWorkloadRef) -> int | UnknownFloor:
        try:
            async with asyncio.timeout(self._settings.deadlines.request_s):
                return await self._floors.of(workload)
        except TimeoutError:
            why = "Prometheus or the API server does not answer: look at the guard's log."
            return UnknownFloor(reason=GuardReason.FLOOR_UNKNOWN, why=why)


def _change(
    asked: ScaleReview, workload: ScaledWorkloadRef, found: workloads.GuardedWorkload | UnknownFloor
) -> ReplicaChange:
    """Return the change; an autoscaler that is new to a workload lowers what that has now."""
    before = asked.before
    if before is None:
        # Of what cannot be read it is taken for granted that there are more.
        before = asked.after + 1 if isinstance(found, UnknownFloor) else found.spec.replicas
    return ReplicaChange(
        kind=workload.kind,
        namespace=workload.namespace,
        name=workload.name,
        before=before,
        after=asked.after,
        autoscaler=asked.autoscaler,
    )
