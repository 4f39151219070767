"""NodeAffinity scores: the weights of preferred terms."""

from springtide.base.selectors import NodeSelectorTerm
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.model.preferences import Preferences, PreferredNodes
from tests.support.builders.records import term
from tests.unit.engine.scheduler.scoring.harness import node, of_plugin, pod, scores, values

NAME = "NodeAffinity"
NODES = [
    node("a", labels={"zone": "x", "disk": "ssd"}),
    node("b", labels={"zone": "x"}),
    node("c", labels={}),
]
EMPTY_TERM = PreferredNodes(9, NodeSelectorTerm())


def test_weights_of_all_terms_that_are_met_add_up() -> None:
    preferred = (
        PreferredNodes(3, term("zone", "In", "x")),
        PreferredNodes(5, term("disk", "Exists")),
    )

    result = of_plugin(NAME, scores(pod({}, preferences=Preferences(nodes=preferred)), NODES))

    assert values(result.raw) == [8, 3, 0]
    assert values(result.normalized) == [100, 37, 0]


def test_profile_adds_preferred_terms() -> None:
    config = ScoringConfig(preferred_nodes=(PreferredNodes(4, term("zone", "Exists")), EMPTY_TERM))

    result = of_plugin(NAME, scores(pod({}), NODES, config=config))

    assert values(result.raw) == [4, 4, 0]


def test_an_empty_term_is_met_nowhere_but_is_a_preference() -> None:
    result = scores(pod({}, preferences=Preferences(nodes=(EMPTY_TERM,))), NODES)

    assert values(of_plugin(NAME, result).raw) == [0, 0, 0]


def test_a_pod_without_preferences_is_not_scored() -> None:
    assert NAME in scores(pod({}), NODES).skipped


def test_a_malformed_term_ends_the_attempt() -> None:
    preferred = (PreferredNodes(3, term("zone", "Exists")), PreferredNodes(5, term("rank", "Gt")))

    result = scores(pod({}, preferences=Preferences(nodes=preferred)), NODES)

    assert result.error == (
        'running PreScore plugin "NodeAffinity": [1].matchExpressions[0].values: Invalid value: '
        "[]: for 'Gt', 'Lt' operators, exactly one value is required"
    )


def test_malformed_term_without_weight_is_ignored() -> None:
    preferred = (PreferredNodes(0, term("rank", "Gt")), PreferredNodes(5, term("zone", "Exists")))

    result = scores(pod({}, preferences=Preferences(nodes=preferred)), NODES)

    assert values(of_plugin(NAME, result).raw) == [5, 5, 0]
