"""Incrementally updated class tables equal fresh tables and direct evaluation."""

from collections.abc import Sequence

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import PASSES
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod_affinity import InterPodConstraints
from springtide.model.rejection import Rejection
from tests.support.builders.ledgers import NODES, holdings, inventories_of, table_content
from tests.support.builders.records import affinity_to, anti_affinity_to, pod, spread, term
from tests.support.harness.estimator import FAMILIES, tables_of
from tests.support.sampling import examples

SOFT_SPREAD = InterPodConstraints(spread=(replace(spread("zone").spread[0], is_hard=False),))
SOFT_AVOIDANCE = InterPodConstraints(
    preferred_anti_affinity=anti_affinity_to("zone", "a").anti_affinity
)
CLASSES: Sequence[PodClass] = [
    PodClassifier(FAMILIES, keys=frozenset({"app"})).classify(template)
    for template in (
        pod(),
        pod(cpu="1200m"),
        pod(ports=[80, 82]),
        pod(others={"example.com/r11": 7}),
        pod(others={"x/new": 1}),
        pod(selector={"zone": "b"}),
        pod(terms=(term("zone", "DoesNotExist"),)),
        pod(gpu=1, gpumem=15000),
        pod(gpu=2, gpumem=5000, gpucores=40),
        pod(gpu=1, gpumem=5000, cpu=2, annotations={"nvidia.com/vgpu-mode": "mig"}),
        pod(gpu=1, annotations={"nvidia.com/nouse-gputype": "A10"}),
        pod(cpu="1200m", neighbours=SOFT_SPREAD, labels={"app": "a"}),
        pod(cpu="1200m", neighbours=SOFT_AVOIDANCE, labels={"app": "b"}),
        pod(neighbours=spread("zone"), labels={"app": "a"}),
        pod(gpu=1, gpumem=5000, neighbours=spread("kubernetes.io/hostname"), labels={"app": "a"}),
        pod(neighbours=affinity_to("zone", "a"), labels={"app": "a"}),
        pod(cpu="1200m", gpu=1, neighbours=anti_affinity_to("kubernetes.io/hostname", "a")),
    )
]
STEPS = st.lists(
    st.sampled_from(["add", "hold", "hold", "hold", "release", "fork", "revert", "look", "look"]),
    min_size=5,
    max_size=40,
)


def perform(step: str, overlay: Overlay, data: st.DataObject) -> None:
    """Change the ledger in one way, if that is possible now."""
    ledger = overlay.ledger
    match step:
        case "add":
            kind = data.draw(st.integers(0, len(NODES) - 1))
            overlay.add_node(NODES[kind], inventories_of(kind), name=f"node-{ledger.count}")
        case "hold" if ledger.count:
            row = data.draw(st.integers(0, ledger.count - 1))
            holding = data.draw(holdings(row, NODES.index(ledger.nodes[row])))
            if holding.uid not in ledger.holdings:
                overlay.hold(holding)
        case "release" if ledger.holdings:
            overlay.release(data.draw(st.sampled_from(sorted(ledger.holdings))))
        case "fork":
            overlay.fork()
        case "revert" if overlay.depth:
            overlay.revert()
        case _:
            pass


@pytest.mark.exhaustive
@settings(max_examples=examples(60))
@given(STEPS, st.data())
def test_incremental_tables_equal_fresh_tables(steps: list[str], data: st.DataObject) -> None:
    overlay = Overlay(Ledger())
    tables = tables_of(overlay.ledger)

    for step in steps:
        perform(step, overlay, data)
        if step == "look":
            table_content(tables, data.draw(st.sampled_from(CLASSES)))

    for pod_class in CLASSES:
        assert table_content(tables, pod_class) == table_content(
            tables_of(overlay.ledger), pod_class
        )


@pytest.mark.exhaustive
@settings(max_examples=examples(40))
@given(STEPS, st.data())
def test_skipping_reasons_changes_neither_ranks_nor_later_reasons(
    steps: list[str], data: st.DataObject
) -> None:
    overlay = Overlay(Ledger())
    ledger, tables = overlay.ledger, tables_of(overlay.ledger)
    classes = data.draw(st.lists(st.sampled_from(CLASSES), min_size=3, max_size=3))

    for step in ["add", "add", *steps]:
        perform(step, overlay, data)
        fresh, count = tables_of(ledger), ledger.count
        for pod_class in classes:
            assert (
                tables.scores(pod_class)[:count].tolist()
                == fresh.table(pod_class).score[:count].tolist()
            )

    for pod_class in classes:
        assert table_content(tables, pod_class) == table_content(tables_of(ledger), pod_class)


@settings(max_examples=examples(40))
@given(STEPS, st.data())
def test_tables_equal_direct_evaluation(steps: list[str], data: st.DataObject) -> None:
    overlay = Overlay(Ledger())
    for step in steps:
        perform(step, overlay, data)
    tables = tables_of(overlay.ledger)

    for pod_class in CLASSES:
        for row in range(overlay.ledger.count):
            fit, result = tables.fit(pod_class, row), tables.place(pod_class, row)

            assert fit == (None if isinstance(result, Rejection) else result)
            assert (result if isinstance(result, Rejection) else None) == evaluate_directly(
                tables, pod_class, row
            )


def evaluate_directly(tables: ClassTables, pod_class: PodClass, row: int) -> Rejection | None:
    """Return the row's rejection, evaluating each rule and family for this row alone."""
    ledger, framework = tables.ledger, tables.framework
    prepared = framework.prepare(pod_class.info, ledger)
    verdicts = framework.evaluate(prepared, ledger, np.array([row]))
    if verdicts.rule[0] != PASSES:
        return framework.rejection(
            prepared, int(verdicts.rule[0]), int(verdicts.detail[0]), bool(verdicts.unresolvable[0])
        )
    for request in pod_class.device_requests:
        view = ledger.view(row, request.family)
        result = (
            Rejection(rule=request.family, reasons=("node unregistered",), is_unresolvable=True)
            if view is None
            else FAMILIES[request.family].place(request, view)
        )
        if isinstance(result, Rejection):
            return result
    return None
