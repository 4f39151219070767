"""Names the victims of a preemption, and says what a priority does where none are predicted."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from springtide.apps.why.report import Victim
from springtide.engine.placement.demand import Demands, template_count
from springtide.model.admission import Admission
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.kueue import Workload
from springtide.model.pod import Pod
from springtide.state.gang_policies.fatal_evictions import VictimOwners
from springtide.state.pod_owners import workload_name
from springtide.state.preemption import OWN_PREEMPTION
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.api_resources import JOBS
from springtide.wire.k8s.replacements import Removal
from springtide.wire.k8s.workloads import WorkloadKey


def evicted_workload(name: str, workload: Workload, decoded: DecodedInput) -> Victim:
    """Return a job that Kueue suspends."""
    dra = decoded.device_objects
    admitted = {item.name: item.count for item in workload.assignments}
    counts = [(p.spec, admitted.get(p.name, p.count)) for p in workload.pod_sets]
    devices = sum(template_count(spec, workload.namespace, dra) * count for spec, count in counts)
    owners = VictimOwners.of_workloads(decoded.workloads, Removal.SUSPENSION)
    terms = owners.terms_of(WorkloadKey(JOBS.group, *name.split("/", 2)))
    return Victim(
        job=name,
        pods=sum(count for _, count in counts),
        devices=devices,
        may_end=bool(terms and terms.endings),
    )


def describe_outlook(pod: Pod, decoded: DecodedInput, admission: Admission | None) -> str:
    """Return what a pod's higher priority does with a scheduler that is not predicted."""
    text = "It may start sooner by preempting pods of lower priority"
    if pod.spec.scheduler_name != "volcano":
        return f"{text}."
    from springtide.wire.volcano_rules import volcano_rules  # noqa: PLC0415 - rarely needed

    if not volcano_rules(decoded.config_maps).preempts:
        return "Its priority evicts nothing: Volcano's configuration has no action preempt."
    if admission and not admission.eviction:
        return (
            "Its priority evicts nothing: Volcano preempts only within a queue, and only for a job "
            "that it has found room to enqueue."
        )
    return f"{text}, but the plugin gang protects those that a job needs for its minimum."


def leaving_victims(nominated: Sequence[Pod], decoded: DecodedInput) -> tuple[Victim, ...]:
    """Return the victims that have not yet left the nodes to which these pods are nominated."""
    priorities = {pod.nominated_node: pod.spec.priority for pod in nominated}
    victims = (
        pod
        for pod in decoded.pods
        if pod.is_terminating
        and not pod.is_finished
        and pod.spec.priority < priorities.get(pod.node_name, pod.spec.priority)
    )
    return by_workload(victims, decoded, scheduler_of(nominated[0]))


def scheduler_of(pod: Pod) -> str:
    name = pod.spec.scheduler_name
    return name if name in OWN_PREEMPTION else "kube-scheduler"


def by_workload(pods: Iterable[Pod], decoded: DecodedInput, scheduler: str) -> tuple[Victim, ...]:
    """Return a scheduler's victims, those that lose most devices first."""
    removal = Removal.UNTRACKED if scheduler == GANG_SCHEDULER else Removal.EVICTION
    owners = VictimOwners.of_workloads(decoded.workloads, removal)
    devices, ending, demands = defaultdict(list), set(), Demands(decoded.device_objects)
    for pod in pods:
        job = workload_name(pod)
        devices[job].append(demands.of(pod).count)
        if owners.ends_job(pod):
            ending.add(job)
    victims = (
        Victim(job=job, pods=len(each), devices=sum(each), may_end=job in ending)
        for job, each in devices.items()
    )
    return tuple(sorted(victims, key=lambda victim: (-victim.devices, -victim.pods, victim.job)))
