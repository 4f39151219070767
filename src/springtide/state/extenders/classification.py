"""Classifies the configured scheduler extenders and reports how each was handled.

HAMi's extender, recognized by its managed resources, is simulated by the device families and never
called. Others are called on request, and otherwise assumed to accept every node.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.placement.extenders import ExtenderFailure
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.model.pod import Pod, PodSpec
from springtide.model.scheduler_config import Extender
from springtide.state.reporting.sections import ExtenderReport
from springtide.wire.configurations import LoadedSchedulerConfig


class ConfiguredExtenders(msgspec.Struct, frozen=True, kw_only=True):
    """The extenders with a filter verb, with their indices in the configuration.

    The device families replace the `simulated` ones. `schedulers` are the profile names; extenders
    apply to the pods of all profiles.
    """

    simulated: tuple[tuple[int, Extender], ...] = ()
    external: tuple[tuple[int, Extender], ...] = ()
    schedulers: frozenset[str] = frozenset()

    def is_interested(self, extender: Extender, spec: PodSpec) -> bool:
        """Return whether the extender manages pods with this spec."""
        if spec.scheduler_name not in self.schedulers:
            return False
        managed = {resource.name for resource in extender.managed_resources}
        return not managed or not managed.isdisjoint(resource_names(spec))


def classify_extenders(
    config: LoadedSchedulerConfig | None, families: Mapping[str, DeviceFamily]
) -> ConfiguredExtenders:
    if config is None:
        return ConfiguredExtenders()
    device_resources = frozenset(
        name for family in families.values() for name in family.resource_names()
    )
    simulated: list[tuple[int, Extender]] = []
    external: list[tuple[int, Extender]] = []
    for index, extender in enumerate(config.configuration.extenders):
        if extender.filter_verb:
            managed = {resource.name for resource in extender.managed_resources}
            (external if managed.isdisjoint(device_resources) else simulated).append(
                (index, extender)
            )
    profiles = config.configuration.profiles
    return ConfiguredExtenders(
        simulated=tuple(simulated),
        external=tuple(external),
        schedulers=frozenset(profile.scheduler_name or "" for profile in profiles),
    )


class ExtenderSummary(msgspec.Struct, frozen=True, kw_only=True):
    """A report per relevant extender, and notes for the user."""

    reports: tuple[ExtenderReport, ...] = ()
    notes: tuple[str, ...] = ()


class ExtenderCallStats(msgspec.Struct, frozen=True, kw_only=True):
    """The call count of one extender, and its failures by cause."""

    extender: Extender
    calls: int
    failures: Mapping[ExtenderFailure, int]


def summarize_assumed(configured: ConfiguredExtenders, pods: Sequence[Pod]) -> ExtenderSummary:
    """Summarize a plan that calls no extender."""
    counts = {
        extender.url_prefix: count
        for _, extender in configured.external
        if (count := count_managed_pods(configured, extender, pods))
    }
    return ExtenderSummary(
        reports=(
            *_simulated(_simulated_names(configured, pods)),
            *(ExtenderReport(extender=name, treatment="Assumed") for name in counts),
        ),
        notes=tuple(
            f"The scheduler extender {name} is assumed to accept every node for {_pods(count)}; "
            "use --call-extenders to call it."
            for name, count in counts.items()
        ),
    )


def summarize_called(
    configured: ConfiguredExtenders,
    pods: Sequence[Pod],
    call_stats: Sequence[ExtenderCallStats],
    *,
    is_configured: bool,
) -> ExtenderSummary:
    """Summarize a plan that was made with `--call-extenders`."""
    simulated = _simulated_names(configured, pods)
    return ExtenderSummary(
        reports=(*_simulated(simulated), *map(_report, call_stats)),
        notes=(
            *(
                ()
                if configured.external or simulated
                else (_no_extender_note(is_configured=is_configured),)
            ),
            *(
                f"The scheduler extender {name} is not called: it manages devices, which "
                "Springtide simulates itself."
                for name in simulated
            ),
            *(
                _ignored_failure_note(stats)
                for stats in call_stats
                if stats.extender.ignorable and stats.failures
            ),
        ),
    )


def count_managed_pods(
    configured: ConfiguredExtenders, extender: Extender, pods: Iterable[Pod]
) -> int:
    counts = Counter(pod.spec for pod in pods)
    return sum(count for spec, count in counts.items() if configured.is_interested(extender, spec))


def _simulated_names(configured: ConfiguredExtenders, pods: Sequence[Pod]) -> list[str]:
    return [
        extender.url_prefix
        for _, extender in configured.simulated
        if count_managed_pods(configured, extender, pods)
    ]


def _simulated(names: Iterable[str]) -> list[ExtenderReport]:
    return [ExtenderReport(extender=name, treatment="Simulated") for name in names]


def _report(stats: ExtenderCallStats) -> ExtenderReport:
    failures = stats.failures
    return ExtenderReport(
        extender=stats.extender.url_prefix,
        treatment="Called",
        is_ignorable=stats.extender.ignorable,
        calls=stats.calls,
        failures=sum(failures.values()),
        unanswered=sum(count for failure, count in failures.items() if not failure.is_reported),
        error=next(
            (failure.text for failure in sorted(failures, key=lambda failure: failure.is_reported)),
            "",
        ),
    )


def _ignored_failure_note(stats: ExtenderCallStats) -> str:
    count = sum(stats.failures.values())
    times = "once" if count == 1 else f"{count} times"
    first = next(iter(stats.failures)).text
    return (
        f"The scheduler extender {stats.extender.url_prefix} failed {times} and was skipped, "
        f"because it is ignorable: {first}."
    )


def _no_extender_note(*, is_configured: bool) -> str:
    if is_configured:
        return "No scheduler extender is called, because the configuration has none to call."
    return (
        "No scheduler extender is called, because the input has no KubeSchedulerConfiguration; add "
        "it to the input."
    )


def _pods(count: int) -> str:
    return "1 pod" if count == 1 else f"{count} pods"
