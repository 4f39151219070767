"""All score plugins together: weights, skips, errors and the best row."""

import numpy as np

from springtide.base.selectors import label_selector
from springtide.engine.scheduler.framework.interface import PluginFailure
from springtide.engine.scheduler.scoring.config import WEIGHTS, ScoringConfig
from springtide.engine.scheduler.scoring.interface import UNSCORED, ScoreResult, unnormalized
from springtide.engine.scheduler.scoring.pod_info import build_scoring_info
from springtide.engine.scheduler.scoring.runner import NodeScores, ScoreRunner
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints, SpreadConstraint
from springtide.model.preferences import Preferences, PreferredNodes, PreferredPods
from tests.support.builders.records import term
from tests.unit.engine.scheduler.scoring.harness import (
    FixedScorer,
    ledger_of,
    node,
    pod,
    scores,
    values,
)

MATCH_ALL = label_selector({})
NODES = [node(name, {"cpu": "4", "memory": "8Gi"}) for name in "abc"]


class LastChoice:
    def choice_index(self, count: int) -> int:
        return count - 1


def scored(config: ScoringConfig, **results: ScoreResult) -> NodeScores:
    overrides = {name: FixedScorer(name, result) for name, result in results.items()}
    scoring = ScoreRunner(config, overrides=overrides)
    return scoring.score(build_scoring_info(pod({})), ledger_of(NODES), np.arange(len(NODES)))


def uniform(score: int) -> ScoreResult:
    return unnormalized(np.full(len(NODES), score))


def weighted(**weights: int) -> ScoringConfig:
    return ScoringConfig(weights=tuple(weights.items()))


def test_totals_add_up_scores_by_weight() -> None:
    config = weighted(TaintToleration=3, NodeAffinity=2, NodeResourcesFit=1)

    result = scored(
        config, TaintToleration=uniform(100), NodeAffinity=uniform(50), NodeResourcesFit=uniform(37)
    )

    assert values(result.totals) == [437, 437, 437]


def test_every_default_plugin_scores_or_is_skipped() -> None:
    result = scores(pod({"cpu": "1"}), NODES)

    weights = {plugin.name: plugin.weight for plugin in result.plugins} | dict.fromkeys(
        result.skipped, 0
    )
    assert weights.keys() == dict(WEIGHTS).keys()
    assert set(result.skipped) == {"NodeAffinity", "PodTopologySpread", "InterPodAffinity"}


def test_the_best_row_has_the_highest_total() -> None:
    result = scored(weighted(TaintToleration=1), TaintToleration=unnormalized(np.array([1, 5, 5])))

    assert result.best() == 1
    assert result.best(LastChoice()) == 2


def test_only_the_given_rows_are_scored() -> None:
    ledger = ledger_of(NODES, [pod({"cpu": "2", "memory": "4Gi"}, name="x", on="a")])

    result = ScoreRunner().score(build_scoring_info(pod({"cpu": "1"})), ledger, np.array([0, 2]))

    assert len(result.totals) == 2
    assert result.best() == 2


def test_plugin_failure_ends_the_attempt() -> None:
    result = scored(weighted(TaintToleration=1, NodeAffinity=1), NodeAffinity=PluginFailure("why"))

    assert result.error == 'running PreScore plugin "NodeAffinity": why'
    assert not result.plugins


def test_a_plugin_without_a_weight_is_prepared_all_the_same() -> None:
    config = ScoringConfig(weights=(("ImageLocality", 1),), pre_score=("NodeAffinity",))

    skipping = scored(config, NodeAffinity=UNSCORED)
    unweighted = scored(config, NodeAffinity=uniform(50))
    failing = scored(config, NodeAffinity=PluginFailure("why"))

    assert skipping.skipped == ("NodeAffinity",)
    assert [plugin.name for plugin in unweighted.plugins] == ["ImageLocality"]
    assert values(unweighted.totals) == [0, 0, 0]
    assert failing.error


def test_a_plugin_that_was_not_prepared_may_be_unable_to_score() -> None:
    config = ScoringConfig(weights=(("TaintToleration", 1),), pre_score=())

    result = scored(config, TaintToleration=uniform(50))

    assert result.error == (
        'running Score plugin "TaintToleration": reading "PreScoreTaintToleration" from '
        "cycleState: not found"
    )


def test_no_rows_have_no_scores() -> None:
    preferred = PreferredPods(5, AffinityTerm(topology_key=HOSTNAME_LABEL, selector=MATCH_ALL))
    soft = SpreadConstraint(
        max_skew=1, topology_key=HOSTNAME_LABEL, is_hard=False, selector=MATCH_ALL
    )
    pending = pod(
        {"cpu": "1"},
        neighbours=InterPodConstraints(spread=(soft,)),
        preferences=Preferences(near=(preferred,), nodes=(PreferredNodes(1, term("a", "Exists")),)),
    )
    ledger = ledger_of(NODES, [pod({}, name="x", on="a")])

    result = ScoreRunner().score(build_scoring_info(pending), ledger, np.arange(0))

    assert not result.error
    assert not result.skipped
    assert not len(result.totals)
