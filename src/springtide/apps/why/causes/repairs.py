"""Finds what repairing the broken nodes would do for a whole job that never fits without them."""

from collections.abc import Container, Iterable, Sequence

from msgspec.structs import replace

from springtide.apps.why.causes.base import Repair
from springtide.apps.why.causes.cluster import JobCluster
from springtide.apps.why.causes.job_plan import JobPlan
from springtide.apps.why.wording.obstacle import BROKEN
from springtide.base.formatting import join_truncated
from springtide.base.quantity import from_int
from springtide.engine.explain.changes import ObstacleKind
from springtide.engine.explain.nearest import rejected_rows
from springtide.engine.explain.tolerations import describe_condition, missing_tolerations
from springtide.engine.explain.trial import PodTrial
from springtide.engine.scaleup.device_causes import DeviceCauses
from springtide.engine.templates.sanitize import is_condition_taint
from springtide.model.accelerators import accelerator_family
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod


def find_repair(cluster: JobCluster, idle: JobPlan, job: Sequence[Pod], pod: Pod) -> Repair | None:
    """Return the effect of mending the nodes that would take one `pod`; None if there are none."""
    snapshot = idle.state.snapshot
    ledger, trial = snapshot.ledger, PodTrial(idle.state.tables, idle.state.classifier)
    causes = DeviceCauses(
        ledger, snapshot.evictable.residents, idle.decoded.device_objects, idle.decoded.daemon_sets
    )
    amounts = dict(trial.class_of(pod).amounts)
    mended: dict[str, Node] = {}
    for item in rejected_rows(pod, trial, causes):
        if item.kind not in BROKEN or item.is_bystander:
            continue
        if item.kind is ObstacleKind.DEVICE_FAULT and not item.resources:
            return None  # Nothing shows which devices the node would register.
        for row in item.rows:
            node = ledger.nodes[row]
            mended[node.name] = _mended(row, node, causes, amounts, pods=len(job))
    if not mended:
        return None

    pending = [pod for pod in job if pod.key in cluster.unscheduled]
    plan = cluster.idle.plan_with(job, mended, idle.decoded.groups)
    unplaced = plan.unplaced(pending)
    if unplaced:
        fitting = plan.left_out(unplaced[0]).fitting(len(pending) - len(unplaced))
        return Repair(nodes=join_truncated(sorted(mended)), fitting=fitting)
    taken = {node for _, node in plan.plan.on_existing}
    used = sorted(mended.keys() & taken) or sorted(mended)
    nodes = join_truncated(used)
    state, remedy = "are broken or cordoned", f"restore the nodes {nodes}"
    if len(used) == 1:
        state, remedy = _describe(pod, ledger.rows[used[0]], ledger, causes, amounts)
    if _has_other_work(cluster, job, taken) or cluster.holders.has_rival(pod):
        remedy += "; it may then still wait for other jobs"
    return Repair(nodes=nodes, fitting=len(pending), state=state, remedy=remedy)


def _has_other_work(cluster: JobCluster, job: Sequence[Pod], nodes: Container[str]) -> bool:
    own = {pod.uid for pod in job}
    for pod in cluster.evaluation.decoded.pods:
        is_work = not (pod.is_finished or pod.is_daemon or pod.is_mirror)
        if is_work and pod.node_name in nodes and pod.uid not in own:
            return True
    return False


def _describe(
    pod: Pod, row: int, ledger: Ledger, causes: DeviceCauses, resources: Iterable[str]
) -> tuple[str, str]:
    """Return what is wrong with a node, and how to mend it."""
    node = ledger.nodes[row]
    if missing := missing_tolerations(pod, node):
        verb = "uncordon" if node.is_unschedulable else "restore"
        return f"is {describe_condition(missing)}", f"{verb} node {node.name}"
    faults = (causes.faults(name).get(row) for name in resources if accelerator_family(name))
    remedy = next((fault.repair for fault in faults if fault and fault.repair), "")
    return "does not offer all its devices", remedy or f"restore node {node.name}"


def _mended(
    row: int, node: Node, causes: DeviceCauses, amounts: dict[str, int], *, pods: int
) -> Node:
    allocatable = dict(node.allocatable)
    for resource, amount in amounts.items():
        if accelerator_family(resource) and row in causes.faults(resource):
            # Devices of an unknown number may be enough for all pods.
            allocatable[resource] = from_int(causes.repaired_size(row, resource) or amount * pods)
    return replace(
        node,
        taints=tuple(taint for taint in node.taints if not is_condition_taint(taint)),
        is_unschedulable=False,
        conditions={**node.conditions, "Ready": "True"},
        allocatable=tuple(sorted(allocatable.items())),
    )
