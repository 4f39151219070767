"""A report gives a reason once, and does not run two counts together."""

import pytest

from springtide.model.node_labels import EKS_POOL
from tests.support.builders.pools import GPU, node, pods

SELECTIVE = pods(1, nodeSelector={"team": "ml"})
TOO_LARGE = pods(1, {GPU: "1", "nvidia.com/gpumem": "90000"}, name="large")


def cluster(teams):
    return [node(team, {EKS_POOL: team, "team": team}, gpus=2, hami_mib=23000) for team in teams]


@pytest.mark.parametrize(("teams", "count"), [("a", 1), ("ab", 2), ("abcd", 2)])
@pytest.mark.parametrize("others", [[], TOO_LARGE])
def test_plan_repeats_a_selector_only_for_nodes_with_other_labels(cli, teams, count, others):
    _, text = cli("plan", [*cluster(teams), *SELECTIVE, *others])

    assert text.count("requires team=ml") == count
    assert text.count("selector") <= 1


def test_wide_plan_has_the_label_of_every_group(cli):
    _, text = cli("plan", [*cluster("abcd"), *SELECTIVE, *TOO_LARGE], "-o", "wide")

    assert all(f"the node's label is {team}" in text for team in "abcd")


def test_plan_tells_nodes_from_cards_but_keeps_the_schedulers_message(cli, report):
    objects = [*cluster("ab"), *TOO_LARGE]

    assert "2 node(s) with 2/2 CardInsufficientMemory" in cli("plan", objects)[1]
    assert "2 2/2 CardInsufficientMemory" in report("plan", objects)["stuck"][0]["message"]
