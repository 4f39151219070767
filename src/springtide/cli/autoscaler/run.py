"""Turns the flags of `springtide autoscaler` into settings, connects, and serves."""

import os
import re
import socket
import sys
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.companion.defaults import with_drain_defaults
from springtide.apps.autoscaler.companion.placeholder_config import DEFAULTS_VARIABLE
from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.providers import ProviderSettings, check_provider, open_provider
from springtide.apps.autoscaler.server import AutoscalerServer
from springtide.apps.autoscaler.settings import AutoscalerSettings, DrainOptions
from springtide.cli.autoscaler.flags import AutoscalerFlags
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.serving import ServerLogger, run_server
from springtide.edge import files, kube
from springtide.edge.cluster import CONFIG_MAPS
from springtide.edge.json_log import Log
from springtide.edge.machine import (
    MachineClock,
    MachineWallClock,
    SeededRng,
    random_bytes,
    random_seed,
)
from springtide.engine.autoscaler.registry import RegistryOptions
from springtide.engine.scaleup.inputs import AUTOSCALER_STEP_S, ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.policies.expanders.price import PriceModel
from springtide.policies.expanders.registry import build_expanders
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.runtime.service import open_listeners, serve, shutdown_event
from springtide.state.cluster_state import build_cluster_state
from springtide.state.extenders.call_budget import ExtenderCallOptions
from springtide.state.extenders.classification import classify_extenders
from springtide.state.extenders.http_filter import http_target
from springtide.state.informers import ClusterInformers, watched_resources
from springtide.wire import priorities
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.k8s.api_resources import (
    CAPACITY_BUFFERS,
    JOBS,
    KUEUE_RESOURCES,
    PROVISIONING_REQUESTS,
    TEMPLATE_RESOURCES,
    ApiResource,
    gang_resources,
)

_COMPANIONS: Final = ("karpenter", "placeholder")
_OBJECT_NAME: Final = re.compile(r"[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?")


def execute(flags: AutoscalerFlags, warnings: Sequence[str] = ()) -> None:
    """Validate the configuration, then serve until SIGTERM or SIGINT."""
    for flag, problem in _invalid_flags(flags):
        raise CommandError(f"{flag} {problem}.", USAGE)
    settings = _settings(flags)
    if settings.consolidates and flags.cloud_provider in _COMPANIONS:
        settings = with_drain_defaults(settings, flags.given)
    build_expanders(settings.expanders, prices=PriceModel(cluster_size=0), rng=SeededRng(0))
    decoded = _read_files(flags, settings)
    provider = ProviderSettings(
        name=flags.cloud_provider,
        cloud_config=flags.cloud_config,
        is_management_in_cluster=flags.clusterapi_cloud_config_authoritative,
        placeholder_defaults=os.environ.get(DEFAULTS_VARIABLE, ""),
        nodes=flags.nodes,
        auto_discovery=flags.node_group_auto_discovery,
        namespace=settings.namespace,
        is_dry_run=settings.is_dry_run,
    )
    check_provider(provider, decoded)
    run_server(partial(_serve, flags, settings, provider, decoded, warnings=warnings))


async def _serve(
    flags: AutoscalerFlags,
    settings: AutoscalerSettings,
    provider: ProviderSettings,
    decoded: DecodedInput,
    log: Log,
    *,
    warnings: Sequence[str],
) -> None:
    for warning in warnings:
        log("configuration", level="warning", message=warning)
    clock, rng = MachineClock(), SeededRng(random_seed())
    options = flags.connection.to_options(ServerLogger)
    election = None
    if flags.leader_elect and not settings.is_dry_run:
        election = LeaderElectionConfig(
            namespace=settings.namespace,
            name=flags.leader_elect_resource_name,
            identity=f"{socket.gethostname()}_{random_bytes(8).hex()}",
            is_beside=False,
        )
    with open_listeners(flags.address) as listeners:
        async with kube.open_cluster(options) as cluster:
            context = AutoscalerContext(
                cluster=cluster,
                informers=ClusterInformers(
                    cluster,
                    decoded,
                    policies=flags.policy.to_policies(),
                    resources=_resources(settings, provider),
                    log=log,
                ),
                settings=settings,
                clock=clock,
                wall_clock=MachineWallClock(),
                rng=rng,
                log=log,
            )
            server = AutoscalerServer(
                context, partial(open_provider, provider, cluster, decoded, log), election
            )
            await serve(server.service(), listeners, shutdown_event(), log=log)


def _resources(settings: AutoscalerSettings, provider: ProviderSettings) -> Iterator[ApiResource]:
    yield from watched_resources()
    yield from KUEUE_RESOURCES
    yield from gang_resources(settings.namespace)
    if settings.scales_down and (settings.consolidates or provider.name not in _COMPANIONS):
        yield JOBS
    if settings.serves_requests:
        yield PROVISIONING_REQUESTS
    if settings.injects_buffers:
        yield CAPACITY_BUFFERS
    if settings.serves_requests or settings.injects_buffers:
        yield from TEMPLATE_RESOURCES
    if "priority" in settings.expanders:
        selector = f"metadata.namespace={settings.namespace},metadata.name={priorities.CONFIG_MAP}"
        yield replace(CONFIG_MAPS, field_selector=selector)


def _invalid_flags(flags: AutoscalerFlags) -> Iterator[tuple[str, str]]:
    for flag, seconds in (
        ("--scan-interval", flags.scan_interval),
        ("--max-node-provision-time", flags.max_node_provision_time),
        ("--max-node-startup-time", flags.max_node_startup_time),
        ("--initial-node-group-backoff-duration", flags.initial_node_group_backoff_duration),
    ):
        if not seconds:
            yield flag, "must be positive, for example 10s"
    for flag, seconds in (
        ("--max-node-group-backoff-duration", flags.max_node_group_backoff_duration),
        ("--node-group-backoff-reset-timeout", flags.node_group_backoff_reset_timeout),
    ):
        if seconds < flags.initial_node_group_backoff_duration:
            yield flag, "must be at least --initial-node-group-backoff-duration"
    names = {
        "--namespace": flags.namespace,
        "--leader-elect-resource-name": flags.leader_elect_resource_name,
    }
    if flags.status_config_map_name:
        names["--status-config-map-name"] = flags.status_config_map_name
    for flag, name in names.items():
        if not _OBJECT_NAME.fullmatch(name):
            yield flag, "must be a Kubernetes name of lowercase letters, digits, '-' and '.'"


def _read_files(flags: AutoscalerFlags, settings: AutoscalerSettings) -> DecodedInput:
    scheduler_file = flags.scheduler_config_file
    paths = [*flags.filename, *filter(None, [scheduler_file])]
    decoded = decode(files.read(paths, sys.stdin.buffer))
    if scheduler_file and decoded.scheduler is None:
        raise CommandError(
            f"--scheduler-config-file: {scheduler_file} must contain a KubeSchedulerConfiguration.",
            USAGE,
        )
    if decoded.nodes or decoded.pods or decoded.manifests:
        raise CommandError(
            "--filename: nodes and workloads are read from the cluster. Pass only configuration, such as NodeGroups and DeviceProfiles.",
            USAGE,
        )
    state = build_cluster_state(decoded, policies=flags.policy.to_policies())
    for problem in (
        *(problem for problem in decoded.problems if problem.is_blocking),
        *state.snapshot.problems,
    ):
        raise CommandError(
            ": ".join(
                filter(None, (problem.source, problem.object, problem.field, problem.message))
            ),
            USAGE,
        )
    if decoded.scheduler is not None:
        for index, extender in classify_extenders(decoded.scheduler, state.families).external:
            http_target(index, extender, decoded.scheduler, options=settings.extender_calls)
    return decoded


def _other_leases(flags: AutoscalerFlags) -> tuple[tuple[str, str], ...]:
    """Return the Leases to watch. One that we compete for excludes its other holders anyway."""
    if flags.other_autoscaler_lease == ("none",):
        return ()
    defaults = (f"{name}/cluster-autoscaler" for name in (flags.namespace, "kube-system"))
    leases = []
    for text in dict.fromkeys(flags.other_autoscaler_lease or defaults):
        namespace, _, name = text.partition("/")
        if not (_OBJECT_NAME.fullmatch(namespace) and _OBJECT_NAME.fullmatch(name)):
            raise CommandError("--other-autoscaler-lease must be NAMESPACE/NAME, or none.", USAGE)
        is_own = (namespace, name) == (flags.namespace, flags.leader_elect_resource_name)
        if not (is_own and flags.leader_elect):
            leases.append((namespace, name))
    return tuple(leases)


def _settings(flags: AutoscalerFlags) -> AutoscalerSettings:
    similarity = GroupSimilarity(ignored_labels=frozenset(flags.balancing_ignore_label))
    ranges = flags.capacity_ranges
    quotas = tuple(CapacityQuota(limits=((name, maximum),)) for name, _, maximum in ranges)
    return AutoscalerSettings(
        namespace=flags.namespace,
        status_config_map=flags.status_config_map_name,
        other_leases=_other_leases(flags),
        writes_status=flags.write_status_configmap,
        is_dry_run=flags.dry_run,
        optimize_s=flags.optimize_s,
        scan_s=flags.scan_interval,
        registry=RegistryOptions(
            provision_s=flags.max_node_provision_time,
            startup_s=flags.max_node_startup_time,
            unready_count_ok=flags.ok_total_unready_count,
            unready_pct_max=flags.max_total_unready_percentage,
            backoff_s_initial=flags.initial_node_group_backoff_duration,
            backoff_s_max=flags.max_node_group_backoff_duration,
            backoff_reset_s=flags.node_group_backoff_reset_timeout,
        ),
        startup_taints=flags.startup_taint,
        status_taints=flags.status_taint,
        expanders=flags.expander,
        limits=ScaleUpLimits(
            nodes_total_max=flags.max_nodes_total,
            quotas=quotas,
            step_duration_s_max=AUTOSCALER_STEP_S,
        ),
        scale_up=ScaleUpOptions(
            raises_to_minimum=flags.enforce_node_group_min_size,
            similarity=similarity if flags.balance_similar_node_groups else None,
        ),
        extender_calls=ExtenderCallOptions(
            budget_s=flags.extender_budget,
            calls_max=flags.extender_max_calls,
            is_strict_tls=flags.extender_strict_tls,
        ),
        priority_cutoff=flags.expendable_pods_priority_cutoff,
        serves_requests=flags.enable_provisioning_requests,
        processor_instance=flags.check_capacity_processor_instance,
        injects_buffers=flags.capacity_buffer_controller_enabled
        or flags.capacity_buffer_pod_injection_enabled,
        controls_buffers=flags.capacity_buffer_controller_enabled,
        nominates_pods=flags.nominate_pods,
        new_pod_delay_s=flags.new_pod_scale_up_delay,
        bypassed_schedulers=frozenset(
            name for names in flags.bypassed_scheduler_names for name in names.split(",")
        ),
        scales_down=flags.scale_down_enabled,
        scale_down=replace(
            flags.scale_down.to_options(),
            ignores_mirror_pods=flags.ignore_mirror_pods_utilization,
            removes_unready=flags.scale_down_unready_enabled,
            capacity_min=tuple((name, minimum) for name, minimum, _ in ranges if minimum),
            unneeded_s=flags.scale_down_unneeded_time,
            unready_s=flags.scale_down_unready_time,
            recheck_s=flags.unremovable_node_recheck_timeout,
            parallelism_max=flags.max_scale_down_parallelism,
            drain_parallelism_max=flags.max_drain_parallelism,
        ),
        consolidates=flags.scale_down_in_companion_mode,
        is_delay_local=flags.scale_down_delay_type_local,
        delay_after_add_s=flags.scale_down_delay_after_add,
        delay_after_delete_s=flags.scale_down_delay_after_delete,
        delay_after_failure_s=flags.scale_down_delay_after_failure,
        soft_taints_max=flags.max_bulk_soft_taint_count,
        drain=DrainOptions(
            after_taint_s=flags.node_delete_delay_after_taint,
            eviction_s=flags.max_pod_eviction_time,
            termination_s=flags.max_graceful_termination_sec,
            handover_s=flags.scale_down_handover_timeout,
            delay_annotation_s=flags.node_deletion_delay_timeout,
        ),
    )
