"""Finds the Deployments whose rolling update would evict a gang, by planning a surge pod."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.doctor.report import Finding
from springtide.base.formatting import join_truncated, pluralize
from springtide.model.gang import GANG_SCHEDULER, VOLCANO_SCHEDULER
from springtide.model.gang_job import Eviction, GangInput, Job
from springtide.model.pod import Pod
from springtide.model.update import SURGE_REMEDY
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_cycle import next_cycle, split_nominations
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.ownership import implied_owners
from springtide.wire.k8s.installation import Deployment
from springtide.wire.k8s.update_bounds import update_bounds

_REMEDY: Final = f"{SURGE_REMEDY} It then has one replica fewer during an update."


def check_surges(
    decoded: DecodedInput, deployments: Sequence[Deployment], now_s: float
) -> Iterator[Finding]:
    yield from _check_scheduler(GANG_SCHEDULER, decoded, deployments, now_s)
    # Without the sidecar, Volcano chooses victims by rules of its own.
    if any("gang volcano" in deployment.arguments for deployment in deployments):
        yield from _check_scheduler(VOLCANO_SCHEDULER, decoded, deployments, now_s)


def _check_scheduler(
    scheduler: str, decoded: DecodedInput, deployments: Sequence[Deployment], now_s: float
) -> Iterator[Finding]:
    replicas = _running_replicas(decoded.pods, scheduler)
    surges: dict[str, Pod] = {}
    for deployment in deployments:
        running, spec = replicas.get(deployment.label), deployment.spec
        if running and update_bounds(spec.replicas, spec.strategy).needs_surge:
            surges[deployment.label] = _pending_copy(running[0])
    if not surges:
        return
    # One state has the surge pods of all, because building it costs more than a cycle.
    pods = (*decoded.pods, *surges.values())
    decoded, _ = split_nominations(replace(decoded, pods=pods, manifests=()))
    state = build_cluster_state(decoded)
    gang_input = build_gang_input(decoded, state, scheduler_name=scheduler)
    caveat = ", unless a node is added in time" if gang_input.config.eviction_delay_s else ""
    for label, pod in surges.items():
        cycle = next_cycle(_with_one_demand(gang_input, pod), state, now_s=now_s)
        if gangs := list(_stopped_gangs(gang_input.jobs, cycle.evictions)):
            message = (
                f"A rolling update would now evict {join_truncated(gangs)} "
                f"for the extra pod of maxSurge{caveat}."
            )
            yield Finding("configuration", label, message, _REMEDY)


def _running_replicas(pods: Sequence[Pod], scheduler: str) -> dict[str, list[Pod]]:
    """Return a scheduler's bound replicas by `Kind/namespace/name` of their workload."""
    replicas: dict[str, list[Pod]] = {}
    for pod in pods:
        is_running = pod.node_name and not (pod.is_finished or pod.is_terminating)
        if is_running and pod.owner and pod.spec.scheduler_name == scheduler:
            for kind, name in implied_owners(pod.owner, pod.labels):
                replicas.setdefault(f"{kind}/{pod.namespace}/{name}", []).append(pod)
    return replicas


def _pending_copy(pod: Pod) -> Pod:
    return replace(
        pod,
        name=f"{pod.name}-surge",
        uid=f"{pod.uid}-surge",
        node_name="",
        phase="Pending",
        made_claims=(),
    )


def _with_one_demand(gang_input: GangInput, pod: Pod) -> GangInput:
    """Leave only this pod's job pending, so that no other one is the cause of an eviction."""
    jobs = []
    for job in gang_input.jobs:
        if not job.pending or any(task.pod.uid == pod.uid for task in job.pending):
            jobs.append(job)
        elif job.running or job.terminating:
            jobs.append(replace(job, tasks=job.running, pending=()))
    return replace(gang_input, jobs=tuple(jobs))


def _stopped_gangs(jobs: Sequence[Job], evictions: Sequence[Eviction]) -> Iterator[str]:
    lost = Counter(eviction.job for eviction in evictions if eviction.preemptor)
    for job in jobs:
        if job.minimum > 1 and 0 < len(job.running) <= lost[job.key]:
            yield f"the gang {job.key} ({pluralize(lost[job.key], 'pod')})"
