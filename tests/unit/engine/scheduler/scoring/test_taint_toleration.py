"""TaintToleration scores for PreferNoSchedule taints."""

import numpy as np
from msgspec.structs import replace

from springtide.base.taints import Taint, Toleration
from springtide.engine.scheduler.scoring.pod_info import build_scoring_info
from springtide.engine.scheduler.scoring.runner import ScoreRunner
from springtide.model.node import Node
from tests.unit.engine.scheduler.scoring.harness import (
    ledger_of,
    node,
    of_plugin,
    pod,
    scores,
    values,
)

NAME = "TaintToleration"
SOFT = Taint(key="soft", effect="PreferNoSchedule")
OTHER = Taint(key="other", effect="PreferNoSchedule")
HARD = Taint(key="hard", effect="NoSchedule")


def tainted(name: str, *taints: Taint) -> Node:
    return replace(node(name), taints=taints)


def test_fewer_soft_taints_are_better() -> None:
    nodes = [tainted("none", HARD), tainted("one", SOFT), tainted("two", SOFT, OTHER)]

    result = of_plugin(NAME, scores(pod({}), nodes))

    assert values(result.raw) == [0, 1, 2]
    assert values(result.normalized) == [100, 50, 0]


def test_tolerated_taints_do_not_count() -> None:
    pending = pod({})
    tolerating = Toleration(key="soft", operator="Exists")
    hard_only = Toleration(key="other", operator="Exists", effect="NoSchedule")
    spec = replace(pending.spec, tolerations=(tolerating, hard_only))

    result = scores(replace(pending, spec=spec), [tainted("n", SOFT, OTHER)])

    assert values(of_plugin(NAME, result).raw) == [1]


def test_nodes_that_come_later_are_counted_too() -> None:
    ledger, scoring, info = (
        ledger_of([tainted("a", SOFT)]),
        ScoreRunner(),
        build_scoring_info(pod({})),
    )
    scoring.score(info, ledger, np.arange(1))
    ledger.add_node(tainted("b", SOFT, OTHER))

    result = scoring.score(info, ledger, np.arange(2))

    assert values(of_plugin(NAME, result).raw) == [1, 2]
