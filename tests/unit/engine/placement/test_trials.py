"""Candidates share replays and orders that have failed, but hold only after a check in new orders."""

from functools import partial

import pytest

from springtide.engine.placement.prediction import Replayer, Replays, SchedulerPredictor
from springtide.engine.placement.trials import Candidate, Trials
from springtide.engine.scaleup.estimation_context import prepare_estimates
from springtide.model.overlay import Overlay
from springtide.state.cluster_state import build_cluster_state
from springtide.state.prediction import scoring_input
from tests.support.builders.plain_pods import decoded, deployment, gpu_group, node_groups

DISK = {"volumes": [{"name": "a", "awsElasticBlockStore": {"volumeID": "a", "readOnly": True}}]}
ORDERS = 320


class Search:
    """Four small pods that spread, and two that each need a whole node: six nodes are enough."""

    def __init__(self, monkeypatch, *, cycles_max=40_000, **large) -> None:
        workloads = (deployment("small", 4, 1), deployment("large", 2, 4, **large))
        objects = decoded(node_groups(gpu_group("four", 4)), *workloads)
        state = build_cluster_state(objects)
        overlay, (group,) = Overlay(state.snapshot.ledger), state.snapshot.groups
        (context,) = prepare_estimates([group.template], state.tables, overlay, ())
        self._nodes = [(f"new-{n}", partial(context.add, f"new-{n}")) for n in range(9)]
        predictor = SchedulerPredictor(
            state.tables,
            state.classifier,
            overlay,
            scoring_input(objects, state),
            cycles_max=cycles_max,
            replays_max=ORDERS,
        )
        self.trials = Trials(predictor, state.snapshot.pending, 0)
        self.runs, self.replayers = [], set()
        together = Replayer.together

        def record(replayer, requests):
            if requests:
                self.replayers.add(replayer)
                self.runs.append({len(nodes): list(numbers) for nodes, numbers in requests})
            return together(replayer, requests)

        monkeypatch.setattr(Replayer, "together", record)

    def nodes(self, count):
        return dict(self._nodes[:count])

    def first_to_pass(self, *counts, **options):
        position = self.trials.first_to_pass([Candidate(self.nodes(n)) for n in counts], **options)
        return None if position is None else counts[position]


@pytest.mark.parametrize("large", [{}, DISK], ids=["lockstep", "plugins"])
def test_the_first_candidate_with_enough_nodes_passes(monkeypatch, large):
    search = Search(monkeypatch, **large)

    assert search.first_to_pass(3, 4, 5, 6, 7) == 6
    assert search.trials.check(search.nodes(6)).failed == 0
    assert search.trials.failure(search.nodes(5)).pending


def test_candidates_share_one_compilation_and_one_run_and_are_not_replayed_again(monkeypatch):
    search = Search(monkeypatch)

    assert search.first_to_pass(3, 4, 5) is None
    assert search.first_to_pass(5, 4, 3) is None

    assert ([[*run] for run in search.runs], len(search.replayers)) == ([[3, 4, 5]], 1)


def test_a_part_of_a_failed_candidate_gets_only_the_orders_that_defeated_that(monkeypatch):
    search = Search(monkeypatch)
    failures = search.trials.check(search.nodes(5)).failures

    assert search.first_to_pass(4) is None

    assert search.runs[-1] == {4: list(failures[:8])}


def test_each_check_and_measurement_has_orders_that_nothing_has_seen(monkeypatch):
    search = Search(monkeypatch)
    search.first_to_pass(4, 5)

    for replay in (search.trials.check, search.trials.check, search.trials.measure):
        seen = {number for run in search.runs for numbers in run.values() for number in numbers}
        before = len(search.runs)
        replay(search.nodes(5))

        (numbers,) = search.runs[before].values()
        assert len(numbers) == ORDERS
        assert seen.isdisjoint(numbers)


def test_a_candidate_that_was_not_screened_does_not_pass(monkeypatch):
    search = Search(monkeypatch, cycles_max=10)

    assert search.first_to_pass(5, cycles_min=10) is None
    assert not search.runs
    assert not search.trials.failure(search.nodes(5)).is_complete
    assert search.first_to_pass(4, cycles_min=-1) is None


def test_a_narrow_pass_is_measured_again_and_a_clear_one_is_not(monkeypatch):
    search = Search(monkeypatch)
    clear, narrow = Replays(orders=ORDERS), Replays(orders=ORDERS, failures=(1, 2, 3))

    assert search.trials.without_luck(search.nodes(5), clear) == clear
    assert not search.runs
    assert search.trials.without_luck(search.nodes(5), narrow).share_held < 0.9


def test_orders_that_are_known_to_fail_are_reported_although_new_ones_hold(monkeypatch):
    search = Search(monkeypatch)
    search.first_to_pass(5)

    screened = search.trials.without_luck(search.nodes(5), Replays(orders=ORDERS))
    checked = search.trials.without_luck(search.nodes(6), Replays(orders=ORDERS, failures=(1, 2)))

    assert screened.share_held < 1
    assert screened.left_out >= {pod.uid for pod in screened.worst.pending}
    assert (checked.failed, checked.orders) == (2, 2 * ORDERS)
