"""Device-aware preemption suggestions."""

import pytest
from msgspec.structs import replace

from springtide.base.selectors import LabelSelector
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.model.disruption import DisruptionBudget
from springtide.model.node import Node
from springtide.model.pod import GangLink, Owner, Pod
from tests.support.builders.records import anti_affinity_to, cards, node, pod
from tests.support.harness.explain import ExplainCluster, running_pod

PROTECTED = DisruptionBudget(
    namespace="default",
    name="protected",
    selector=LabelSelector(match_labels=(("app", "protected"),)),
    allowed=0,
)


def changes(pending: Pod, *nodes: Node, placed: tuple[Pod, ...]) -> list[SuggestedChange]:
    """Return the changes that would evict other pods."""
    explanation = ExplainCluster(nodes, placed, pending=[pending], budgets=[PROTECTED]).explain(
        pending
    )
    return [change for change in explanation.changes if change.kind is ChangeKind.FREE_PODS]


def test_suggests_evicting_the_lower_priority_pod_that_holds_the_memory() -> None:
    low = running_pod("low", "n1", card="GPU-0", gpumem=20_000)
    idle = running_pod("idle", "n1", card="GPU-1", gpumem=20_000, priority=9)

    suggestions = changes(
        pod(gpu=1, gpumem=10_000, priority=9), node("n1", cards=cards(2)), placed=(low, idle)
    )

    assert [change.text for change in suggestions] == [
        "remove default/low from node n1 (priority 0, below 9)"
    ]
    assert [victim.key for victim in suggestions[0].pods] == ["default/low"]


def test_suggests_the_node_with_the_fewest_victims() -> None:
    on_n1 = [
        running_pod(f"a{index}", "n1", card=f"GPU-{index}", gpumem=20_000, priority=index)
        for index in range(2)
    ]
    on_n2 = [
        running_pod("b0", "n2", card="GPU-0", gpumem=20_000, priority=3),
        running_pod("b1", "n2", card="GPU-1", gpumem=1000, priority=3),
    ]
    nodes = [node(name, cards=cards(2)) for name in ("n1", "n2")]

    suggestions = changes(pod(gpu=2, gpumem=20_000, priority=5), *nodes, placed=(*on_n1, *on_n2))

    assert [change.node for change in suggestions] == ["n2"]
    assert [victim.key for victim in suggestions[0].pods] == ["default/b0"]


def test_several_victims_are_reported_with_their_highest_priority() -> None:
    low = [
        running_pod(f"p{index}", "n1", card=f"GPU-{index}", gpumem=9000, priority=index)
        for index in range(2)
    ]

    suggestions = changes(
        pod(gpu=2, gpumem=20_000, priority=5), node("n1", cards=cards(2)), placed=tuple(low)
    )

    assert [change.text for change in suggestions] == [
        "remove default/p1, default/p0 from node n1 (priority at most 1, below 5)"
    ]


def test_pods_of_equal_priority_are_not_victims() -> None:
    equal = running_pod("equal", "n1", card="GPU-0", gpumem=20_000, priority=5)

    suggestions = changes(
        pod(gpu=1, gpumem=9000, priority=5), node("n1", cards=cards(1)), placed=(equal,)
    )

    assert suggestions == []


def test_no_victims_if_the_empty_card_is_too_small() -> None:
    low = running_pod("low", "n1", card="GPU-0", gpumem=20_000)

    suggestions = changes(
        pod(gpu=1, gpumem=99_000, priority=5), node("n1", cards=cards(1)), placed=(low,)
    )

    assert suggestions == []


def test_nodes_coupled_by_anti_affinity_are_evaluated_one_by_one() -> None:
    near = pod("near-one", labels={"app": "a"}, on="n1")
    far = pod("far", labels={"app": "a"}, on="n2")
    pending = pod(
        priority=5, labels={"app": "a"}, neighbours=anti_affinity_to("kubernetes.io/hostname", "a")
    )
    nodes = [node(name, labels={"kubernetes.io/hostname": name}) for name in ("n1", "n2")]

    suggestions = changes(pending, *nodes, placed=(near, far))

    assert [change.node for change in suggestions] == ["n1"]


def share(name: str, node_name: str, memory: int, priority: int = 0, **fields: object) -> Pod:
    running = running_pod(name, node_name, card="GPU-0", gpumem=memory, priority=priority)
    return replace(running, phase="Running", **fields)


def advice_for_half_a_card(*placed: Pod) -> str:
    nodes = [node(name, cards=cards(1)) for name in sorted({item.node_name for item in placed})]
    (change,) = changes(pod(gpu=1, gpumem=12_000, priority=9), *nodes, placed=placed)
    return change.text


def test_one_large_share_goes_instead_of_two_of_a_lower_priority() -> None:
    placed = share("large", "n1", 12_000, 5), share("a", "n1", 6000), share("b", "n1", 6000)

    assert advice_for_half_a_card(*placed).startswith("remove default/large from")


def test_of_equal_victims_on_two_nodes_the_youngest_goes() -> None:
    old = share("old", "n1", 20_000, started="2026-01-01T00:00:00Z")
    young = share("young", "n2", 20_000, started="2026-02-01T00:00:00Z")

    assert advice_for_half_a_card(old, young).startswith("remove default/young from")


@pytest.mark.parametrize(
    ("fields", "ending"),
    [
        ({"labels": {"app": "protected"}}, "violating 1 disruption budget)"),
        ({"owner": Owner(kind="DaemonSet", name="d", uid="d")}, "below 9)"),
        ({"gang_links": (GangLink(api="scheduling.x-k8s.io", name="gang"),)}, "below 9)"),
    ],
    ids=["budget", "daemon", "gang"],
)
def test_a_pod_that_the_extender_spares_is_named_only_if_no_others_will_do(
    fields: dict[str, object], ending: str
) -> None:
    spared = share("spared", "n1", 20_000, **fields)
    others = share("a", "n2", 6000), share("b", "n2", 6000), share("high", "n2", 12_000, 9)

    assert advice_for_half_a_card(spared, *others).startswith("remove default/a, default/b from")
    assert advice_for_half_a_card(spared).startswith("remove default/spared from")
    assert advice_for_half_a_card(spared).endswith(ending)
