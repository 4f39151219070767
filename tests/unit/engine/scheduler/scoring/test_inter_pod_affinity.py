"""InterPodAffinity scores, in both directions."""

from collections.abc import Sequence

import pytest

from springtide.base.selectors import LabelSelectorRequirement, label_selector
from springtide.engine.scheduler.scoring.config import ScoringConfig
from springtide.engine.scheduler.scoring.runner import PluginScores
from springtide.model.pod import Pod
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints
from springtide.model.preferences import Preferences, PreferredPods
from tests.unit.engine.scheduler.scoring.harness import node, of_plugin, pod, scores, values

NAME = "InterPodAffinity"
NODES = [node(name, labels={"zone": zone}) for name, zone in (("a", "x"), ("b", "y"), ("c", "z"))]


def term(app: str, key: str = "zone") -> AffinityTerm:
    return AffinityTerm(topology_key=key, selector=label_selector({"app": app}))


def weighted(app: str, weight: int, key: str = "zone") -> PreferredPods:
    return PreferredPods(weight, term(app, key))


def web(
    *, on: str = "", near: Sequence[PreferredPods] = (), away: Sequence[PreferredPods] = ()
) -> Pod:
    preferences = Preferences(near=tuple(near), away=tuple(away))
    return pod({}, name=f"web-{on}", on=on, labels={"app": "web"}, preferences=preferences)


def other(app: str, on: str, neighbours: InterPodConstraints | None = None) -> Pod:
    constraints = neighbours or InterPodConstraints()
    return pod({}, name=f"{app}-{on}", on=on, labels={"app": app}, neighbours=constraints)


def affinity_scores(
    pending: Pod, running: Sequence[Pod], config: ScoringConfig | None = None
) -> PluginScores:
    return of_plugin(NAME, scores(pending, NODES, running, config))


def test_affinity_and_anti_affinity_weights_add_up() -> None:
    pending = web(near=[weighted("db", 5)], away=[weighted("noise", 5)])

    result = affinity_scores(pending, [other("noise", "a"), other("db", "c")])

    assert values(result.raw) == [-5, 0, 5]
    assert values(result.normalized) == [0, 50, 100]


def test_preferred_terms_of_existing_pods_count() -> None:
    running = [web(on="a", near=[weighted("web", 30)]), web(on="b", away=[weighted("web", 20)])]

    result = affinity_scores(web(), running)

    assert values(result.raw) == [30, -20, 0]


@pytest.mark.parametrize(("weight", "expected"), [(1, [1, 0, 0]), (40, [40, 0, 0])])
def test_required_affinity_of_existing_pods_uses_the_hard_affinity_weight(
    weight: int, expected: list[int]
) -> None:
    requiring = other("db", "a", InterPodConstraints(affinity=(term("web"),)))

    result = affinity_scores(web(), [requiring], ScoringConfig(required_affinity_weight=weight))

    assert values(result.raw) == expected


def test_required_affinity_is_skipped_with_zero_hard_affinity_weight() -> None:
    requiring = other("db", "a", InterPodConstraints(affinity=(term("web"),)))

    result = scores(web(), NODES, [requiring], ScoringConfig(required_affinity_weight=0))

    assert NAME in result.skipped


def test_terms_with_an_absent_topology_key_are_skipped() -> None:
    result = scores(web(near=[weighted("db", 5, "rack")]), NODES, [other("db", "a")])

    assert NAME in result.skipped


def test_a_profile_may_ignore_the_preferences_of_others_for_pods_without_their_own() -> None:
    config = ScoringConfig(ignores_existing_preferences=True)
    running = [web(on="a", near=[weighted("web", 30)]), other("db", "b")]

    ignoring = scores(web(), NODES, running, config)
    own = affinity_scores(web(near=[weighted("db", 5)]), running, config)

    assert NAME in ignoring.skipped
    assert values(own.raw) == [30, 5, 0]


def test_equal_sums_normalize_to_zero() -> None:
    running = [other("db", name) for name in "abc"]

    result = affinity_scores(web(near=[weighted("db", 5)]), running)

    assert values(result.raw) == [5, 5, 5]
    assert values(result.normalized) == [0, 0, 0]


def test_a_malformed_term_ends_the_attempt() -> None:
    wrong = LabelSelectorRequirement(key="app", operator="Exists", values=("x",))
    malformed = AffinityTerm(topology_key="zone", selector=label_selector({}, [wrong]))
    pending = pod({}, neighbours=InterPodConstraints(preferred_affinity=(malformed,)))

    result = scores(pending, NODES)

    assert result.error.startswith(
        'running PreScore plugin "InterPodAffinity": parsing pod: preferredAffinityTerms: '
    )
