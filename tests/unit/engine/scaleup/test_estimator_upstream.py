"""Cluster Autoscaler's estimator cases.

As upstream, node memory is in MiB, unitless pod requests are bytes, and the totals count existing
nodes that receive a pod.
"""

from collections.abc import Sequence

import msgspec
import pytest

from springtide.engine.scaleup.estimation_context import prepare_estimate
from springtide.engine.scaleup.estimator import NodeEstimate, best_for_fastpath, estimate
from springtide.engine.scaleup.limits import EstimationLimiter, EstimationThreshold, tightest
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS, InterPodConstraints
from springtide.model.resources import amounts
from tests.support.builders.records import Amount, anti_affinity_to, node, pod, replicas, spread
from tests.support.harness.estimator import ManualClock, batched, limiter, tables_of, template

OLD = node(
    "oldnode",
    cpu="100m",
    memory="100Mi",
    pods=10,
    labels={HOSTNAME_LABEL: "oldnode", "zone": "jupiter"},
)


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """One upstream case: a template, batches of pods, and the expected node and pod counts."""

    base: Node
    items: Sequence[Sequence[Pod]]
    nodes_max: int = 0
    nodes: int
    placed: int

    def estimate(self, *, fastpath: bool = False) -> NodeEstimate:
        """Return the estimate."""
        overlay = Overlay(Ledger())
        overlay.add_node(OLD)
        items = batched(self.items)
        classes = [batch.pod_class for batch in items]
        context = prepare_estimate(template(self.base), tables_of(overlay.ledger), overlay, classes)
        with overlay.trial():
            result = estimate(items, context, limiter(self.nodes_max), fastpath=fastpath)
        overlay.ledger.check()
        return result


def mars(*, cpu: Amount, memory: int, pods: int = 10) -> Node:
    labels = {HOSTNAME_LABEL: "template", "zone": "mars"}
    return node("template", cpu=cpu, memory=f"{memory}Mi", pods=pods, labels=labels)


def estimatees(
    count: int,
    cpu: str,
    memory: Amount = 0,
    *,
    name: str = "estimatee",
    neighbours: InterPodConstraints = NO_INTER_POD_CONSTRAINTS,
    ports: Sequence[int] = (),
) -> tuple[Pod, ...]:
    prototype = pod(
        name,
        cpu=cpu,
        memory=memory,
        labels={"app": "a"},
        neighbours=neighbours,
        ports=ports,
    )
    return replicas(count, prototype)


SMALL = estimatees(10, "50m", name="small")
LARGE = estimatees(10, "500m", "1000Mi", name="large")

ROWS = {
    "two of three thirds": Row(
        base=mars(cpu=1, memory=2000), items=[estimatees(10, "350m", "1000Mi")], nodes=5, placed=10
    ),
    "the number of pods counts": Row(
        base=mars(cpu=10, memory=20000), items=[estimatees(20, "10m", "100Mi")], nodes=2, placed=20
    ),
    "one host port a node": Row(
        base=mars(cpu=1, memory=5000),
        items=[estimatees(8, "200m", ports=[5555])],
        nodes=8,
        placed=8,
    ),
    "at most five nodes": Row(
        base=mars(cpu=1, memory=5000),
        items=[estimatees(20, "500m", "1000Mi")],
        nodes_max=5,
        nodes=5,
        placed=10,
    ),
    "two more on a node": Row(
        base=mars(cpu=1, memory=5000),
        items=[estimatees(8, "200m", 200, neighbours=spread(HOSTNAME_LABEL, skew=2))],
        nodes=4,
        placed=8,
    ),
    "two more in a zone": Row(
        base=mars(cpu=1, memory=5000),
        items=[estimatees(8, "20m", 100, neighbours=spread("zone", skew=2))],
        nodes=1,
        placed=2,
    ),
    "at least three nodes": Row(
        base=mars(cpu=1, memory=5000),
        items=[estimatees(12, "20m", 100, neighbours=spread(HOSTNAME_LABEL, domains_min=3))],
        nodes=3,
        placed=12,
    ),
    "fifty thousand small and a thousand large": Row(
        base=mars(cpu=1, memory=5000, pods=100),
        items=[estimatees(50_000, "50m", "100Mi"), estimatees(1_000, "95m", "190Mi", name="large")],
        nodes_max=3_000,
        nodes=2_595,
        placed=51_000,
    ),
}
ONE_BATCH = {name: row for name, row in ROWS.items() if len(row.items) == 1}


@pytest.mark.sampled
@pytest.mark.parametrize("row", ROWS.values(), ids=ROWS.keys())
def test_node_and_pod_counts_match_upstream(row: Row) -> None:
    result = row.estimate()

    assert (result.node_count + len(result.on_existing), len(result.placed)) == (
        row.nodes,
        row.placed,
    )


@pytest.mark.sampled
@pytest.mark.parametrize("row", ONE_BATCH.values(), ids=ONE_BATCH)
def test_fastpath_matches_packing(row: Row) -> None:
    packed, counted = row.estimate(), row.estimate(fastpath=True)

    assert (counted.node_count, counted.placed) == (packed.node_count, packed.placed)


def test_large_pods_take_the_permitted_nodes_first() -> None:
    row = Row(
        base=mars(cpu=1, memory=5000, pods=2), items=[SMALL, LARGE], nodes_max=5, nodes=5, placed=10
    )

    result = row.estimate()

    assert result.node_count == row.nodes
    assert result.placed == LARGE
    assert result.unplaced == SMALL
    assert result.is_limited


@pytest.mark.parametrize(
    ("sizes", "expected"),
    [
        pytest.param([(5, 30, 5), (3, 50, 6)], 0, id="more pods on as many nodes"),
        pytest.param([(6, 30, 5), (5, 90, 90)], 1, id="fewer pods on more nodes"),
        pytest.param([(3, 80, 80), (3, 70, 70), (4, 50, 5)], 2, id="the later of equals"),
        pytest.param([(2, 0, 0), (4, 0, 0)], 1, id="no requests"),
        pytest.param([(2, 60, 60), (100, 1, 5)], 0, id="two large pods and a hundred small"),
    ],
)
def test_the_batch_that_saves_most_is_counted(
    sizes: Sequence[tuple[int, int, int]], expected: int
) -> None:
    items = batched(
        [
            estimatees(count, f"{cpu}m", memory, name=str(index))
            for index, (count, cpu, memory) in enumerate(sizes)
        ]
    )

    best = best_for_fastpath(items, {"cpu": 100, "memory": 100 << 20})

    assert best is items[expected]


@pytest.mark.parametrize(
    "neighbours",
    [spread(HOSTNAME_LABEL), spread("zone"), anti_affinity_to("zone", "a")],
    ids=["spread", "zonal spread", "zonal anti-affinity"],
)
def test_pods_with_cross_node_constraints_never_use_the_fastpath(
    neighbours: InterPodConstraints,
) -> None:
    items = batched([estimatees(3, "10m", neighbours=neighbours)])

    assert best_for_fastpath(items, amounts(node().capacity)) is None


# Limits


@pytest.mark.parametrize(
    ("thresholds", "granted"),
    [
        pytest.param([EstimationThreshold(3)], [1, 1, 1, 0], id="a limit of three"),
        pytest.param(
            [EstimationThreshold(-1), EstimationThreshold(10)], [0], id="a negative limit"
        ),
        pytest.param(
            [EstimationThreshold(0, -1.0), EstimationThreshold(0, 3600.0)],
            [0],
            id="a negative duration",
        ),
    ],
)
def test_limiter_permits_nodes_up_to_its_thresholds(
    thresholds: Sequence[EstimationThreshold], granted: list[int]
) -> None:
    node_limiter = EstimationLimiter(thresholds, ManualClock())

    assert [node_limiter.permit() for _ in granted] == granted


def test_nothing_is_permitted_after_the_time_until_a_reset() -> None:
    clock = ManualClock()
    node_limiter = EstimationLimiter([EstimationThreshold(20, 5.0)], clock)
    clock.now_s = 10.0

    late = node_limiter.permit()
    node_limiter.reset()

    assert late == 0
    assert node_limiter.permit() == 1


def test_a_reset_forgets_what_was_granted() -> None:
    node_limiter = EstimationLimiter([EstimationThreshold(2)], ManualClock())
    granted = [node_limiter.permit() for _ in range(3)]

    node_limiter.reset()

    assert granted == [1, 1, 0]
    assert node_limiter.permit() == 1
    assert node_limiter.granted == 1


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [(0, 5, 5), (5, 0, 5), (5, 3, 3), (-1, 7, -1), (7, -1, -1), (-1, 0, -1), (0, 0, 0)],
)
def test_the_tighter_of_two_bounds_holds(first: int, second: int, expected: int) -> None:
    assert tightest(first, second) == expected
