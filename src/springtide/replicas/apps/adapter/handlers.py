"""What is behind each path: who asks, whether they may, and the bytes of the answer.

Discovery is made once and depends on nobody: a server that is slow to tell what it has slows the whole
cluster down. Values are errors wherever there is doubt, and errors name no queries and no addresses.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

import msgspec
from prometheus_client import CollectorRegistry

from springtide import __version__
from springtide.base.clock import Clock, WallClock
from springtide.edge.cluster.errors import ClusterError
from springtide.edge.json_log import Log
from springtide.edge.serving import HttpRequest, HttpResponse, Route
from springtide.edge.serving.routes import RequestHandler
from springtide.replicas.apps.adapter import endpoints
from springtide.replicas.apps.adapter.authentication import Authenticator
from springtide.replicas.apps.adapter.authorization import Authorizer
from springtide.replicas.apps.adapter.metrics import OTHER, AdapterMetrics
from springtide.replicas.apps.adapter.provider import MetricProvider
from springtide.replicas.apps.adapter.settings import AdapterSettings, ServedMetric
from springtide.replicas.apps.adapter.upstream import UpstreamClient, UpstreamError
from springtide.replicas.engine.metrics import (
    MetricReason,
    MetricRejection,
    MetricResult,
    parse_metric_request,
)
from springtide.replicas.engine.metrics import MetricRequest as Question
from springtide.replicas.wire import metrics_api
from springtide.replicas.wire.metrics_api import MetricResource, MetricsApiGroup, Subject
from springtide.runtime.health import ReadinessChecks, metrics_route, probe_routes
from springtide.wire.delegation import AccessAttributes
from springtide.wire.errors import MalformedObjectError
from springtide.wire.openapi import Endpoint

EXTERNAL_GROUP: Final = "external.metrics.k8s.io"
CUSTOM_GROUP: Final = "custom.metrics.k8s.io"
AUTH_UNAVAILABLE: Final = "The API server could not say whether this is allowed. Try again."
UNAUTHENTICATED: Final = "Nobody knows who asks: come by way of the API server, or show a token."
_SELECTOR: Final = "labelSelector"
_SERIES_SELECTOR: Final = "metricLabelSelector"

AttributesGetter = Callable[[HttpRequest], AccessAttributes]


class AdapterHandlers:
    """Answers the calls of one process."""

    def __init__(
        self,
        settings: AdapterSettings,
        *,
        identity: Authenticator,
        permission: Authorizer,
        values: MetricProvider,
        upstream: UpstreamClient | None,
        figures: AdapterMetrics,
        registry: CollectorRegistry,
        clock: Clock,
        calendar: WallClock,
        log: Log,
    ) -> None:
        self._served = {each.metric.name: each for each in settings.served}
        self._serves_custom = settings.serves_custom_metrics
        self._identity = identity
        self._permission = permission
        self._values = values
        self._upstream = upstream
        self._figures = figures
        self._registry = registry
        self._clock = clock
        self._calendar = calendar
        self._log = log
        self._external = external_group(settings)
        self._custom = custom_group(settings)
        self.readiness = ReadinessChecks()

    def calls(self) -> tuple[Route, ...]:
        """Return the routes of the API server, beside the probes."""
        groups = [self._external, *([self._custom] if self._serves_custom else [])]
        documents = {f"apis/{self._external.group_version}": endpoints.external_openapi()}
        if self._serves_custom:
            documents[f"apis/{self._custom.group_version}"] = endpoints.custom_openapi()
        digest = endpoints.digest_of(*documents.values())
        plain, aggregated = metrics_api.api_group_list(groups), metrics_api.discovery_list(groups)
        return (
            self._told(endpoints.GROUPS, partial(_groups, plain, aggregated)),
            self._fixed(endpoints.EXTERNAL_GROUP, metrics_api.api_group(self._external)),
            self._fixed(endpoints.EXTERNAL_RESOURCES, metrics_api.resource_list(self._external)),
            self._route(endpoints.EXTERNAL_METRIC, self._external_value, _external_attributes),
            self._fixed(
                endpoints.OPENAPI_V2,
                metrics_api.openapi_v2(endpoints.ABOUT.title, endpoints.ABOUT.version),
            ),
            self._fixed(
                endpoints.OPENAPI_V3, metrics_api.openapi_v3_index(list(documents), digest)
            ),
            self._fixed(endpoints.EXTERNAL_OPENAPI, endpoints.external_openapi()),
            *(self._custom_calls() if self._serves_custom else ()),
            *self._probes(),
        )

    def pages(self) -> tuple[Route, ...]:
        """Return the routes of probes and metrics."""
        return (
            *self._probes(),
            Route(endpoint=endpoints.VERSION, answer=_version),
            metrics_route(self._registry, endpoints.METRICS),
        )

    def _custom_calls(self) -> tuple[Route, ...]:
        return (
            self._fixed(endpoints.CUSTOM_GROUP, metrics_api.api_group(self._custom)),
            self._fixed(endpoints.CUSTOM_RESOURCES, metrics_api.resource_list(self._custom)),
            self._route(endpoints.CUSTOM_METRIC, self._custom_value, _custom_attributes),
            self._fixed(endpoints.CUSTOM_OPENAPI, endpoints.custom_openapi()),
        )

    def _probes(self) -> tuple[Route, ...]:
        return probe_routes(self.readiness, (endpoints.HEALTHZ, endpoints.LIVEZ, endpoints.READYZ))

    def _fixed(self, endpoint: Endpoint, body: bytes) -> Route:
        return self._told(endpoint, partial(_static_response, body))

    def _told(self, endpoint: Endpoint, answer: RequestHandler) -> Route:
        return self._route(endpoint, answer, _non_resource_attributes)

    def _route(
        self, endpoint: Endpoint, answer: RequestHandler, attributes: AttributesGetter
    ) -> Route:
        guarded = partial(self._guarded, answer, attributes)
        return Route(endpoint=endpoint, answer=guarded, refuse=status_response)

    async def _guarded(
        self, answer: RequestHandler, attributes: AttributesGetter, asked: HttpRequest
    ) -> HttpResponse:
        """Answer whoever is known and may ask."""
        try:
            user = await self._identity.of(asked)
            if user is None:
                return status_response(UNAUTHENTICATED, 401)
            wanted = attributes(asked)
            verdict = await self._permission.verdict(user, wanted)
        except (ClusterError, MalformedObjectError) as fault:
            self._log("access_undecided", is_fault=True, path=asked.path, message=str(fault))
            return status_response(AUTH_UNAVAILABLE, 503)
        if not verdict.is_allowed:
            return status_response(_forbidden(user.name, wanted, verdict.why), 403)
        return await answer(asked)

    async def _external_value(self, asked: HttpRequest) -> HttpResponse:
        name = asked.values["metric"]
        served = self._served.get(name)
        if served is None and self._upstream is not None:
            return await self._passed(self._upstream, asked)
        return await self._timed(served, partial(self._external_reply, served, asked))

    async def _external_reply(
        self, served: ServedMetric | None, asked: HttpRequest
    ) -> HttpResponse:
        if served is None:
            return _rejection_response(_unknown_metric(asked.values["metric"]))
        question = parse_metric_request(
            served.metric, asked.values["namespace"], _query_parameter(asked, _SELECTOR)
        )
        found = await self._found(served, question)
        if isinstance(found, MetricRejection) or isinstance(question, MetricRejection):
            assert isinstance(found, MetricRejection)
            return _no_value_response(served, found)
        labels = dict(question.labels)
        body = metrics_api.external_list(
            served.metric.name, found.value, labels=labels, unix_s=found.unix_s
        )
        return HttpResponse(body=body)

    async def _custom_value(self, asked: HttpRequest) -> HttpResponse:
        served = self._served.get(asked.values["metric"])
        return await self._timed(served, partial(self._custom_reply, served, asked))

    async def _custom_reply(self, served: ServedMetric | None, asked: HttpRequest) -> HttpResponse:
        if served is None or asked.values["resource"] not in _resources(served):
            return _rejection_response(_unknown_metric(asked.values["metric"]))
        text = ",".join(
            filter(
                None,
                (
                    f"{served.name_label}={asked.values['name']}",
                    _query_parameter(asked, _SERIES_SELECTOR),
                ),
            )
        )
        question = parse_metric_request(served.metric, asked.values["namespace"], text)
        found = await self._found(served, question)
        if isinstance(found, MetricRejection):
            return _rejection_response(found)
        subject = Subject(
            kind=served.kind,
            namespace=asked.values["namespace"],
            name=asked.values["name"],
            api_version="apps/v1",
        )
        body = metrics_api.custom_list(
            served.metric.name, found.value, subject=subject, unix_s=found.unix_s
        )
        return HttpResponse(body=body)

    async def _found(
        self, served: ServedMetric, question: Question | MetricRejection
    ) -> MetricResult | MetricRejection:
        found = (
            question
            if isinstance(question, MetricRejection)
            else await self._values.of(served, question)
        )
        if isinstance(found, MetricRejection):
            self._figures.refused(served.metric.name, found.reason)
        else:
            self._figures.answered(served.metric.name, self._calendar.unix_s() - found.unix_s)
        return found

    async def _timed(
        self, served: ServedMetric | None, reply: Callable[[], Awaitable[HttpResponse]]
    ) -> HttpResponse:
        begun_s = self._clock.monotonic_s()
        answered = await reply()
        name = OTHER if served is None else served.metric.name
        self._figures.asked(name, answered.status, self._clock.monotonic_s() - begun_s)
        return answered

    async def _passed(self, upstream: UpstreamClient, asked: HttpRequest) -> HttpResponse:
        query = [(name, value) for name, values in asked.query.items() for value in values]
        try:
            return await upstream.ask(asked.values["namespace"], asked.values["metric"], query)
        except UpstreamError as fault:
            self._log("upstream_failed", is_fault=True, message=str(fault))
            return status_response("The server of this metric gave no answer. Try again.", 503)


def _no_value_response(served: ServedMetric, found: MetricRejection) -> HttpResponse:
    """Return an empty list where a plain metric has no samples for a question: nobody scales by it alone."""
    if not served.metric.is_whole and found.reason is MetricReason.NO_SAMPLES:
        return HttpResponse(body=metrics_api.empty_external_list())
    return _rejection_response(found)


def status_response(text: str, code: int) -> HttpResponse:
    """Return a refusal as an API server words it."""
    return HttpResponse(body=metrics_api.status(text, code), status=code)


def external_group(settings: AdapterSettings) -> MetricsApiGroup:
    """Return what is told of external metrics."""
    listed = [
        MetricResource(name=each.metric.name, kind="ExternalMetricValueList")
        for each in settings.served
    ]
    return MetricsApiGroup(name=EXTERNAL_GROUP, version="v1beta1", resources=tuple(listed))


def custom_group(settings: AdapterSettings) -> MetricsApiGroup:
    """Return what is told of custom metrics."""
    listed = [
        MetricResource(name=each.metric.name, kind="MetricValueList", of=f"{each.resource}.apps")
        for each in settings.served
    ]
    return MetricsApiGroup(name=CUSTOM_GROUP, version="v1beta2", resources=tuple(listed))


async def _static_response(body: bytes, _asked: HttpRequest) -> HttpResponse:
    return HttpResponse(body=body)


async def _groups(plain: bytes, aggregated: bytes, asked: HttpRequest) -> HttpResponse:
    if metrics_api.wants_aggregated(asked.header("accept")):
        return HttpResponse(body=aggregated, content_type=metrics_api.AGGREGATED_TYPE)
    return HttpResponse(body=plain)


async def _version(_asked: HttpRequest) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(endpoints.Version(__version__)))


def _non_resource_attributes(asked: HttpRequest) -> AccessAttributes:
    return AccessAttributes(verb="get", path=asked.path)


def _external_attributes(asked: HttpRequest) -> AccessAttributes:
    return AccessAttributes(
        verb="get",
        group=EXTERNAL_GROUP,
        version="v1beta1",
        resource=asked.values["metric"],
        namespace=asked.values["namespace"],
    )


def _custom_attributes(asked: HttpRequest) -> AccessAttributes:
    return AccessAttributes(
        verb="get",
        group=CUSTOM_GROUP,
        version="v1beta2",
        resource=asked.values["resource"],
        subresource=asked.values["metric"],
        namespace=asked.values["namespace"],
        name=asked.values["name"],
    )


def _resources(served: ServedMetric) -> tuple[str, str]:
    return served.resource, f"{served.resource}.apps"


def _query_parameter(asked: HttpRequest, name: str) -> str:
    return ",".join(filter(None, asked.query.get(name, ())))


def _unknown_metric(name: str) -> MetricRejection:
    return MetricRejection(
        reason=MetricReason.UNKNOWN_METRIC,
        message=f'There is no metric "{name}". Correct its name, or add it to the adapter\'s metrics.',
    )


def _rejection_response(refused: MetricRejection) -> HttpResponse:
    return status_response(f"{refused.reason}: {refused.message}", refused.code)


def _forbidden(user: str, wanted: AccessAttributes, why: str) -> str:
    what = wanted.path or f"{wanted.resource}.{wanted.group}"
    where = f' in the namespace "{wanted.namespace}"' if wanted.namespace else ""
    return f'User "{user}" may not get {what}{where}{f": {why}" if why else ""}. Grant the right.'
