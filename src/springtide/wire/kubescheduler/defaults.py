"""The configuration defaults of kube-scheduler 1.37."""

from collections.abc import Callable, Iterable
from typing import Any, Final

from msgspec.structs import replace

from springtide.base.durations import SECOND_NS
from springtide.model import plugin_arguments as arguments
from springtide.model.plugin_arguments import Duration, ResourceSpec, ScoringStrategy, ShapePoint
from springtide.model.scheduler_config import (
    ALL_PLUGINS,
    ClientConnection,
    LeaderElection,
    Plugin,
    PluginConfig,
    Plugins,
    PluginSet,
    SchedulerConfiguration,
    SchedulerProfile,
)
from springtide.wire.kubescheduler.go_types import ARGUMENTS

DEFAULT_SCHEDULER: Final = "default-scheduler"

DEFAULT_PLUGINS: Final = (
    Plugin("SchedulingGates"),
    Plugin("PrioritySort"),
    Plugin("NodeName"),
    Plugin("NodeUnschedulable"),
    Plugin("TaintToleration", 3),
    Plugin("NodeAffinity", 2),
    Plugin("NodePorts"),
    Plugin("NodeResourcesFit", 1),
    Plugin("VolumeRestrictions"),
    Plugin("NodeVolumeLimits"),
    Plugin("VolumeBinding"),
    Plugin("VolumeZone"),
    Plugin("PodTopologySpread", 2),
    Plugin("InterPodAffinity", 2),
    Plugin("DynamicResources", 2),
    Plugin("DefaultPreemption"),
    Plugin("NodeResourcesBalancedAllocation", 1),
    Plugin("ImageLocality", 1),
    Plugin("DefaultBinder"),
    Plugin("NodeDeclaredFeatures"),
)
"""The default `multiPoint` plugins."""

_RESOURCES: Final = (ResourceSpec("cpu", 1), ResourceSpec("memory", 1))
_SHAPE: Final = (ShapePoint(0, 10), ShapePoint(100, 0))


def _seconds(count: int) -> Duration:
    return Duration(count * SECOND_NS)


def apply_defaults(config: SchedulerConfiguration) -> SchedulerConfiguration:
    is_profiling = _or_default(config.enable_profiling, default=True)
    return replace(
        config,
        parallelism=_or_default(config.parallelism, default=16),
        leader_election=_leader_election(config.leader_election),
        client_connection=_client_connection(config.client_connection),
        enable_profiling=is_profiling,
        enable_contention_profiling=_or_default(
            config.enable_contention_profiling, default=is_profiling
        ),
        percentage_of_nodes_to_score=_or_default(config.percentage_of_nodes_to_score, default=0),
        pod_initial_backoff_seconds=_or_default(config.pod_initial_backoff_seconds, default=1),
        pod_max_backoff_seconds=_or_default(config.pod_max_backoff_seconds, default=10),
        profiles=_profiles(config.profiles or (SchedulerProfile(),)),
    )


def _or_default(value: Any, *, default: Any) -> Any:
    return default if value is None else value


def _leader_election(election: LeaderElection) -> LeaderElection:
    return LeaderElection(
        leader_elect=_or_default(election.leader_elect, default=True),
        lease_duration=_nonzero(election.lease_duration, _seconds(15)),
        renew_deadline=_nonzero(election.renew_deadline, _seconds(10)),
        retry_period=_nonzero(election.retry_period, _seconds(2)),
        resource_lock=election.resource_lock or "leases",
        resource_name=election.resource_name or "kube-scheduler",
        resource_namespace=election.resource_namespace or "kube-system",
    )


def _nonzero(duration: Duration, default: Duration) -> Duration:
    return duration if duration.nanoseconds else default


def _client_connection(connection: ClientConnection) -> ClientConnection:
    return replace(
        connection,
        content_type=connection.content_type or "application/vnd.kubernetes.protobuf",
        qps=connection.qps or 50.0,
        burst=connection.burst or 100,
    )


# Profiles


def _profiles(profiles: tuple[SchedulerProfile, ...]) -> tuple[SchedulerProfile, ...]:
    # With several profiles, each must set schedulerName.
    default_name = DEFAULT_SCHEDULER if len(profiles) == 1 else ""
    return tuple(
        replace(
            _profile(profile),
            scheduler_name=default_name
            if profile.scheduler_name is None
            else profile.scheduler_name,
        )
        for profile in profiles
    )


def _profile(profile: SchedulerProfile) -> SchedulerProfile:
    plugins = profile.plugins or Plugins()
    defaults = PluginSet(enabled=DEFAULT_PLUGINS)
    sets = {name: _merge(PluginSet(), getattr(plugins, name)) for name in Plugins.__struct_fields__}
    sets["multi_point"] = _merge(defaults, plugins.multi_point)
    merged = Plugins(**sets)
    return replace(
        profile, plugins=merged, plugin_config=tuple(_plugin_config(profile.plugin_config, merged))
    )


def _merge(defaults: PluginSet, custom: PluginSet) -> PluginSet:
    """Merge custom plugins into the defaults; overridden ones keep their position."""
    disabled = custom.disabled_names
    overrides = {plugin.name: index for index, plugin in enumerate(custom.enabled)}
    retained = (
        [] if ALL_PLUGINS in disabled else [p for p in defaults.enabled if p.name not in disabled]
    )
    replaced = {overrides[plugin.name] for plugin in retained if plugin.name in overrides}
    enabled = [custom.enabled[overrides[p.name]] if p.name in overrides else p for p in retained]
    added = [p for index, p in enumerate(custom.enabled) if index not in replaced]
    return PluginSet(
        enabled=(*enabled, *added), disabled=tuple(Plugin(p.name) for p in custom.disabled)
    )


def _plugin_config(configs: Iterable[PluginConfig], plugins: Plugins) -> Iterable[PluginConfig]:
    configured = []
    for config in configs:
        configured.append(config.name)
        yield PluginConfig(config.name, apply_argument_defaults(config.args))
    enabled = {plugin.name for _, plugin_set in plugins.points() for plugin in plugin_set.enabled}
    for name in sorted(enabled & ARGUMENTS.keys() - set(configured)):
        yield PluginConfig(name, apply_argument_defaults(ARGUMENTS[name]()))


# Arguments


def apply_argument_defaults(args: Any) -> Any:
    """Apply a plugin's defaults; arguments of unknown plugins are unchanged."""
    defaulter = _DEFAULTERS.get(type(args))
    return args if defaulter is None else defaulter(args)


def _preemption(args: arguments.DefaultPreemptionArgs) -> arguments.DefaultPreemptionArgs:
    return arguments.DefaultPreemptionArgs(
        _or_default(args.min_candidate_nodes_percentage, default=10),
        _or_default(args.min_candidate_nodes_absolute, default=100),
    )


def _volume_binding(args: arguments.VolumeBindingArgs) -> arguments.VolumeBindingArgs:
    return arguments.VolumeBindingArgs(
        _or_default(args.bind_timeout_seconds, default=600), args.shape or _SHAPE
    )


def _dynamic_resources(args: arguments.DynamicResourcesArgs) -> arguments.DynamicResourcesArgs:
    return arguments.DynamicResourcesArgs(
        _or_default(args.filter_timeout, default=_seconds(10)),
        _or_default(args.binding_timeout, default=_seconds(600)),
    )


def _strategy(configured: ScoringStrategy | None) -> ScoringStrategy:
    strategy = configured or ScoringStrategy("LeastAllocated")
    return replace(strategy, resources=_default_weights(strategy.resources))


def _default_weights(resources: tuple[ResourceSpec, ...]) -> tuple[ResourceSpec, ...]:
    return tuple(ResourceSpec(spec.name, spec.weight or 1) for spec in resources) or _RESOURCES


_DEFAULTERS: Final[dict[type, Callable[[Any], Any]]] = {
    arguments.NodeResourcesFitArgs: lambda args: replace(
        args, scoring_strategy=_strategy(args.scoring_strategy)
    ),
    arguments.NodeResourcesBalancedAllocationArgs: lambda args: replace(
        args, resources=_default_weights(args.resources)
    ),
    arguments.PodTopologySpreadArgs: lambda args: replace(
        args, defaulting_type=args.defaulting_type or "System"
    ),
    arguments.InterPodAffinityArgs: lambda args: replace(
        args, hard_pod_affinity_weight=_or_default(args.hard_pod_affinity_weight, default=1)
    ),
    arguments.DefaultPreemptionArgs: _preemption,
    arguments.VolumeBindingArgs: _volume_binding,
    arguments.DynamicResourcesArgs: _dynamic_resources,
}
