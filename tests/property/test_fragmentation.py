"""The `fragmentation` policy and its cached scores match the reference."""

from collections.abc import Mapping, Sequence
from functools import cache

import numpy as np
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

FAMILIES: Mapping[str, DeviceFamily] = {
    "NVIDIA": Nvidia(node_policy=NAME, device_policy=NAME),
    "Ascend": Ascend(node_policy=NAME, device_policy=NAME),
}
MANAGED = frozenset(name for each in FAMILIES.values() for name in each.resource_names())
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
ALIKE = 8
"""Observations per placed pod, so that shapes form early."""
H100 = {"nvidia.com/use-gputype": "H100"}
CLASSES: Sequence[PodClass] = [
    PodClassifier(FAMILIES).classify(each)
    for each in (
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


def started() -> Overlay:
    overlay = Overlay(Ledger())
    for number, (cpu, memory, inventories) in enumerate((*NODES, *NODES)):
        overlay.add_node(node(f"n{number}", cpu=cpu, memory=memory), inventories)
    return overlay


def tables_by(policy: FragmentationPolicy, ledger: Ledger) -> ClassTables:
    framework = Framework(FrameworkConfig(ignored_resources=MANAGED))
    return ClassTables(
        ledger, framework, FAMILIES, policies=PolicyTable({NAME: policy}, by_default=NAME)
    )


def scores(tables: ClassTables, pod_class: PodClass) -> dict[int, float]:
    rows = tables.candidates(pod_class).tolist()
    return {row: float(tables.table(pod_class).rank[row]) for row in rows}


@settings(max_examples=25)
@given(steps=STEPS, looked_at=st.lists(st.integers(0, len(CLASSES) - 1), min_size=2, max_size=4))
def test_tables_score_and_rank_as_defined_after_any_changes(
    steps: list[tuple[str, int]], looked_at: list[int]
) -> None:
    overlay, policy = started(), FragmentationPolicy(FAMILIES)
    ledger, seen = overlay.ledger, list[PodClass]()
    tables = tables_by(policy, ledger)

    for number, (step, which) in enumerate(steps):
        perform(
            step, which, overlay=overlay, tables=tables, policy=policy, seen=seen, uid=f"{number}"
        )
        if number % 7 == 0:
            tables.candidates(CLASSES[looked_at[0]])

    defined = ReferencePolicy(FAMILIES, shapes_of(seen))
    defined.weights, defined.portion = cache(defined.weights), cache(defined.portion)
    defined.milli = cache(defined.milli)
    afresh = FragmentationPolicy(FAMILIES)
    for each in seen:
        afresh.see(each)
    for pod_class in (CLASSES[index] for index in looked_at):
        found = scores(tables, pod_class)
        fresh = scores(tables_by(afresh, ledger), pod_class)
        # Tables that have placed before know of rows that only seemed to fit.
        assert found == {row: fresh[row] for row in found}
        assert found == {row: defined.score(pod_class, ledger, row) for row in found}
        for ask in pod_class.asks:
            for row in found:
                view = ledger.view(row, ask.family)
                assert view is not None
                assert policy.ranks(ask, view) == defined.ranks(ask, view)


def test_single_rows_score_like_many_rows() -> None:
    overlay, policy = started(), FragmentationPolicy(FAMILIES)
    ledger = overlay.ledger
    tables = tables_by(policy, ledger)
    add_nodes(overlay, "", *NODES[0])
    for number in range(3 * len(CLASSES)):
        which = number % len(CLASSES)
        perform(
            "come", which, overlay=overlay, tables=tables, policy=policy, seen=[], uid="u" * number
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
    which: int,
    *,
    overlay: Overlay,
    tables: ClassTables,
    policy: FragmentationPolicy,
    seen: list[PodClass],
    uid: str,
) -> None:
    """Add or remove a pod, add nodes, make a card unknown, or roll back to a mark."""
    ledger, pod_class = overlay.ledger, CLASSES[which]
    match step:
        case "come":
            for _ in range(ALIKE):
                policy.see(pod_class)
                seen.append(pod_class)
            rows = tables.candidates(pod_class)
            if len(rows):
                placed = tables.place(pod_class, int(rows[len(uid) % len(rows)]))
                if isinstance(placed, Placement):
                    overlay.hold(holding_of(uid, pod_class, placed))
        case "leave" if ledger.holdings:
            overlay.release(sorted(ledger.holdings)[which % len(ledger.holdings)])
        case "break":
            share = DeviceShare(position=0, slots=0, is_opaque=True)
            overlay.hold(Holding(uid=uid, row=which, shares=(("NVIDIA", (share,)),)))
        case "add":
            add_nodes(overlay, uid, *NODES[which % len(NODES)])
        case "fork":
            overlay.fork()
        case "revert" if overlay.depth:
            overlay.revert()
