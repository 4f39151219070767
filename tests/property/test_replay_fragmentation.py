"""Replay fragmentation equals the published measure on trace-like clusters."""

from collections.abc import Sequence

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.apps.replay.trace import as_input
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.replay import (
    WeightedShape,
    arrivals_only,
    measure_fragmentation,
    replay_pods,
    typical_shapes,
)
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.trace.fragmentation import FragmentationMeasure
from springtide.engine.trace.typical_pods import TypicalPod
from springtide.model.device import Inventory
from springtide.model.ledger import Ledger
from springtide.model.trace import TraceNode, TracePod
from springtide.state.registry import PlacementPolicies, build_families
from tests.support.sampling import examples

MODELS = ("T4", "P100")
# Memory plays no part in the published measure.
MEMORY_MIB = 2**30
NODES = st.lists(
    st.tuples(st.sampled_from([2000, 6000]), st.integers(1, 3), st.sampled_from(MODELS)),
    min_size=1,
    max_size=4,
).map(
    lambda drawn: [
        TraceNode(name=f"n{index}", cpu_milli=cpu, memory_mib=MEMORY_MIB, gpus=gpus, model=model)
        for index, (cpu, gpus, model) in enumerate(drawn)
    ]
)
REQUEST = st.tuples(
    st.sampled_from([500, 1000, 4000]),
    st.sampled_from([(1, 100), (1, 460), (1, 700), (1, 1000), (2, 1000)]),
    st.sampled_from([(), (), ("T4",), MODELS]),
)
PODS = st.lists(REQUEST, min_size=1, max_size=12).map(
    lambda drawn: [
        TracePod(
            name=f"p{index:02}",
            cpu_milli=cpu,
            memory_mib=1,
            gpus=gpus,
            gpu_milli=milli,
            models=models,
        )
        for index, (cpu, (gpus, milli), models) in enumerate(drawn)
    ]
)


@settings(max_examples=examples(100), deadline=None)
@given(nodes=NODES, pods=PODS)
def test_unusable_memory_equals_the_published_fragmentation_measure(
    nodes: list[TraceNode], pods: list[TracePod]
) -> None:
    decoded = as_input(nodes, pods)
    families = build_families(None, PlacementPolicies())
    ledger = Ledger()
    for node in decoded.nodes:
        inventories = {name: family.inventory(node) for name, family in families.items()}
        ledger.add_node(
            node,
            {
                name: inventory
                for name, inventory in inventories.items()
                if isinstance(inventory, Inventory)
            },
        )
    ignored = frozenset(name for family in families.values() for name in family.resource_names())
    tables = ClassTables(ledger, Framework(FrameworkConfig(ignored_resources=ignored)), families)
    classifier = PodClassifier(families)
    assert list(replay_pods(decoded.pods, arrivals_only(len(pods)), classifier, tables))
    typical = typical_shapes(decoded.pods, classifier)

    (fragmentation,) = measure_fragmentation(typical, classifier, tables)

    expected = published_measure(nodes, pods, typical, ledger)
    assert fragmentation.unusable_mib == pytest.approx(expected)


def published_measure(
    nodes: Sequence[TraceNode],
    pods: Sequence[TracePod],
    typical: Sequence[WeightedShape],
    ledger: Ledger,
) -> float:
    """Return the published measure for these shapes on the ledger as it is."""
    by_name = {pod.name: pod for pod in pods}
    total = sum(shape.count for shape in typical)
    measure = FragmentationMeasure(
        [
            TypicalPod(
                cpu_milli=pod.cpu_milli,
                gpus=pod.gpus,
                gpu_milli=pod.gpu_milli,
                models=pod.models,
                share=shape.count / total,
            )
            for shape in typical
            for pod in (by_name[shape.pod.name],)
        ]
    )
    cpu = ledger.resources.index("cpu")
    columns = ledger.devices["NVIDIA"]
    amount = 0.0
    for row, node in enumerate(nodes):
        free_milli = node.cpu_milli - int(ledger.resources.used[cpu, row])
        used = columns.memory_used[row, : node.gpus]
        gpus = tuple(sorted((columns.memory_total[row, : node.gpus] - used).tolist()))
        amount += measure.amount(node.model, measure.level(free_milli), gpus)
    return amount
