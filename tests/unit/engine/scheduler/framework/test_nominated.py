"""Nodes are filtered with and without their nominated pods."""

from springtide.model.node import HOSTNAME_LABEL, Node
from tests.support.builders.records import affinity_to, anti_affinity_to, node
from tests.support.harness.scheduling_attempt import attempt_context, pod, run_attempt
from tools.replay.attempt import AttemptOutcome


def named(name: str) -> Node:
    return node(name, labels={HOSTNAME_LABEL: name})


def test_nominated_pod_reserves_its_node_against_equal_or_lower_priority() -> None:
    nominee = pod("first", cpu=6, priority=10, nominated="n0")
    context = attempt_context([named("n0"), named("n1")], nominated=[nominee])

    higher, equal, lower = (
        run_attempt(pod(cpu=4, priority=priority), context) for priority in (11, 10, 9)
    )

    assert higher.feasible.tolist() == [0, 1]
    assert equal.feasible.tolist() == lower.feasible.tolist() == [1]
    assert [(rejection.text, rows.tolist()) for rejection, rows in lower.rejections()] == [
        ("Insufficient cpu", [0])
    ]


def test_nominated_pod_does_not_block_itself() -> None:
    nominee = pod(cpu=6, nominated="n0")

    attempt = run_attempt(nominee, attempt_context([named("n0")], nominated=[nominee]))

    assert attempt.taken == 0


def test_node_must_also_pass_without_nominated_pods() -> None:
    nominee = pod("first", nominated="n0", labels={"app": "db"})
    affine = pod(neighbours=affinity_to(HOSTNAME_LABEL, "db"))

    attempt = run_attempt(affine, attempt_context([named("n0")], nominated=[nominee]))

    assert attempt.outcome is AttemptOutcome.UNSCHEDULABLE
    assert "1 node(s) didn't match pod affinity rules." in attempt.text


def test_nominated_pod_does_not_affect_other_nodes_of_its_zone() -> None:
    nominee = pod("first", nominated="n0", labels={"app": "db"})
    nodes = [node(name, labels={"zone": "a"}) for name in ("n0", "n1")]

    attempt = run_attempt(
        pod(neighbours=anti_affinity_to("zone", "db")), attempt_context(nodes, nominated=[nominee])
    )

    assert attempt.feasible.tolist() == [1]


def test_skipped_plugin_ignores_nominated_pods() -> None:
    # As in kube-scheduler, the plugin is skipped because no scheduled pod has anti-affinity.
    anti_affine = pod("first", nominated="n0", neighbours=anti_affinity_to(HOSTNAME_LABEL, "web"))
    web = pod(labels={"app": "web"})

    attempt = run_attempt(web, attempt_context([named("n0")], nominated=[anti_affine]))

    assert attempt.feasible.tolist() == [0]
