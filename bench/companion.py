"""What companion mode spends on mixed workloads in virtual time, beside Cluster Autoscaler alone.

The companion has its default settings, except in the "drained" parts. The "alone" parts run a model
of Cluster Autoscaler on the same days, with one-card nodes that advertise their totals.

For one part or other seeds, run `python -m bench.companion bursts --seeds 40 80`.
"""

import argparse
import multiprocessing
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from statistics import mean
from typing import Any, NamedTuple
from unittest.mock import patch

from bench.figure import Figure
from bench.size import sized
from springtide.runtime import virtual_time
from tests.support.harness.companion import DRAINS
from tests.support.harness.mixed import workloads
from tests.support.harness.mixed.workloads import Outcome, alone_day, burst, day

BURST_SEEDS = sized(range(40), tiny=range(2))
DAY_SEEDS = sized((0, 1, 2, 3, 9), tiny=(0,))
UNSEEN_DAY_SEEDS = sized((10, 11, 12, 13, 14), tiny=(1,))
"""Tune nothing on these days. They show whether the settings also suit other days."""
DAY_MINUTES = sized(workloads.DAY_MINUTES, tiny=15)
PROCESSES = 2

drained_day = partial(day, **DRAINS)


class Part(NamedTuple):
    workload: Callable[[int], Coroutine[Any, Any, Outcome]]
    seeds: Sequence[int]
    is_baseline: bool = False


PARTS = {
    "bursts": Part(burst, BURST_SEEDS),
    "days": Part(day, DAY_SEEDS),
    "drained-days": Part(drained_day, DAY_SEEDS),
    "unseen-drained-days": Part(drained_day, UNSEEN_DAY_SEEDS),
    "alone-days": Part(alone_day, DAY_SEEDS, is_baseline=True),
    "unseen-alone-days": Part(alone_day, UNSEEN_DAY_SEEDS, is_baseline=True),
}


def measure() -> Iterator[Figure]:
    with ProcessPoolExecutor(PROCESSES, multiprocessing.get_context("spawn")) as pool:
        runs = {}
        for name, part in PARTS.items():
            runs[name] = [pool.submit(_run, name, seed) for seed in part.seeds]
        for name, futures in runs.items():
            yield from figures(name, [future.result() for future in futures])


def _run(part: str, seed: int) -> Outcome:
    with patch.object(workloads, "DAY_MINUTES", DAY_MINUTES):
        return virtual_time.run(PARTS[part].workload(seed))


def figures(part: str, outcomes: Sequence[Outcome]) -> Iterator[Figure]:
    price = sum(outcome.price for outcome in outcomes)
    optimum = sum(outcome.optimum for outcome in outcomes)
    note = f"{price:.2f} against {optimum:.2f} USD"
    yield Figure(f"{part}, above the optimum", 100 * (price / optimum - 1), "%", note)

    pods = [pod for outcome in outcomes for pod in outcome.pods]
    longest = [max(pod.pending_s for pod in outcome.pods) for outcome in outcomes]
    # An evicted pod's successor seldom waits, so evictions lower the mean, but not the total.
    total_minutes = sum(pod.pending_s for pod in pods) / 60
    note = (
        f"mean of {len(pods)} pods, {total_minutes:,.0f} minutes in total; "
        f"a run's longest is {mean(longest):.0f} on average, and at most {max(longest)}"
    )
    yield Figure(f"{part}, pending", mean(pod.pending_s for pod in pods), "s", note)
    yield Figure(f"{part}, evictions", sum(outcome.evictions for outcome in outcomes), "pods", "")
    if PARTS[part].is_baseline:
        return

    unused = [not machine.was_used for outcome in outcomes for machine in outcome.machines]
    note = f"{sum(unused)} of {len(unused)} nodes"
    yield Figure(f"{part}, never used", 100 * mean(unused), "%", note)

    never_started = sum(not pod.node for pod in pods)
    yield Figure(f"{part}, never started", never_started, "pods", f"of {len(pods)}")
    for name, waits in (
        ("beside a card", [pod.beside_card_s for pod in pods]),
        ("beside an allowed card", [pod.beside_allowed_card_s for pod in pods]),
    ):
        note = f"longest; {sum(wait_s > 60 for wait_s in waits)} pods wait over a minute"
        yield Figure(f"{part}, {name}", max(waits), "s", note)


def _describe(outcome: Outcome) -> str:
    nodes = Counter(
        f"{machine.pool.name}@{machine.bought_s}s{'' if machine.was_used else ' unused'}"
        for machine in outcome.machines
    )
    pods = Counter(pod.shape.card_mib for pod in outcome.pods)
    return f"{outcome.price:.2f} against {outcome.optimum:.2f}; {dict(pods)} got {dict(nodes)}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=PARTS)
    parser.add_argument("--seeds", nargs=2, type=int, metavar=("START", "STOP"))
    parser.add_argument("--each", action="store_true", help="print each seed's pods and nodes")
    options = parser.parse_args()
    seeds = range(*options.seeds) if options.seeds else PARTS[options.part].seeds
    outcomes = []
    for seed in seeds:
        outcomes.append(_run(options.part, seed))
        if options.each:
            print(f"seed {seed}: {_describe(outcomes[-1])}", flush=True)
    for name, value, unit, note in figures(options.part, outcomes):
        print(f"{name:44} {value:8,.1f} {unit:5} {note}")


if __name__ == "__main__":
    main()
