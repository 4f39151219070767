"""Validates a configuration, with kube-scheduler's messages in the same order."""

from collections.abc import Iterator, Sequence
from typing import Any, Final

import msgspec

from springtide.base.labels import label_key_errors
from springtide.base.resource_names import is_extended_resource
from springtide.model.scheduler_config import (
    ClientConnection,
    Extender,
    LeaderElection,
    Plugins,
    PluginSet,
    SchedulerConfiguration,
    SchedulerProfile,
)
from springtide.wire.kubescheduler.argument_validation import validate_arguments
from springtide.wire.kubescheduler.decoder import GROUP, VERSION
from springtide.wire.kubescheduler.violations import (
    ConfigViolation,
    Violations,
    duplicate,
    invalid,
    make_violation,
    required,
    validate_label_name,
)
from springtide.wire.validation import FieldPath

PERCENT_MAX: Final = 100
LEASES: Final = "leases"
REMOVED_PLUGINS: Final = frozenset({"AzureDiskLimits", "CinderLimits", "EBSLimits", "GCEPDLimits"})


def validate_configuration(configuration: SchedulerConfiguration) -> tuple[ConfigViolation, ...]:
    return tuple(_violations(configuration))


def _violations(config: SchedulerConfiguration) -> Violations:
    yield from _client_connection(config.client_connection)
    yield from _leader_election(config.leader_election)
    parallelism = config.parallelism or 0
    if parallelism <= 0:
        reason = "should be an integer value greater than zero"
        yield invalid(("parallelism",), parallelism, reason)
    yield from _profiles(config.profiles)
    yield from _percentage((), config.percentage_of_nodes_to_score)
    yield from _backoff(
        config.pod_initial_backoff_seconds or 0, config.pod_max_backoff_seconds or 0
    )
    yield from _extenders(config.extenders)


def _client_connection(connection: ClientConnection) -> Violations:
    if connection.burst < 0:
        yield invalid(("clientConnection", "burst"), connection.burst, "must be non-negative")


def _leader_election(election: LeaderElection) -> Violations:
    if not election.leader_elect:
        return
    durations = (
        ("leaseDuration", election.lease_duration),
        ("renewDeadline", election.renew_deadline),
        ("retryPeriod", election.retry_period),
    )
    for name, duration in durations:
        if duration.nanoseconds <= 0:
            yield invalid(("leaderElection", name), duration, "must be greater than zero")
    if election.lease_duration < election.renew_deadline:
        # kube-scheduler prints the renew deadline as the value.
        reason = "must be greater than `RenewDeadline`"
        yield invalid(("leaderElection", "leaseDuration"), election.renew_deadline, reason)
    if election.resource_lock != LEASES:
        reason = f'resourceLock value must be "{LEASES}"'
        yield invalid(("leaderElection", "resourceLock"), election.resource_lock, reason)


def _percentage(path: FieldPath, value: int | None) -> Violations:
    if value is not None and not 0 <= value <= PERCENT_MAX:
        at = (*path, "percentageOfNodesToScore")
        yield invalid(at, value, f"not in valid range [0-{PERCENT_MAX}]")


def _backoff(initial_s: int, max_s: int) -> Violations:
    if initial_s <= 0:
        yield invalid(("podInitialBackoffSeconds",), initial_s, "must be greater than 0")
    if max_s < initial_s:
        reason = "must be greater than or equal to PodInitialBackoffSeconds"
        yield invalid(("podMaxBackoffSeconds",), max_s, reason)


# Profiles


def _profiles(profiles: Sequence[SchedulerProfile]) -> Violations:
    seen: set[str] = set()
    for index, profile in enumerate(profiles):
        path = ("profiles", index)
        name = profile.scheduler_name or ""
        if not name:
            yield required((*path, "schedulerName"))
        yield from _percentage(path, profile.percentage_of_nodes_to_score)
        yield from _removed(path, profile.plugins or Plugins())
        yield from _plugin_config(path, profile)
        if name in seen:
            # kube-scheduler shows the other profile's path here, which prints as an empty object.
            yield make_violation((*path, "schedulerName"), "Duplicate value: {}")
        seen.add(name)
    yield from _queue_sort(profiles)


def _removed(path: FieldPath, plugins: Plugins) -> Violations:
    for point, plugin_set in plugins.points():
        # kube-scheduler does not check multiPoint plugins here.
        for index, plugin in enumerate(plugin_set.enabled if point != "multiPoint" else ()):
            if plugin.name in REMOVED_PLUGINS:
                yield _was_removed((*path, "plugins", point, "enabled", index), plugin.name)


def _was_removed(path: FieldPath, name: str) -> ConfigViolation:
    reason = f'was invalid in version "{VERSION}" (KubeSchedulerConfiguration is version "{GROUP}/{VERSION}")'
    return invalid(path, name, reason)


def _plugin_config(path: FieldPath, profile: SchedulerProfile) -> Violations:
    seen: set[str] = set()
    for index, config in enumerate(profile.plugin_config):
        at = (*path, "pluginConfig", index)
        if config.name in seen:
            yield duplicate(at, config.name)
        seen.add(config.name)
        if config.name in REMOVED_PLUGINS:
            yield _was_removed(at, config.name)
        yield from validate_arguments((*at, "args"), config.args)


def _queue_sort(profiles: Sequence[SchedulerProfile]) -> Violations:
    """Check that all profiles sort identically, because they share one queue."""
    first = _queue_sort_of(profiles[0])
    name = first.enabled[0].name if first.enabled else ""
    if len(first.enabled) > 1:
        at: FieldPath = ("profiles", 0, "plugins", "queueSort", "Enabled")
        yield invalid(at, len(first.enabled), "only one queue sort plugin can be enabled")
    args = profiles[0].arguments(name) if name else None
    for index, profile in enumerate(profiles[1:], 1):
        other = _queue_sort_of(profile)
        if other != first:
            yield _differs(("profiles", index, "plugins", "queueSort"), _format_plugin_set(other))
        for config in profile.plugin_config:
            if name and config.name == name and config.args != args:
                yield _differs(("profiles", index, "pluginConfig", "args"), _json(config.args))


def _differs(path: FieldPath, formatted: str) -> ConfigViolation:
    return make_violation(path, f"Invalid value: {formatted}: must be the same for all profiles")


def _queue_sort_of(profile: SchedulerProfile) -> PluginSet:
    return (profile.plugins or Plugins()).queue_sort


def _format_plugin_set(plugin_set: PluginSet) -> str:
    return _json(
        {"Enabled": _to_go_list(plugin_set.enabled), "Disabled": _to_go_list(plugin_set.disabled)}
    )


def _to_go_list(plugins: Sequence[Any]) -> list[dict[str, Any]] | None:
    return [{"Name": plugin.name, "Weight": plugin.weight} for plugin in plugins] or None


def _json(value: Any) -> str:
    return msgspec.json.encode(value).decode()


# Extenders


def _extenders(extenders: Sequence[Extender]) -> Violations:
    managed: set[str] = set()
    for index, extender in enumerate(extenders):
        path = ("extenders", index)
        if extender.prioritize_verb and extender.weight <= 0:
            reason = "must have a positive weight applied to it"
            yield invalid((*path, "weight"), extender.weight, reason)
        yield from _managed(path, extender, managed)
    binders = sum(bool(extender.bind_verb) for extender in extenders)
    if binders > 1:
        value = f"found {binders} extenders implementing bind"
        yield invalid(("extenders",), value, "only one extender can implement bind")


def _managed(path: FieldPath, extender: Extender, seen: set[str]) -> Iterator[ConfigViolation]:
    for index, resource in enumerate(extender.managed_resources):
        at, name = (*path, "managedResources", index, "name"), resource.name
        if label_key_errors(name):
            yield from validate_label_name(at, name)
        elif not is_extended_resource(name):
            yield invalid(at, name, "is an invalid extended resource name")
        if name in seen:
            yield invalid(at, name, "duplicate extender managed resource name")
        seen.add(name)
