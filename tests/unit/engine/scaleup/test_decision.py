"""Scale-up decisions, beyond the upstream cases."""

from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.model.rejection import Rejection
from tests.support.builders.records import node, pod, replicas
from tests.unit.engine.scaleup.harness import BALANCING, candidate, quota, run_decision, sizes

NO_TEMPLATE = Rejection(rule="template", reasons=("no template: nobody knows",))


def test_group_that_rejects_some_pods_is_not_balanced() -> None:
    pending = [pod("p", cpu="900m", selector={"disk": "ssd"}), pod("q", cpu="900m")]
    groups = [
        candidate("ng1", node(cpu=1, labels={"disk": "ssd"})),
        candidate("ng2", node(cpu=1, labels={"disk": "hdd"})),
    ]

    similarity = GroupSimilarity(ignored_labels=frozenset({"pool", "disk"}))
    decision = run_decision(groups, pending, choose="ng1", similarity=similarity)

    assert sizes(decision) == {"ng1": 3}
    assert [option.similar for option in decision.options] == [(), ("ng1",)]


def test_quota_caps_a_balanced_scale_up() -> None:
    groups = [candidate("ng1", node(cpu=1), size=0), candidate("ng2", node(cpu=1), size=0)]

    decision = run_decision(
        groups,
        replicas(9, pod("p", cpu="900m")),
        similarity=BALANCING.similarity,
        bounds=quota(cpu=3),
    )

    assert sizes(decision) == {"ng1": 2, "ng2": 1}


def test_all_or_nothing_adds_no_nodes_if_a_quota_caps_the_scale_up() -> None:
    decision = run_decision(
        [candidate("ng1", node(cpu=1))],
        replicas(5, pod("p", cpu=1)),
        bounds=quota(cpu=3),
        is_all_or_nothing=True,
    )

    (remaining,) = decision.remaining
    assert decision.scale_ups == ()
    assert len(remaining.batch.pods) == 5
    assert [rejection.text for _, rejection in remaining.rejected] == [
        "not all pods would fit and scale-up is using all-or-nothing strategy"
    ]


def test_options_filtered_out_by_expanders_are_reported() -> None:
    groups = [candidate("ng1", node()), candidate("ng2", node())]

    decision = run_decision(groups, [pod("p", cpu=1)], choose="another")

    (remaining,) = decision.remaining
    assert {rejection.text for _, rejection in remaining.rejected} == {
        "expansion options filtered out and no longer considered"
    }


def test_blocked_full_and_templateless_groups_are_skipped() -> None:
    closed = Rejection(rule="limit", reasons=("in backoff after failed scale-up",))
    groups = [
        candidate("closed", node(), blocked_by=closed),
        candidate("full", node(), size=3, max_size=3),
        candidate("unknown", NO_TEMPLATE),
    ]

    decision = run_decision(groups, [pod("p", cpu=1)])

    assert [(name, rejection.text) for name, rejection in decision.skipped] == [
        ("closed", "in backoff after failed scale-up"),
        ("full", "max node group size reached"),
        ("unknown", "no template: nobody knows"),
    ]


def test_checks_skipped_reports_rejections_of_skipped_groups() -> None:
    groups = [
        candidate("tight", node(cpu=1), size=3, max_size=3),
        candidate("roomy", node(cpu=8), size=3, max_size=3),
    ]

    decision = run_decision(groups, [pod("p", cpu=2)], checks_skipped=True)

    (remaining,) = decision.remaining
    assert [(name, rejection.text) for name, rejection in remaining.rejected] == [
        ("tight", "Insufficient cpu")
    ]
    assert [name for name, _ in remaining.skipped] == ["roomy"]


def test_zero_or_max_group_is_not_balanced() -> None:
    groups = [
        candidate("ng1", node(cpu=1)),
        candidate("whole", node(cpu=1), size=0, max_size=3, is_zero_or_max=True),
    ]

    decision = run_decision(
        groups, replicas(2, pod("p", cpu="900m")), choose="ng1", similarity=BALANCING.similarity
    )

    assert sizes(decision) == {"ng1": 3}
