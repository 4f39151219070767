"""A peak of inference comes and goes, with all servers as the chart installs them."""

import os

import pytest

from tests.e2e.support.tide.bed import running_bed
from tests.e2e.support.tide.narration import print_record
from tests.e2e.support.tide.runner import play
from tests.e2e.support.tide.scenario import Moment, Scenario, generate

pytestmark = [pytest.mark.linux, pytest.mark.timeout(900)]

# The two pools take these in turn.
MORE_SEEDS = [
    pytest.param(seed, marks=pytest.mark.soak)
    for seed in range(2, 1 + int(os.environ.get("TIDE_SEEDS", "5")))
]


def broken_promises(scenario, folder):
    print(f"{scenario}\nThe history and the logs are in {folder}")  # noqa: T201
    with running_bed(scenario, folder) as bed:
        result = play(bed, print_record)
    return {promise: violations for promise, violations in result.items() if violations}


@pytest.mark.smoke
def test_example_evicts_training_at_the_peak_and_returns_it(tmp_path):
    assert broken_promises(Scenario(can_buy=False), tmp_path) == {}


@pytest.mark.parametrize("seed", [1, *MORE_SEEDS[0::2]])
def test_full_pool_with_a_hold_evicts_training_once_and_keeps_its_nodes(seed, tmp_path):
    assert broken_promises(generate(seed, can_buy=False), tmp_path) == {}


@pytest.mark.parametrize("seed", [1, *MORE_SEEDS[1::2]])
def test_pool_with_room_buys_nodes_and_evicts_nothing(seed, tmp_path):
    assert broken_promises(generate(seed, can_buy=True), tmp_path) == {}


@pytest.mark.soak
@pytest.mark.parametrize(
    ("can_buy", "moment"),
    [(False, Moment.PEAK), (True, Moment.MAKING_ROOM), (False, Moment.DRAINING)],
    ids=["peak", "purchase", "drain"],
)
def test_previous_release_is_upgraded_in_the_middle_of_a_tide(can_buy, moment, tmp_path):
    scenario = Scenario(can_buy=can_buy, has_hold=not can_buy, is_upgraded=True, moment=moment)

    assert broken_promises(scenario, tmp_path) == {}


@pytest.mark.soak
@pytest.mark.parametrize("can_buy", [False, True], ids=["eviction", "purchase"])
def test_previous_release_takes_over_again_in_the_middle_of_a_peak(can_buy, tmp_path):
    scenario = Scenario(
        can_buy=can_buy, has_hold=not can_buy, is_rolled_back=True, moment=Moment.MAKING_ROOM
    )

    assert broken_promises(scenario, tmp_path) == {}
