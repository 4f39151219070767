"""Finds what is on its way for a job that the cluster, as it is, would never start."""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.groups.node_requests import NodeRequest
from springtide.apps.why.causes.base import Cause
from springtide.apps.why.causes.cluster import JobCluster
from springtide.apps.why.causes.never import OldTemplate
from springtide.apps.why.causes.room import ScaleUpFailed
from springtide.apps.why.causes.starting import NodeRequested, OwnPods
from springtide.apps.why.report import ObstacleReport, Verdict
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.base.formatting import pluralize
from springtide.base.patterns import lazy_pattern
from springtide.base.taints import CONDITION_TAINT_PREFIX
from springtide.base.timestamps import parse_timestamp
from springtide.engine.explain.changes import ObstacleKind
from springtide.engine.placement.demand import accelerator_demand
from springtide.model.accelerators import evident_resource, has_accelerators
from springtide.model.node import Node
from springtide.model.outlook import Outlook
from springtide.model.pod import Pod, PodSpec
from springtide.model.step import Step
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.status import runs_in_turns
from springtide.wire.k8s.workloads import WorkloadEntry

_STARTUP_TAINT: Final = lazy_pattern(r"not-?ready|start-?up|uninitiali[sz]ed|unregistered")
_DISCOVERED: Final = frozenset({"nvidia.com", "amd.com", "feature.node.kubernetes.io"})
"""The domains of the labels that an agent puts on a node after it has joined."""


def with_own_pods(never: Cause, cluster: JobCluster, job: SelectedJob) -> Cause:
    """Return the cause of a job whose present pods are not those that it is meant to have."""
    steps = cluster.evaluation.steps
    stored = [pod for pod in job.pods if not cluster.owners.is_manifest(pod)]
    lacking = steps.running.lacking_members(job.kind, job.namespace, job.name, job.pods)
    if stored and lacking:
        created_s = parse_timestamp(max(pod.created for pod in stored))
        if created_s and not steps.actors.is_overdue(Step.CREATE, created_s):
            return OwnPods(text=lacking.text)
        return replace(never, outlook=Outlook.WAITING)
    for pod in stored:
        remedy = "" if pod.node_name else steps.kubelet.deletion_advice(pod)
        if remedy and never.outlook is not Outlook.WAITING:
            count = len(cluster.unscheduled_among(job.pods))
            return OldTemplate(outlook=never.outlook, unplaced=count, pod=pod.name, remedy=remedy)
    return never


def with_arrivals(
    never: Cause, cluster: JobCluster, job: SelectedJob, unplaced: Sequence[Pod]
) -> Cause | None:
    """Return the cause of a job that idle nodes have no room for, or None if it needs less."""
    cause = _with_new_nodes(never, cluster, job, unplaced)
    entry = cluster.owners.stored(job.kind, job.namespace, job.name)
    if not (cause.lacks_own_room and entry and runs_in_turns(entry)):
        return cause
    # A gang that has scheduled pods has reached its minimum.
    if not any(pod.node_name for pod in job.pods) and any(pod.gang_links for pod in job.pods):
        return cause
    if not _has_independent_pods(cluster, entry):
        # Its pods may be ranks, which wait for each other.
        return replace(cause, outlook=Outlook.WAITING)
    if not (placed := len(job.pods) - len(unplaced)):
        return None
    text = f"runs its pods in turns: there is room for {pluralize(placed, 'pod')} at a time"
    return OwnPods(text=text)


def _has_independent_pods(cluster: JobCluster, entry: WorkloadEntry) -> bool:
    """Return whether its Jobs are meant to run in waves, or have finished pods without the rest."""
    for member in cluster.owners.family(entry):
        job = member.workload
        if isinstance(job, schema.Job):
            has_waves = (job.spec.completions or 0) > job.spec.parallelism
            if not (has_waves or job.status.succeeded):
                return False
    return isinstance(entry.workload, schema.Job) or len(cluster.owners.family(entry)) > 1


def _with_new_nodes(
    never: Cause, cluster: JobCluster, job: SelectedJob, unplaced: Sequence[Pod]
) -> Cause:
    """An autoscaler may know a pool that the input lacks, and a new node is not yet complete."""
    evaluation = cluster.evaluation
    steps, alone = evaluation.steps, never.explained_pod()
    # A gang is left out as a whole, but nobody requests a node for its small pods.
    dra = evaluation.decoded.device_objects
    needy = [pod for pod in unplaced if accelerator_demand(pod, dra)[1]] or unplaced
    requests = {pod.key: item for pod in needy if (item := cluster.node_requests.of(pod))}
    if not requests and all(map(cluster.owners.is_manifest, needy)):
        # The pods that triggered the scale-up may have taken the first of its nodes.
        for pod in job.pods:
            if pod.node_name and (item := cluster.node_requests.unfinished(pod)):
                needy, requests[pod.key] = [*needy, pod], item
    for request in requests.values():
        if request.failure:
            return ScaleUpFailed(failure=request.failure)
    if requests:
        return _requested(cluster, needy, requests) or replace(never, outlook=Outlook.WAITING)
    if alone is None or alone.obstacle is None:
        return never
    specs = {pod.spec for pod in unplaced}
    slices = evaluation.state.snapshot.ledger.device_slices
    for node in evaluation.decoded.nodes:
        created_s = parse_timestamp(node.created)
        is_new = created_s and not steps.actors.is_overdue(Step.JOIN, created_s)
        if not is_new:
            continue
        with_slices = replace(node, device_slices=slices.get(node.name, ()))
        if any(_is_booting(with_slices, spec, alone.obstacle) for spec in specs):
            # Nothing shows yet whether the job will fit that node.
            return replace(never, verdict=Verdict.UNKNOWN, outlook=Outlook.WAITING)
    return never


def _requested(
    cluster: JobCluster, needy: Sequence[Pod], requests: Mapping[str, NodeRequest]
) -> NodeRequested | None:
    """Return the cause if the `requests`, by pod key, are for the nodes that all these pods need."""
    first = next(iter(requests.values())).fact
    if cluster.evaluation.steps.actors.is_overdue(Step.JOIN, first.first_s):
        return None
    others = [pod for pod in needy if pod.key not in requests]
    # The autoscaler has seen a stored pod, but can have said nothing of one that comes later.
    if not all(map(cluster.owners.is_manifest, others)):
        return None
    dra = cluster.evaluation.decoded.device_objects
    served = {pod.spec: accelerator_demand(pod, dra) for pod in needy if pod.key in requests}
    cause = NodeRequested(request=first)
    for spec, (resource, count) in {p.spec: accelerator_demand(p, dra) for p in others}.items():
        counts = [
            size
            for other, (name, size) in served.items()
            if name == resource and _takes_nodes_of(spec, other, resource)
        ]
        if not counts:
            return None
        if count > max(counts):
            cause = NodeRequested(verdict=Verdict.UNKNOWN, request=first, unproven=True)
    return cause


def _takes_nodes_of(spec: PodSpec, other: PodSpec, resource: str) -> bool:
    """Return whether a pod accepts any node of another that wants the same resource."""
    # Admission adds the tolerations for a node's conditions and for the resource to every pod.
    lacking = {item.key for item in other.tolerations if item not in spec.tolerations}
    return (
        set(spec.node_selector) <= set(other.node_selector)
        and spec.required_node_terms in (None, other.required_node_terms)
        and all(key == resource or key.startswith(CONDITION_TAINT_PREFIX) for key in lacking)
    )


def _is_booting(node: Node, spec: PodSpec, obstacle: ObstacleReport) -> bool:
    """Return whether a new node shows that it has yet to get what the pod lacks."""
    match obstacle.kind:
        case ObstacleKind.NOT_OFFERED:
            return bool(evident_resource(node)) and not has_accelerators(node)
        case ObstacleKind.TAINT:
            return any(_STARTUP_TAINT.search(taint.key) for taint in node.taints)
        case ObstacleKind.SELECTOR if evident_resource(node) or has_accelerators(node):
            keys = [key for key, _ in spec.node_selector]
            for term in spec.required_node_terms or ():
                keys += (item.key for item in term.expressions)
            # Feature discovery writes all labels of its domain at once.
            domains = {key.partition("/")[0] for key in keys} & _DISCOVERED
            return bool(domains - {key.partition("/")[0] for key in node.labels})
        case _:
            return False
