"""Helpers for running a scheduling attempt on a few nodes."""

from collections.abc import Sequence

from springtide.engine.placement.classes import bound_holding
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.scheduler.framework.nominated import NominatedPod, NominatedPods
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.engine.scheduler.preemption import EvictablePods, PodsByNode
from springtide.model.disruption import DisruptionBudget
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Container, HostPort, Pod, PodSpec
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS, InterPodConstraints
from springtide.model.pod_label_index import to_indexed_pod
from springtide.model.storage import StorageObjects
from tests.support.builders.records import resources
from tools.replay.attempt import AttemptContext, SchedulingAttempt, try_schedule


def pod(
    name: str = "pending",
    *,
    on: str = "",
    nominated: str = "",
    cpu: int = 1,
    memory: str = "0",
    port: int = 0,
    priority: int = 0,
    may_preempt: bool = True,
    labels: dict[str, str] | None = None,
    neighbours: InterPodConstraints = NO_INTER_POD_CONSTRAINTS,
    started: str = "",
    is_preempted: bool = False,
) -> Pod:
    container = Container(
        name="main",
        requests=resources({"cpu": cpu, "memory": memory}),
        host_ports=(HostPort(port=port),) if port else (),
    )
    return Pod(
        namespace="team",
        name=name,
        uid=name,
        labels=labels or {},
        node_name=on,
        nominated_node=nominated,
        started=started,
        is_preempted=is_preempted,
        is_terminating=is_preempted,
        spec=PodSpec(
            containers=(container,),
            priority=priority,
            may_preempt=may_preempt,
            neighbours=neighbours,
        ),
    )


def attempt_context(
    nodes: Sequence[Node],
    running: Sequence[Pod] = (),
    *,
    nominated: Sequence[Pod] = (),
    budgets: Sequence[DisruptionBudget] = (),
    config: FrameworkConfig | None = None,
    storage: StorageObjects | None = None,
) -> AttemptContext:
    """Return the cluster state for an attempt."""
    ledger = Ledger()
    for node in nodes:
        ledger.add_node(node)
    placed = [(ledger.rows[placed_pod.node_name], placed_pod) for placed_pod in running]
    for row, placed_pod in placed:
        ledger.hold(bound_holding(placed_pod, row, indexed_pod=to_indexed_pod(placed_pod)))
    nominees = [
        NominatedPod(
            nominee,
            bound_holding(
                nominee, ledger.rows[nominee.nominated_node], indexed_pod=to_indexed_pod(nominee)
            ),
        )
        for nominee in nominated
    ]
    return AttemptContext(
        overlay=Overlay(ledger),
        framework=Framework(config, storage),
        nominations=NominatedPods(nominees),
        evictable=EvictablePods(residents=PodsByNode(placed), budgets=tuple(budgets)),
    )


def run_attempt(
    pending: Pod, context: AttemptContext, *, deallocation: str = "", offset: int = 0
) -> SchedulingAttempt:
    pod_info = build_pod_info(pending, with_identity=True)
    return try_schedule(pending, pod_info, context, deallocation=deallocation, offset=offset)
