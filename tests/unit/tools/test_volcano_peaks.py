"""The peaks and the totals of `bench/volcano_peaks.py`."""

import pytest

from bench.volcano_peaks import SEEDS, Outcome, draw_peak, table


def outcome(contender, seed, **counts):
    return Outcome(contender=contender, seed=seed, sizes=[], steps=[], least=2, **counts)


def test_seeds_keep_their_peaks():
    assert sum(draw_peak(seed).least for seed in SEEDS) == 191


def test_table_adds_up_the_peaks_of_a_contender():
    counts = {"gangs": 2, "restarted": 6, "ranks": 5, "home": 4, "pulls": 3, "gangs_that_pull": 1}

    head, _, row = table(outcome("hold", seed, longest_wait_s=seed, **counts) for seed in (1, 2))

    assert "(least: 4)" in head
    assert row.endswith("| 4 | 12 | 8 of 10 | 6 | 2 | 2.0 s |")


@pytest.mark.parametrize(
    "other", [outcome("hold", 0), outcome("springtide", 1), outcome("hold", 1, stuck="no pods")]
)
def test_table_refuses_a_repeated_missing_or_stuck_peak(other):
    with pytest.raises(ValueError, match="seed"):
        list(table([outcome("hold", 0), other]))
