"""Fault rescheduling: finds faulty pods, and removes them and the pods that must restart too.

The job's controller recreates the pods. An eviction is repeated in every cycle until the pod
terminates, and becomes a forced deletion when the grace period ends.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from enum import StrEnum
from typing import Final

from springtide.engine.gang_scheduler.clock import PERIOD_S, CycleClock
from springtide.engine.gang_scheduler.history import FaultRecord, History
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import (
    NO_RANK,
    Assignment,
    Eviction,
    EvictionReason,
    FaultMode,
    Job,
    RestartScope,
    SubhealthStrategy,
    Task,
    Waiting,
    WaitReason,
)
from springtide.model.npu import chip_mask

JOB_RESTART_CYCLES: Final = 12
"""A replacement that is pending for this many cycles restarts the whole job."""
_FAULT_LABEL: Final = "fault-type"
_HOT_SWITCH_ANNOTATION: Final = "needVolcanoOpe"


class FaultType(StrEnum):
    """MindCluster's names of faults."""

    NODE = "NodeUnhealthy"
    CHIP = "CardUnhealthy"
    POD_FAILED = "pod-failed"
    RELATION = "RelationFaultSeparate"
    SUBHEALTH = "SubHealthFault"


def restart_faulty_jobs(
    session: Session, evictions: list[Eviction], waiting: dict[str, Waiting]
) -> list[tuple[Task, FaultType]]:
    """Add the evictions of faulty jobs, and return the faults that other controllers handle."""
    external: list[tuple[Task, FaultType]] = []
    for job in session.jobs.values():
        if job.recovery.mode is FaultMode.OFF:
            continue
        record = session.history.faults.get(job.key)
        if record is None:
            used = job.recovery.retries - remaining_retries(session.history, job)
            record = FaultRecord(
                owner=job.owner, seen_s=session.now_s, retries_used=used, retries_completed=used
            )
        faults = list(_new_faults(session, job, record))
        if job.recovery.mode not in {FaultMode.GRACE, FaultMode.FORCE}:
            external += faults
        elif faults:
            session.history.faults[job.key] = record
            _begin(session, job, record, faults)
            _evict(job, record, session.clock, evictions, waiting)
        elif record.faulty:
            _advance(session, job, record)
            _evict(job, record, session.clock, evictions, waiting)
    return external


def remaining_retries(history: History, job: Job) -> int:
    """Return the retries that a job has left. A retry is used up once the failed pods are gone."""
    retries, group = job.recovery.retries, job.group
    if record := history.faults.get(job.key):
        return max(retries - record.retries_completed, 0)
    if group is None or group.owner is None:
        return retries
    return max(min(history.stored_retries.get((group.key, group.owner.uid), retries), retries), 0)


def is_restarted_in_place(history: History, job: Job, assignment: Assignment) -> bool:
    """Return whether a pod is back on its node after a fault that left other pods running."""
    record = history.faults.get(job.key)
    nodes = record.nodes if record and job.running else {}
    return nodes.get(assignment.task.rank) == assignment.node


def _new_faults(
    session: Session, job: Job, record: FaultRecord
) -> Iterator[tuple[Task, FaultType]]:
    for task in job.running:
        if task.pod.uid not in record.deadlines and (fault := _hardware_fault(session, job, task)):
            yield task, fault
    # A batch Job keeps its failed pods next to their replacements.
    replaced = {(task.role, task.rank) for task in job.tasks} if job.failed else set()
    for task in job.failed:
        if task.pod.uid in record.deadlines or (task.role, task.rank) in replaced:
            continue
        if task.pod.node_name and (fault := _hardware_fault(session, job, task)):
            yield task, fault
        elif record.retries_used < job.recovery.retries:
            yield task, FaultType.POD_FAILED


def _hardware_fault(session: Session, job: Job, task: Task) -> FaultType | None:
    pod = task.pod
    row = session.ledger.rows.get(pod.node_name)
    if row is None:
        return FaultType.NODE if pod.node_name in session.history.seen_nodes else None
    npu = session.npu[row]
    if not session.ledger.nodes[row].is_ready or (npu and npu.is_unhealthy):
        return FaultType.NODE
    grant = session.input.grants.get(pod.uid)
    # A report from before the pod started says nothing about its chips.
    is_stale = npu and npu.reported and npu.reported < pod.started
    chips = 0 if grant is None or is_stale else chip_mask(grant.chips)
    if npu and npu.unhealthy & chips:
        return FaultType.CHIP
    if pod.labels.get(_FAULT_LABEL) == "Separate":
        return FaultType.RELATION
    strategy = job.recovery.subhealth
    is_tolerated = strategy is SubhealthStrategy.IGNORE or (
        strategy is SubhealthStrategy.HOT_SWITCH
        and pod.annotations.get(_HOT_SWITCH_ANNOTATION) != "delete"
    )
    is_degraded = npu and (npu.is_switch_subhealthy or npu.subhealthy & chips)
    return FaultType.SUBHEALTH if is_degraded and not is_tolerated else None


def _begin(
    session: Session, job: Job, record: FaultRecord, faults: Sequence[tuple[Task, FaultType]]
) -> None:
    tasks, types = [task for task, _ in faults], {fault for _, fault in faults}
    # Pods that fail while their job is being restarted do not use up retries.
    record.retries_used += types == {FaultType.POD_FAILED} and not record.deadlines
    for task in (*job.failed, *job.running):
        if task.rank != NO_RANK and task.pod.node_name:
            record.nodes[task.rank] = task.pod.node_name
    record.faulty.update(task.rank for task in tasks)
    record.pending_cycles, record.counted_s = 0, session.now_s
    record.message = f"{faults[0][1]}: pod {tasks[0].pod.name} on node {tasks[0].pod.node_name}"
    if types == {FaultType.SUBHEALTH}:
        is_graceful = job.recovery.subhealth is SubhealthStrategy.GRACE_EXIT
    else:
        is_graceful = job.recovery.mode is FaultMode.GRACE
    record.grace_s = session.config.grace_s if is_graceful else 0
    _restart(session, job, record, tasks)


def _advance(session: Session, job: Job, record: FaultRecord) -> None:
    """End a complete recovery, or restart more pods if the replacements find no node."""
    present = {task.pod.uid for task in (*job.tasks, *job.terminating, *job.failed)}
    record.deadlines = {uid: at for uid, at in record.deadlines.items() if uid in present}
    if record.deadlines:
        return
    record.retries_completed = record.retries_used
    if len(job.running) + job.succeeded >= job.minimum:
        if record.faulty.isdisjoint(task.rank for task in job.pending):
            record.nodes, record.faulty = {}, set()
    elif (
        job.pending
        and job.recovery.scope is RestartScope.ESCALATING
        and record.pending_cycles < JOB_RESTART_CYCLES
        # Cycles that follow each other more closely count as one.
        and not session.clock.is_before(record.counted_s + PERIOD_S)
    ):
        session.clock.wake_soon()
        record.counted_s = session.now_s
        record.pending_cycles += 1
        _restart(session, job, record, _escalated(session, job, record))


def _escalated(session: Session, job: Job, record: FaultRecord) -> Sequence[Task]:
    if record.pending_cycles == JOB_RESTART_CYCLES:
        return job.tasks
    with suppress(InvalidJobError):  # `validate_job` reports it.
        if size := dict(session.policy(job).restart_stages).get(record.pending_cycles):
            # Ranks start at 1 if the master uses no accelerator.
            workers = (task for task in job.tasks if task.count)
            block_of = {task.rank: index // size for index, task in enumerate(workers)}
            blocks = {block_of[task.rank] for task in job.pending if task.count}
            return [task for task in job.tasks if block_of.get(task.rank) in blocks]
    return ()


def _restart(session: Session, job: Job, record: FaultRecord, tasks: Sequence[Task]) -> None:
    scope = job.recovery.scope
    has_master = any(
        task.role == "master" or (task.rank == 0 and task.pod.facts.fixed_role != "worker")
        for task in tasks
    )
    if scope is RestartScope.JOB or (has_master and scope is not RestartScope.POD_ONLY):
        tasks = (*tasks, *job.running, *job.failed)
    for task in tasks:
        record.deadlines.setdefault(task.pod.uid, session.now_s + record.grace_s)


def _evict(
    job: Job,
    record: FaultRecord,
    clock: CycleClock,
    evictions: list[Eviction],
    waiting: dict[str, Waiting],
) -> None:
    tasks = (*job.tasks, *job.failed, *job.terminating)
    # Faulty pods go last, so that a scheduler that restarts midway finds the fault again.
    for task in sorted(tasks, key=lambda task: task.rank in record.faulty):
        deadline = record.deadlines.get(task.pod.uid)
        if deadline is None:
            continue
        is_forced = not clock.is_before(deadline) or task.pod.is_finished or not task.pod.node_name
        if is_forced or not task.pod.is_terminating:
            evictions.append(
                Eviction(
                    job=job.key,
                    task=task,
                    reason=EvictionReason.FAULT,
                    message=record.message,
                    is_forced=is_forced,
                )
            )
    # Pods that are about to go must not count towards the minimum of a new placement.
    staying = sum(task.pod.uid not in record.deadlines for task in job.running)
    is_deleted = any(task.pod.uid in record.deadlines for task in job.pending)
    if is_deleted or (job.pending and staying < min(len(job.running), job.minimum)):
        message = f"the job is restarting after {record.message}"
        waiting[job.key] = Waiting(WaitReason.RESTARTING, message)
