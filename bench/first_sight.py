"""Time to evaluate an uncached pod class on 5,000 nodes x 8 cards.

Filter plugins and device fit are timed separately. Device fit is also compared with a per-node
loop.
"""

import copy
from collections.abc import Iterator

import numpy as np

from bench import clusters, fixtures
from bench.figure import Figure, cpu_s
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.state.assemble import assemble
from springtide.state.registry import PlacementPolicies, build_families

NODES = 5_000


def measure() -> Iterator[Figure]:
    dump = clusters.dump(nodes=NODES, placed=20_000, pending=40, shape_count=40, groups=20)
    families = build_families(None, PlacementPolicies())
    snapshot = assemble(fixtures.read(dump, groups=20), families)
    ledger = snapshot.ledger
    names = frozenset(name for family in families.values() for name in family.resource_names())
    framework = Framework(FrameworkConfig(ignored_resources=names))
    classify = PodClassifier(families).classify
    classes = [classify(pod) for pod in snapshot.pending]
    rows = np.arange(ledger.count)

    def filters() -> None:
        for item in classes:
            framework.evaluate(framework.prepare(item.info, ledger), ledger, rows)

    filters_s = cpu_s(filters, repeat=5) / len(classes)
    yield Figure(
        "framework filters", filters_s * 1e3, "ms", f"{len(classes)} classes, {NODES} nodes"
    )

    family, columns = families["NVIDIA"], ledger.devices["NVIDIA"]
    requests = [item.device_requests[0] for item in classes]

    def fits() -> None:
        for request in requests:
            family.evaluate(request, copy.copy(columns), rows)

    fits_s = cpu_s(fits, repeat=5) / len(requests)
    yield Figure(
        "device fit", fits_s * 1e3, "ms", f"{len(requests)} requests, {NODES} nodes x 8 cards"
    )

    views = [view for row in range(500) if (view := ledger.view(row, "NVIDIA")) is not None]
    plain_s = (
        cpu_s(lambda: [family.place(requests[0], view) for view in views]) * NODES / len(views)
    )
    yield Figure(
        "speed-up over per-node loop",
        plain_s / fits_s,
        "times",
        f"{plain_s * 1e3:.0f} ms for {NODES} nodes",
    )
