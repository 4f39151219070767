"""Predicts what the gang scheduler does with pending pods, from its next cycle and their status."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.updates import SURPLUS
from springtide.model.capacity_request import virtual_owner
from springtide.model.gang import GANG_SCHEDULER, PROMISED_REASONS
from springtide.model.gang_job import GangInput, Job, WaitReason, split_eviction
from springtide.model.move import DeploymentState, MoveMark
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.room_claim import ClaimReason
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_cycle import EARLIER_QUEUES, next_cycle, split_nominations
from springtide.state.gang_evictions import evictions_by_workload, published_entries
from springtide.state.gang_forecast import GangForecast, PodForecast, promised_pods
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.gang_policies.gang_settings import read_settings
from springtide.state.pod_owners import workload_name
from springtide.state.present import present_s
from springtide.state.queues.admission import apply_queues
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput

_ABOUT_ROOM: Final = frozenset(
    {WaitReason.RESOURCES, WaitReason.TOPOLOGY, WaitReason.PREEMPTION, WaitReason.RETURN_WAIT}
)
_REJECTIONS: Final = frozenset({"Unschedulable", WaitReason.QUEUE})


def forecast_gangs(decoded: DecodedInput, policies: PlacementPolicies) -> GangForecast:
    promised = promised_pods(pod for pod in decoded.pods if not pod.node_name)
    # The scheduler knows no bookings or buffers.
    manifests = tuple(pod for pod in decoded.manifests if not virtual_owner(pod))
    decoded, nominations = split_nominations(replace(decoded, manifests=manifests))
    submitted = build_cluster_state(decoded, policies=policies, with_preferences=True)
    state = apply_queues(decoded, submitted, EARLIER_QUEUES).released()
    gang_input = build_gang_input(decoded, state, scheduler_name=GANG_SCHEDULER)
    # A report may have only the pods, so it takes each Deployment to be as its pods show it.
    deployments = {
        job.workload: DeploymentState(generation="", replicas=len(job.tasks))
        for job in gang_input.jobs
        if job.tasks and job.workload.startswith("Deployment/")
    }
    gang_input = replace(gang_input, nominations=nominations, deployments=deployments)
    settings = read_settings(decoded, is_volcano=False)
    # A scheduler that has rejected a job has found no victims, which outweighs assumed settings.
    rejected = set()
    if settings.assumption and not gang_input.config.eviction_delay_s:
        rejected = {job.key for job in gang_input.jobs if _is_rejected(job)}
    cycle = next_cycle(
        gang_input,
        state,
        now_s=present_s(decoded),
        knows_settings=settings.was_read,
        records=published_entries(decoded, scheduler=GANG_SCHEDULER),
        without_victims=rejected,
    )
    forecaster = _Forecaster(gang_input, cycle, promised)
    return GangForecast(
        pods={uid: item for job in gang_input.jobs for uid, item in forecaster.of_job(job)},
        evicted_for=dict(forecaster.evicted()),
        evictions=evictions_by_workload(decoded),
        assumption=settings.assumption,
        moves_replicas=settings.config.moves_replicas,
        problems=tuple(
            replace(problem, source=decoded.sources.get(problem.object, ""))
            for problem in (*settings.problems, *_unread_deployments(gang_input, cycle))
        ),
    )


def _unread_deployments(gang_input: GangInput, cycle: CycleResult) -> list[InputProblem]:
    workloads = set()
    for job in gang_input.jobs:
        is_waiting = job.key in cycle.waiting
        if is_waiting and any(task.pod.uid in cycle.undecided for task in job.pending):
            workloads.add(job.workload)
    message = "it was not read, so no eviction for its update is predicted. Add it to the input."
    return [InputProblem(source="", object=name, message=message) for name in sorted(workloads)]


def _is_rejected(job: Job) -> bool:
    pods = (task.pod for task in job.pending)
    return all(pod.scheduled_message and pod.scheduled_reason in _REJECTIONS for pod in pods)


class _Forecaster:
    def __init__(self, gang_input: GangInput, cycle: CycleResult, promised: Sequence[Pod]) -> None:
        self._input = gang_input
        self._jobs = {job.key: job for job in gang_input.jobs}
        self._waiting = cycle.waiting
        self._blockers = cycle.blockers
        self._lost_until_s = {
            claim.holder: claim.until_s
            for claim in cycle.claims
            if claim.reason is ClaimReason.LOST_RANKS
        }
        self._moves = cycle.new_moves
        self._surplus = cycle.surplus
        self._begun = [mark for job in gang_input.jobs if (mark := MoveMark.of(job.annotations))]
        self._nominated = cycle.nominations
        self._claimed = set(gang_input.nominations.values())
        self._promised = {pod.uid for pod in promised}
        self._assigned = {item.task.pod.uid: item.node for item in cycle.assignments}
        self._reserved = {item.task.pod.uid: item.node for item in cycle.reserved}
        # The pods that are evicted or terminating, by the key of their job.
        self._leaving = {job.key: [task.pod for task in job.terminating] for job in gang_input.jobs}
        self._victims_for: dict[str, set[str]] = defaultdict(set)
        self._victims_on: dict[str, set[str]] = defaultdict(set)
        self._ending_on: dict[str, set[str]] = defaultdict(set)
        for job in gang_input.jobs:
            for task in job.terminating:
                self._ending_on[task.pod.node_name].add(job.key)
        for eviction in cycle.evictions:
            if eviction.preemptor:
                self._leaving[eviction.job].append(eviction.task.pod)
                self._victims_for[eviction.preemptor].add(eviction.job)
                self._victims_on[eviction.task.pod.node_name].add(eviction.job)

    def of_job(self, job: Job) -> Iterator[tuple[str, PodForecast]]:
        """Yield the forecast for each pending pod that has one, with its UID."""
        victims, waiting = self._victims(job), self._waiting.get(job.key)
        name = job.workload.partition("/")[2]  # An anonymized mark has lost the kind.
        begun = [mark for mark in self._begun if mark.gang.partition("/")[2] == name]
        moves = begun or [move.mark for move in self._moves if move.gang_key == job.key]
        for pod in (task.pod for task in job.pending):
            node = self._assigned.get(pod.uid, "")
            # This cycle lacks the scheduler's history, so it may place a pod that really waits.
            if pod.uid in self._promised and not self._has_promised_room(pod):
                wait = split_eviction(pod.scheduled_message)[1] or pod.scheduled_reason
                yield pod.uid, PodForecast(victims=victims, wait=wait, is_promised=True)
            elif node:
                is_claimed = node in self._claimed and pod.uid not in self._input.nominations
                yield pod.uid, PodForecast(node=node, takes_claimed_room=is_claimed)
            elif pod.uid in self._reserved and victims:
                delay_s = self._input.config.eviction_delay_s
                yield pod.uid, PodForecast(victims=victims, delay_s=delay_s)
            elif waiting and waiting.reason in _ABOUT_ROOM:
                is_promised = waiting.reason in PROMISED_REASONS and pod.uid in self._nominated
                blocker = self._blockers.get(job.key)
                is_surplus = pod.uid in self._surplus
                # Its job's reason is about the other pods, whose room is on its way.
                if is_surplus and waiting.reason in PROMISED_REASONS:
                    blocker = SURPLUS
                forecast = PodForecast(
                    wait=waiting.message,
                    is_promised=is_promised,
                    blocker=blocker,
                    first_until_s=self._lost_until_s.get(job.key, 0),
                    moves=moves,
                    is_moving=bool(begun),
                    is_surplus=is_surplus,
                )
                yield pod.uid, forecast

    def evicted(self) -> Iterator[tuple[str, str]]:
        """Yield the UID of each pod of an evicted job, and the name of the preemptor."""
        for job in self._input.jobs:
            for task in job.pending:
                name, _ = split_eviction(task.pod.scheduled_message)
                # Earlier releases wrote the key of a job.
                if (preemptor := self._jobs.get(name)) and preemptor.tasks:
                    name = workload_name(preemptor.tasks[0].pod)
                if name:
                    yield task.pod.uid, name

    def _has_promised_room(self, pod: Pod) -> bool:
        node = self._input.nominations.get(pod.uid)
        return node is not None and self._assigned.get(pod.uid) == node

    def _victims(self, job: Job) -> tuple[Pod, ...]:
        """Return the pods that leave for a job, or for another whose spare room it gets."""
        keys = set(self._victims_for.get(job.key, ()))
        for pod in (task.pod for task in job.pending):
            keys.update(self._victims_on.get(self._reserved.get(pod.uid, ""), ()))
            # Only the message tells the pods that were evicted from those that end by themselves.
            if pod.scheduled_reason == WaitReason.PREEMPTION:
                words = split_eviction(pod.scheduled_message)[1].replace(",", " ").split()
                if named := self._jobs.keys() & words:
                    # The message names only the first few jobs.
                    node = self._input.nominations.get(pod.uid, "")
                    keys.update(named, self._ending_on.get(node, ()))
        return tuple(pod for key in sorted(keys) for pod in self._leaving[key])
