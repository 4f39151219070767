"""Finds why a job would not fit even if nothing else ran."""

from collections.abc import Sequence
from typing import Final

import numpy as np

from springtide.apps.why.causes.base import Cause
from springtide.apps.why.causes.cluster import JobCluster, explainer_in
from springtide.apps.why.causes.details import CauseDetails
from springtide.apps.why.causes.idle_cluster import IdleClusters
from springtide.apps.why.causes.job_plan import JobPlan
from springtide.apps.why.causes.never import (
    AssignedNodes,
    Constraint,
    Never,
    NotLaunched,
    PodDenied,
    PodFitsNowhere,
    TooLarge,
)
from springtide.apps.why.causes.repairs import find_repair
from springtide.apps.why.causes.room import ChipHoldersUnknown
from springtide.apps.why.report import ObstacleReport, State
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.engine.devices.reasons import DeviceReason
from springtide.engine.explain.changes import ChangeKind, ObstacleKind
from springtide.engine.placement.account import Account
from springtide.engine.placement.demand import NPU_RESOURCE, accelerator_request
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.engine.scheduler.framework.interface import select_rows
from springtide.engine.scheduler.framework.node_affinity import NodeAffinity
from springtide.model.accelerators import evident_resource, is_dra_plugin
from springtide.model.outlook import Outlook
from springtide.model.pod import Pod
from springtide.wire.ascend.keys import is_health_config_map
from springtide.wire.k8s.admission_input import ABSENT

_OUTAGES: Final = frozenset(
    {ObstacleKind.UNAVAILABLE, ObstacleKind.DEVICE_FAULT, ObstacleKind.NO_NODES}
)
_SMALL_CARDS: Final = frozenset(
    {
        DeviceReason.CARD_INSUFFICIENT_MEMORY,
        DeviceReason.CARD_INSUFFICIENT_CORE,
        DeviceReason.NODE_INSUFFICIENT_DEVICE,
    }
)


def never_cause(
    cluster: JobCluster,
    idle_clusters: IdleClusters,
    planned: JobPlan,
    details: CauseDetails,
    job: Sequence[Pod],
) -> Cause | None:
    """Return the cause for a job's pods, or None if they fit once other jobs have ended."""
    idle = idle_clusters.plan(job)
    if idle is None:
        return None
    pending = [pod for pod in job if pod.key in cluster.unscheduled]
    unplaced = idle.unplaced(pending)
    if _runs_in_turns(idle, job, unplaced):
        return None
    resource, _ = accelerator_request(unplaced[0].spec)
    has_reports = any(is_health_config_map(c.namespace, c.name) for c in idle.decoded.config_maps)
    if has_reports and NPU_RESOURCE.fullmatch(resource):
        return ChipHoldersUnknown(left_out=planned.left_out(unplaced[0]))
    for pod in unplaced:
        if denial := idle.denied.get(pod.key):
            outlook = Outlook.BLOCKED if ABSENT in denial else Outlook.NEVER
            return PodDenied(outlook=outlook, unplaced=len(unplaced), pod=pod.name, denial=denial)
    return _lack_of_room(cluster, idle, details, job)


def _runs_in_turns(idle: JobPlan, job: Sequence[Pod], unplaced: Sequence[Pod]) -> bool:
    """An elastic job that reaches its minimum runs its other pods later, if they are like those."""
    started = {result.gang.name for result in idle.plan.gangs if result.is_met}
    is_elastic = all(any(link.name in started for link in pod.gang_links) for pod in unplaced)
    shapes = {pod.spec for pod in job if not idle.unplaced([pod])}
    return is_elastic and shapes.issuperset(pod.spec for pod in unplaced)


def _lack_of_room(
    cluster: JobCluster, idle: JobPlan, details: CauseDetails, job: Sequence[Pod]
) -> Never:
    pending = [pod for pod in job if pod.key in cluster.unscheduled]
    unplaced = idle.unplaced(pending)
    count, left_out = len(unplaced), idle.left_out(unplaced[0])
    obstacle = left_out.obstacle
    assigned = _assigned_nodes(cluster, pending, count)
    if obstacle is None or not (obstacle.on_nodes or obstacle.on_groups):
        return assigned or Constraint(unplaced=count, left_out=left_out)
    if refusal := left_out.launch_refusal:
        return NotLaunched(unplaced=count, refusal=refusal)

    pod, explainer = obstacle.pods[0], explainer_in(idle.decoded, idle.state)
    selected = SelectedPod(pod=pod, state=State.WAITING)
    alone = explainer.explain(selected, searches=cluster.advises)
    # A broken node is the cause only if its repair starts the whole job.
    repair = find_repair(cluster, idle, job, pod) if len(job) > 1 else None
    if not alone.fits and all(change.kind is not ChangeKind.ADD_NODE for change in alone.changes):
        if repair and 0 < repair.fitting < len(pending):
            return TooLarge(
                outlook=Outlook.BLOCKED,
                unplaced=count,
                left_out=left_out,
                fitting=repair.fitting,
                repair=repair,
            )
        if alone.changes and cluster.advises:
            alone = details.checked(alone, explainer.changed_pod(pod, alone.changes[0]))
        if count > 1:
            alone = details.with_limit_for_job(alone, left_out)
        may_return = _may_publish_again(idle, pod)
        outlook = _outlook(
            alone.obstacle, obstacle, has_scheduled=len(pending) < len(job), may_return=may_return
        )
        whole = repair if repair and repair.state else None
        return PodFitsNowhere(outlook=outlook, unplaced=count, alone=alone, repair=whole)

    # Each pod fits, but not all together.
    now = cluster.explainer.explain(selected, searches=False).obstacle
    is_busy = alone.fits and now and now.kind is ObstacleKind.IN_USE
    return assigned or TooLarge(
        outlook=Outlook.WAITING if repair and repair.state else Outlook.BLOCKED,
        unplaced=count,
        left_out=left_out,
        fitting=left_out.fitting(len(pending) - count),
        busy=now if is_busy else None,
        growth=details.growth(left_out),
        repair=repair if repair and repair.state else None,
    )


def _outlook(
    obstacle: ObstacleReport | None,
    left_out: UnschedulablePods,
    *,
    has_scheduled: bool,
    may_return: bool,
) -> Outlook:
    """Return what comes of waiting for a pod that no idle node takes."""
    pod = left_out.pods[0]
    if obstacle is None:
        return Outlook.BLOCKED
    # Nodes reboot and device plugins restart all the time.
    if obstacle.kind in _OUTAGES or obstacle.fault:
        return Outlook.WAITING
    if obstacle.kind is ObstacleKind.NOT_OFFERED and may_return:
        return Outlook.WAITING
    # The pods that it wants to be near may be submitted or scheduled later.
    if obstacle.kind is ObstacleKind.CONSTRAINT and pod.spec.neighbours.affinity:
        return Outlook.WAITING
    # Without the job's own pods, only those that every node has can be in its way.
    is_oversized = obstacle.kind is ObstacleKind.IN_USE and not has_scheduled
    if obstacle.kind is ObstacleKind.WRONG_DEVICES:
        reasons = {name for item, _ in left_out.on_nodes for name in item.uncounted_reasons}
        is_oversized = not reasons.isdisjoint(_SMALL_CARDS)
    if is_oversized or obstacle.kind in {ObstacleKind.TOO_SMALL, ObstacleKind.INVALID}:
        return Outlook.NEVER
    return Outlook.BLOCKED


def _may_publish_again(idle: JobPlan, pod: Pod) -> bool:
    """Return whether the pod's nodes may lack its DRA devices only because their driver restarts.

    It then withdraws its slices. If other nodes have such devices, these must show a sign of them.
    """
    tables, ledger = idle.state.tables, idle.state.snapshot.ledger
    pod_class, rows = idle.state.classifier.classify(pod), np.arange(ledger.count)
    if not tables.claims_devices(pod_class):
        return False
    if all(item and item.has_none for item in Account(tables, pod_class).shortfalls(rows)):
        return True
    selected = NodeAffinity().matching_rows(pod.spec, ledger, select_rows(rows))
    residents = idle.state.snapshot.evictable.residents
    return any(
        evident_resource(ledger.nodes[row]) or any(map(is_dra_plugin, residents.on(row)))
        for row in (rows if selected is None else rows[selected]).tolist()
    )


def _assigned_nodes(cluster: JobCluster, pending: Sequence[Pod], unplaced: int) -> Never | None:
    """Blame the nodes that Kueue has chosen, if it has, for pods that do not fit together."""
    chosen = []
    for admission in cluster.admissions(pending):
        assigned = [item for item in admission.updates if item.topology and item.node_requirements]
        chosen += [update.node_requirements[-1] for update in assigned]
    nodes = tuple(sorted({name for item in chosen for name in item.values}))
    return AssignedNodes(unplaced=unplaced, nodes=nodes) if chosen else None
