"""The gang section of the plan report: shortfalls and their causes."""

from collections.abc import Sequence
from typing import Final

from msgspec import UNSET

from springtide.apps.plan.report import GangReport, TaskReport
from springtide.base.formatting import pluralize
from springtide.engine.gang_planning.tally import GangTally
from springtide.engine.gang_planning.topology import describe_domains
from springtide.engine.scaleup.plan_types import GangResult
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.model.gang import Gang
from springtide.state.reporting.sections import GroupVerdict
from springtide.state.reporting.text import conjugate_fit, join_words, with_detail

NAMED_MAX: Final = 3


def gang_report(result: GangResult, *, remedy: str = "") -> GangReport:
    """Report one gang. `remedy` is the fix if more nodes would not help."""
    gang, tally, obstacle = result.gang, result.tally, result.obstacle
    closest = None
    if obstacle is not None and obstacle.closest and not remedy:
        rejection = dict(obstacle.on_groups)[obstacle.closest]
        closest = GroupVerdict(
            group=obstacle.closest, reason=rejection.text, detail=rejection.detail
        )
    return GangReport(
        gang=gang.key,
        api=gang.api,
        minimum=gang.minimum,
        running=tally.running,
        standing=gang.scheduled_count,
        is_met=result.is_met,
        short_by=tally.missing,
        why=_why_met(result) if result.is_met else _why_short(result, remedy),
        pods=tuple(pod.key for pod in gang.pods),
        tasks=tuple(
            TaskReport(name=task.name, minimum=task.minimum, running=task.running)
            for task in tally.tasks
        ),
        message="" if obstacle is None else obstacle.message,
        closest=closest,
        nodes_needed=result.nodes_needed,
        nodes_allowed=result.nodes_allowed,
        remedy=remedy,
        domains=result.domains or UNSET,
    )


def summarize_blocked_gangs(results: Sequence[GangResult]) -> list[str]:
    """Describe the gangs that cannot reach their minimum, if any."""
    unmet = [result for result in results if not result.is_met]
    if not unmet:
        return []
    named = [
        f"{result.gang.key} is short by {result.tally.missing}" for result in unmet[:NAMED_MAX]
    ]
    others = len(unmet) - len(named)
    if others:
        named.append(
            f"{pluralize(others, 'other gang')} {'falls' if others == 1 else 'fall'} short too"
        )
    pods = pluralize(sum(len(result.gang.pending) for result in unmet), "pod")
    subject, pronoun = ("The gang", "its") if len(unmet) == 1 else ("Of the gangs,", "their")
    return [f"{subject} {join_words(named)}, so nothing is planned for {pronoun} {pods}."]


def limited_by(results: Sequence[GangResult], name: str) -> str:
    """Describe how a limit of this group blocks a gang, or return an empty string."""
    for result in results:
        if result.obstacle is None:
            continue
        rejection = dict(result.obstacle.on_groups).get(name)
        if rejection is None or rejection.rule != LIMIT:
            continue
        if result.nodes_needed and result.obstacle.closest == name:
            return f"would help the gang {result.gang.key}, but {_nodes(result)}: {rejection.text}"
        return f"would help the gang {result.gang.key}, but not enough: {with_detail(rejection)}"
    return ""


def _why_met(result: GangResult) -> str:
    unplaced = len(result.gang.pending) + result.gang.scheduled_count - result.tally.running
    suffix = (
        f"; {pluralize(unplaced, 'further pod')} {conjugate_fit(unplaced)} nowhere"
        if unplaced
        else ""
    )
    return f"reaches its minimum{describe_domains(result.domains)}{suffix}"


def _why_short(result: GangResult, remedy: str) -> str:
    parts = [f"short by {result.tally.missing}", *_tasks(result.tally)]
    if remedy:
        return f"{'; '.join(parts)}. {remedy}"
    obstacle = _too_few(result.gang) if result.obstacle is None else _describe_obstacle(result)
    return "; ".join([*parts, result.constraint or obstacle])


def _too_few(gang: Gang) -> str:
    available = pluralize(len(gang.pending) + gang.scheduled_count, "pod")
    waits = "waits" if gang.blocked == 1 else "wait"
    blocked = (
        f"; {pluralize(gang.blocked, 'pod')} {waits} for something else" if gang.blocked else ""
    )
    return f"only {available} can be planned for{blocked}"


def _describe_obstacle(result: GangResult) -> str:
    assert result.obstacle is not None
    closest = result.obstacle.closest
    if not closest:
        return f"the next pod fits nowhere: {result.obstacle.message.rstrip('.')}"
    nodes = f", {_nodes(result)}" if result.nodes_needed else ""
    return f"closest is {closest}{nodes}: {with_detail(dict(result.obstacle.on_groups)[closest])}"


def _nodes(result: GangResult) -> str:
    needed = pluralize(result.nodes_needed, "new node")
    return f"{needed} needed, {result.nodes_allowed or 'none'} allowed"


def _tasks(tally: GangTally) -> list[str]:
    return [
        f"task {task.name} has {task.running} of {task.minimum}"
        for task in tally.tasks
        if task.missing
    ]
