"""The initial state of an estimate."""

import pytest

from springtide.engine.scaleup.estimation_context import EstimationContext, prepare_estimate
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS, InterPodConstraints
from tests.support.builders.records import node, pod, spread
from tests.support.harness.estimator import batched, tables_of, template


def build_context(agent: InterPodConstraints, pending: InterPodConstraints) -> EstimationContext:
    overlay = Overlay(Ledger())
    (batch,) = batched([[pod("waiting", cpu=1, neighbours=pending)]])
    base = template(node(cpu=4), pods=[pod("agent", cpu=1, neighbours=agent)])
    return prepare_estimate(base, tables_of(overlay.ledger), overlay, [batch.pod_class])


def test_a_new_node_holds_what_the_pods_of_its_template_take() -> None:
    context = build_context(NO_INTER_POD_CONSTRAINTS, NO_INTER_POD_CONSTRAINTS)

    row = context.add("new")

    assert context.overlay.ledger.resources.free(row)["cpu"] == 3000
    context.overlay.ledger.check()


@pytest.mark.parametrize(
    ("agent", "pending", "is_indexed"),
    [
        (NO_INTER_POD_CONSTRAINTS, NO_INTER_POD_CONSTRAINTS, False),
        (NO_INTER_POD_CONSTRAINTS, spread("zone"), True),
        (spread("zone"), NO_INTER_POD_CONSTRAINTS, True),
    ],
    ids=["no constraints", "on the pending pod", "on the template pod"],
)
def test_template_pods_are_indexed_only_with_inter_pod_constraints(
    agent: InterPodConstraints,
    pending: InterPodConstraints,
    is_indexed: bool,  # noqa: FBT001 - a case
) -> None:
    context = build_context(agent, pending)

    context.add("new")

    assert bool(context.overlay.ledger.pod_index.content()) is is_indexed
