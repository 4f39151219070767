"""Builds the scheduler and server settings from an `ExtenderConfiguration`."""

from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from typing import Final

import msgspec

from springtide.apps.extender.settings import (
    MIB,
    ExtenderDeadlines,
    ExtenderLimits,
    ExtenderSettings,
    PlacementSettings,
)
from springtide.base.errors import SpringtideError
from springtide.engine.devices.config import DeviceConfigError
from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.state.devices.config_keys import ignored_keys, unsupported_resources
from springtide.state.registry import (
    POLICIES,
    PlacementPolicies,
    build_families,
    policy_table,
)
from springtide.wire import yaml
from springtide.wire.config.extender import BY_SCHEDULER, ExtenderDocument, parse_timeouts
from springtide.wire.errors import DocumentError
from springtide.wire.origin import Origin
from springtide.wire.strict import suggest_name

DEVICE_CONFIG: Final = "the device configuration"
NODE_POLICIES: Final = ("binpack", "spread", *POLICIES)
DEVICE_POLICIES: Final = ("binpack", "spread", "numa", "mutex", "topology-aware", *POLICIES)


class InvalidSetupError(SpringtideError):
    """The configuration is invalid; the message names the field and the remedy."""


class HostEnvironment(msgspec.Struct, frozen=True, kw_only=True):
    """The pod, host name and time zone of this process. `run` is unique to each start."""

    pod_name: str = ""
    pod_namespace: str = ""
    host: str = ""
    run: str = ""
    utc_offset_s: int = 0


def parse_device_config(data: bytes, source: str) -> Mapping[str, object]:
    """Parse HAMi's device configuration. Raises `InvalidSetupError`."""
    try:
        documents = yaml.load_documents(data, source)
    except DocumentError as error:
        raise InvalidSetupError(str(error)) from error
    value = documents[0].value if documents else None
    if not isinstance(value, dict) or not value:
        raise InvalidSetupError(
            f"{source}: all configurations are empty. Use the device configuration from HAMi's "
            "chart."
        )
    return value


def build_scheduler(
    document: ExtenderDocument,
    config: Mapping[str, object] | None,
    *,
    origin: Origin,
    config_source: str,
    environment: HostEnvironment,
) -> DeviceScheduler:
    """Build the scheduler. Raises an error for an invalid configuration."""
    timeouts = parse_timeouts(document, origin=origin)
    policies = parse_policies(document, origin=origin)
    try:
        families = build_families(config, policies)
    except DeviceConfigError as error:
        raise InvalidSetupError(f"{config_source}: {error}") from error
    settings = DeviceSchedulerSettings(
        scheduler_name=document.scheduler_name,
        forces_default_scheduler=document.force_overwrite_default_scheduler,
        node_selector=document.node_selector,
        lock_timeout_s=timeouts.node_lock_s,
        lock_wait_s=timeouts.node_lock_retry_s,
        single_wait_s=timeouts.bind_wait_s,
        reservation_timeout_s=timeouts.reservation_s,
        writes_at_bind=document.reservation_written_at == "bind",
        annotates_in_binding=True,
        records_success=document.success_events,
        utc_offset_s=environment.utc_offset_s,
        leaves_choice=document.node_choice == BY_SCHEDULER,
        evicts=document.preemption.evict,
        unsupported_resources=unsupported_resources(config),
    )
    return DeviceScheduler(families, settings, policies=policy_table(families, policies))


def parse_policies(document: ExtenderDocument, *, origin: Origin) -> PlacementPolicies:
    """Validate and return the node and device policies."""
    configured = PlacementPolicies(
        node=document.node_scheduler_policy, device=document.gpu_scheduler_policy
    )
    if configured.node not in NODE_POLICIES:
        reason = (
            f'"{configured.node}" is not a valid node policy; '
            f"{suggest_name(configured.node, [*NODE_POLICIES])}"
        )
        raise origin.error(("nodeSchedulerPolicy",), reason)
    for policy in (part.strip() for part in configured.device.split(",")):
        if policy not in DEVICE_POLICIES:
            reason = f'"{policy}" is not a valid device policy; {suggest_name(policy, [*DEVICE_POLICIES])}'
            raise origin.error(("gpuSchedulerPolicy",), reason)
    return configured


def build_settings(
    document: ExtenderDocument,
    config: Mapping[str, object] | None,
    *,
    origin: Origin,
    environment: HostEnvironment,
) -> ExtenderSettings:
    timeouts = parse_timeouts(document, origin=origin)
    body_bytes = document.limits.body_mib * MIB
    return ExtenderSettings(
        component=document.scheduler_name or "springtide",
        pod_name=environment.pod_name,
        pod_namespace=environment.pod_namespace,
        keeps_profiles=document.device_profiles.enabled,
        legacy_metrics=document.legacy_metrics,
        needs_client_certificate=bool(document.tls.client_ca_file),
        deadlines=ExtenderDeadlines(
            request_s=timeouts.request_s,
            bind_s=timeouts.bind_wait_s + 1.0,
            leave_s=timeouts.shutdown_delay_s,
        ),
        sizes=ExtenderLimits(
            body_bytes=body_bytes,
            bodies_bytes=3 * body_bytes,
            requests=document.limits.requests,
        ),
        choosing=PlacementSettings(
            policies=parse_policies(document, origin=origin), device_config=config
        ),
    )


def leader_election_config(
    document: ExtenderDocument, *, origin: Origin, environment: HostEnvironment
) -> LeaderElectionConfig | None:
    """Return the lease to use, or None if leader election is disabled."""
    election = document.leader_election
    if not election.enabled:
        return None
    for name, text in (("name", election.name), ("namespace", election.namespace)):
        if not text:
            reason = "this field is required when leader election is enabled."
            raise origin.error(("leaderElection", name), reason)
    is_sidecar = not election.own
    return LeaderElectionConfig(
        namespace=election.namespace,
        name=election.name,
        identity=environment.host if is_sidecar else f"{environment.host}_{environment.run}",
        is_beside=is_sidecar,
    )


def startup_warnings(
    document: ExtenderDocument, settings: ExtenderSettings, *, host: str
) -> Iterator[tuple[str, str]]:
    """Yield (field, warning) for risky settings. `host` is the listening IP address."""
    if document.access.mode == "open" and not ip_address(host).is_loopback:
        risk = "" if document.tls.client_ca_file else "reserve devices, bind pods and "
        yield (
            "access.mode",
            (
                f"Any client that reaches {document.bind_address} can {risk}read pod details. "
                "Set --access-mode=restricted."
            ),
        )
    for key in ignored_keys(settings.choosing.device_config):
        yield "deviceConfig", key.warning
    if document.enable_ascend is None and (settings.choosing.device_config or {}).get("vnpus"):
        yield (
            "enableAscend",
            (
                "Ascend pods are scheduled although --enable-ascend is not set; HAMi would ignore them. "
                "Set --enable-ascend=false to ignore them too, or --enable-ascend=true to confirm."
            ),
        )
