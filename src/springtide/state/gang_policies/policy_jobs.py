"""Applies gang policies in `plan`, `why`, `headroom` and the autoscaler.

A policy applies to a job that names one, and to NPU jobs if the input has MindCluster's reports or
the job sets MindCluster's minimum. A job whose `minResources` exceed its minimum of pods is also
placed as the gang scheduler would. Other pods are evaluated by filters and device families alone.
"""

from collections import Counter
from collections.abc import Container, Iterator
from functools import cached_property
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.base.kueue_keys import HARD_ANNOTATIONS, WORKLOAD_ANNOTATION
from springtide.engine.gang_scheduler.allocate import (
    allocate_job,
    missing_pods,
    required_first,
    validate_job,
)
from springtide.engine.gang_scheduler.history import History
from springtide.engine.gang_scheduler.min_resources import start_job
from springtide.engine.gang_scheduler.queues import QueueShares, min_resources, requested, uncreated
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.headroom.result import ClassHeadroom
from springtide.engine.placement.demand import accelerator_request
from springtide.model.columns import Int64
from springtide.model.gang import HELD_REASONS
from springtide.model.gang_job import Assignment, Job, Waiting, WaitReason
from springtide.model.npu import free_mask
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.rejection import Rejection
from springtide.policies.gang.registry import policy_for
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.gangs.definition import with_excess_resources
from springtide.state.reporting.sections import GangPlaces
from springtide.wire.ascend.keys import MINIMUM_ANNOTATION, is_health_config_map, names_policy
from springtide.wire.documents import DecodedInput

_NO_CHIPS: Final = Rejection(rule="NPU", reasons=("too few usable NPU chips",))


class PolicyJobs:
    """The `jobs` to which a policy applies, and a `session` in which to try them."""

    def __init__(self, decoded: DecodedInput, state: ClusterState) -> None:
        self._snapshot = state.snapshot
        self.session = open_session(decoded, state)
        gang_input = self.session.input
        has_reports = any(
            is_health_config_map(config_map.namespace, config_map.name)
            for config_map in decoded.config_maps
        )
        gangs = with_excess_resources(state.snapshot.pending, decoded.pod_groups)
        uids = {pod.uid for gang in gangs for pod in gang.members}
        self._with_excess = {
            job.key
            for job in gang_input.jobs
            if job.pending and job.pending[0].pod.uid in uids and not job.running
        }
        selected = [
            job
            for job in gang_input.jobs
            if (job.is_npu and (has_reports or MINIMUM_ANNOTATION in job.annotations))
            or (job.resource and names_policy(job.annotations))
            or job.key in self._with_excess
            # Only the planner knows the constraint of a job that is a gang through Kueue alone.
            if job.topology
            or HARD_ANNOTATIONS.isdisjoint(job.annotations)
            or WORKLOAD_ANNOTATION in job.annotations
        ]
        self.jobs = [
            job
            for job in selected
            if not job.is_minimum_known or not (job.error or missing_pods(job, job.pending))
        ]
        self.problems = (
            # An invalid setting can change an answer only if a policy applies to some job.
            *(
                item if selected else replace(item, is_blocking=False)
                for item in gang_input.problems
            ),
            *(
                _not_applied(job, decoded)
                for job in selected
                if job.error and job.pending and job.is_minimum_known
            ),
        )
        self._tasks = {task.pod.uid: (job, task) for job in self.jobs for task in job.tasks}
        self._places: dict[str, GangPlaces] = {}

    def places(self, pod: Pod) -> GangPlaces | None:
        """Return how much of a pod's job fits on its own, or None if no policy applies."""
        if pod.uid in self._held:
            return self._held[pod.uid]
        job, _ = self._tasks.get(pod.uid, (None, None))
        if job is None or not job.pending:
            return None
        if job.key not in self._places:
            with self.session.trial():
                self._places[job.key] = self._place(job)
        return self._places[job.key]

    def allocate(self, job: Job) -> tuple[Assignment, ...] | Waiting:
        """Place a job's pods and keep the rest of its `minResources`, or return why it waits."""
        if job.key not in self._with_excess:
            return allocate_job(self.session, job)
        # The job's queue has admitted it already.
        placed, waiting = start_job(self.session, self._unlimited, job)
        return placed or waiting or ()

    def lacks_min_resources(self, job: Job) -> bool:
        """Return whether the pods of a job that cannot start would fit by themselves."""
        with self.session.trial():
            return job.key in self._with_excess and not isinstance(
                allocate_job(self.session, job), Waiting
            )

    def covering_pods(self, job: Job) -> int | None:
        """Return how many of a job's pods request its `minResources`, if its pods do at all."""
        if job.key not in self._with_excess:
            return None
        lacking = Counter(min_resources(job.group))
        for count, task in enumerate(required_first(job, job.pending), start=1):
            lacking -= Counter({name: requested((task,), name) for name in lacking})
            if not lacking:
                return max(count, job.minimum)
        return None

    def unchecked_min_resources(self, on_new_nodes: Container[str]) -> Iterator[InputProblem]:
        """Yield a problem for each job whose new nodes cover its pods, but not `minResources`."""
        for job in self.jobs:
            if (
                job.key in self._with_excess
                and any(task.pod.uid in on_new_nodes for task in job.pending)
                and any(uncreated(job, name) for name in min_resources(job.group))
            ):
                message = (
                    "spec.minResources include pods that do not exist yet, and no node is "
                    "planned for those. Add them to the input."
                )
                name = f"PodGroup/{job.key}"
                yield InputProblem(source="", object=name, message=message, is_blocking=True)

    @cached_property
    def _unlimited(self) -> QueueShares:
        return QueueShares(self.session, (), queues=())

    def is_node_level(self, job: Job) -> bool:
        """Return whether a job is valid and has no constraints between nodes."""
        if validate_job(self.session, job):
            return False
        return self.session.policy(job).is_node_level

    def allocate_partly(self, job: Job) -> tuple[Assignment, ...]:
        """Place the pods of a node-level job that fit, regardless of its minimum."""
        result = allocate_job(self.session, replace(job, minimum=0, role_minimums=()))
        return () if isinstance(result, Waiting) else result

    @cached_property
    def unhealthy_chips(self) -> dict[str, Int64]:
        """Count, by resource and row, the unhealthy chips that Kubernetes considers free."""
        ledger, grants = self._snapshot.ledger, self.session.input.grants
        by_resource: dict[str, Int64] = {}
        for row, node in enumerate(ledger.nodes):
            npu = self.session.input.npu_nodes.get(node.name)
            is_shared = bool(ledger.inventories_at(row))  # HAMi reports the health of its devices.
            if npu is None or is_shared or not (npu.is_unhealthy or npu.unhealthy):
                continue
            pods = self._snapshot.evictable.residents.on(row)
            pod_grants = [grants[pod.uid] for pod in pods if pod.uid in grants]
            healthy = 0 if npu.is_unhealthy else ~npu.unhealthy
            usable = npu.chips & ~free_mask(replace(npu, unavailable=healthy), pod_grants)
            # The kubelet may have subtracted them from `allocatable` already.
            cell = ledger.resources.index(npu.resource), row
            remaining = max(usable.bit_count(), ledger.resources.used[cell])
            counts = by_resource.setdefault(npu.resource, np.zeros(len(ledger.nodes), np.int64))
            counts[row] = max(ledger.resources.allocatable[cell] - remaining, 0)
        return by_resource

    def limit_headroom(self, pod: Pod, headroom: ClassHeadroom) -> ClassHeadroom:
        """Return a pod's headroom, reduced to what chip health and its policy allow."""
        counts, resources = headroom.counts.copy(), self._snapshot.ledger.resources
        resource, requested = accelerator_request(pod.spec)
        if requested and (unhealthy := self.unhealthy_chips.get(resource)) is not None:
            index, rows = resources.index(resource), np.flatnonzero(unhealthy)
            free = resources.allocatable[index, rows] - resources.used[index, rows]
            counts[rows] = np.minimum(counts[rows], (free - unhealthy[rows]) // requested)
        job, task = self._tasks.get(pod.uid, (None, None))
        if job and task and task.count and job.is_npu and not validate_job(self.session, job):
            candidates = self.session.evaluate(job, replace(task, pod=pod))
            counts *= np.isfinite(candidates.scores())
            if candidates.chips is not None:
                for row in np.flatnonzero(counts).tolist():
                    counts[row] = candidates.chips.capacity(row, counts.item(row))
        return headroom.reduced_to(counts, _NO_CHIPS)

    @cached_property
    def _held(self) -> dict[str, GangPlaces]:
        """Return, by pod uid, the jobs that wait for other pods to leave."""
        places: dict[str, GangPlaces] = {}
        for job in self.session.jobs.values():
            pod = job.pending[0].pod if job.pending else None
            if pod and pod.scheduled_reason in HELD_REASONS and pod.scheduled_message:
                result = GangPlaces(
                    name=job.key,
                    minimum=job.minimum,
                    running=len(job.running) + job.succeeded,
                    short_by=max(missing_pods(job, ()), 1),
                    constraint=pod.scheduled_message,
                )
                places |= {task.pod.uid: result for task in job.pending}
        return places

    def _place(self, job: Job) -> GangPlaces:
        result, short_by, constraint = self.allocate(job), 0, ""
        if isinstance(result, Waiting):
            constraint = describe_waiting(result)
            result = self.allocate_partly(job) if self.is_node_level(job) else ()
            short_by = max(missing_pods(job, [assignment.task for assignment in result]), 1)
        return GangPlaces(
            name=job.key,
            minimum=job.minimum,
            running=len(job.running) + job.succeeded + len(result),
            short_by=short_by,
            constraint=constraint,
        )


def open_session(decoded: DecodedInput, state: ClusterState) -> Session:
    """Return a session of the gang scheduler that has no history."""
    return Session(
        build_gang_input(decoded, state),
        state.tables,
        state.classifier,
        policy_for=policy_for,
        history=History(),
        now_s=0,
    )


def describe_waiting(waiting: Waiting) -> str:
    prefix = "the job is invalid: " if waiting.reason is WaitReason.INVALID else ""
    return prefix + waiting.message.rstrip(".")


def _not_applied(job: Job, decoded: DecodedInput) -> InputProblem:
    name = f"Pod/{job.pending[0].pod.key}"
    message = f"{job.error} The topology of {job.key} is not evaluated."
    return InputProblem(source=decoded.sources.get(name, ""), object=name, message=message)
