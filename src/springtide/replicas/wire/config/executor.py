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
    seconds,
)
from springtide.replicas.wire.config.member import EtcdEntry, check_etcd
from springtide.wire import strict
from springtide.wire.config.sections import ClientTlsEntry, Strict
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

API_VERSION: Final = "springtide.io/v1alpha1"
KIND: Final = "ReplicasExecutorConfiguration"
REPLICAS_MAX: Final = 10_000
_TEMPLATE: Final = re.compile(r"[A-Za-z0-9:_.\\-]+@\.service")
_SERIES: Final = re.compile(r"[A-Za-z_:][A-Za-z0-9_:]*")
_LABEL: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")


class ProcessExecutorEntry(Strict, frozen=True, kw_only=True):
    """Local processes; `{index}` is replaced by the member index."""

    command: tuple[str, ...]
    environment: dict[str, str] = {}
    directory: str = ""
    log: str = ""
    stop_signal: Literal["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2"] = "SIGTERM"


class SystemdEntry(Strict, frozen=True, kw_only=True):
    """Instances of a template unit, such as `chat@.service`."""

    template: str
    user: bool = False


class ExecEntry(Strict, frozen=True, kw_only=True):
    """One command that scales and one that lists the members."""

    command: tuple[str, ...]
    observe: tuple[str, ...]


class WebhookEntry(Strict, frozen=True, kw_only=True):
    """One URL that scales and one that lists the members."""

    url: str
    observe_url: str
    token_file: str = ""
    headers: dict[str, str] = {}
    tls: ClientTlsEntry = ClientTlsEntry()


class KubeScaleEntry(Strict, frozen=True, kw_only=True):
    """Only StatefulSets are supported, because they delete the highest index first."""

    namespace: str
    name: str
    kind: Literal["StatefulSet"] = "StatefulSet"
    kubeconfig: str = ""
    context: str = ""


class ExecutorEntry(Strict, frozen=True, kw_only=True):
    """Exactly one field must be set."""

    process: ProcessExecutorEntry | None = None
    systemd: SystemdEntry | None = None
    exec: ExecEntry | None = None
    webhook: WebhookEntry | None = None
    k8s_scale: KubeScaleEntry | None = None

    @property
    def given(self) -> list[str]:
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
    max: int


class PrometheusSourceEntry(PrometheusEntry, frozen=True, kw_only=True):
    expected_series: tuple[str, ...] = ("hpa_expect_replicas", "hpa_expect_replicas_count")
    index_series: tuple[str, ...] = ("hpa_stateful_index", "hpa_stateful_index_count")
    generation_series: tuple[str, ...] = ("hpa_status_generation", "hpa_status_generation_count")
    target_label: str = "hpa_target_name"
    namespace_label: str = "k8s_namespace_name"
    member_label: str = "instance"
    max_age: str = "60s"
    coverage: Literal["members", "none"] = "members"


class EtcdSourceEntry(EtcdEntry, frozen=True, kw_only=True):
    kind: str = "StatefulSet"
    api_version: str = "apps/v1"
    environment: str = ""
    max_age: str = "60s"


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
    namespace: str = ""
    executor: ExecutorEntry
    source: SourceEntry
    bounds: ExecutorBoundsEntry
    state_directory: str
    bind_address: str = "127.0.0.1:9397"
    interval: str = "5s"
    call_timeout: str = "10s"
    settle: str = "30s"
    grace: str = "30s"
    force_after: str = ""


def read_executor(value: object, *, origin: Origin) -> ExecutorDocument:
    """Decode and validate the document, or raise `InvalidDocumentError`."""
    if isinstance(value, Mapping) and value.get("kind") != KIND:
        raise origin.fault(("kind",), f"expected a {KIND}; set `kind: {KIND}`.")
    document = strict.read(value, ExecutorDocument, origin=origin)
    if not 1 <= len(document.workload) <= NAME_CHARS_MAX:
        reason = "invalid workload name; use the members' hpa_target_name label."
        raise origin.fault(("workload",), reason)
    if not document.state_directory:
        reason = "a directory is required to persist state; use a separate one per workload."
        raise origin.fault(("stateDirectory",), reason)
    _check_bounds(document.bounds, origin)
    _check_times(document, origin)
    _check_executor(document.executor, origin)
    _check_sources(document.source, origin)
    return document


def _check_bounds(bounds: ExecutorBoundsEntry, origin: Origin) -> None:
    if not 1 <= bounds.min <= REPLICAS_MAX:
        reason = f"{bounds.min} is out of range; use 1 to {REPLICAS_MAX}."
        raise origin.fault(("bounds", "min"), reason)
    if not bounds.min <= bounds.max <= REPLICAS_MAX:
        reason = f"{bounds.max} is out of range; use {bounds.min} to {REPLICAS_MAX}."
        raise origin.fault(("bounds", "max"), reason)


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
        raise origin.fault(("forceAfter",), reason)
    if not BY_INDEX.intersection(document.executor.given):
        reason = "only the process and systemd executors can kill members; remove this field."
        raise origin.fault(("forceAfter",), reason)


def _check_executor(entry: ExecutorEntry, origin: Origin) -> None:
    if len(entry.given) != 1:
        count = "no executor is" if not entry.given else f"{' and '.join(entry.given)} are"
        raise origin.fault(("executor",), f"{count} set; use exactly one of {', '.join(KINDS)}.")
    if entry.process is not None:
        _check_command(entry.process.command, ("executor", "process", "command"), origin)
    if entry.systemd is not None and not _TEMPLATE.fullmatch(entry.systemd.template):
        reason = f'"{entry.systemd.template}" is not a template unit; use the form chat@.service.'
        raise origin.fault(("executor", "systemd", "template"), reason)
    if entry.exec is not None:
        _check_command(entry.exec.command, ("executor", "exec", "command"), origin)
        _check_command(entry.exec.observe, ("executor", "exec", "observe"), origin)
    if entry.webhook is not None:
        check_address(entry.webhook.url, ("executor", "webhook", "url"), origin)
        check_address(entry.webhook.observe_url, ("executor", "webhook", "observeUrl"), origin)
        check_headers(entry.webhook.headers, ("executor", "webhook", "headers"), origin)


def _check_command(command: tuple[str, ...], path: FieldPath, origin: Origin) -> None:
    if not command or not command[0]:
        raise origin.fault(path, "the command is empty; list the program and its arguments.")
    if any("\0" in each for each in command):
        raise origin.fault(path, "arguments cannot contain a NUL character; remove it.")


def _check_sources(source: SourceEntry, origin: Origin) -> None:
    if (source.prometheus is None) == (source.etcd is None):
        reason = "exactly one source is required; set either source.prometheus or source.etcd."
        raise origin.fault(("source",), reason)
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
            raise origin.fault((*path, name), reason)
    for name, label in (
        ("targetLabel", entry.target_label),
        ("namespaceLabel", entry.namespace_label),
        ("memberLabel", entry.member_label),
    ):
        if not _LABEL.fullmatch(label):
            reason = f'"{label}" is not a valid Prometheus label; use letters, digits and _.'
            raise origin.fault((*path, name), reason)
