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


def apply_defaults(read: SchedulerConfiguration) -> SchedulerConfiguration:
    is_profiling = _or_default(read.enable_profiling, default=True)
    return replace(
        read,
        parallelism=_or_default(read.parallelism, default=16),
        leader_election=_leader_election(read.leader_election),
        client_connection=_client_connection(read.client_connection),
        enable_profiling=is_profiling,
        enable_contention_profiling=_or_default(
            read.enable_contention_profiling, default=is_profiling
        ),
        percentage_of_nodes_to_score=_or_default(read.percentage_of_nodes_to_score, default=0),
        pod_initial_backoff_seconds=_or_default(read.pod_initial_backoff_seconds, default=1),
        pod_max_backoff_seconds=_or_default(read.pod_max_backoff_seconds, default=10),
        profiles=_profiles(read.profiles or (SchedulerProfile(),)),
    )


def _or_default(value: Any, *, default: Any) -> Any:
    return default if value is None else value


def _leader_election(read: LeaderElection) -> LeaderElection:
    return LeaderElection(
        leader_elect=_or_default(read.leader_elect, default=True),
        lease_duration=_nonzero(read.lease_duration, _seconds(15)),
        renew_deadline=_nonzero(read.renew_deadline, _seconds(10)),
        retry_period=_nonzero(read.retry_period, _seconds(2)),
        resource_lock=read.resource_lock or "leases",
        resource_name=read.resource_name or "kube-scheduler",
        resource_namespace=read.resource_namespace or "kube-system",
    )


def _nonzero(read: Duration, default: Duration) -> Duration:
    return read if read.nanoseconds else default


def _client_connection(read: ClientConnection) -> ClientConnection:
    return replace(
        read,
        content_type=read.content_type or "application/vnd.kubernetes.protobuf",
        qps=read.qps or 50.0,
        burst=read.burst or 100,
    )


# Profiles


def _profiles(read: tuple[SchedulerProfile, ...]) -> tuple[SchedulerProfile, ...]:
    # With several profiles, each must set schedulerName.
    default_name = DEFAULT_SCHEDULER if len(read) == 1 else ""
    return tuple(
        replace(
            _profile(each),
            scheduler_name=default_name if each.scheduler_name is None else each.scheduler_name,
        )
        for each in read
    )


def _profile(read: SchedulerProfile) -> SchedulerProfile:
    plugins = read.plugins or Plugins()
    defaults = PluginSet(enabled=DEFAULT_PLUGINS)
    sets = {name: _merge(PluginSet(), getattr(plugins, name)) for name in Plugins.__struct_fields__}
    sets["multi_point"] = _merge(defaults, plugins.multi_point)
    merged = Plugins(**sets)
    return replace(
        read, plugins=merged, plugin_config=tuple(_plugin_config(read.plugin_config, merged))
    )


def _merge(defaults: PluginSet, custom: PluginSet) -> PluginSet:
    """Merge custom plugins into the defaults; overridden ones keep their position."""
    disabled = custom.disabled_names
    overrides = {plugin.name: index for index, plugin in enumerate(custom.enabled)}
    kept = (
        [] if ALL_PLUGINS in disabled else [p for p in defaults.enabled if p.name not in disabled]
    )
    replaced = {overrides[plugin.name] for plugin in kept if plugin.name in overrides}
    enabled = [custom.enabled[overrides[p.name]] if p.name in overrides else p for p in kept]
    added = [p for index, p in enumerate(custom.enabled) if index not in replaced]
    return PluginSet(
        enabled=(*enabled, *added), disabled=tuple(Plugin(each.name) for each in custom.disabled)
    )


def _plugin_config(read: Iterable[PluginConfig], plugins: Plugins) -> Iterable[PluginConfig]:
    given = []
    for each in read:
        given.append(each.name)
        yield PluginConfig(each.name, apply_argument_defaults(each.args))
    enabled = {plugin.name for _, each in plugins.points() for plugin in each.enabled}
    for name in sorted(enabled & ARGUMENTS.keys() - set(given)):
        yield PluginConfig(name, apply_argument_defaults(ARGUMENTS[name]()))


# Arguments


def apply_argument_defaults(args: Any) -> Any:
    """Apply a plugin's defaults; arguments of unknown plugins are unchanged."""
    fill = _DEFAULTERS.get(type(args))
    return args if fill is None else fill(args)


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


def _strategy(read: ScoringStrategy | None) -> ScoringStrategy:
    strategy = read or ScoringStrategy("LeastAllocated")
    return replace(strategy, resources=_default_weights(strategy.resources))


def _default_weights(read: tuple[ResourceSpec, ...]) -> tuple[ResourceSpec, ...]:
    return tuple(ResourceSpec(each.name, each.weight or 1) for each in read) or _RESOURCES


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
