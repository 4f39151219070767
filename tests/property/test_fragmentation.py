"""The `fragmentation` policy and its cached scores match the reference."""

from collections.abc import Mapping, Sequence
from functools import cache

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.policy import PolicyTable
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.model.device import DeviceShare, Inventory
from springtide.model.ledger import Holding, Ledger
from springtide.model.overlay import Overlay
from springtide.policies.fragmentation import NAME, FragmentationPolicy
from springtide.policies.fragmentation.node_utility import GROUPED_ROWS_MIN
from springtide.vendors.ascend import Ascend
from springtide.vendors.nvidia import Nvidia
from tests.support.builders.records import card, mig_card, node, pod
from tests.support.reference.fragmentation import ReferencePolicy, shapes_of
from tests.support.sampling import examples

FAMILIES: Mapping[str, DeviceFamily] = {
    "NVIDIA": Nvidia(node_policy=NAME, device_policy=NAME),
    "Ascend": Ascend(node_policy=NAME, device_policy=NAME),
}
MANAGED = frozenset(name for family in FAMILIES.values() for name in family.resource_names())
CHIP = replace(card("n", memory=65536, cores=20, slots=4, model="Ascend910B3"), mode="")
CHIPS = Inventory("Ascend", tuple(replace(CHIP, id=f"n{index}", index=index) for index in range(4)))
SMALL = Inventory("NVIDIA", tuple(card(f"s{index}", memory=10_000, slots=3) for index in range(2)))
MIXED = Inventory(
    "NVIDIA",
    (
        card("big", memory=80_000, model="NVIDIA-H100"),
        card("old", memory=7_001, cores=50, model="NVIDIA-T4"),
        card("broken", is_healthy=False),
        mig_card("cut"),
    ),
)
NODES: Sequence[tuple[int, str, dict[str, Inventory]]] = (
    (8, "64Gi", {"NVIDIA": SMALL}),
    (3, "8Gi", {"NVIDIA": MIXED}),
    (16, "16Gi", {"Ascend": CHIPS}),
    (12, "32Gi", {"NVIDIA": SMALL, "Ascend": CHIPS}),
    (64, "64Gi", {}),
)
OBSERVATIONS = 8
"""Observations per placed pod, so that shapes form early."""
H100 = {"nvidia.com/use-gputype": "H100"}
CLASSES: Sequence[PodClass] = [
    PodClassifier(FAMILIES).classify(sample)
    for sample in (
        pod(cpu=2),
        pod(gpu=1, gpumem=3000),
        pod(cpu=1, memory="1Gi", gpu=1, gpumem=3333, gpucores=30),
        pod(cpu="1500m", memory="3Gi", gpu=1, gpumem=3333, gpucores=30),
        pod(cpu=3, gpu=2, gpumem=4000, gpucores=10),
        pod(cpu=1, gpu=1, gpucores=100),
        pod(cpu=1, memory="2Gi", gpu=1, gpumem=20_000, annotations=H100),
        pod(cpu=4, others={"huawei.com/Ascend910B3": 2}),
        pod(cpu=1, others={"huawei.com/Ascend910B3": 1, "huawei.com/Ascend910B3-memory": 16384}),
    )
]
STEPS = st.lists(
    st.tuples(
        st.sampled_from(["come", "come", "come", "leave", "fork", "revert", "break", "add"]),
        st.integers(0, len(CLASSES) - 1),
    ),
    min_size=20,
    max_size=60,
)


def new_overlay() -> Overlay:
    overlay = Overlay(Ledger())
    for number, (cpu, memory, inventories) in enumerate((*NODES, *NODES)):
        overlay.add_node(node(f"n{number}", cpu=cpu, memory=memory), inventories)
    return overlay


def tables_for(policy: FragmentationPolicy, ledger: Ledger) -> ClassTables:
    framework = Framework(FrameworkConfig(ignored_resources=MANAGED))
    return ClassTables(
        ledger, framework, FAMILIES, policies=PolicyTable({NAME: policy}, default=NAME)
    )


def scores(tables: ClassTables, pod_class: PodClass) -> dict[int, float]:
    rows = tables.candidates(pod_class).tolist()
    return {row: float(tables.table(pod_class).score[row]) for row in rows}


@pytest.mark.exhaustive
@settings(max_examples=examples(25))
@given(steps=STEPS, checked=st.lists(st.integers(0, len(CLASSES) - 1), min_size=2, max_size=4))
def test_tables_match_the_reference_after_any_changes(
    steps: list[tuple[str, int]], checked: list[int]
) -> None:
    overlay, policy = new_overlay(), FragmentationPolicy(FAMILIES)
    ledger, observed = overlay.ledger, list[PodClass]()
    tables = tables_for(policy, ledger)

    for number, (step, choice) in enumerate(steps):
        perform(
            step,
            choice,
            overlay=overlay,
            tables=tables,
            policy=policy,
            observed=observed,
            uid=f"{number}",
        )
        if number % 7 == 0:
            tables.candidates(CLASSES[checked[0]])

    reference = ReferencePolicy(FAMILIES, shapes_of(observed))
    reference.weights, reference.portion = cache(reference.weights), cache(reference.portion)
    reference.milli = cache(reference.milli)
    fresh_policy = FragmentationPolicy(FAMILIES)
    for observed_class in observed:
        fresh_policy.see(observed_class)
    for pod_class in (CLASSES[index] for index in checked):
        actual = scores(tables, pod_class)
        fresh = scores(tables_for(fresh_policy, ledger), pod_class)
        # Tables that have placed before know of rows that only seemed to fit.
        assert actual == {row: fresh[row] for row in actual}
        assert actual == {row: reference.score(pod_class, ledger, row) for row in actual}
        for request in pod_class.device_requests:
            for row in actual:
                view = ledger.view(row, request.family)
                assert view is not None
                assert policy.ranks(request, view) == reference.ranks(request, view)


def test_single_rows_score_like_many_rows() -> None:
    overlay, policy = new_overlay(), FragmentationPolicy(FAMILIES)
    ledger = overlay.ledger
    tables = tables_for(policy, ledger)
    add_nodes(overlay, "", *NODES[0])
    for number in range(3 * len(CLASSES)):
        choice = number % len(CLASSES)
        perform(
            "come",
            choice,
            overlay=overlay,
            tables=tables,
            policy=policy,
            observed=[],
            uid="u" * number,
        )
    rows = np.arange(ledger.count)

    for pod_class in CLASSES:
        singly = [policy.scores(pod_class, ledger, rows[row : row + 1])[0] for row in rows]

        assert policy.scores(pod_class, ledger, rows).tolist() == singly


def add_nodes(overlay, uid, cpu, memory, inventories):
    """Add enough similar nodes to change scarcity, and to be scored in groups."""
    for number in range(GROUPED_ROWS_MIN if overlay.ledger.count < GROUPED_ROWS_MIN else 1):
        overlay.add_node(node(f"n{uid}-{number}", cpu=cpu + number % 2, memory=memory), inventories)


def perform(
    step: str,
    choice: int,
    *,
    overlay: Overlay,
    tables: ClassTables,
    policy: FragmentationPolicy,
    observed: list[PodClass],
    uid: str,
) -> None:
    """Add or remove a pod, add nodes, make a card unknown, or roll back to a mark."""
    ledger, pod_class = overlay.ledger, CLASSES[choice]
    match step:
        case "come":
            for _ in range(OBSERVATIONS):
                policy.see(pod_class)
                observed.append(pod_class)
            rows = tables.candidates(pod_class)
            if len(rows):
                placed = tables.place(pod_class, int(rows[len(uid) % len(rows)]))
                if isinstance(placed, Placement):
                    overlay.hold(holding_of(uid, pod_class, placed))
        case "leave" if ledger.holdings:
            overlay.release(sorted(ledger.holdings)[choice % len(ledger.holdings)])
        case "break":
            share = DeviceShare(position=0, slots=0, is_opaque=True)
            overlay.hold(Holding(uid=uid, row=choice, shares=(("NVIDIA", (share,)),)))
        case "add":
            add_nodes(overlay, uid, *NODES[choice % len(NODES)])
        case "fork":
            overlay.fork()
        case "revert" if overlay.depth:
            overlay.revert()
