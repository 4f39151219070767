"""Finds the set-ups beside Kueue in which a load peak fails inference, or harms training.

Only the gang scheduler's pods with devices count, because other clusters may want such set-ups.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from springtide.apps.doctor.report import Finding
from springtide.base import kueue_keys
from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.services import is_service
from springtide.engine.placement.demand import Demands
from springtide.model.disruption import JobEnd
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.kueue import NEVER
from springtide.model.pod import Pod
from springtide.model.resources import format_amount
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.contested_nodes import usable_rows
from springtide.state.gang_policies.fatal_evictions import VictimOwners
from springtide.state.kueue.gang_pods import NO_DEVICES
from springtide.state.kueue.jobs import workload_finder
from springtide.state.kueue.queues import KueueQueues
from springtide.state.pod_owners import PodOwners, workload_name
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema
from springtide.wire.k8s.installation import Deployment
from springtide.wire.k8s.replacements import Removal, pod_loss

_CONTROLLER_LABELS: Final = {
    "app.kubernetes.io/name": "kueue",
    "control-plane": "controller-manager",
}


def check_kueue(
    decoded: DecodedInput, deployments: Sequence[Deployment], notes: list[str]
) -> Iterator[Finding]:
    if decoded.kueue is None:
        return
    queues, workload_of = KueueQueues(decoded), workload_finder(decoded)
    demands = Demands(decoded.device_objects)
    # One pod stands for all of a workload that request the same.
    pods = {
        (workload_name(pod), pod.spec): pod
        for pod in decoded.pods
        if pod.spec.scheduler_name == GANG_SCHEDULER and not (pod.is_finished or pod.is_terminating)
    }
    inside, outside, training = dict[str, Pod](), list[Pod](), list[Pod]()
    for pod in pods.values():
        if not demands.of(pod).count:
            continue
        workload = workload_of(pod)
        is_gated = kueue_keys.ADMISSION_GATE in pod.spec.scheduling_gates
        is_queued = workload or is_gated or kueue_keys.POD_SET_LABEL in pod.labels
        if is_service(pod) and is_queued:
            inside.setdefault(queues.queue_of(pod, workload), pod)
        elif is_service(pod):
            outside.append(pod)
        elif is_queued:
            training.append(pod)
    yield from _check_timeouts(decoded, outside, training, notes)
    if inside:
        yield from _check_quotas(queues, inside, deployments)
        yield from _check_controller(deployments, min(map(workload_name, inside.values())))
        yield from _check_failure_policies(decoded)
        notes += _fragment_notes(decoded, training, max(p.spec.priority for p in inside.values()))


def _check_timeouts(
    decoded: DecodedInput, services: Sequence[Pod], training: Sequence[Pod], notes: list[str]
) -> Iterator[Finding]:
    """Yield the services outside Kueue whose victims Kueue would evict again and again."""
    assert decoded.kueue is not None
    config = decoded.kueue_config
    is_known = config is not None and not config.problem
    if config and is_known:
        limits_recovery = config.limits_recovery
    else:
        # Only a Kueue that waits for pods writes that condition.
        limits_recovery = any(item.are_pods_ready for item in decoded.kueue.workloads)
    if not (limits_recovery and services and training):
        return
    state = build_cluster_state(decoded)
    rows = {pod.uid: usable_rows(pod, state) for pod in (*services, *training)}
    for service in services:
        victims = {
            workload_name(pod)
            for pod in training
            if service.spec.may_preempt
            and pod.spec.priority < service.spec.priority
            and (rows[pod.uid] & rows[service.uid]).any()
        }
        if not victims:
            continue
        name, jobs = workload_name(service), join_truncated(sorted(victims))
        if not is_known:
            notes.append(
                f"{name} runs outside Kueue, and may evict {jobs}. Kueue's configuration was not "
                "read, so it is not known whether its recoveryTimeout would then end their admission."
            )
            continue
        message = (
            f"It runs outside Kueue, and its peaks may evict {jobs}. Kueue would then time such a "
            "job out again and again, and back off for longer each time."
        )
        remedy = (
            f"Give it the label {kueue_keys.QUEUE_LABEL}, with a queue that owns all the quota. "
            "Or set waitForPodsReady.recoveryTimeout to 0s in Kueue's configuration."
        )
        yield Finding("kueue", name, message, remedy)


def _check_quotas(
    queues: KueueQueues, inside: dict[str, Pod], deployments: Sequence[Deployment]
) -> Iterator[Finding]:
    """Yield the queues of inference that cannot take their cohort's devices back from training."""
    local_queues, serving = queues.objects.local_queues, set(inside)
    # A service may have no replicas for now.
    for deployment in deployments:
        metadata = deployment.metadata
        if local := local_queues.get(
            (metadata.namespace, metadata.labels.get(kueue_keys.QUEUE_LABEL, ""))
        ):
            serving.add(local.cluster_queue)
    for name, pod in inside.items():
        if name not in queues.states or name in queues.objects.unusable_queues:
            continue
        state, label = queues.states[name], f"ClusterQueue/{name}"
        tree = [other.spec for other in state.tree]
        for key, quota in state.spec.quotas.items():
            flavor, resource = key
            teams = sorted(q.name for q in tree if key in q.quotas and q.name not in serving)
            if resource in NO_DEVICES or not teams:
                continue
            owned = sum(
                q.quotas[key].nominal for q in tree if key in q.quotas and q.name in serving
            )
            total = state.node.path[-1].total[key]
            own = f"{format_amount(resource, quota.nominal)} {resource} of flavor {flavor}"
            if quota.nominal and quota.lending_limit != 0 and state.spec.reclaims == NEVER:
                message = (
                    f"It lends its {own} to {join_truncated(teams)}, and never takes them back, "
                    f"so {workload_name(pod)} waits until their jobs end."
                )
                yield Finding("kueue", label, message, "Set preemption.reclaimWithinCohort to Any.")
            if owned < total and quota.borrowing_limit != 0:
                message = (
                    f"It owns {own}, and its cohort has {format_amount(resource, total)}. "
                    f"So {workload_name(pod)} cannot take the rest from jobs of {join_truncated(teams)}."
                )
                remedy = (
                    "Move the teams' nominalQuota to this queue, and give them a fairSharing.weight. "
                    "If the limit is meant, set this queue's borrowingLimit to 0."
                )
                yield Finding("kueue", label, message, remedy)


def _check_controller(deployments: Sequence[Deployment], service: str) -> Iterator[Finding]:
    """Kueue's webhook must admit each pod of a service that has a queue."""
    for deployment in deployments:
        if not _CONTROLLER_LABELS.items() <= deployment.metadata.labels.items():
            continue
        if not deployment.status.available_replicas:
            message = f"No replica is available, so {service} gets no new pods."
            remedy = "Read the events and logs of its pods, and run two replicas."
            yield Finding("kueue", deployment.label, message, remedy)
        elif deployment.spec.replicas == 1:
            message = f"It has one replica. Whenever that is down, {service} gets no new pods."
            yield Finding("kueue", deployment.label, message, "Run two replicas.")


def _check_failure_policies(decoded: DecodedInput) -> Iterator[Finding]:
    """Yield the Jobs that end for good if Kueue suspends them for a peak."""
    assert decoded.kueue is not None
    queued = {uid for workload in decoded.kueue.workloads for uid in workload.owner_uids}
    owners, victims = PodOwners(decoded), VictimOwners.of_workloads(decoded.workloads)
    for key, entry in decoded.workloads.items():
        job = entry.workload
        if (
            not isinstance(job, schema.Job)
            or job.spec.template.spec.scheduler_name != GANG_SCHEDULER
        ):
            continue
        parent = owners.parent(entry)
        terms = victims.terms_of(parent.key) if parent else None
        if terms and terms.restarts_jobs:
            continue
        is_queued = entry.uid in queued or owners.outermost(entry).uid in queued
        if is_queued and pod_loss(job, Removal.SUSPENSION).end is JobEnd.FAIL_RULE:
            message = (
                "A FailJob rule of its podFailurePolicy can end it when Kueue suspends it for a "
                "peak. Its pods then lack the condition DisruptionTarget."
            )
            remedy = "Remove the rule, or let it match only the exit codes of real failures."
            yield Finding("kueue", key.label, message, remedy)


def _fragment_notes(decoded: DecodedInput, training: Sequence[Pod], priority: int) -> Iterator[str]:
    """Kueue suspends for quota, which may free no whole node. The gang scheduler then evicts."""
    victims = VictimOwners.of_workloads(decoded.workloads)
    exposed = (pod for pod in training if pod.spec.priority < priority)
    if names := sorted(name for name, _ in victims.warnings(exposed)):
        yield (
            "If the devices that Kueue frees are scattered, the gang scheduler evicts too. "
            f"That may end {join_truncated(names)} for good. To rule it out, annotate the pods "
            'with volcano.sh/preemptable: "false".'
        )
