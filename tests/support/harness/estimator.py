"""Helpers for running the estimator: templates, batches and limits."""

from collections.abc import Sequence

from springtide.base.resource_names import is_extended_resource
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.batches import PodBatch, batch_pods
from springtide.engine.scaleup.estimation_context import prepare_estimate
from springtide.engine.scaleup.estimator import NodeEstimate, estimate
from springtide.engine.scaleup.limits import EstimationLimiter, EstimationThreshold
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.engine.templates.builder import NodeTemplate, TemplateSource
from springtide.model.device import Device, Inventory
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.vendors.nvidia import Nvidia
from tests.support.builders.records import group, node

NVIDIA = Nvidia()
FAMILIES = {NVIDIA.name: NVIDIA}


class ManualClock:
    def __init__(self) -> None:
        self.now_s = 0.0

    def monotonic_s(self) -> float:
        return self.now_s


def template(
    template_node: Node, *, pods: Sequence[Pod] = (), devices: Sequence[Device] = ()
) -> NodeTemplate:
    """Return a template of this node, with the pods that run on it and its cards."""
    inventory = Inventory(NVIDIA.name, tuple(devices))
    return NodeTemplate(
        group=group("group"),
        node=template_node,
        source=TemplateSource.INPUT,
        inventories=((NVIDIA.name, inventory),) if devices else (),
        pods=tuple(pods),
    )


def tables_of(ledger: Ledger) -> ClassTables:
    """Return class tables that leave NVIDIA resources to the device family."""
    managed = frozenset(name for name in NVIDIA.resource_names() if is_extended_resource(name))
    return ClassTables(ledger, Framework(FrameworkConfig(ignored_resources=managed)), FAMILIES)


def run_estimate(
    node_template: NodeTemplate,
    items: Sequence[Sequence[Pod]],
    *,
    nodes_max: int = 0,
    fastpath: bool = False,
    existing: int = 1,
    settled: int = 0,
) -> NodeEstimate:
    """Estimate these batches. `settled` nodes are added after the template is evaluated."""
    overlay = Overlay(Ledger())
    for index in range(existing):
        overlay.add_node(node(f"old-{index}", cpu="100m", pods=0))
    batches = batched(items)
    start = prepare_estimate(
        node_template, tables_of(overlay.ledger), overlay, [batch.pod_class for batch in batches]
    )
    for index in range(settled):
        overlay.add_node(node(f"settled-{index}", cpu="100m", pods=0))
    with overlay.trial():
        result = estimate(batches, start, limiter(nodes_max), fastpath=fastpath)
    overlay.ledger.check()
    return result


def batched(items: Sequence[Sequence[Pod]]) -> list[PodBatch]:
    """Return each list of equal pods as one batch."""
    classifier = PodClassifier(FAMILIES, keys=referenced_label_keys(pods[0].spec for pods in items))
    return [PodBatch(classifier.classify(pods[0]), tuple(pods)) for pods in items]


def in_batches(pods: Sequence[Pod]) -> list[Sequence[Pod]]:
    """Group pods into batches as the planner does."""
    return [batch.pods for batch in batch_pods(pods, PodClassifier(FAMILIES))]


def limiter(nodes_max: int = 0) -> EstimationLimiter:
    """Return a node limiter with a stopped clock."""
    return EstimationLimiter([EstimationThreshold(nodes_max)], ManualClock())
