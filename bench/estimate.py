"""Speed of the node count estimator.

Workloads: 50,000 GPU-sharing pods in 100 shapes on 1,000 new nodes; 10,000 identical pods compared
with 10; and Cluster Autoscaler's estimator benchmark (50,000 small and 1,000 larger pods, no
devices).
"""

from collections.abc import Iterator

from msgspec.structs import replace

from bench import clusters, fixtures
from bench.figure import Figure, cpu_s
from springtide.base.quantity import parse
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.batches import PodBatch, batch_pods
from springtide.engine.scaleup.estimation_context import prepare_estimate
from springtide.engine.scaleup.estimator import NodeEstimate, estimate
from springtide.engine.scaleup.limits import EstimationLimiter, EstimationThreshold
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.templates.builder import NodeTemplate, TemplateSource
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Container, Pod, PodSpec
from springtide.state.assemble import assemble
from springtide.state.registry import PlacementPolicies, build_families


def measure() -> Iterator[Figure]:
    many, _ = _devices(pods=50_000, shape_count=100)
    yield Figure("50,000 pods in 100 shapes", many[0], "s", f"{many[1].node_count} new nodes")
    small, large = _devices(pods=10, shape_count=1)[0], _devices(pods=10_000, shape_count=1)[0]
    note = f"{large[0] * 1e3:.1f} ms for {large[1].node_count} nodes, {small[0] * 1e3:.1f} ms for 10 pods"
    yield Figure("10,000 identical pods vs 10", large[0] / small[0], "times", note)
    took_s, result = _plain()
    note = f"{took_s:.2f} s, {result.node_count} nodes, {len(result.placed)} pods"
    yield Figure("no devices, 51,000 pods", 51_000 / took_s, "pods/s", note)


Timed = tuple[float, NodeEstimate]


def _devices(*, pods: int, shape_count: int) -> tuple[Timed, NodeTemplate]:
    families = build_families(None, PlacementPolicies())
    dump = clusters.dump(nodes=1, placed=0, pending=pods, shape_count=shape_count, groups=1)
    snapshot = assemble(fixtures.read(dump, groups=1, max_size=100_000), families)
    template = snapshot.groups[0].template
    assert isinstance(template, NodeTemplate)
    names = frozenset(name for family in families.values() for name in family.resource_names())
    framework = Framework(FrameworkConfig(ignored_resources=names))
    batches = batch_pods(snapshot.pending, PodClassifier(families))
    tables = ClassTables(snapshot.ledger, framework, families)
    return _timed(template, tables, batches), template


def _plain() -> Timed:
    capacity = (("cpu", parse("1000m")), ("memory", parse("5000")), ("pods", parse("100")))
    node = Node(name="template", capacity=capacity, allocatable=capacity)
    group = NodeGroup(name="group", max_size=3_000)
    template = NodeTemplate(group=group, node=node, source=TemplateSource.INPUT)
    pods = [*_pods("small", 50_000, "50m", "100"), *_pods("large", 1_000, "95m", "190")]
    tables = ClassTables(Ledger(), Framework(), {})
    return _timed(template, tables, batch_pods(pods, PodClassifier({})), nodes_max=3_000)


def _pods(name: str, count: int, cpu: str, memory: str) -> list[Pod]:
    requests = (("cpu", parse(cpu)), ("memory", parse(memory)))
    spec = PodSpec(containers=(Container(name="main", requests=requests),))
    first = Pod(namespace="default", name=name, uid=name, spec=spec)
    return [replace(first, name=f"{name}-{n}", uid=f"{name}-{n}") for n in range(count)]


def _timed(
    template: NodeTemplate, tables: ClassTables, batches: list[PodBatch], *, nodes_max: int = 0
) -> Timed:
    results: list[NodeEstimate] = []

    def once() -> None:
        overlay = Overlay(tables.ledger)
        context = prepare_estimate(
            template, tables, overlay, [batch.pod_class for batch in batches]
        )
        limiter = EstimationLimiter([EstimationThreshold(nodes_max)], fixtures.MonotonicClock())
        with overlay.trial():
            results.append(estimate(batches, context, limiter))

    return cpu_s(once, repeat=2), results[-1]
