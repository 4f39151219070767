"""Schema and validation of ReplicasExecutorConfiguration.

By default no member is killed, and none is stopped unless all members report.
"""

import re
from collections.abc import Mapping
from typing import Final, Literal

from springtide.replicas.wire.config.adapter import (
    NAME_CHARS_MAX,
    SERIES_MAX,
    PrometheusEntry,
    check_address,
    check_headers,
    check_positive,
    check_server,
)
from springtide.replicas.wire.config.member import EtcdEntry, check_etcd
from springtide.wire import strict
from springtide.wire.config.sections import ClientTlsEntry, Strict, seconds
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

API_VERSION: Final = "springtide.io/v1alpha1"
KIND: Final = "ReplicasExecutorConfiguration"
REPLICAS_MAX: Final = 10_000
_TEMPLATE: Final = re.compile(r"[A-Za-z0-9:_.\\-]+@\.service")
_SERIES: Final = re.compile(r"[A-Za-z_:][A-Za-z0-9_:]*")
_LABEL: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")


class ProcessExecutorEntry(Strict, frozen=True, kw_only=True):
    command: tuple[str, ...]
    """Program and arguments. `{index}` is replaced here and in the next three fields."""
    environment: dict[str, str] = {}
    """Environment variables."""
    directory: str = ""
    """Working directory."""
    log: str = ""
    """File to append output to."""
    stop_signal: Literal["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2"] = "SIGTERM"
    """Signal that stops a member."""


class SystemdEntry(Strict, frozen=True, kw_only=True):
    template: str
    """Template unit, such as `chat@.service`."""
    user: bool = False
    """Use the user's service manager."""


class ExecEntry(Strict, frozen=True, kw_only=True):
    command: tuple[str, ...]
    """Command that scales."""
    observe: tuple[str, ...]
    """Command that lists members."""


class WebhookEntry(Strict, frozen=True, kw_only=True):
    url: str
    """URL that scales."""
    observe_url: str
    """URL that lists members."""
    token_file: str = ""
    """File with the bearer token to send."""
    headers: dict[str, str] = {}
    """Additional HTTP headers."""
    tls: ClientTlsEntry = ClientTlsEntry()


class KubeScaleEntry(Strict, frozen=True, kw_only=True):
    """Only StatefulSets are supported, because they delete the highest index first."""

    namespace: str
    """Workload namespace."""
    name: str
    """Workload name."""
    kind: Literal["StatefulSet"] = "StatefulSet"
    """Workload kind."""
    kubeconfig: str = ""
    """Kubeconfig file. Default: in-cluster."""
    context: str = ""
    """Kubeconfig context."""


class ExecutorEntry(Strict, frozen=True, kw_only=True):
    """Exactly one field must be set."""

    process: ProcessExecutorEntry | None = None
    systemd: SystemdEntry | None = None
    exec: ExecEntry | None = None
    webhook: WebhookEntry | None = None
    k8s_scale: KubeScaleEntry | None = None

    @property
    def configured(self) -> list[str]:
        """The keys of the configured executors."""
        return [name for name in KINDS if getattr(self, KINDS[name]) is not None]


KINDS: Final = {
    "process": "process",
    "systemd": "systemd",
    "exec": "exec",
    "webhook": "webhook",
    "k8sScale": "k8s_scale",
}
"""The attribute name for each configuration key."""
BY_INDEX: Final = frozenset({"process", "systemd"})


class ExecutorBoundsEntry(Strict, frozen=True, kw_only=True):
    min: int = 1
    """Minimum members."""
    max: int
    """Maximum members. Those above it still drain first."""


class PrometheusSourceEntry(PrometheusEntry, frozen=True, kw_only=True):
    expected_series: tuple[str, ...] = ("hpa_expect_replicas", "hpa_expect_replicas_count")
    """Names of the desired count."""
    index_series: tuple[str, ...] = ("hpa_stateful_index", "hpa_stateful_index_count")
    """Names of the floor."""
    generation_series: tuple[str, ...] = ("hpa_status_generation", "hpa_status_generation_count")
    """Names of the status generation."""
    target_label: str = "hpa_target_name"
    """Label that contains the workload's name."""
    namespace_label: str = "k8s_namespace_name"
    """Label that contains the namespace."""
    member_label: str = "instance"
    """Label that distinguishes members."""
    max_age: str = "60s"
    """Older data is ignored."""
    coverage: Literal["members", "none"] = "members"
    """`none` trusts the floor even if some members do not report."""


class EtcdSourceEntry(EtcdEntry, frozen=True, kw_only=True):
    kind: str = "StatefulSet"
    """The members' `workload.kind`."""
    api_version: str = "apps/v1"
    """The members' `workload.apiVersion`."""
    environment: str = ""
    """The members' `workload.environment`."""
    max_age: str = "60s"
    """Older data is ignored."""


class SourceEntry(Strict, frozen=True, kw_only=True):
    """The source of the desired state. Exactly one field must be set."""

    prometheus: PrometheusSourceEntry | None = None
    etcd: EtcdSourceEntry | None = None


class ExecutorDocument(Strict, frozen=True, kw_only=True):
    """The configuration file; `metadata` is ignored."""

    api_version: Literal["springtide.io/v1alpha1"] = API_VERSION
    kind: Literal["ReplicasExecutorConfiguration"] = KIND
    metadata: dict[str, object] = {}
    workload: str
    """The members' `workload.name`."""
    namespace: str = ""
    """Count only members of this namespace."""
    executor: ExecutorEntry
    """Exactly one executor."""
    source: SourceEntry
    """Exactly one of `prometheus` and `etcd`."""
    bounds: ExecutorBoundsEntry
    state_directory: str
    """Directory for this executor's exclusive use."""
    bind_address: str = "127.0.0.1:9397"
    """Listen address."""
    interval: str = "5s"
    """Polling interval; one second during a change."""
    call_timeout: str = "10s"
    """After this time, a call's outcome is unknown."""
    settle: str = "30s"
    """Delay before retrying a call with an unknown outcome."""
    grace: str = "30s"
    """A member that takes longer to stop is reported."""
    force_after: str = ""
    """Kill it after this time, at least `grace`. For `process` and `systemd` only."""


def read_executor(value: object, *, origin: Origin) -> ExecutorDocument:
    """Decode and validate the document, or raise `InvalidDocumentError`."""
    if isinstance(value, Mapping) and value.get("kind") != KIND:
        raise origin.error(("kind",), f"expected a {KIND}; set `kind: {KIND}`.")
    document = strict.read(value, ExecutorDocument, origin=origin)
    if not 1 <= len(document.workload) <= NAME_CHARS_MAX:
        reason = "invalid workload name; use the members' hpa_target_name label."
        raise origin.error(("workload",), reason)
    if not document.state_directory:
        reason = "a directory is required to persist state; use a separate one per workload."
        raise origin.error(("stateDirectory",), reason)
    _check_bounds(document.bounds, origin)
    _check_times(document, origin)
    _check_executor(document.executor, origin)
    _check_sources(document.source, origin)
    return document


def _check_bounds(bounds: ExecutorBoundsEntry, origin: Origin) -> None:
    if not 1 <= bounds.min <= REPLICAS_MAX:
        reason = f"{bounds.min} is out of range; use 1 to {REPLICAS_MAX}."
        raise origin.error(("bounds", "min"), reason)
    if not bounds.min <= bounds.max <= REPLICAS_MAX:
        reason = f"{bounds.max} is out of range; use {bounds.min} to {REPLICAS_MAX}."
        raise origin.error(("bounds", "max"), reason)


def _check_times(document: ExecutorDocument, origin: Origin) -> None:
    for name, text in (
        ("interval", document.interval),
        ("callTimeout", document.call_timeout),
        ("settle", document.settle),
        ("grace", document.grace),
    ):
        check_positive(text, (name,), origin)
    if not document.force_after:
        return
    grace_s = seconds(document.grace, ("grace",), origin=origin)
    if seconds(document.force_after, ("forceAfter",), origin=origin) < grace_s:
        reason = f'"{document.force_after}" is shorter than grace; use {document.grace} or more.'
        raise origin.error(("forceAfter",), reason)
    if not BY_INDEX.intersection(document.executor.configured):
        reason = "only the process and systemd executors can kill members; remove this field."
        raise origin.error(("forceAfter",), reason)


def _check_executor(entry: ExecutorEntry, origin: Origin) -> None:
    if len(entry.configured) != 1:
        count = (
            "no executor is" if not entry.configured else f"{' and '.join(entry.configured)} are"
        )
        raise origin.error(("executor",), f"{count} set; use exactly one of {', '.join(KINDS)}.")
    if entry.process is not None:
        _check_command(entry.process.command, ("executor", "process", "command"), origin)
    if entry.systemd is not None and not _TEMPLATE.fullmatch(entry.systemd.template):
        reason = f'"{entry.systemd.template}" is not a template unit; use the form chat@.service.'
        raise origin.error(("executor", "systemd", "template"), reason)
    if entry.exec is not None:
        _check_command(entry.exec.command, ("executor", "exec", "command"), origin)
        _check_command(entry.exec.observe, ("executor", "exec", "observe"), origin)
    if entry.webhook is not None:
        check_address(entry.webhook.url, ("executor", "webhook", "url"), origin)
        check_address(entry.webhook.observe_url, ("executor", "webhook", "observeUrl"), origin)
        check_headers(entry.webhook.headers, ("executor", "webhook", "headers"), origin)


def _check_command(command: tuple[str, ...], path: FieldPath, origin: Origin) -> None:
    if not command or not command[0]:
        raise origin.error(path, "the command is empty; list the program and its arguments.")
    if any("\0" in argument for argument in command):
        raise origin.error(path, "arguments cannot contain a NUL character; remove it.")


def _check_sources(source: SourceEntry, origin: Origin) -> None:
    if (source.prometheus is None) == (source.etcd is None):
        reason = "exactly one source is required; set either source.prometheus or source.etcd."
        raise origin.error(("source",), reason)
    if source.prometheus is not None:
        _check_source(source.prometheus, origin)
    if source.etcd is not None:
        check_etcd(source.etcd, origin, ("source", "etcd"))
        check_positive(source.etcd.max_age, ("source", "etcd", "maxAge"), origin)


def _check_source(entry: PrometheusSourceEntry, origin: Origin) -> None:
    path = ("source", "prometheus")
    check_server(entry, path, origin)
    check_positive(entry.max_age, (*path, "maxAge"), origin)
    for name, series in (
        ("expectedSeries", entry.expected_series),
        ("indexSeries", entry.index_series),
        ("generationSeries", entry.generation_series),
    ):
        if not 1 <= len(series) <= SERIES_MAX or not all(map(_SERIES.fullmatch, series)):
            reason = f"expected 1 to {SERIES_MAX} series names made of letters, digits, _ and :."
            raise origin.error((*path, name), reason)
    for name, label in (
        ("targetLabel", entry.target_label),
        ("namespaceLabel", entry.namespace_label),
        ("memberLabel", entry.member_label),
    ):
        if not _LABEL.fullmatch(label):
            reason = f'"{label}" is not a valid Prometheus label; use letters, digits and _.'
            raise origin.error((*path, name), reason)
