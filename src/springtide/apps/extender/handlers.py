"""HTTP handlers of the extender: decode requests, call the driver, encode responses."""

import asyncio
from collections.abc import Iterable, Iterator
from typing import Final

import msgspec
from prometheus_client import CollectorRegistry, generate_latest

from springtide import __version__
from springtide.apps.extender import endpoints
from springtide.apps.extender.device_metrics import CONTENT_TYPE, render_device_metrics
from springtide.apps.extender.driver import (
    FilterOutcome,
    NodesPassed,
    NodesRejected,
    RequestFailed,
    SchedulerDriver,
)
from springtide.apps.extender.informers import ExtenderInformers
from springtide.apps.extender.settings import ExtenderSettings
from springtide.apps.extender.why_handler import WhyFault, WhyHandler
from springtide.edge.json_log import Log
from springtide.edge.serving import (
    BodyLimits,
    HealthCheck,
    HttpRequest,
    HttpResponse,
    Route,
    text_response,
)
from springtide.engine.extender import AdmissionDecision, SubmittedPod
from springtide.runtime.health import ReadinessChecks, probe_routes
from springtide.wire import admission, extender
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import DecodeCache
from springtide.wire.openapi import JSON

SMALL_BODY_BYTES: Final = 1 << 20
TOO_LARGE: Final = 413
BODY_SIZE_HINT: Final = (
    "Send names instead of nodes (nodeCacheCapable: true), or raise limits.bodyMib."
)
TEMPLATE_HINT: Final = (
    "/filter received a whole node that is not in the cluster. If the client is an autoscaler, point it "
    "at /filter-simulation of the simulation service: /filter rejects templates and reserves real devices."
)


class ExtenderHandlers:
    def __init__(
        self,
        scheduling: SchedulerDriver,
        following: ExtenderInformers,
        *,
        explaining: WhyHandler,
        settings: ExtenderSettings,
        registry: CollectorRegistry,
        log: Log | None = None,
    ) -> None:
        self._log = log
        self._has_warned_of_templates = False
        self._scheduling = scheduling
        self._following = following
        self._explaining = explaining
        self._settings = settings
        self._registry = registry
        self.readiness = ReadinessChecks(self._sync_checks)
        self._parts = DecodeCache()

    def calls(self) -> tuple[Route, ...]:
        """Return the routes of the main listener, including probes and metrics."""
        sizes = self._settings.sizes
        return (
            Route(
                endpoint=endpoints.FILTER,
                answer=self._filter,
                limits=self._limits(sizes.body_bytes),
                refuse=_filter_error,
            ),
            Route(
                endpoint=endpoints.PRIORITIZE,
                answer=self._prioritize,
                limits=self._limits(sizes.body_bytes),
            ),
            Route(
                endpoint=endpoints.PREEMPT,
                answer=self._preempt,
                limits=self._limits(sizes.body_bytes),
            ),
            Route(
                endpoint=endpoints.BIND,
                answer=self._bind,
                limits=self._limits(SMALL_BODY_BYTES),
                refuse=_bind_error,
            ),
            Route(
                endpoint=endpoints.WEBHOOK,
                answer=self._review,
                limits=self._limits(sizes.review_bytes),
                refuse=_review_error,
            ),
            Route(endpoint=endpoints.WHY, answer=self._explaining.why, refuse=_why_error),
            Route(endpoint=endpoints.OPENAPI, answer=_openapi),
            *self.pages(),
        )

    def pages(self) -> tuple[Route, ...]:
        """Return the routes of probes and metrics."""
        return (
            *probe_routes(self.readiness, (endpoints.HEALTHZ, endpoints.LIVEZ, endpoints.READYZ)),
            Route(endpoint=endpoints.VERSION, answer=_version),
            Route(endpoint=endpoints.METRICS, answer=self._metrics),
        )

    def _limits(self, size: int) -> BodyLimits:
        return BodyLimits(size_max=size, time_s_max=self._settings.deadlines.body_s)

    def _sync_checks(self) -> Iterator[HealthCheck]:
        for informer in self._following.heard.values():
            reason = informer.fault or "the initial list has not finished"
            yield HealthCheck(
                name=f"{informer.name}-synced", why="" if informer.is_whole else reason
            )

    async def _metrics(self, _request: HttpRequest) -> HttpResponse:
        devices = await render_device_metrics(
            self._scheduling.live, self._following.pods, with_legacy=self._settings.legacy_metrics
        )
        return HttpResponse(
            body=devices + generate_latest(self._registry), content_type=CONTENT_TYPE
        )

    async def _candidates(self, request: HttpRequest) -> extender.FilterArguments:
        """Decode filter arguments incrementally, yielding to the event loop."""
        steps = extender.read_filter_incrementally(request.body, self._parts)
        try:
            while True:
                try:
                    next(steps)
                except StopIteration as done:
                    found: extender.FilterArguments = done.value
                    return found
                await asyncio.sleep(0)
        except extender.MalformedArgumentsError:
            self._misunderstood(request)
            raise

    async def _filter(self, request: HttpRequest) -> HttpResponse:
        try:
            candidates = await self._candidates(request)
        except extender.MalformedArgumentsError as error:
            return HttpResponse(body=extender.filter_error(str(error)))
        verdict = await self._scheduling.filter(candidates)
        if candidates.objects is not None and not isinstance(verdict, RequestFailed):
            self._warn_of_templates(candidates.names)
        return HttpResponse(body=_encode_filter_result(candidates, verdict))

    def _warn_of_templates(self, names: Iterable[str]) -> None:
        """Log once that a client seems to use /filter as a simulation, which HAMi allows."""
        if self._log is None or self._has_warned_of_templates:
            return
        unknown = next((each for each in names if each not in self._scheduling.live.stock), None)
        if unknown is not None:
            self._has_warned_of_templates = True
            self._log("unknown_node", level="warning", node=unknown, message=TEMPLATE_HINT)

    async def _prioritize(self, request: HttpRequest) -> HttpResponse:
        try:
            candidates = await self._candidates(request)
        except extender.MalformedArgumentsError as error:
            return text_response(str(error), 400)
        scores = await self._scheduling.prioritize(candidates)
        if isinstance(scores, RequestFailed):
            return text_response(scores.why, 503)
        return HttpResponse(body=extender.encode_priorities(scores))

    async def _preempt(self, request: HttpRequest) -> HttpResponse:
        try:
            arguments = extender.read_preemption(request.body, self._parts)
        except extender.MalformedArgumentsError as error:
            self._misunderstood(request)
            return text_response(str(error), 400)
        nodes = await self._scheduling.preempt(arguments)
        if isinstance(nodes, RequestFailed):
            return text_response(nodes.why, 503)
        victims = {node: arguments.victims[node] for node in nodes}
        return HttpResponse(body=extender.preemption_result(victims))

    async def _bind(self, request: HttpRequest) -> HttpResponse:
        try:
            arguments = extender.read_binding(bytes(request.body))
        except extender.MalformedArgumentsError as error:
            self._misunderstood(request)
            return HttpResponse(body=extender.binding_result(str(error)))
        return HttpResponse(body=extender.binding_result(await self._scheduling.bind(arguments)))

    async def _review(self, request: HttpRequest) -> HttpResponse:
        try:
            review = admission.read_review(bytes(request.body))
        except admission.MalformedReviewError as error:
            self._misunderstood(request)
            return _review_error(str(error), 400)
        wrong = _content_type_error(request)
        if wrong:
            return HttpResponse(body=admission.deny_response(review, wrong, code=400))
        if not review.is_creation:
            return HttpResponse(body=admission.allow_response(review))
        try:
            creation = admission.read_creation(review, self._parts)
        except (MalformedObjectError, msgspec.MsgspecError, UnicodeDecodeError) as error:
            self._misunderstood(request)
            return HttpResponse(body=admission.deny_response(review, str(error), code=400))
        return HttpResponse(body=_encode_review(review, creation, self._admitted(creation)))

    def _admitted(self, creation: admission.PodCreation) -> AdmissionDecision:
        submitted = SubmittedPod(
            pod=creation.pod,
            scheduler_name=creation.scheduler_name,
            privileged=creation.privileged,
            has_runtime_class=creation.has_runtime_class,
        )
        return self._scheduling.admit(submitted)

    def _misunderstood(self, request: HttpRequest) -> None:
        self._scheduling.figures.misunderstood(request.path)


def _encode_filter_result(candidates: extender.FilterArguments, verdict: FilterOutcome) -> bytes:
    match verdict:
        case RequestFailed(why=why):
            return extender.filter_error(why)
        case NodesRejected(reasons=reasons):
            return extender.encode_failed_nodes(reasons)
        case NodesPassed(names=names) if candidates.objects is None:
            return extender.encode_feasible_names(names)
        case NodesPassed(names=names):
            return extender.encode_feasible_nodes(_objects(candidates, names))


def _objects(candidates: extender.FilterArguments, names: tuple[str, ...]) -> Iterable[msgspec.Raw]:
    assert candidates.objects is not None
    if names is candidates.names:
        return candidates.objects
    chosen = set(names)
    return (
        each
        for name, each in zip(candidates.names, candidates.objects, strict=True)
        if name in chosen
    )


def _encode_review(
    review: admission.PodReview, creation: admission.PodCreation, admitted: AdmissionDecision
) -> bytes:
    if not admitted.is_allowed:
        return admission.deny_response(review, admitted.message, code=admitted.code)
    patch = admission.JsonPatch(review.raw)
    if admitted.spec is not None:
        admission.patch_resources(patch, before=creation.pod.spec, after=admitted.spec)
    if admitted.environment:
        admission.add_environment(patch, creation.pod.spec, admitted.environment)
    if defaults := admitted.default_environment:
        admission.add_environment(patch, creation.pod.spec, defaults, overrides=False)
    for key, value in admitted.annotations:
        patch.set(("metadata", "annotations", key), value)
    if admitted.runtime_class:
        patch.set(("spec", "runtimeClassName"), admitted.runtime_class)
    if admitted.scheduler_name:
        patch.set(("spec", "schedulerName"), admitted.scheduler_name)
    return admission.allow_response(review, patch.operations, message=admitted.message)


def _content_type_error(request: HttpRequest) -> str:
    """Validate a review's content type; the message matches controller-runtime's."""
    kind = request.header("content-type")
    if kind.partition(";")[0].strip().lower() == JSON:
        return ""
    return f"contentType={kind}, expected {JSON}"


def _filter_error(why: str, status: int) -> HttpResponse:
    remedy = f" {BODY_SIZE_HINT}" if status == TOO_LARGE else ""
    return HttpResponse(body=extender.filter_error(f"{why}{remedy}"))


def _bind_error(why: str, status: int) -> HttpResponse:
    del status
    return HttpResponse(body=extender.binding_result(why))


def _why_error(message: str, status: int) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(WhyFault(message)), status=status)


def _review_error(why: str, status: int) -> HttpResponse:
    return HttpResponse(body=admission.deny_response(None, why, code=status))


async def _version(_request: HttpRequest) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(endpoints.Version(__version__)))


async def _openapi(_request: HttpRequest) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(endpoints.openapi()))
