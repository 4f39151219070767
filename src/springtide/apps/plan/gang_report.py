"""The gang section of the plan report: shortfalls and their causes."""

from collections.abc import Sequence
from typing import Final

from springtide.apps.plan.report import GangReport, TaskReport
from springtide.engine.gang.tally import GangTally
from springtide.engine.scaleup.plan_types import GangResult
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.model.gang import Gang
from springtide.state.report import GroupVerdict
from springtide.state.text import fit, join_words, pluralize
from springtide.state.text import with_detail as told

NAMED_MAX: Final = 3


def gang_report(answer: GangResult, *, remedy: str = "") -> GangReport:
    """Report one gang. `remedy` is the fix if more nodes would not help."""
    gang, tally, obstacle = answer.gang, answer.tally, answer.obstacle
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
        standing=gang.standing,
        is_met=answer.is_met,
        short_by=tally.missing,
        why=_why_met(answer) if answer.is_met else _why_short(answer, remedy),
        pods=tuple(pod.key for pod in gang.pods),
        tasks=tuple(
            TaskReport(name=task.name, minimum=task.minimum, running=task.running)
            for task in tally.tasks
        ),
        message="" if obstacle is None else obstacle.message,
        closest=closest,
        nodes_needed=answer.nodes_needed,
        nodes_allowed=answer.nodes_allowed,
        remedy=remedy,
    )


def summarize_blocked_gangs(answers: Sequence[GangResult]) -> list[str]:
    """Describe the gangs that cannot reach their minimum, if any."""
    short = [answer for answer in answers if not answer.is_met]
    if not short:
        return []
    named = [f"{each.gang.key} is short by {each.tally.missing}" for each in short[:NAMED_MAX]]
    others = len(short) - len(named)
    if others:
        named.append(
            f"{pluralize(others, 'other gang')} {'falls' if others == 1 else 'fall'} short too"
        )
    pods = pluralize(sum(len(answer.gang.waiting) for answer in short), "pod")
    which, whose = ("The gang", "its") if len(short) == 1 else ("Of the gangs,", "their")
    return [f"{which} {join_words(named)}, so nothing is planned for {whose} {pods}."]


def limited_by(answers: Sequence[GangResult], name: str) -> str:
    """Describe how a limit of this group blocks a gang, or return an empty string."""
    for answer in answers:
        if answer.obstacle is None:
            continue
        rejection = dict(answer.obstacle.on_groups).get(name)
        if rejection is None or rejection.rule != LIMIT:
            continue
        if answer.nodes_needed and answer.obstacle.closest == name:
            return f"would help the gang {answer.gang.key}, but {_nodes(answer)}: {rejection.text}"
        return f"would help the gang {answer.gang.key}, but not enough: {told(rejection)}"
    return ""


def _why_met(answer: GangResult) -> str:
    waiting = len(answer.gang.waiting) + answer.gang.standing - answer.tally.running
    more = f"; {pluralize(waiting, 'further pod')} {fit(waiting)} nowhere" if waiting else ""
    return f"reaches its minimum{more}"


def _why_short(answer: GangResult, remedy: str) -> str:
    parts = [f"short by {answer.tally.missing}", *_tasks(answer.tally)]
    if remedy:
        return f"{'; '.join(parts)}. {remedy}"
    obstacle = _too_few(answer.gang) if answer.obstacle is None else _describe_obstacle(answer)
    return "; ".join([*parts, answer.constraint or obstacle])


def _too_few(gang: Gang) -> str:
    there = pluralize(len(gang.waiting) + gang.standing, "pod")
    waits = "waits" if gang.apart == 1 else "wait"
    apart = f"; {pluralize(gang.apart, 'pod')} {waits} for something else" if gang.apart else ""
    return f"only {there} can be planned for{apart}"


def _describe_obstacle(answer: GangResult) -> str:
    assert answer.obstacle is not None
    closest = answer.obstacle.closest
    if not closest:
        return f"the next pod fits nowhere: {answer.obstacle.message.rstrip('.')}"
    nodes = f", {_nodes(answer)}" if answer.nodes_needed else ""
    return f"closest is {closest}{nodes}: {told(dict(answer.obstacle.on_groups)[closest])}"


def _nodes(answer: GangResult) -> str:
    needed = pluralize(answer.nodes_needed, "new node")
    return f"{needed} needed, {answer.nodes_allowed or 'none'} allowed"


def _tasks(tally: GangTally) -> list[str]:
    return [
        f"task {task.name} has {task.running} of {task.minimum}"
        for task in tally.tasks
        if task.missing
    ]
