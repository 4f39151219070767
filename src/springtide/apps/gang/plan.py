"""Runs one gang scheduling cycle on decoded input and reports its decisions."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain

from msgspec.structs import replace

from springtide.apps.gang.report import EvictionReport, GangPlanReport, JobReport, RankReport
from springtide.base.formatting import format_age
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.gang_job import (
    NO_RANK,
    Assignment,
    Eviction,
    GangInput,
    Job,
    Waiting,
    WaitReason,
)
from springtide.model.problem import InputProblem
from springtide.policies.gang.registry import policy_name
from springtide.state.checks.completeness import denied_pods, unplanned_pods
from springtide.state.cluster_state import build_cluster_state
from springtide.state.evaluation import Demand, evaluate
from springtide.state.gang_cycle import EARLIER_QUEUES, next_cycle, split_nominations
from springtide.state.gang_evictions import is_volcano, published_entries
from springtide.state.gang_policies.backed_jobs import behind_volcano
from springtide.state.gang_policies.fatal_evictions import VictimOwners
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.gang_policies.gang_settings import read_settings
from springtide.state.gang_policies.split_jobs import indexed_jobs, split_jobs
from springtide.state.queues.admission import AdmittedState
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput


def plan_gangs(
    decoded: DecodedInput, *, previous: DecodedInput, policies: PlacementPolicies, now_s: float = 0
) -> GangPlanReport:
    """Return the plan. `previous` is an earlier state, which shows where ranks ran.

    `now_s` is the Unix time, which tells how long pods have run.
    """
    decoded, nominations = split_nominations(decoded)
    # The scheduler knows no bookings.
    evaluation = evaluate(
        decoded,
        policies,
        scope=None,
        demand=Demand.NONE,
        queues=EARLIER_QUEUES,
        with_preferences=True,
    )
    state, queued = evaluation.released, evaluation.queued
    earlier = build_cluster_state(previous, policies=policies)
    gated = {pod.uid: Waiting(WaitReason.QUEUE, f"it {reason}") for pod, reason in queued}
    placed: list[Assignment] = []
    evictions: list[Eviction] = []
    problems: list[InputProblem] = []
    reports: list[tuple[Job, JobReport]] = []
    notes: list[str] = []
    # A scheduler evicts only its own pods, so each has its own cycle.
    for name in _scheduler_names(decoded, state):
        gang_input = build_gang_input(decoded, state, scheduler_name=name)
        if is_volcano(decoded, name):
            gang_input = behind_volcano(gang_input, decoded)
        settings = read_settings(decoded, is_volcano=is_volcano(decoded, name))
        cycle = next_cycle(
            replace(gang_input, nominations=nominations),
            state,
            now_s=now_s,
            knows_settings=settings.was_read,
            records=published_entries(decoded, scheduler=name),
            earlier=build_gang_input(previous, earlier, config=gang_input.config),
            taken=placed,
        )
        placed += (*cycle.assignments, *cycle.reserved)
        evictions += cycle.evictions
        problems += gang_input.problems
        problems += _split_warnings(decoded, gang_input.jobs, cycle.evictions)
        reports += _job_reports(gang_input, cycle, gated)
        notes += dict.fromkeys(item.advice for item in cycle.evictions if item.advice)
        evicts = any(eviction.preemptor for eviction in cycle.evictions)
        if name == GANG_SCHEDULER and settings.assumption and (evicts or decoded.is_live):
            notes.append(settings.assumption)
        if evicts and (delay_s := gang_input.config.eviction_delay_s):
            notes.append(f"A job waits {format_age(delay_s)} for new nodes before it evicts.")
    reports.sort(key=lambda entry: (entry[0].created, entry[0].key))
    jobs = [report for _, report in reports]
    snapshot = state.snapshot
    outcome = evaluation.conclude(
        started=snapshot.pending if placed else (),
        notes=notes,
        problems=(
            *previous.problems,
            *problems,
            *unplanned_pods(snapshot.blocked),
            *denied_pods(snapshot.denied),
            *evaluation.check((*snapshot.pending, *(pod for pod, _ in queued))),
            *_kueue_topologies(state),
            *_eviction_warnings(decoded, evictions),
        ),
        is_met=all(len(job.ranks) == job.pending for job in jobs),
    )
    return GangPlanReport(
        fits=outcome.is_success,
        jobs=tuple(jobs),
        evictions=tuple(
            EvictionReport(
                pod=eviction.task.pod.key,
                node=eviction.task.pod.node_name,
                reason=eviction.reason,
                message=eviction.message,
            )
            for eviction in evictions
        ),
        problems=outcome.problems,
        input=outcome.input,
    )


def _scheduler_names(decoded: DecodedInput, state: AdmittedState) -> list[str]:
    """Return the schedulers of all pods, first the one whose pending pod has the highest priority."""
    pending = sorted(state.snapshot.pending, key=lambda pod: -pod.spec.priority)
    pods = (*pending, *decoded.pods, *decoded.manifests)
    return list(dict.fromkeys(pod.spec.scheduler_name for pod in pods)) or [GANG_SCHEDULER]


def _job_reports(
    gang_input: GangInput, cycle: CycleResult, gated: Mapping[str, Waiting]
) -> Iterator[tuple[Job, JobReport]]:
    """Yield the jobs that have pods which are pending, or `gated` by a queue, by UID."""
    placed: dict[str, list[Assignment]] = defaultdict(list)
    for assignment in (*cycle.assignments, *cycle.reserved):
        placed[assignment.job].append(assignment)
    for job in gang_input.jobs:
        reasons = [gated[task.pod.uid] for task in job.tasks if task.pod.uid in gated]
        if job.pending or reasons:
            waiting = cycle.waiting.get(job.key) or next(iter(reasons), None)
            yield job, _job_report(job, len(job.pending) + len(reasons), placed[job.key], waiting)


def _kueue_topologies(state: AdmittedState) -> Iterator[InputProblem]:
    """Yield a problem for each job whose nodes Kueue chooses, rather than the scheduler."""
    message = "Kueue has yet to choose its topology domains. `springtide why` evaluates that."
    for gang in state.snapshot.gangs:
        pod = gang.pods[0]
        admission = state.admissions.get(pod.uid)
        if admission and any(update.topology for update in admission.updates):
            yield InputProblem(
                source="", object=f"Pod/{pod.key}", message=message, is_blocking=True
            )


def _eviction_warnings(decoded: DecodedInput, evictions: Sequence[Eviction]) -> list[InputProblem]:
    pods = (eviction.task.pod for eviction in evictions if eviction.preemptor)
    return [
        InputProblem(
            source=decoded.sources.get(name, ""),
            object=name,
            message=f"it may end for good: {text}",
        )
        for name, text in VictimOwners.of_workloads(decoded.workloads).warnings(pods)
    ]


def _split_warnings(
    decoded: DecodedInput, jobs: Sequence[Job], evictions: Sequence[Eviction]
) -> Iterator[InputProblem]:
    evicted = Counter(eviction.job for eviction in evictions if eviction.preemptor)
    if not evicted:
        return
    for item in split_jobs(jobs, indexed_jobs(decoded.workloads)):
        if 0 < evicted[item.job.key] < len(item.job.running):
            yield InputProblem(
                source=decoded.sources.get(item.label, ""),
                object=item.label,
                message=f"{item.message} {item.remedy}",
            )


def _job_report(
    job: Job, pending: int, placed: Sequence[Assignment], waiting: Waiting | None
) -> JobReport:
    try:
        policy = policy_name(job)
    except InvalidJobError:
        policy = ""
    return JobReport(
        job=job.key,
        policy=policy,
        pending=pending,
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
