"""Time to compute headroom for 30 requests on 5,000 nodes x 8 cards.

Requests range from part of a card to 8 whole cards, with and without CPU and memory. Half of the
cards have random usage, so no two nodes are alike. The baseline places pods one by one.
"""

import random
from collections.abc import Iterator, Sequence

import numpy as np

from bench import clusters, fixtures
from bench.figure import Figure, cpu_s
from springtide.engine.headroom import compute_headroom
from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.model.device import DeviceShare
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.assemble import assemble
from springtide.state.registry import PlacementPolicies, build_families
from tests.support.builders.records import pod

NODES = 5_000
BASELINE_PODS = 300


def measure() -> Iterator[Figure]:
    dump = clusters.dump(nodes=NODES, placed=20_000, pending=0, shape_count=40, groups=20)
    families = build_families(None, PlacementPolicies())
    decoded = fixtures.read(dump, groups=20)
    snapshot = assemble(decoded, families)
    snapshot.ledger.hold_all([_random_usage(row) for row in range(NODES)])
    names = frozenset(name for family in families.values() for name in family.resource_names())
    framework = Framework(FrameworkConfig(ignored_resources=names))
    classify = PodClassifier(families).classify
    classes = [classify(item) for item in _request_pods()]
    total = 0

    def all_at_once() -> None:
        nonlocal total
        tables = ClassTables(snapshot.ledger, framework, families)
        overlay, exact = Overlay(snapshot.ledger), ExactHeadroom(tables)
        results = [compute_headroom(item, tables, overlay, exact) for item in classes]
        total = sum(int(result.counts.sum()) for result in results)

    took_s = cpu_s(all_at_once, repeat=3)
    yield Figure("30 requests", took_s, "s", f"{NODES} nodes x 8 cards, headroom for {total} pods")
    tables = ClassTables(snapshot.ledger, framework, families)
    per_pod_s = cpu_s(lambda: _one_by_one(classes, tables)) / BASELINE_PODS
    note = f"{per_pod_s * 1e6:.0f} us per pod, over {BASELINE_PODS} pods"
    yield Figure("speed-up over pod-by-pod", per_pod_s * total / took_s, "times", note)


def _random_usage(row: int) -> Holding:
    rng = random.Random(row)
    shares = tuple(
        DeviceShare(position=card, memory_mib=rng.randrange(12_000), cores=rng.randrange(0, 60, 10))
        for card in range(8)
        if rng.random() < 0.5
    )
    return Holding(uid=f"use-{row}", row=row, shares=(("NVIDIA", shares),))


def _request_pods() -> Sequence[Pod]:
    parts = [pod(gpu=1, gpumem=memory) for memory in (2048, 4096, 8192, 16384, 20480, 40960)]
    whole = [pod(gpu=count, gpucores=100) for count in (1, 2, 3, 4, 6, 8)]
    shared = [
        pod(cpu=cpu, memory=f"{4 * cpu}Gi", gpu=1, gpumem=1500 * cpu, gpucores=10 * cpu)
        for cpu in range(1, 10)
    ]
    several = [
        pod(cpu=4 * count, memory="32Gi", gpu=count, gpumem=memory)
        for count in (2, 4, 8)
        for memory in (6000, 12000, 30000)
    ]
    return [*parts, *whole, *shared, *several]


def _one_by_one(classes: Sequence[PodClass], tables: ClassTables) -> None:
    overlay = Overlay(tables.ledger)
    for pod_class in classes:
        with overlay.trial():
            for number in range(BASELINE_PODS // len(classes)):
                rows = tables.candidates(pod_class)
                order = np.argsort(-tables.table(pod_class).score[rows], kind="stable")
                placement = tables.first_fit(pod_class, rows[order].tolist())
                if placement is None:
                    break
                overlay.hold(holding_of(f"more-{number}", pod_class, placement))
