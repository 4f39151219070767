"""Connection and timing settings of the etcd store."""

from typing import Final
from urllib.parse import urlsplit

import msgspec

from springtide.edge.http import HttpConfigError
from springtide.model.scheduler_config import ExtenderTLSConfig
from springtide.replicas.wire.etcd_keys import DISCOVERY, PREFIX

ENDPOINTS_MAX: Final = 32


class EtcdTiming(msgspec.Struct, frozen=True, kw_only=True):
    """Member TTL, resync interval, event batching delay and retry backoff, in seconds.

    An idle member makes 3 / member_ttl_s + 1 / confirm_s requests per second.
    """

    member_ttl_s: float = 15.0
    confirm_s: float = 20.0
    gather_s: float = 0.1
    again_s_min: float = 0.2
    again_s_max: float = 5.0


class EtcdConfig(msgspec.Struct, frozen=True, kw_only=True):
    """Endpoints, credentials and key prefixes.

    Members register under `discovery` and the status is under `prefix`, as in legacy fleets.
    `password_file` is reread for each authentication. `timeout_s` applies per request.
    """

    endpoints: tuple[str, ...]
    prefix: str = PREFIX
    discovery: str = DISCOVERY
    type_id: int = 0
    user: str = ""
    password_file: str = ""
    tls: ExtenderTLSConfig | None = None
    timeout_s: float = 5.0
    connect_s: float = 2.0
    pace: EtcdTiming = EtcdTiming()


def validate_config(config: EtcdConfig) -> EtcdConfig:
    """Return the settings, or raise `HttpConfigError` for the first invalid field."""
    if not 0 < len(config.endpoints) <= ENDPOINTS_MAX:
        raise HttpConfigError(
            "endpoints", f"expected 1 to {ENDPOINTS_MAX} URLs, got {len(config.endpoints)}."
        )
    for index, endpoint in enumerate(config.endpoints):
        _check_endpoint(f"endpoints[{index}]", endpoint, config)
    for field in ("prefix", "discovery"):
        if not getattr(config, field).startswith("/"):
            raise HttpConfigError(field, "the key prefix must start with a slash.")
    if config.user and not config.password_file:
        raise HttpConfigError(
            "passwordFile", f"user {config.user} needs a password; set passwordFile."
        )
    if config.password_file and not config.user:
        raise HttpConfigError("user", "passwordFile is set without a user; set user.")
    if config.pace.member_ttl_s < 1:
        raise HttpConfigError("pace.memberTtlS", "etcd leases use whole seconds; use at least 1.")
    return config


def _check_endpoint(field: str, endpoint: str, config: EtcdConfig) -> None:
    try:
        parts = urlsplit(endpoint)
        is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
        parts = urlsplit("")
    if not is_valid or parts.path.strip("/") or parts.query:
        reason = f'"{endpoint}" is not a valid URL; use the form https://etcd-0:2379.'
        raise HttpConfigError(field, reason)
    if config.tls is not None and parts.scheme == "http":
        raise HttpConfigError(
            field, "TLS is configured, but this endpoint is plaintext; use https."
        )
