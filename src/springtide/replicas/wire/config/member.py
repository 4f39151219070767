"""The `store`, `prometheus`, `application` and `process` sections of ReplicasConfiguration."""

import ipaddress
import re
from collections.abc import Sequence
from typing import Final, Protocol

from springtide.replicas.wire.config.adapter import (
    PrometheusEntry,
    check_address,
    check_headers,
    check_series,
)
from springtide.replicas.wire.config.durations import parse_ms, parse_whole_seconds_ms
from springtide.wire.config.sections import ClientTlsEntry, Strict
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

ENDPOINTS_MAX: Final = 32
PORT_MAX: Final = 65535
TIMEOUT_MS_MIN: Final = 10
MEMBER_MS_MIN: Final = 2_000
"""etcd leases use whole seconds and are renewed three times per TTL."""
CONFIRM_MS_MIN: Final = 1_000
_URL_EXAMPLE: Final = "http://127.0.0.1:8080/path"
_FLAGS: Final = {
    "application.requests.url": "--metrics-url",
    "application.requests.gauges": "--gauge",
    "application.drain": "--drain-url",
}
_LABEL: Final = re.compile(r'\s*([A-Za-z_][A-Za-z0-9_]*)\s*=\s*"([^"\\]*)"\s*(?:,|$)')


class EtcdEntry(Strict, frozen=True, kw_only=True):
    """Endpoints, credentials and key prefixes of etcd."""

    endpoints: tuple[str, ...]
    """Client URLs."""
    prefix: str = "/atapp/hpa/"
    """Key prefix of the status."""
    discovery: str = "/atapp/services/"
    """Key prefix of the members."""
    type_id: int = 0
    """Service type ID, for legacy members."""
    user: str = ""
    """User name."""
    password_file: str = ""
    """File with the password."""
    timeout: str = "5s"
    """Request timeout."""
    member_ttl: str = "15s"
    """Duration of a member's lease, in whole seconds."""
    confirm_interval: str = "20s"
    """How often to confirm the status. Keep it below `metrics.statusMaxAge`."""
    tls: ClientTlsEntry = ClientTlsEntry()


class KubernetesEntry(Strict, frozen=True, kw_only=True):
    """The Kubernetes store. The namespace and pod name come from the environment."""

    selector: str
    """Label selector of the workload's pods."""
    kubeconfig: str = ""
    """Kubeconfig file. Default: in-cluster."""
    context: str = ""
    """Kubeconfig context."""
    port: int = 0
    """Application port that peers connect to."""
    container: str = ""
    """The member's container. If unset, any container restart counts as `member_lost`."""


class StoreEntry(Strict, frozen=True, kw_only=True):
    """Exactly one field must be set."""

    etcd: EtcdEntry | None = None
    kubernetes: KubernetesEntry | None = None


class RequestsEntry(Strict, frozen=True, kw_only=True):
    """Counts an unmodified server's requests: the ready and stateful checks, and `hpa_inflight_requests`."""

    url: str | tuple[str, ...]
    """URL of the server's Prometheus metrics, or a list if the pod runs several servers."""
    gauges: tuple[str, ...]
    """Gauges that add up to its running and queued requests. `name{label="value"}` selects series."""
    health: str = ""
    """URL that returns 2xx while the server can take requests. If set, the metrics page has no say in whether the pod serves."""
    quiet_time: str = "0s"
    """How long a drain waits after the last request, for work that the gauges do not show."""

    def quiet_ms(self, origin: Origin) -> int:
        return parse_ms(self.quiet_time, origin, ("application", "requests", "quietTime"))

    @property
    def urls(self) -> tuple[str, ...]:
        return (self.url,) if isinstance(self.url, str) else self.url


def parse_gauge(text: str) -> tuple[str, dict[str, str]]:
    """Split `name{label="value"}`. The name is all of the text if the labels are malformed."""
    name, _, labels = text.removesuffix("}").partition("{")
    pairs = _LABEL.findall(labels)
    is_valid = text.endswith("}") and pairs and not _LABEL.sub("", labels)
    return (name, dict(pairs)) if is_valid and len(dict(pairs)) == len(pairs) else (text, {})


class ApplicationEntry(Strict, frozen=True, kw_only=True):
    """The application's URLs. Checks return `true` or `false`; events any 2xx status."""

    ready: str = ""
    """URL of the ready check."""
    stateful: str = ""
    """URL of the stateful check."""
    events: str = ""
    """URL that receives events."""
    drain: str = ""
    """URL that makes the application take no more work. It receives a POST when the pod stops."""
    timeout: str = "5s"
    """Request timeout. A metrics page that takes longer is late, but is still awaited."""
    token_file: str = ""
    """File with the bearer token to send."""
    address: str = ""
    """Address at which peers reach the application. Default: the pod's."""
    requests: RequestsEntry | None = None
    tls: ClientTlsEntry = ClientTlsEntry()

    @property
    def urls(self) -> tuple[str, ...]:
        """Every URL that is set."""
        server = () if self.requests is None else (*self.requests.urls, self.requests.health)
        urls = (self.ready, self.stateful, self.events, self.drain, *server)
        return tuple(url for url in urls if url)


class ProcessEntry(Strict, frozen=True, kw_only=True):
    """The admin and metrics listeners."""

    bind_address: str = "127.0.0.1:9398"
    """Address of the admin API. Without `tokenFile`, this port takes no overrides."""
    metrics_bind_address: str = ":9399"
    """Plain HTTP address for metrics and probes; empty disables it."""
    token_file: str = ""
    """Bearer token of the admin API's port. Required unless it listens on loopback."""
    prestop_on_metrics: bool = True
    """Serve `/hpa/prestop` on the metrics port for the kubelet. It drains only a deleted pod."""


class MemberSections(Protocol):
    """The sections needed to run a member from a file."""

    @property
    def store(self) -> StoreEntry | None: ...

    @property
    def prometheus(self) -> PrometheusEntry | None: ...

    @property
    def application(self) -> ApplicationEntry: ...

    @property
    def process(self) -> ProcessEntry: ...


def check_member(entry: MemberSections, origin: Origin) -> None:
    """Raise `InvalidDocumentError` for the first invalid section."""
    store = entry.store
    if store is None or (store.etcd is None) == (store.kubernetes is None):
        reason = "exactly one store is required; set either store.etcd or store.kubernetes."
        raise origin.error(("store",), reason)
    if store.etcd is not None:
        check_etcd(store.etcd, origin, ("store", "etcd"))
    if store.kubernetes is not None:
        _check_kubernetes(store.kubernetes, origin)
    _check_application(entry.application, origin)
    _check_process(entry.process, origin)
    if entry.prometheus is not None:
        check_address(entry.prometheus.url, ("prometheus", "url"), origin, example=_URL_EXAMPLE)
        parse_ms(entry.prometheus.timeout, origin, ("prometheus", "timeout"), min_ms=100)
        check_headers(entry.prometheus.headers, ("prometheus", "headers"), origin)


def application_from_flags(
    urls: Sequence[str], gauges: Sequence[str], drain_url: str
) -> ApplicationEntry:
    """Return the light mode's application. Raise `InvalidDocumentError` for an invalid flag."""
    requests = RequestsEntry(url=tuple(urls), gauges=tuple(gauges)) if urls or gauges else None
    entry = ApplicationEntry(requests=requests, drain=drain_url)
    try:
        _check_application(entry, Origin(source="flags"))
    except InvalidDocumentError as error:
        flag = _FLAGS[error.field.partition("[")[0]]
        raise InvalidDocumentError(flag, line=0, field="", reason=error.reason) from error
    return entry


def check_etcd(entry: EtcdEntry, origin: Origin, path: FieldPath) -> None:
    if not 1 <= len(entry.endpoints) <= ENDPOINTS_MAX:
        reason = f"expected 1 to {ENDPOINTS_MAX} endpoints, got {len(entry.endpoints)}."
        raise origin.error((*path, "endpoints"), reason)
    for index, endpoint in enumerate(entry.endpoints):
        check_address(endpoint, (*path, "endpoints", index), origin, example=_URL_EXAMPLE)
    for name, text in (("prefix", entry.prefix), ("discovery", entry.discovery)):
        if not text.startswith("/"):
            raise origin.error(
                (*path, name), f'"{text}" is not a valid key prefix; start it with a slash.'
            )
    if bool(entry.user) != bool(entry.password_file):
        missing = "passwordFile" if entry.user else "user"
        raise origin.error((*path, missing), "user and passwordFile must be set together.")
    parse_ms(entry.timeout, origin, (*path, "timeout"), min_ms=TIMEOUT_MS_MIN)
    parse_whole_seconds_ms(entry.member_ttl, origin, (*path, "memberTtl"), min_ms=MEMBER_MS_MIN)
    path = (*path, "confirmInterval")
    parse_ms(entry.confirm_interval, origin, path, min_ms=CONFIRM_MS_MIN)


def _check_kubernetes(entry: KubernetesEntry, origin: Origin) -> None:
    path: FieldPath = ("store", "kubernetes")
    if not entry.selector:
        reason = "an empty selector matches every pod; use the workload's pod labels."
        raise origin.error((*path, "selector"), reason)
    if not 0 <= entry.port <= PORT_MAX:
        raise origin.error(
            (*path, "port"), f"{entry.port} is not a valid port; use 0 to {PORT_MAX}."
        )


def _check_application(entry: ApplicationEntry, origin: Origin) -> None:
    for name, url in (
        ("ready", entry.ready),
        ("stateful", entry.stateful),
        ("events", entry.events),
        ("drain", entry.drain),
    ):
        if url:
            check_address(url, ("application", name), origin, example=_URL_EXAMPLE)
    parse_ms(entry.timeout, origin, ("application", "timeout"), min_ms=TIMEOUT_MS_MIN)
    if entry.requests is not None:
        if entry.stateful:
            reason = "application.requests is the stateful check; remove one of the two."
            raise origin.error(("application", "stateful"), reason)
        _check_requests(entry.requests, origin)
    if entry.tls != ClientTlsEntry() and not any(url.startswith("https") for url in entry.urls):
        raise origin.error(
            ("application", "tls"), "no URL uses https; change them, or remove this."
        )


def _check_requests(entry: RequestsEntry, origin: Origin) -> None:
    path: FieldPath = ("application", "requests")
    if not entry.urls or len(set(entry.urls)) < len(entry.urls):
        raise origin.error((*path, "url"), "list each server's metrics page once.")
    for url in entry.urls:
        check_address(url, (*path, "url"), origin, example="http://127.0.0.1:8000/metrics")
    if entry.health:
        check_address(
            entry.health, (*path, "health"), origin, example="http://127.0.0.1:8000/health"
        )
    entry.quiet_ms(origin)
    if not entry.gauges:
        reason = "no gauge is listed; name those of the running and the queued requests."
        raise origin.error((*path, "gauges"), reason)
    gauges = [parse_gauge(text) for text in entry.gauges]
    for index, (name, labels) in enumerate(gauges):
        if "{" in name:
            reason = f'{name} is not a valid selector; use the form name{{label="value"}}.'
            raise origin.error((*path, "gauges", index), reason)
        check_series(name, (*path, "gauges", index), origin)
        for other_name, other in gauges[:index]:
            if name == other_name and all(
                labels[key] == other[key] for key in labels.keys() & other
            ):
                reason = (
                    f"{name} is listed twice; remove one, or select different values of a label."
                )
                raise origin.error((*path, "gauges", index), reason)


def _check_process(entry: ProcessEntry, origin: Origin) -> None:
    host = entry.bind_address.rpartition(":")[0].strip("[]")
    if entry.token_file or host == "localhost" or _is_loopback(host):
        return
    reason = (
        f"{entry.bind_address} would expose the status and configuration without authentication; listen on "
        "127.0.0.1, or set tokenFile."
    )
    raise origin.error(("process", "bindAddress"), reason)


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False
