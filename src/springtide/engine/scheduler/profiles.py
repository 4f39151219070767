"""Builds scheduler profiles from a validated KubeSchedulerConfiguration.

kube-scheduler can still fail at this stage, for example on an unknown plugin or invalid extender
TLS settings. The same errors are raised here, in the same order. No files are opened: they are on
the scheduler's host, so the caller lists the missing ones.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.selectors import NodeSelectorTerm
from springtide.engine.scheduler.framework.framework import FrameworkConfig
from springtide.engine.scheduler.framework.plugin_sets import (
    EffectivePlugins,
    PluginConfigError,
    effective_plugins,
    names_of,
)
from springtide.engine.scheduler.scoring.config import ScoringConfig, scoring_config
from springtide.model.plugin_arguments import (
    DefaultPreemptionArgs,
    NodeAffinityArgs,
    NodeResourcesFitArgs,
    PodTopologySpreadArgs,
)
from springtide.model.pod_affinity import SpreadConstraint
from springtide.model.scheduler_config import (
    Extender,
    ExtenderTLSConfig,
    PluginConfig,
    Plugins,
    SchedulerConfiguration,
    SchedulerProfile,
)

FIT: Final = "NodeResourcesFit"
NODE_AFFINITY: Final = "NodeAffinity"
PREEMPTION: Final = "DefaultPreemption"
TOPOLOGY_SPREAD: Final = "PodTopologySpread"
HONOR: Final = "Honor"
PEM: Final = b"-----BEGIN"

PluginValidators = Mapping[str, Callable[[Any], str | None]]
"""By plugin name, a function that returns the constructor error for its arguments."""


class SchedulerSetupError(Exception):
    """The scheduler would not start. Has kube-scheduler's message and the field path."""

    def __init__(self, text: str, path: tuple[str | int, ...]) -> None:
        super().__init__(text)
        self.text = text
        self.path = path


class EffectiveProfile(msgspec.Struct, frozen=True, kw_only=True):
    """A resolved profile. `replaced` lists ignoredResources that extenders overrode."""

    name: str
    plugins: EffectivePlugins
    framework: FrameworkConfig
    scoring: ScoringConfig
    replaced: tuple[str, ...] = ()


class ConfiguredScheduler(msgspec.Struct, frozen=True, kw_only=True):
    """A scheduler's profiles, and its extenders in call order."""

    profiles: tuple[EffectiveProfile, ...]
    extenders: tuple[Extender, ...]


def build_scheduler(
    configuration: SchedulerConfiguration,
    validators: PluginValidators,
    *,
    missing_files: Iterable[str] = (),
) -> ConfiguredScheduler:
    """Build the scheduler for a valid configuration, or raise `SchedulerSetupError`."""
    missing = frozenset(missing_files)
    for index, extender in enumerate(configuration.extenders):
        error = _tls_error(extender.tls_config or ExtenderTLSConfig(), missing)
        if error:
            raise SchedulerSetupError(f"couldn't build extenders: {error}", ("extenders", index))
    ignored = configuration.ignored_by_scheduler
    profiles = [
        _with_ignored_resources(profile, index, ignored) if ignored else profile
        for index, profile in enumerate(configuration.profiles)
    ]
    percentage = configuration.percentage_of_nodes_to_score
    profiles = [
        replace(profile, percentage_of_nodes_to_score=percentage)
        if profile.percentage_of_nodes_to_score is None
        else profile
        for profile in profiles
    ]
    return ConfiguredScheduler(
        profiles=tuple(
            _profile(profile, index, validators, before=configuration.profiles[index])
            for index, profile in enumerate(profiles)
        ),
        extenders=configuration.extenders_in_order,
    )


def _tls_error(tls: ExtenderTLSConfig, missing: frozenset[str]) -> str:
    has_ca = bool(tls.ca_data or tls.ca_file)
    if tls.insecure and has_ca:
        return "specifying a root certificates file with the insecure flag is not allowed"
    has_pair = bool((tls.cert_data or tls.cert_file) and (tls.key_data or tls.key_file))
    missing_file = next((file for file in _files(tls, has_pair=has_pair) if file in missing), None)
    if missing_file is not None:
        return f"open {missing_file}: no such file or directory"
    if tls.ca_data and PEM not in tls.ca_data:
        return "unable to load root certificates: unable to parse bytes as PEM block"
    if has_pair and tls.cert_data and PEM not in tls.cert_data:
        return "tls: failed to find any PEM data in certificate input"
    if has_pair and tls.key_data and PEM not in tls.key_data:
        return "tls: failed to find any PEM data in key input"
    return ""


def _files(tls: ExtenderTLSConfig, *, has_pair: bool) -> tuple[str, ...]:
    """Return the files that would be opened, in order. Inline data overrides a file."""
    files = [] if tls.ca_data else [tls.ca_file]
    if has_pair:
        files += [] if tls.cert_data else [tls.cert_file]
        files += [] if tls.key_data else [tls.key_file]
    return tuple(filter(None, files))


def _with_ignored_resources(
    profile: SchedulerProfile, index: int, ignored: tuple[str, ...]
) -> SchedulerProfile:
    """Replace the profile's ignoredResources with those managed by extenders."""
    args = profile.arguments(FIT)
    if not isinstance(args, NodeResourcesFitArgs):
        text = "couldn't build extenders: can't find NodeResourcesFitArgs in plugin config"
        raise SchedulerSetupError(text, ("profiles", index))
    changed = PluginConfig(FIT, replace(args, ignored_resources=ignored))
    configs = tuple(changed if config.name == FIT else config for config in profile.plugin_config)
    return replace(profile, plugin_config=configs)


def _profile(
    profile: SchedulerProfile,
    index: int,
    validators: PluginValidators,
    *,
    before: SchedulerProfile,
) -> EffectiveProfile:
    name, plugins = profile.scheduler_name or "", profile.plugins or Plugins()
    try:
        _construct(profile, names_of(plugins), validators)
        effective = effective_plugins(plugins, name)
    except PluginConfigError as error:
        text = f"initializing profiles: creating profile for scheduler name {name}: {error.text}"
        raise SchedulerSetupError(text, ("profiles", index, *error.path)) from error
    return EffectiveProfile(
        name=name,
        plugins=effective,
        framework=_framework(profile, effective),
        scoring=scoring_config(profile, effective),
        replaced=_replaced(before, profile),
    )


def _construct(
    profile: SchedulerProfile, needed: frozenset[str], validators: PluginValidators
) -> None:
    for name, validate in validators.items():
        error = validate(profile.arguments(name)) if name in needed else None
        if error is not None:
            raise PluginConfigError(f'initializing plugin "{name}": {error}', "pluginConfig")


def _framework(profile: SchedulerProfile, effective: EffectivePlugins) -> FrameworkConfig:
    fit = profile.arguments(FIT)
    if not isinstance(fit, NodeResourcesFitArgs):
        fit = NodeResourcesFitArgs()
    return FrameworkConfig(
        ignored_resources=frozenset(fit.ignored_resources),
        ignored_groups=frozenset(fit.ignored_resource_groups),
        added_node_terms=_added_terms(profile),
        default_spread=_default_spread(profile),
        filters=effective.points["filter"],
        pre_filters=frozenset(effective.points["preFilter"]),
        post_filters=effective.points["postFilter"],
        preemption=_preemption(profile),
    )


def _added_terms(profile: SchedulerProfile) -> tuple[NodeSelectorTerm, ...] | None:
    args = profile.arguments(NODE_AFFINITY)
    return args.required_terms if isinstance(args, NodeAffinityArgs) else None


def _preemption(profile: SchedulerProfile) -> DefaultPreemptionArgs:
    args = profile.arguments(PREEMPTION)
    return args if isinstance(args, DefaultPreemptionArgs) else FrameworkConfig().preemption


def _default_spread(profile: SchedulerProfile) -> tuple[SpreadConstraint, ...]:
    """Return the configured default constraints. The system defaults only affect scores."""
    args = profile.arguments(TOPOLOGY_SPREAD)
    if not isinstance(args, PodTopologySpreadArgs):
        return ()
    return tuple(
        SpreadConstraint(
            max_skew=constraint.max_skew,
            topology_key=constraint.topology_key,
            is_hard=constraint.when_unsatisfiable == "DoNotSchedule",
            domains_min=1 if constraint.min_domains is None else constraint.min_domains,
            honors_affinity=(constraint.node_affinity_policy or HONOR) == HONOR,
            honors_taints=constraint.node_taints_policy == HONOR,
            match_label_keys=constraint.match_label_keys,
        )
        for constraint in args.default_constraints
    )


def _replaced(before: SchedulerProfile, after: SchedulerProfile) -> tuple[str, ...]:
    old, new = before.arguments(FIT), after.arguments(FIT)
    if old is new or not isinstance(old, NodeResourcesFitArgs):
        return ()
    assert isinstance(new, NodeResourcesFitArgs)
    return tuple(name for name in old.ignored_resources if name not in new.ignored_resources)
