"""The `simulation` section of an ExtenderConfiguration.

The simulation service has its own listener and clients, separate from the extender's.
"""

from typing import Final

import msgspec

from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.wire.config.sections import Strict
from springtide.wire.origin import Origin

SECTION: Final = "simulation"


class SimulationTls(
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


class TokenReviewEntry(Strict, frozen=True, kw_only=True):
    enabled: bool = False
    """Accept bearer tokens."""
    audiences: tuple[str, ...] = ()
    """Required audiences. Default: the API server's."""


class SimulationLimits(Strict, frozen=True, kw_only=True):
    """Size, concurrency and rate limits."""

    body_mib: int = 128
    """Maximum size of a request body."""
    bodies_mib: int = 512
    """Maximum size of all in-flight bodies."""
    waiting: int = 64
    """Queue length per request type."""
    calls_per_second: float = 100.0
    """Rate limit per client."""
    burst: int = 1000
    """Burst limit per client."""
    nodes: int = 20_000
    """Maximum nodes per request."""
    sessions: int = 64
    """Maximum open sessions."""
    sessions_per_client: int = 16
    """Maximum open sessions per client."""


class SimulationEntry(Strict, frozen=True, kw_only=True):
    """Enables the simulation service."""

    bind_address: str = "0.0.0.0:9444"
    """Listen address."""
    metrics_bind_address: str = ""
    """Plain HTTP address for metrics and probes; empty disables it."""
    tls: SimulationTls = SimulationTls()
    identities: tuple[str, ...] = ()
    """Allowed common names, SANs and user names. Required."""
    token_review: TokenReviewEntry = TokenReviewEntry()
    live_nodes: bool = False
    """Evaluate existing nodes with their current allocations."""
    watch_profiles: bool = True
    """Watch the cluster's DeviceProfiles."""
    profile_files: tuple[str, ...] = ()
    """Read DeviceProfiles from these files instead."""
    request_timeout: str = "10s"
    """Deadline of a simulation request."""
    limits: SimulationLimits = SimulationLimits()


def check_simulation(entry: SimulationEntry, *, origin: Origin) -> None:
    """Raise InvalidDocumentError for the first invalid field."""
    _check_access(entry, origin)
    for name, number in msgspec.to_builtins(entry.limits).items():
        if number < 1:
            raise origin.error((SECTION, "limits", name), f"must be at least 1, got {number}.")
    timeout_s(entry, origin=origin)


def timeout_s(entry: SimulationEntry, *, origin: Origin) -> float:
    """Return the request timeout, or raise InvalidDocumentError."""
    text = entry.request_timeout
    try:
        seconds = parse_duration_ns(text) / SECOND_NS
    except MalformedDurationError as error:
        reason = f'"{text}" is not a valid duration; use a value such as 500ms, 10s or 1m.'
        raise origin.error((SECTION, "requestTimeout"), reason) from error
    if seconds <= 0:
        raise origin.error(
            (SECTION, "requestTimeout"), f'must be positive, for example 10s; got "{text}".'
        )
    return seconds


def _check_access(entry: SimulationEntry, origin: Origin) -> None:
    """Reject settings that would admit no client, or every client."""
    tls = entry.tls
    for name, text in (("certFile", tls.cert_file), ("keyFile", tls.key_file)):
        if not text:
            reason = "client authentication requires TLS; set the path of the PEM file."
            raise origin.error((SECTION, "tls", name), reason)
    if not tls.client_ca_file and not entry.token_review.enabled:
        reason = (
            "no authentication method is configured; set a CA bundle for client certificates, or "
            "`tokenReview: {enabled: true}`."
        )
        raise origin.error((SECTION, "tls", "clientCAFile"), reason)
    if not entry.identities or not all(entry.identities):
        reason = (
            "no client is authorized; list common names, SANs or user names, such as cluster-autoscaler or "
            "system:serviceaccount:kube-system:cluster-autoscaler."
        )
        raise origin.error((SECTION, "identities"), reason)
