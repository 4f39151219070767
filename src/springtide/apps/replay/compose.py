"""Builds the replay report: totals per policy, per-pod differences and a summary."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from springtide.apps.replay.policies import RECORDED
from springtide.apps.replay.policy_run import PolicyRun
from springtide.apps.replay.report import (
    ChangesReport,
    DecisionReport,
    DevicesOn,
    DifferenceReport,
    FamilyReport,
    ReasonPods,
    ReplayReport,
    RunReport,
)
from springtide.base.formatting import pluralize
from springtide.engine.replay import FamilyFragmentation, OutcomeChange, compare_outcomes
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.reporting.sections import (
    ApartPod,
    InputReport,
    not_evaluated,
    problem_reports,
)
from springtide.state.reporting.text import join_words, pluralize_is

DIGITS: Final = 4


class ReplayDiagnostics(msgspec.Struct, frozen=True, kw_only=True):
    """The skipped pods, and the input's problems and summary."""

    skipped: Sequence[tuple[Pod, str]]
    problems: Sequence[InputProblem]
    input_summary: InputReport


def compose(
    pods: Sequence[Pod], runs: Sequence[PolicyRun], diagnostics: ReplayDiagnostics
) -> ReplayReport:
    """Return the report; the first two runs are compared."""
    first, second = runs[:2]
    differences = tuple(_differences(pods, runs))
    changes = _changes(differences)
    reports = tuple(_run(run, _emptied(run, first, second)) for run in runs)
    return ReplayReport(
        summary=summary(reports, changes, differences, pods=len(pods)),
        is_same=not differences,
        policy=first.name,
        against=second.name,
        pods=len(pods),
        runs=reports,
        changes=changes,
        differences=differences,
        apart=tuple(ApartPod(pod=pod.key, reason=reason) for pod, reason in diagnostics.skipped),
        not_evaluated=not_evaluated(pods),
        problems=problem_reports(diagnostics.problems),
        input=diagnostics.input_summary,
    )


def _run(run: PolicyRun, emptied: tuple[str, ...]) -> RunReport:
    placed = sum(outcome.is_placed for outcome in run.outcomes)
    reasons = Counter(limits[0].reason for limits in run.limits.values())
    return RunReport(
        policy=run.name,
        placed=placed,
        refused=len(run.outcomes) - placed,
        reasons=tuple(
            ReasonPods(reason=reason, pods=count)
            for reason, count in sorted(reasons.items(), key=lambda item: (-item[1], item[0]))
        ),
        nodes_in_use=len(run.used_rows),
        emptied=emptied,
        families=tuple(_families(run)),
    )


def _emptied(run: PolicyRun, first: PolicyRun, second: PolicyRun) -> tuple[str, ...]:
    other_run = {first.name: second, second.name: first}.get(run.name)
    if other_run is None:
        return ()
    return tuple(sorted(run.node_names[row] for row in other_run.used_rows - run.used_rows))


def _families(run: PolicyRun) -> Iterator[FamilyReport]:
    by_family = {entry.family: entry for entry in run.fragmentation}
    for use in run.devices:
        empty = FamilyFragmentation(family=use.family, free_mib=0, unusable_mib=0.0)
        fragmentation = by_family.get(use.family, empty)
        yield FamilyReport(
            family=use.family,
            devices=use.devices,
            in_use=use.in_use,
            memory_mib=use.memory_mib,
            memory_used_mib=use.memory_used_mib,
            cores=use.cores,
            cores_used=use.cores_used,
            free_mib=fragmentation.free_mib,
            unusable_mib=round(fragmentation.unusable_mib),
            fragmentation=round(
                fragmentation.unusable_mib / max(fragmentation.free_mib, 1), DIGITS
            ),
        )


def _differences(pods: Sequence[Pod], runs: Sequence[PolicyRun]) -> Iterator[DifferenceReport]:
    first, second = runs[:2]
    for number, (before, after) in enumerate(zip(first.outcomes, second.outcomes, strict=True)):
        change = compare_outcomes(before, after)
        if change is not None:
            pod = pods[number]
            yield DifferenceReport(
                pod=pod.key,
                order=number + 1,
                created=pod.created,
                change=change.value,
                decisions=tuple(_decision(number, run) for run in runs),
            )


def _decision(number: int, run: PolicyRun) -> DecisionReport:
    outcome = run.outcomes[number]
    if not outcome.is_placed:
        limits = run.limits[number]
        return DecisionReport(policy=run.name, reason=limits[0].reason, refusals=limits)
    return DecisionReport(
        policy=run.name,
        node=run.node_names[outcome.row],
        devices=tuple(
            DevicesOn(family=family, positions=positions) for family, positions in outcome.devices
        ),
    )


def _changes(differences: Sequence[DifferenceReport]) -> ChangesReport:
    counts = Counter(difference.change for difference in differences)
    return ChangesReport(
        placed=counts[OutcomeChange.PLACED.value],
        refused=counts[OutcomeChange.REFUSED.value],
        node=counts[OutcomeChange.NODE.value],
        devices=counts[OutcomeChange.DEVICES.value],
    )


def summary(
    runs: Sequence[RunReport],
    changes: ChangesReport,
    differences: Sequence[DifferenceReport],
    *,
    pods: int,
) -> str:
    """Summarize the differences between the first two runs."""
    first, second = runs[:2]
    names = f"{_subject(first)} and {_subject(second)}"
    if not pods:
        return "There is no pod to replay."
    if not differences:
        return f"{pluralize(pods, 'pod')} replayed: {names} do not differ."
    count = len(differences)
    verb = "differs" if count == 1 else "differ"
    details = _describe_changes(changes, first, second)
    opening = f"{count} of {pluralize(pods, 'pod')} {verb} between {names}: {details}."
    return " ".join([opening, _outcome(first, second)])


def _subject(run: RunReport) -> str:
    return "the recorded placement" if run.policy == RECORDED else run.policy


def _where(run: RunReport) -> str:
    return "in the recorded placement" if run.policy == RECORDED else f"under {run.policy}"


def _describe_changes(changes: ChangesReport, first: RunReport, second: RunReport) -> str:
    parts = (
        (changes.refused, f"placed only {_where(first)}"),
        (changes.placed, f"placed only {_where(second)}"),
        (changes.node, "on another node"),
        (changes.devices, "on other devices of the same node"),
    )
    return join_words([f"{count} {text}" for count, text in parts if count])


def _outcome(first: RunReport, second: RunReport) -> str:
    """Compare the numbers of placed pods and used nodes."""
    where = _where(second)
    placed = _describe_delta(second.placed - first.placed, "pod")
    used = _describe_delta(second.nodes_in_use - first.nodes_in_use, "node")
    return f"{where[0].upper()}{where[1:]}, {placed} placed and {used} in use."


def _describe_delta(change: int, noun: str) -> str:
    if not change:
        return f"as many {noun}s are"
    count, more = abs(change), "more" if change > 0 else "fewer"
    return pluralize_is(count, f"{more} {noun}")
