"""The initial state of an estimate."""

import pytest

from springtide.engine.scaleup.estimation_context import EstimationContext, prepare_estimate
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS, InterPodConstraints
from tests.support.builders.records import node, pod, spread
from tests.support.harness.estimator import batched, tables_of, template


def started(agent: InterPodConstraints, waiting: InterPodConstraints) -> EstimationContext:
    overlay = Overlay(Ledger())
    (batch,) = batched([[pod("waiting", cpu=1, neighbours=waiting)]])
    of = template(node(cpu=4), pods=[pod("agent", cpu=1, neighbours=agent)])
    return prepare_estimate(of, tables_of(overlay.ledger), overlay, [batch.pod_class])


def test_a_new_node_holds_what_the_pods_of_its_template_take() -> None:
    start = started(NO_INTER_POD_CONSTRAINTS, NO_INTER_POD_CONSTRAINTS)

    row = start.add("new")

    assert start.overlay.ledger.resources.free(row)["cpu"] == 3000
    start.overlay.ledger.check()


@pytest.mark.parametrize(
    ("agent", "waiting", "is_seen"),
    [
        (NO_INTER_POD_CONSTRAINTS, NO_INTER_POD_CONSTRAINTS, False),
        (NO_INTER_POD_CONSTRAINTS, spread("zone"), True),
        (spread("zone"), NO_INTER_POD_CONSTRAINTS, True),
    ],
    ids=["nobody looks", "the waiting pod looks", "the own pod looks"],
)
def test_pods_of_new_nodes_show_themselves_only_where_somebody_looks(
    agent: InterPodConstraints,
    waiting: InterPodConstraints,
    is_seen: bool,  # noqa: FBT001 - a case
) -> None:
    start = started(agent, waiting)

    start.add("new")

    assert bool(start.overlay.ledger.presences.content()) is is_seen
