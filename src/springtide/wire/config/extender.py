"""The ExtenderConfiguration document.

Command-line flags override its fields. The device configuration uses HAMi's format, inline or in a
separate file. Set `reservationWrittenAt: filter` if kube-scheduler binds pods itself.
"""

from collections.abc import Mapping
from typing import Final, Literal

import msgspec

from springtide.wire import strict
from springtide.wire.config.sections import Strict, seconds
from springtide.wire.config.simulation import SimulationEntry
from springtide.wire.origin import Origin

API_VERSION: Final = "springtide.io/v1alpha1"
KIND: Final = "ExtenderConfiguration"
BY_EXTENDER: Final = "extender"
BY_SCHEDULER: Final = "scheduler"
AT_FILTER: Final = "filter"


class TlsEntry(
    Strict, frozen=True, kw_only=True, rename={"client_ca_file": "clientCAFile",
                                                "cert_file": "certFile", "key_file": "keyFile"}
):  # fmt: skip
    """The serving certificate and the CA bundle for client certificates."""

    cert_file: str = ""
    """PEM certificate."""
    key_file: str = ""
    """PEM private key."""
    client_ca_file: str = ""
    """CA bundle for verifying clients."""


class AccessEntry(Strict, frozen=True, kw_only=True):
    mode: Literal["open", "restricted"] = "open"
    """`restricted` authenticates clients and enables the other `access` fields."""
    webhook_client_certificate: bool = False
    """Require a client certificate on `/webhook`."""
    why_enabled: bool = True
    """Serve `/v1/why`."""
    why_identities: tuple[str, ...] = ()
    """Users whose tokens may call `/v1/why`."""
    trust_loopback: bool = True
    """Accept loopback clients without a certificate. Turn it off on the host's network."""


class LeaderElectionEntry(Strict, frozen=True, kw_only=True):
    """The election Lease: that of the co-located kube-scheduler, or the extender's `own`."""

    enabled: bool = False
    """Schedule only while leading."""
    own: bool = False
    """Hold a separate Lease instead of following kube-scheduler's."""
    namespace: str = ""
    """Namespace of the Lease."""
    name: str = ""
    """Name of the Lease."""


class DeviceProfilesEntry(Strict, frozen=True, kw_only=True):
    enabled: bool = False
    """Run the DeviceProfile controller."""


class PreemptionEntry(Strict, frozen=True, kw_only=True):
    evict: bool = False
    """Evict lower-priority pods to free devices."""


class LimitsEntry(Strict, frozen=True, kw_only=True):
    body_mib: int = 128
    """Maximum size of a request body."""
    requests: int = 64
    """Maximum concurrent API server requests."""


class ExtenderDocument(Strict, frozen=True, kw_only=True):
    """The top-level document; `metadata` is ignored."""

    api_version: Literal["springtide.io/v1alpha1"] = API_VERSION
    kind: Literal["ExtenderConfiguration"] = KIND
    metadata: dict[str, object] = {}
    bind_address: str = "127.0.0.1:8080"
    """Listen address."""
    extender_bind_address: str = ""
    """A separate listen address for kube-scheduler's calls, which `bindAddress` then rejects."""
    metrics_bind_address: str = ":9395"
    """Plain HTTP address for metrics and probes; empty disables it."""
    tls: TlsEntry = TlsEntry()
    access: AccessEntry = AccessEntry()
    enable_ascend: bool | None = None
    """Schedule Ascend devices. Default: true."""
    enable_iluvatar: bool | None = None
    """Schedule Iluvatar devices. Default: true."""
    legacy_metrics: bool = False
    """Also export the metric names used before HAMi 2.9."""
    scheduler_name: str = ""
    """The `schedulerName` that the webhook sets on device pods."""
    force_overwrite_default_scheduler: bool = True
    """Also rewrite pods that name `default-scheduler`."""
    node_scheduler_policy: str = "binpack"
    """Default node policy: binpack, spread or fragmentation."""
    gpu_scheduler_policy: str = "spread"
    """Default device policy: binpack, spread, fragmentation, numa, mutex or topology-aware."""
    node_choice: Literal["extender", "scheduler"] = BY_EXTENDER
    """The component that selects the node."""
    node_selector: dict[str, str] = {}
    """Use only HAMi nodes with these labels."""
    node_lock_timeout: str = "5m"
    """Lifetime of a node lock."""
    node_lock_retry_timeout: str = "28s"
    """How long a pod of a pod group waits for a node lock."""
    bind_wait_timeout: str = "28s"
    """How long other pods wait. Keep it below kube-scheduler's `httpTimeout`."""
    reservation_timeout: str = "10m"
    """Lifetime of an unbound reservation."""
    reservation_written_at: Literal["bind", "filter"] = "bind"
    """When to annotate the pod. Use `filter` if there is no `bindVerb`."""
    success_events: bool = True
    """Record `FilteringSucceed` and `BindingSucceed`, as HAMi does. Costs two API writes per pod."""
    request_timeout: str = "10s"
    """Timeout of API server requests."""
    shutdown_delay: str = "5s"
    """How long to keep serving after SIGTERM."""
    leader_election: LeaderElectionEntry = LeaderElectionEntry()
    limits: LimitsEntry = LimitsEntry()
    device_profiles: DeviceProfilesEntry = DeviceProfilesEntry()
    preemption: PreemptionEntry = PreemptionEntry()
    device_config: dict[str, object] | None = None
    """HAMi's device configuration. Default: that of HAMi's chart."""
    device_config_file: str = ""
    """File to read instead of `deviceConfig`."""
    simulation: SimulationEntry | None = None
    """Enables the simulation service."""


class ExtenderTimeouts(msgspec.Struct, frozen=True, kw_only=True):
    """The parsed durations of a configuration, in seconds."""

    node_lock_s: float
    node_lock_retry_s: float
    bind_wait_s: float
    reservation_s: float
    request_s: float
    shutdown_delay_s: float


def read_extender(value: object, *, origin: Origin) -> ExtenderDocument:
    """Decode and validate a configuration, or raise InvalidDocumentError."""
    if isinstance(value, Mapping) and value.get("kind") != KIND:
        raise origin.error(("kind",), f"expected {KIND}; set `kind: {KIND}`.")
    document = strict.read(value, ExtenderDocument, origin=origin)
    parse_timeouts(document, origin=origin)
    if document.node_choice == BY_SCHEDULER and document.reservation_written_at == AT_FILTER:
        reason = "nodeChoice is scheduler, so nothing is reserved before the bind; use bind."
        raise origin.error(("reservationWrittenAt",), reason)
    limits = document.limits
    for name, number in (("bodyMib", limits.body_mib), ("requests", limits.requests)):
        if number < 1:
            raise origin.error(("limits", name), f"must be at least 1, got {number}.")
    if document.device_config is not None and document.device_config_file:
        reason = "deviceConfig and deviceConfigFile are mutually exclusive; remove one of them."
        raise origin.error(("deviceConfigFile",), reason)
    return document


def check_access(document: ExtenderDocument, *, origin: Origin) -> None:
    """Raise InvalidDocumentError if the access settings cannot take effect."""
    access = document.access
    if access.mode == "open" and access != AccessEntry():
        reason = "the other access fields have no effect in open mode; set it to restricted."
        raise origin.error(("access", "mode"), reason)
    if access.webhook_client_certificate and not document.tls.client_ca_file:
        reason = "there is no CA to verify client certificates; set tls.clientCAFile."
        raise origin.error(("access", "webhookClientCertificate"), reason)
    if not (access.trust_loopback or document.tls.client_ca_file):
        reason = "no scheduler could call the extender; set tls.clientCAFile."
        raise origin.error(("access", "trustLoopback"), reason)


def parse_timeouts(document: ExtenderDocument, *, origin: Origin) -> ExtenderTimeouts:
    """Parse all durations, or raise InvalidDocumentError."""

    def parse(field: str, text: str) -> float:
        return seconds(text, (field,), origin=origin)

    return ExtenderTimeouts(
        node_lock_s=parse("nodeLockTimeout", document.node_lock_timeout),
        node_lock_retry_s=parse("nodeLockRetryTimeout", document.node_lock_retry_timeout),
        bind_wait_s=parse("bindWaitTimeout", document.bind_wait_timeout),
        reservation_s=parse("reservationTimeout", document.reservation_timeout),
        request_s=parse("requestTimeout", document.request_timeout),
        shutdown_delay_s=parse("shutdownDelay", document.shutdown_delay),
    )
