"""Finds the Deployments whose rolling update would evict a gang, by planning their surge pods."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.doctor.report import Finding
from springtide.base.formatting import join_truncated, pluralize
from springtide.model.gang import GANG_SCHEDULER, VOLCANO_SCHEDULER
from springtide.model.gang_job import Eviction, GangInput, Job
from springtide.model.pod import Pod
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_cycle import next_cycle, split_nominations
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.gang_policies.gang_settings import read_settings
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.ownership import implied_owners
from springtide.wire.k8s.controllers.rollouts import max_surge, max_unavailable
from springtide.wire.k8s.installation import Deployment

_REMEDY: Final = (
    "Set maxSurge: 0 and maxUnavailable: 1 in spec.strategy.rollingUpdate. "
    "It then has one replica fewer during an update."
)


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
    surges: dict[str, list[Pod]] = {}
    for deployment in deployments:
        if pods := _surge_pods(deployment, replicas.get(deployment.label, ())):
            surges[deployment.label] = pods
    if not surges:
        return
    # One state has the surge pods of all, because building it costs more than a cycle.
    added = [pod for pods in surges.values() for pod in pods]
    decoded, _ = split_nominations(replace(decoded, pods=(*decoded.pods, *added), manifests=()))
    state = build_cluster_state(decoded)
    gang_input = build_gang_input(decoded, state, scheduler_name=scheduler)
    settings = read_settings(decoded.config_maps, is_volcano=scheduler == VOLCANO_SCHEDULER)
    caveat = ", unless a node is added in time" if gang_input.config.eviction_delay_s else ""
    for label, pods in surges.items():
        cycle = next_cycle(_with_one_demand(gang_input, pods[0]), state, settings, now_s=now_s)
        if gangs := list(_stopped_gangs(gang_input.jobs, cycle.result.evictions)):
            message = (
                f"A rolling update would now evict {join_truncated(gangs)} "
                f"for {pluralize(len(pods), 'surge pod')}{caveat}."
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


def _surge_pods(deployment: Deployment, running: Sequence[Pod]) -> list[Pod]:
    """Return pending copies of the replicas that an update would run twice."""
    if not running:
        return []
    spec, replicas = Field({"strategy": deployment.spec.strategy}), deployment.spec.replicas
    # An old pod that may go at once leaves its place to its successor.
    count = min(max_surge(spec, replicas), replicas - max_unavailable(spec, replicas))
    return [
        replace(
            pod,
            name=f"{pod.name}-surge",
            uid=f"{pod.uid}-surge",
            node_name="",
            phase="Pending",
            made_claims=(),
        )
        for pod in running[:count]
    ]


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
