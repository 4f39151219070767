"""The ExtenderConfiguration document.

Command-line flags override its fields. The device configuration uses HAMi's format, inline or in a
separate file. Set `reservationWrittenAt: filter` if kube-scheduler binds pods itself.
"""

from collections.abc import Mapping
from typing import Final, Literal

import msgspec

from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.wire import strict
from springtide.wire.config.sections import Strict
from springtide.wire.config.simulation import SimulationEntry
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

API_VERSION: Final = "springtide.io/v1alpha1"
KIND: Final = "ExtenderConfiguration"
BY_EXTENDER: Final = "extender"
BY_SCHEDULER: Final = "scheduler"
AT_FILTER: Final = "filter"
WHY_ACCOUNT: Final = "springtide-why"
"""The ServiceAccount and token audience of `springtide why` in restricted mode."""


class TlsEntry(
    Strict, frozen=True, kw_only=True, rename={"client_ca_file": "clientCAFile",
                                                "cert_file": "certFile", "key_file": "keyFile"}
):  # fmt: skip
    """The serving certificate and the CA bundle for client certificates."""

    cert_file: str = ""
    key_file: str = ""
    client_ca_file: str = ""


class AccessEntry(Strict, frozen=True, kw_only=True):
    """Which clients may call which endpoints. The other fields require `mode: restricted`."""

    mode: Literal["open", "restricted"] = "open"
    webhook_client_certificate: bool = False
    why_enabled: bool = True
    why_identities: tuple[str, ...] = ()


class LeaderElectionEntry(Strict, frozen=True, kw_only=True):
    """The election Lease: that of the co-located kube-scheduler, or the extender's `own`."""

    enabled: bool = False
    own: bool = False
    namespace: str = ""
    name: str = ""


class DeviceProfilesEntry(Strict, frozen=True, kw_only=True):
    """Whether the leader validates nodes against their device profiles."""

    enabled: bool = False


class PreemptionEntry(Strict, frozen=True, kw_only=True):
    """Whether the extender evicts lower-priority pods to free devices."""

    evict: bool = False


class LimitsEntry(Strict, frozen=True, kw_only=True):
    """Limits on body size and concurrent requests."""

    body_mib: int = 128
    requests: int = 64


class ExtenderDocument(Strict, frozen=True, kw_only=True):
    """The top-level document; `metadata` is ignored."""

    api_version: Literal["springtide.io/v1alpha1"] = API_VERSION
    kind: Literal["ExtenderConfiguration"] = KIND
    metadata: dict[str, object] = {}
    bind_address: str = "127.0.0.1:8080"
    metrics_bind_address: str = ":9395"
    tls: TlsEntry = TlsEntry()
    access: AccessEntry = AccessEntry()
    enable_ascend: bool | None = None
    enable_iluvatar: bool | None = None
    legacy_metrics: bool = False
    scheduler_name: str = ""
    force_overwrite_default_scheduler: bool = True
    node_scheduler_policy: str = "binpack"
    gpu_scheduler_policy: str = "spread"
    node_choice: Literal["extender", "scheduler"] = BY_EXTENDER
    node_selector: dict[str, str] = {}
    node_lock_timeout: str = "5m"
    node_lock_retry_timeout: str = "28s"
    bind_wait_timeout: str = "28s"
    reservation_timeout: str = "10m"
    reservation_written_at: Literal["bind", "filter"] = "bind"
    request_timeout: str = "10s"
    shutdown_delay: str = "5s"
    leader_election: LeaderElectionEntry = LeaderElectionEntry()
    limits: LimitsEntry = LimitsEntry()
    device_profiles: DeviceProfilesEntry = DeviceProfilesEntry()
    preemption: PreemptionEntry = PreemptionEntry()
    device_config: dict[str, object] | None = None
    device_config_file: str = ""
    simulation: SimulationEntry | None = None


class ExtenderTimeouts(msgspec.Struct, frozen=True, kw_only=True):
    """The parsed durations of a configuration, in seconds."""

    node_lock_s: float
    node_lock_retry_s: float
    bind_wait_s: float
    reservation_s: float
    request_s: float
    leave_s: float


def read_extender(value: object, *, origin: Origin) -> ExtenderDocument:
    """Decode and validate a configuration, or raise InvalidDocumentError."""
    if isinstance(value, Mapping) and value.get("kind") != KIND:
        raise origin.fault(("kind",), f"expected {KIND}; set `kind: {KIND}`.")
    document = strict.read(value, ExtenderDocument, origin=origin)
    parse_timeouts(document, origin=origin)
    if document.node_choice == BY_SCHEDULER and document.reservation_written_at == AT_FILTER:
        reason = "nodeChoice is scheduler, so nothing is reserved before the bind; use bind."
        raise origin.fault(("reservationWrittenAt",), reason)
    limits = document.limits
    for name, number in (("bodyMib", limits.body_mib), ("requests", limits.requests)):
        if number < 1:
            raise origin.fault(("limits", name), f"must be at least 1, got {number}.")
    if document.device_config is not None and document.device_config_file:
        reason = "deviceConfig and deviceConfigFile are mutually exclusive; remove one of them."
        raise origin.fault(("deviceConfigFile",), reason)
    return document


def check_access(document: ExtenderDocument, *, origin: Origin) -> None:
    """Raise InvalidDocumentError if the access settings cannot take effect."""
    access = document.access
    if access.mode == "open" and access != AccessEntry():
        reason = "the other access fields have no effect in open mode; set it to restricted."
        raise origin.fault(("access", "mode"), reason)
    if access.webhook_client_certificate and not document.tls.client_ca_file:
        reason = "there is no CA to verify client certificates; set tls.clientCAFile."
        raise origin.fault(("access", "webhookClientCertificate"), reason)


def parse_timeouts(document: ExtenderDocument, *, origin: Origin) -> ExtenderTimeouts:
    """Parse all durations, or raise InvalidDocumentError."""

    def seconds(path: FieldPath, text: str) -> float:
        try:
            found = parse_duration_ns(text) / SECOND_NS
        except MalformedDurationError as error:
            reason = f'"{text}" is not a valid duration; use a value such as 30s, 5m or 1h.'
            raise origin.fault(path, reason) from error
        if found < 0:
            raise origin.fault(path, f'"{text}" is negative; use 0s or more.')
        return found

    return ExtenderTimeouts(
        node_lock_s=seconds(("nodeLockTimeout",), document.node_lock_timeout),
        node_lock_retry_s=seconds(("nodeLockRetryTimeout",), document.node_lock_retry_timeout),
        bind_wait_s=seconds(("bindWaitTimeout",), document.bind_wait_timeout),
        reservation_s=seconds(("reservationTimeout",), document.reservation_timeout),
        request_s=seconds(("requestTimeout",), document.request_timeout),
        leave_s=seconds(("shutdownDelay",), document.shutdown_delay),
    )
