"""Schema and validation of ReplicasAdapterConfiguration.

By default the adapter serves the two replica metrics, and an index only if all members report. The
`check_*` functions raise `InvalidDocumentError`.
"""

import re
from collections.abc import Mapping
from typing import Final, Literal
from urllib.parse import urlsplit

from springtide.wire import strict
from springtide.wire.config.sections import ClientTlsEntry, Strict, TlsFilesEntry, seconds
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath, MapKey

API_VERSION: Final = "springtide.io/v1alpha1"
KIND: Final = "ReplicasAdapterConfiguration"
METRICS_MAX: Final = 256
SERIES_MAX: Final = 8
NAME_CHARS_MAX: Final = 253
QUERIES_MAX: Final = 1000
_METRIC: Final = re.compile(r"[A-Za-z0-9]([A-Za-z0-9_.-]*[A-Za-z0-9])?")
_SERIES: Final = re.compile(r"[A-Za-z_:][A-Za-z0-9_:]*")
_LABEL: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
HEADER_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
HEADER_VALUE: Final = re.compile(r"([!-~]([ \t!-~]*[!-~])?)?")


class PrometheusEntry(Strict, frozen=True, kw_only=True):
    url: str
    """Base URL. `/api/v1/query` is appended, and query parameters are kept."""
    timeout: str = "3s"
    """Request timeout."""
    token_file: str = ""
    """File with the bearer token to send."""
    headers: dict[str, str] = {}
    """Additional HTTP headers."""
    tls: ClientTlsEntry = ClientTlsEntry()
    queries: int = 20
    """Maximum concurrent queries."""


class UpstreamEntry(Strict, frozen=True, kw_only=True):
    url: str
    """External metrics server that receives requests for unconfigured metrics."""
    timeout: str = "3s"
    """Request timeout."""
    token_file: str = ""
    """File with the bearer token to send."""
    tls: ClientTlsEntry = ClientTlsEntry()


class ObjectEntry(Strict, frozen=True, kw_only=True):
    kind: Literal["StatefulSet", "Deployment", "ReplicaSet"] = "StatefulSet"
    """Workload kind, unless the selector has `hpa_target_kind`."""
    name_label: str = "hpa_target_name"
    """Label that contains the workload's name."""


class MetricEntry(Strict, frozen=True, kw_only=True):
    name: str
    """Metric name in the HPA."""
    role: Literal["expected", "index", "plain"] = "plain"
    """`expected` is the desired count and `index` the floor. `plain` is not rounded."""
    series: tuple[str, ...] = ()
    """Names in Prometheus. Default: `name`, with or without `_count`."""
    aggregator: Literal["max", "min", "sum"] = "max"
    """Combines samples. Must be `max` unless the role is `plain`."""
    namespace_label: str = "k8s_namespace_name"
    """Label that contains the namespace."""
    member_label: str = "instance"
    """Label that distinguishes members."""
    required_selector: tuple[str, ...] = ("hpa_target_name",)
    """Labels for which a request must select exactly one value."""
    object: ObjectEntry = ObjectEntry()
    max_age: str = "60s"
    """Older samples are ignored. Must exceed the export and scrape delays together."""
    hold: str = "30s"
    """How long to serve the cached value while Prometheus is unavailable."""
    refresh: str = "5s"
    """Minimum interval between queries."""
    coverage: Literal["", "pods", "records", "none"] = ""
    """How missing members are detected. Default for an index: `pods`."""

    @property
    def names(self) -> tuple[str, ...]:
        """The candidate series names; an exporter may append the unit."""
        return self.series or (self.name, f"{self.name}_count")

    @property
    def checks_members(self) -> bool:
        """Whether the value is validated against the workload's pods."""
        is_default = self.role == "index" and self.coverage == ""
        return is_default or self.coverage in ("pods", "records")


EXPECTED: Final = MetricEntry(name="hpa_expect_replicas", role="expected")
INDEX: Final = MetricEntry(name="hpa_stateful_index", role="index")


class AdapterDocument(Strict, frozen=True, kw_only=True):
    """The configuration file; `metadata` is ignored."""

    api_version: Literal["springtide.io/v1alpha1"] = API_VERSION
    kind: Literal["ReplicasAdapterConfiguration"] = KIND
    metadata: dict[str, object] = {}
    bind_address: str = ":6443"
    """Listen address."""
    metrics_bind_address: str = ":9396"
    """Plain HTTP address for metrics and probes; empty disables it."""
    tls: TlsFilesEntry = TlsFilesEntry()
    front_proxy: Literal["required", "none"] = "required"
    """`none` accepts only tokens, not the API server's front-proxy certificate."""
    request_timeout: str = "10s"
    """Timeout of API server requests."""
    shutdown_delay: str = "5s"
    """How long to keep serving after SIGTERM."""
    prometheus: PrometheusEntry
    upstream: UpstreamEntry | None = None
    """The server whose APIService the adapter has taken; its HPAs then depend on the adapter.
    KEDA needs none with `replicas manifest --metrics-api keda`. While it is the upstream, run its
    operator with `--enable-apiservice-patching=false`, and keep Helm or GitOps from restoring the
    APIService. To give that back, restore its `spec.service` and `spec.caBundle`, and turn patching
    on. Deleting it unregisters KEDA too."""
    serves_custom_metrics: bool = False
    """Also serve `custom.metrics.k8s.io`."""
    metrics: tuple[MetricEntry, ...] = (EXPECTED, INDEX)
    """At most 256. Default: `hpa_expect_replicas` and `hpa_stateful_index`."""


def read_adapter(value: object, *, origin: Origin) -> AdapterDocument:
    """Decode and validate the document, or raise `InvalidDocumentError`."""
    if isinstance(value, Mapping) and value.get("kind") != KIND:
        raise origin.error(("kind",), f"expected a {KIND}; set `kind: {KIND}`.")
    document = strict.read(value, AdapterDocument, origin=origin)
    for name, text in (
        ("requestTimeout", document.request_timeout),
        ("shutdownDelay", document.shutdown_delay),
    ):
        seconds(text, (name,), origin=origin)
    check_tls(document.tls, origin)
    check_prometheus(document.prometheus, origin)
    if document.upstream is not None:
        check_server(document.upstream, ("upstream",), origin)
    _check_metrics(document.metrics, origin)
    return document


def check_tls(tls: TlsFilesEntry, origin: Origin) -> None:
    for name, text in (("certFile", tls.cert_file), ("keyFile", tls.key_file)):
        if not text:
            reason = "the API server requires TLS; set the path of the PEM file."
            raise origin.error(("tls", name), reason)


def check_prometheus(entry: PrometheusEntry, origin: Origin) -> None:
    check_server(entry, ("prometheus",), origin)
    if not 1 <= entry.queries <= QUERIES_MAX:
        reason = f"{entry.queries} is out of range; use 1 to {QUERIES_MAX}."
        raise origin.error(("prometheus", "queries"), reason)


def check_server(entry: PrometheusEntry | UpstreamEntry, path: FieldPath, origin: Origin) -> None:
    check_address(entry.url, (*path, "url"), origin)
    check_positive(entry.timeout, (*path, "timeout"), origin)
    if isinstance(entry, PrometheusEntry):
        check_headers(entry.headers, (*path, "headers"), origin)


def check_headers(headers: Mapping[str, str], path: FieldPath, origin: Origin) -> None:
    """Raise InvalidDocumentError for a header that cannot be sent, without quoting its value."""
    for name, value in headers.items():
        if not HEADER_NAME.fullmatch(name):
            raise origin.error(path, "a header name is invalid; use letters, digits and hyphens.")
        if not HEADER_VALUE.fullmatch(value):
            reason = "the value must be printable ASCII; remove line breaks and surrounding spaces."
            raise origin.error((*path, MapKey(name)), reason)


def check_address(
    url: str, path: FieldPath, origin: Origin, *, example: str = "http://prometheus.monitoring:9090"
) -> None:
    try:
        parts = urlsplit(url)
        # Reading the port raises ValueError unless it is a number up to 65535.
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        reason = f'"{url}" is not a valid URL; use the form {example}.'
        raise origin.error(path, reason)


def check_positive(text: str, path: FieldPath, origin: Origin) -> None:
    if seconds(text, path, origin=origin) <= 0:
        raise origin.error(path, f'the duration must be positive, got "{text}".')


def _check_metrics(metrics: tuple[MetricEntry, ...], origin: Origin) -> None:
    if not 1 <= len(metrics) <= METRICS_MAX:
        reason = f"expected 1 to {METRICS_MAX} metrics, got {len(metrics)}."
        raise origin.error(("metrics",), reason)
    names: set[str] = set()
    for index, metric in enumerate(metrics):
        path = ("metrics", index)
        if metric.name in names:
            reason = f'duplicate metric "{metric.name}"; use unique names.'
            raise origin.error((*path, "name"), reason)
        names.add(metric.name)
        check_metric(metric, path, origin)


def check_metric(metric: MetricEntry, path: FieldPath, origin: Origin) -> None:
    if not _METRIC.fullmatch(metric.name) or len(metric.name) > NAME_CHARS_MAX:
        reason = f'"{metric.name}" is not a valid metric name; use letters, digits, _ . and -.'
        raise origin.error((*path, "name"), reason)
    if len(metric.names) > SERIES_MAX:
        reason = f"expected at most {SERIES_MAX} names, got {len(metric.names)}."
        raise origin.error((*path, "series"), reason)
    for series in metric.names:
        check_series(series, (*path, "series"), origin)
    _check_labels(metric, path, origin)
    for name, text in (
        ("maxAge", metric.max_age), ("hold", metric.hold), ("refresh", metric.refresh),
    ):  # fmt: skip
        check_positive(text, (*path, name), origin)
    if metric.coverage == "records" and metric.role != "index":
        reason = "records requires `role: index`; set that role, or use pods or none."
        raise origin.error((*path, "coverage"), reason)
    if metric.role != "plain" and metric.aggregator != "max":
        reason = f"{metric.aggregator} would miscount replicas; use max, or `role: plain`."
        raise origin.error((*path, "aggregator"), reason)


def check_label(label: str, path: FieldPath, origin: Origin) -> None:
    """Raise InvalidDocumentError for an invalid Prometheus label name."""
    if not _LABEL.fullmatch(label):
        reason = f'"{label}" is not a valid Prometheus label; use letters, digits and _.'
        raise origin.error(path, reason)


def check_series(name: str, path: FieldPath, origin: Origin) -> None:
    """Raise InvalidDocumentError for an invalid Prometheus metric name."""
    if not _SERIES.fullmatch(name):
        reason = f'"{name}" is not a valid Prometheus metric name; use letters, digits, _ and :.'
        raise origin.error(path, reason)


def _check_labels(metric: MetricEntry, path: FieldPath, origin: Origin) -> None:
    labels = [
        ("namespaceLabel", metric.namespace_label),
        ("memberLabel", metric.member_label),
        *(("requiredSelector", label) for label in metric.required_selector),
    ]
    for name, label in labels:
        if label:
            check_label(label, (*path, name), origin)
    if not all(metric.required_selector) or not metric.required_selector:
        reason = "a label is required, or the samples of all workloads would be mixed."
        raise origin.error((*path, "requiredSelector"), reason)
    if not metric.member_label:
        raise origin.error(
            (*path, "memberLabel"), "a label that identifies the member is required."
        )
    if metric.checks_members and metric.object.name_label not in metric.required_selector:
        reason = f'"{metric.object.name_label}" names the workload; add it to requiredSelector.'
        raise origin.error((*path, "object", "nameLabel"), reason)
