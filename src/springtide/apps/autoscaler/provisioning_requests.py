"""Serves ProvisioningRequests: puts their pods into the cache, and writes their conditions.

The conditions are all that the next leader needs. A verdict counts from the moment that it is made,
and is written until the cache shows it, so that a failed or lagging write promises nothing twice.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.admission_checks import AdmissionChecks, Steering
from springtide.apps.autoscaler.context import AutoscalerContext, AutoscalerEvents, stored_input
from springtide.apps.autoscaler.metrics import set_all
from springtide.apps.autoscaler.request_planner import OpenRequest
from springtide.base.annotations import BOOKING_LABEL
from springtide.edge.cluster import ClusterError, ConflictError, NotFoundError, ObjectRef
from springtide.engine.autoscaler import provisioning
from springtide.engine.autoscaler.provisioning import Reason, Verdict
from springtide.engine.profiles.node_status import unix_s
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.model.capacity_request import (
    POD_TEMPLATE,
    FieldError,
    ProvisioningRequest,
    RequestState,
    virtual_owner,
)
from springtide.model.pod import Pod
from springtide.state.capacity.virtual_pods import PodProjector, VirtualPods
from springtide.wire.autoscaler_status import RequestStatus
from springtide.wire.k8s.api_resources import PROVISIONING_REQUESTS

PODS_TOTAL_MAX: Final = 100_000
"""Requests wait, the youngest first, while all of them have more pods than this."""
TEMPLATE_WAIT_S: Final = 60.0
"""A request may be seen before its PodTemplate is."""
RENEW_S: Final = 300.0
"""The pods of a waiting request are admitted again after this long, since the cluster changes."""
RENEWALS_PER_LOOP_MAX: Final = 16
WRITES_PER_LOOP_MAX: Final = 64
_BESIDE: Final = Steering(obstacle="the other autoscaler would not understand the label")


class _Projection(msgspec.Struct, frozen=True, kw_only=True):
    """The pods of a request, and the JSON of the templates that they were made from."""

    virtual: VirtualPods
    templates: tuple[bytes, ...]
    made_s: float


class _Change(msgspec.Struct):
    """A status that the cache lacks. It has been written over `replaced`, a resource version."""

    request: ProvisioningRequest
    replaced: str = ""
    failures: int = 0


class ProvisioningRequests:
    """After `sync`, `open` has the requests to plan with."""

    def __init__(
        self, context: AutoscalerContext, events: AutoscalerEvents, *, is_companion: bool
    ) -> None:
        self.open: tuple[OpenRequest, ...] = ()
        self._context = context
        self._cache = context.informers.cache
        self._events = events
        self._checks = AdmissionChecks(context)
        self._is_companion = is_companion
        self._ours: dict[str, ProvisioningRequest] = {}
        self._projections: dict[str, _Projection] = {}
        self._changes: dict[str, _Change] = {}
        self._was_served = True
        # The cache outlives a term of leadership.
        self._remove_pods([pod for pod in self._cache.unbound.values() if virtual_owner(pod)])

    @property
    def is_any_pending(self) -> bool:
        return any(not item.is_booked for item in self.open)

    async def sync(self, groups: Sequence[SizedGroup], *, is_alone: bool) -> None:
        """End the requests that are invalid or too old, and project the others."""
        settings, now_s = self._context.settings, self._context.wall_clock.unix_s()
        if not settings.serves_requests:
            return
        self._report_missing_api()
        requests = self._with_changes(self._cache.objects.provisioning_requests)
        self._ours = {
            request.uid: request
            for request in requests
            if provisioning.is_addressed(request, settings.processor_instance, is_alone=is_alone)
        }
        current = self._within_limit(r for r in requests if self._is_current(r, now_s))
        await self._project(current, groups, now_s)
        await self._checks.sync((r for r in current if r.state is RequestState.PENDING), now_s)
        opened = []
        for request in current:
            virtual = self._projections[request.uid].virtual
            if virtual.gang is not None:
                steering = self._checks.steering(request)
                item = OpenRequest(
                    request=request,
                    gang=virtual.gang,
                    is_ours=request.uid in self._ours,
                    steering=_BESIDE if self._is_companion and steering.selects_label else steering,
                )
                opened.append(item)
            elif virtual.error is not None:
                self._decide(request.uid, _invalid(request, virtual.error, now_s))
        self.open = tuple(opened)

    async def answer(self, verdicts: Mapping[str, Verdict], unset: Mapping[str, str]) -> None:
        """Take the verdicts of a simulation, and write what the cluster does not show yet.

        `unset` has the errors of the labels that their nodes still lack.
        """
        for uid, verdict in verdicts.items():
            if error := unset.get(verdict.details.get(BOOKING_LABEL, "")):
                message = f"Its nodes are ready, but cannot be labelled: {error}"
                self._decide(uid, Verdict(RequestState.PENDING, Reason.PROVISIONING, message))
            else:
                self._decide(uid, verdict)
        if self._context.settings.serves_requests:
            counts = Counter(request.state for request in self._ours.values())
            set_all(self._context.metrics.requests, {s.value: counts[s] for s in RequestState})
        unwritten = sorted(
            (c for c in self._changes.values() if c.replaced != c.request.resource_version),
            key=lambda change: (change.failures, change.request.state is RequestState.PENDING),
        )
        if self._context.may_write:
            await asyncio.gather(*map(self._write, unwritten[:WRITES_PER_LOOP_MAX]))

    def statuses(self) -> list[RequestStatus]:
        """Return our requests that wait, hold capacity or have failed, in this order."""
        shown = [RequestState.PENDING, RequestState.BOOKED, RequestState.FAILED]
        requests = (request for request in self._ours.values() if request.state in shown)
        return [
            RequestStatus(
                name=request.key,
                state=request.state.value,
                pods=_pod_count(request),
                message=provisioning.current_condition(request).message,
            )
            for request in sorted(requests, key=lambda request: shown.index(request.state))
        ]

    def _with_changes(self, cached: Iterable[ProvisioningRequest]) -> list[ProvisioningRequest]:
        """Return the requests with our latest verdicts, the oldest first."""
        previous, self._changes, requests = self._changes, {}, []
        progress = list(RequestState).index
        for request in cached:
            if request.is_terminating:
                continue
            change = previous.get(request.uid)
            # A request never goes back, so a later state is the previous leader's last write.
            if change and progress(request.state) <= progress(change.request.state):
                conditions = {c.type: c for c in (*request.conditions, *change.request.conditions)}
                merged = tuple(conditions.values())
                if merged != request.conditions:
                    change.request = replace(
                        request, conditions=merged, details=change.request.details
                    )
                    self._changes[request.uid] = change
            requests.append(change.request if change and request.uid in self._changes else request)
        return sorted(requests, key=lambda request: (request.created, request.key))

    def _is_current(self, request: ProvisioningRequest, now_s: float) -> bool:
        """Return whether a request needs its pods. Of other controllers' only the bookings do."""
        is_pending = request.state is RequestState.PENDING
        if not request.is_open or (is_pending and request.uid not in self._ours):
            return False
        if is_pending and (error := request.error or provisioning.parameter_error(request)):
            self._decide(request.uid, _invalid(request, error, now_s))
        elif verdict := provisioning.timeout(request, now_s):
            self._decide(request.uid, verdict)
        else:
            return True
        return False

    def _within_limit(self, requests: Iterable[ProvisioningRequest]) -> list[ProvisioningRequest]:
        total, chosen = 0, []
        for request in sorted(requests, key=lambda r: r.state is RequestState.PENDING):
            if total + _pod_count(request) <= PODS_TOTAL_MAX:
                total += _pod_count(request)
                chosen.append(request)
            elif request.state is RequestState.PENDING:
                message = (
                    f"It waits for older requests: {PODS_TOTAL_MAX:,} pods are planned at once."
                )
                self._decide(request.uid, Verdict(request.state, Reason.NOT_FOUND, message))
        return chosen

    async def _project(
        self, requests: Sequence[ProvisioningRequest], groups: Sequence[SizedGroup], now_s: float
    ) -> None:
        """Keep the pods of exactly these requests in the cache."""
        for uid in self._projections.keys() - {request.uid for request in requests}:
            self._remove_pods(self._projections.pop(uid).virtual.pods)
        stored = {
            (template.namespace, template.ref.name): template.data
            for template in (self._cache.objects.pod_templates if requests else ())
            if template.ref.kind == POD_TEMPLATE
        }
        changed, old = [], []
        for request in requests:
            data = tuple(stored.get((request.namespace, s.template), b"") for s in request.pod_sets)
            earlier = self._projections.get(request.uid)
            is_pending = request.state is RequestState.PENDING
            if earlier is None or (is_pending and data != earlier.templates):
                changed.append((request, data))
            elif is_pending and now_s >= earlier.made_s + RENEW_S:
                old.append((request, data))
        if not (due := [*changed, *old[:RENEWALS_PER_LOOP_MAX]]):
            return
        made = await self._context.offload(partial(self._admit, [r for r, _ in due], groups))
        for (request, data), virtual in zip(due, made, strict=True):
            if earlier := self._projections.get(request.uid):
                self._remove_pods(earlier.virtual.pods)
            self._projections[request.uid] = _Projection(
                virtual=virtual, templates=data, made_s=now_s
            )
            self._add_pods(request, self._projections[request.uid])

    def _admit(
        self, requests: Sequence[ProvisioningRequest], groups: Sequence[SizedGroup]
    ) -> list[VirtualPods]:
        cache = self._cache
        projector = PodProjector(stored_input(cache, groups))
        with cache.open(clock=self._context.clock, groups=groups) as state:
            return [projector.project(request, state.device_models) for request in requests]

    def _add_pods(self, request: ProvisioningRequest, projection: _Projection) -> None:
        """The cache indexes the labels that their constraints read, and shows them to extenders."""
        pods = iter(projection.virtual.pods)
        self._cache.new_storage.update(projection.virtual.storage)
        for pod_set, data in zip(request.pod_sets, projection.templates, strict=True):
            raw = msgspec.Raw(data)
            for pod in islice(pods, pod_set.count):
                self._cache.set_pod(pod.key, pod)
                if self._context.informers.keeps_raws:
                    self._cache.raws[f"Pod/{pod.key}"] = raw

    def _remove_pods(self, pods: Iterable[Pod]) -> None:
        for pod in pods:
            self._cache.set_pod(pod.key, None)
            self._cache.raws.pop(f"Pod/{pod.key}", None)

    def _decide(self, uid: str, verdict: Verdict) -> None:
        if (request := self._ours.get(uid)) is None or not request.is_open:
            return
        context, now_s = self._context, self._context.wall_clock.unix_s()
        before = provisioning.current_condition(request)
        if (request.state, before.message) == (verdict.state, verdict.message):
            return
        decided = provisioning.with_verdict(request, verdict, now_s)
        if decided == request:
            return
        self._ours[uid] = decided
        self._changes.setdefault(uid, _Change(decided)).request = decided
        if (request.state, before.reason) != (verdict.state, verdict.reason):
            is_warning = verdict.state is RequestState.FAILED or verdict.reason is Reason.LOST
            reason, message = verdict.reason.value, provisioning.current_condition(decided).message
            self._events.record_object(decided, reason, message, is_warning=is_warning)
            context.metrics.request_transitions.labels(reason).inc()
        if verdict.state is RequestState.BOOKED:
            context.metrics.request_wait.observe(now_s - (unix_s(request.created) or now_s))

    async def _write(self, change: _Change) -> None:
        request = change.request
        target = ObjectRef(
            resource=PROVISIONING_REQUESTS,
            namespace=request.namespace,
            name=request.name,
            uid=request.uid,
            version=request.resource_version,
        )
        status = {"conditions": request.conditions, "provisioningClassDetails": request.details}
        try:
            await self._context.cluster.patch_status(target, msgspec.to_builtins(status))
        except ConflictError, NotFoundError:
            pass  # The watch is about to show what has happened.
        except ClusterError as error:
            change.failures += 1
            self._context.metrics.errors.labels("apiCallError").inc()
            self._context.log("request_not_written", is_fault=True, message=str(error))
            return
        change.replaced = request.resource_version

    def _report_missing_api(self) -> None:
        is_served = self._context.informers.is_served(PROVISIONING_REQUESTS)
        if self._was_served and not is_served:
            message = (
                f"No request is served until the CRD {PROVISIONING_REQUESTS.name} is installed."
            )
            self._context.log("configuration", level="warning", message=message)
        self._was_served = is_served


def _pod_count(request: ProvisioningRequest) -> int:
    return sum(pod_set.count for pod_set in request.pod_sets)


def _invalid(request: ProvisioningRequest, error: FieldError, now_s: float) -> Verdict:
    if request.state is RequestState.BOOKED:
        return Verdict(RequestState.EXPIRED, Reason.LOST, f"The booking cannot be kept: {error}")
    if error.is_missing and now_s < (unix_s(request.created) or 0.0) + TEMPLATE_WAIT_S:
        return Verdict(RequestState.PENDING, Reason.NOT_FOUND, str(error))
    return Verdict(RequestState.FAILED, Reason.INVALID, str(error))
