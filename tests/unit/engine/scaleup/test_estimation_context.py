"""The initial state of an estimate."""

import pytest

from springtide.engine.placement.classes import bound_holding
from springtide.engine.scaleup.estimation_context import (
    EstimationContext,
    prepare_estimate,
    prepare_estimates,
)
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod_affinity import NO_INTER_POD_CONSTRAINTS, InterPodConstraints
from springtide.model.pod_label_index import to_indexed_pod
from tests.support.builders.records import affinity_to, anti_affinity_to, node, pod, spread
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


@pytest.mark.parametrize(
    ("rules", "expected"),
    [
        (anti_affinity_to("zone", "agent"), [True, False, True]),
        (affinity_to("zone", "agent"), [False, True, False]),
        (spread("zone", app="web"), [True, True, True]),
    ],
    ids=["avoids another template's pod", "needs it", "another template has a new zone"],
)
def test_a_template_is_evaluated_without_the_nodes_of_other_templates(
    rules: InterPodConstraints, expected: list[bool]
) -> None:
    overlay, web = Overlay(Ledger()), {"app": "web"}
    row = overlay.add_node(node("old", labels={"zone": "a"}))
    running = pod("running", labels=web)
    overlay.hold(bound_holding(running, row, indexed_pod=to_indexed_pod(running)))
    (batch,) = batched([[pod("waiting", labels=web, neighbours=rules)]])
    agent = pod("agent", labels={"app": "agent"})
    templates = [
        template(node("plain", labels={"zone": "a"})),
        template(node("with-agent", labels={"zone": "a"}), pods=[agent]),
        template(node("elsewhere", labels={"zone": "b"})),
    ]

    contexts = prepare_estimates(templates, tables_of(overlay.ledger), overlay, [batch.pod_class])

    assert [context.rejections[batch.pod_class] is None for context in contexts] == expected
