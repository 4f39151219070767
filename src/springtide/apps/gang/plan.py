"""Runs one gang scheduling cycle on decoded input and reports its decisions."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import chain

from springtide.apps.gang.report import EvictionReport, GangPlanReport, JobReport, RankReport
from springtide.engine.gang_scheduler.cycle import GangScheduler
from springtide.engine.gang_scheduler.fair_share import FairShare
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.model.gang_job import NO_RANK, Assignment, Eviction, Job, Waiting
from springtide.model.problem import InputProblem
from springtide.policies.gang.registry import policy_for, policy_name
from springtide.state.checks.completeness import (
    denied_pods,
    is_complete,
    pending_problems,
    unplanned_pods,
)
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.fatal_evictions import fatal_evictions
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.inputs import input_report
from springtide.state.registry import PlacementPolicies
from springtide.state.reporting.sections import problem_reports
from springtide.wire.documents import DecodedInput


def plan_gangs(
    decoded: DecodedInput, *, previous: DecodedInput, policies: PlacementPolicies, now_s: float = 0
) -> GangPlanReport:
    """Return the plan. `previous` is an earlier state, which shows where ranks ran.

    `now_s` is the Unix time, which tells how long pods have run.
    """
    action = FairShare()
    scheduler = GangScheduler(policy_for, (action,))
    state = build_cluster_state(decoded, policies=policies, with_preferences=True)
    gang_input = build_gang_input(decoded, state)
    earlier = build_cluster_state(previous, policies=policies)
    scheduler.history.observe(build_gang_input(previous, earlier, config=gang_input.config), now_s)
    result = scheduler.run_cycle(gang_input, state.tables, state.classifier, now_s=now_s)
    placed: dict[str, list[Assignment]] = defaultdict(list)
    for assignment in chain(result.assignments, *action.reservations.plans.values()):
        placed[assignment.job].append(assignment)
    jobs = tuple(
        _job_report(job, placed[job.key], result.waiting.get(job.key))
        for job in gang_input.jobs
        if job.pending
    )
    snapshot = state.snapshot
    problems = (
        *previous.problems,
        *state.problems,
        *gang_input.problems,
        *unplanned_pods(snapshot.blocked),
        *denied_pods(snapshot.denied),
        *pending_problems(decoded, state, snapshot.pending, fitting=()),
        *_eviction_warnings(decoded, result.evictions),
    )
    return GangPlanReport(
        fits=is_complete(problems) and all(len(job.ranks) == job.pending for job in jobs),
        jobs=jobs,
        evictions=tuple(
            EvictionReport(
                pod=eviction.task.pod.key,
                node=eviction.task.pod.node_name,
                reason=eviction.reason,
                message=eviction.message,
            )
            for eviction in result.evictions
        ),
        problems=problem_reports(problems),
        input=input_report(decoded, snapshot.device_notes),
    )


def _eviction_warnings(decoded: DecodedInput, evictions: Sequence[Eviction]) -> list[InputProblem]:
    pods = (eviction.task.pod for eviction in evictions if eviction.preemptor)
    return [
        InputProblem(
            source=decoded.sources.get(name, ""),
            object=name,
            message=f"it would end for good: {text}",
        )
        for name, text in fatal_evictions(pods, decoded.workloads)
    ]


def _job_report(job: Job, placed: Sequence[Assignment], waiting: Waiting | None) -> JobReport:
    try:
        policy = policy_name(job)
    except InvalidJobError:
        policy = ""
    return JobReport(
        job=job.key,
        policy=policy,
        pending=len(job.pending),
        ranks=tuple(map(_rank_report, sorted(placed, key=lambda a: a.task.rank))),
        reason=waiting.reason if waiting else None,
        message=waiting.message if waiting else "",
    )


def _rank_report(assignment: Assignment) -> RankReport:
    if grant := assignment.grant:
        chips = [f"{chip}-{grant.template}".rstrip("-") for chip in grant.chips]
    else:
        chips = [
            share.device_id
            for allocation in assignment.allocations
            for share in chain(*allocation.containers)
        ]
    return RankReport(
        pod=assignment.task.pod.name,
        rank=None if assignment.task.rank == NO_RANK else assignment.task.rank,
        node=assignment.node,
        chips=tuple(chips),
        block=None if assignment.block < 0 else assignment.block,
        previous_node=assignment.previous_node,
        miss=assignment.miss,
    )
