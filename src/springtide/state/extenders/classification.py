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
from springtide.state.report import ExtenderReport
from springtide.wire.configurations import LoadedSchedulerConfig


class ConfiguredExtenders(msgspec.Struct, frozen=True, kw_only=True):
    """The extenders with a filter verb, with their indices in the configuration.

    `own` are simulated by the device families. `schedulers` are the profile names; extenders apply
    to the pods of all profiles.
    """

    own: tuple[tuple[int, Extender], ...] = ()
    others: tuple[tuple[int, Extender], ...] = ()
    schedulers: frozenset[str] = frozenset()

    def is_interested(self, extender: Extender, spec: PodSpec) -> bool:
        """Return whether the extender manages pods with this spec."""
        if spec.scheduler_name not in self.schedulers:
            return False
        managed = {each.name for each in extender.managed_resources}
        return not managed or not managed.isdisjoint(resource_names(spec))


def classify_extenders(
    given: LoadedSchedulerConfig | None, families: Mapping[str, DeviceFamily]
) -> ConfiguredExtenders:
    if given is None:
        return ConfiguredExtenders()
    known = frozenset(name for each in families.values() for name in each.resource_names())
    own: list[tuple[int, Extender]] = []
    others: list[tuple[int, Extender]] = []
    for index, extender in enumerate(given.configuration.extenders):
        if extender.filter_verb:
            managed = {each.name for each in extender.managed_resources}
            (others if managed.isdisjoint(known) else own).append((index, extender))
    profiles = given.configuration.profiles
    return ConfiguredExtenders(
        own=tuple(own),
        others=tuple(others),
        schedulers=frozenset(each.scheduler_name or "" for each in profiles),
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


def summarize_assumed(found: ConfiguredExtenders, pods: Sequence[Pod]) -> ExtenderSummary:
    """Summarize a plan that calls no extender."""
    counts = {
        extender.url_prefix: count
        for _, extender in found.others
        if (count := count_managed_pods(found, extender, pods))
    }
    return ExtenderSummary(
        reports=(
            *_simulated(_simulated_names(found, pods)),
            *(ExtenderReport(extender=name, treatment="Assumed") for name in counts),
        ),
        notes=tuple(
            f"The scheduler extender {name} is assumed to accept every node for {_pods(count)}; "
            "use --call-extenders to call it."
            for name, count in counts.items()
        ),
    )


def summarize_called(
    found: ConfiguredExtenders,
    pods: Sequence[Pod],
    tallies: Sequence[ExtenderCallStats],
    *,
    is_configured: bool,
) -> ExtenderSummary:
    """Summarize a plan that was made with `--call-extenders`."""
    own = _simulated_names(found, pods)
    return ExtenderSummary(
        reports=(*_simulated(own), *map(_report, tallies)),
        notes=(
            *(() if found.others or own else (_no_extender_note(is_configured=is_configured),)),
            *(
                f"The scheduler extender {name} is not called: it manages devices, which "
                "Springtide simulates itself."
                for name in own
            ),
            *(
                _ignored_failure_note(tally)
                for tally in tallies
                if tally.extender.ignorable and tally.failures
            ),
        ),
    )


def count_managed_pods(found: ConfiguredExtenders, extender: Extender, pods: Iterable[Pod]) -> int:
    counts = Counter(pod.spec for pod in pods)
    return sum(count for spec, count in counts.items() if found.is_interested(extender, spec))


def _simulated_names(found: ConfiguredExtenders, pods: Sequence[Pod]) -> list[str]:
    return [each.url_prefix for _, each in found.own if count_managed_pods(found, each, pods)]


def _simulated(names: Iterable[str]) -> list[ExtenderReport]:
    return [ExtenderReport(extender=name, treatment="Simulated") for name in names]


def _report(tally: ExtenderCallStats) -> ExtenderReport:
    failures = tally.failures
    return ExtenderReport(
        extender=tally.extender.url_prefix,
        treatment="Called",
        is_ignorable=tally.extender.ignorable,
        calls=tally.calls,
        failures=sum(failures.values()),
        unanswered=sum(count for each, count in failures.items() if not each.is_answer),
        error=next((each.text for each in sorted(failures, key=lambda each: each.is_answer)), ""),
    )


def _ignored_failure_note(tally: ExtenderCallStats) -> str:
    count = sum(tally.failures.values())
    times = "once" if count == 1 else f"{count} times"
    first = next(iter(tally.failures)).text
    return (
        f"The scheduler extender {tally.extender.url_prefix} failed {times} and was skipped, "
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
