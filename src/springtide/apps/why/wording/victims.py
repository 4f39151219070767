"""Names the victims of a preemption, and says what a priority does where none are predicted."""

from collections import defaultdict
from collections.abc import Iterable, Sequence

from springtide.apps.why.report import Victim
from springtide.engine.placement.demand import Demands, template_count
from springtide.model.admission import Admission
from springtide.model.kueue import Workload
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.state.pod_owners import workload_name
from springtide.state.preemption import OWN_PREEMPTION
from springtide.wire.documents import DecodedInput


def evicted_workload(name: str, workload: Workload, dra: DraObjects) -> Victim:
    admitted = {item.name: item.count for item in workload.assignments}
    counts = [(p.spec, admitted.get(p.name, p.count)) for p in workload.pod_sets]
    devices = sum(template_count(spec, workload.namespace, dra) * count for spec, count in counts)
    return Victim(job=name, pods=sum(count for _, count in counts), devices=devices)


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
    return by_workload(victims, decoded.device_objects)


def scheduler_of(pod: Pod) -> str:
    name = pod.spec.scheduler_name
    return name if name in OWN_PREEMPTION else "kube-scheduler"


def by_workload(pods: Iterable[Pod], dra: DraObjects) -> tuple[Victim, ...]:
    """Return the victims, those that lose most devices first."""
    devices, demands = defaultdict(list), Demands(dra)
    for pod in pods:
        devices[workload_name(pod)].append(demands.of(pod).count)
    victims = (Victim(job=job, pods=len(each), devices=sum(each)) for job, each in devices.items())
    return tuple(sorted(victims, key=lambda victim: (-victim.devices, -victim.pods, victim.job)))
