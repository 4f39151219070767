"""What companion mode spends on mixed workloads, in virtual time and with its default settings.

For one part or other seeds, run `python -m bench.companion bursts --seeds 40 80`.
"""

import argparse
import multiprocessing
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from statistics import mean
from unittest.mock import patch

from bench.figure import Figure
from bench.size import sized
from springtide.runtime import virtual_time
from tests.support.harness.mixed import workloads
from tests.support.harness.mixed.workloads import Outcome, burst, day

BURSTS, DAYS = sized((40, 2), tiny=(2, 1))
DAY_MINUTES = sized(workloads.DAY_MINUTES, tiny=15)
PROCESSES = 2
PARTS = {
    "bursts": (burst, range(BURSTS)),
    "days": (day, range(DAYS)),
    "drained-days": (partial(day, consolidates=True), range(DAYS)),
}


def measure() -> Iterator[Figure]:
    with ProcessPoolExecutor(PROCESSES, multiprocessing.get_context("spawn")) as pool:
        runs = {}
        for part, (_, seeds) in PARTS.items():
            runs[part] = [pool.submit(_run, part, seed) for seed in seeds]
        for part, futures in runs.items():
            yield from figures(part, [future.result() for future in futures])


def _run(part: str, seed: int) -> Outcome:
    workload, _ = PARTS[part]
    with patch.object(workloads, "DAY_MINUTES", DAY_MINUTES):
        return virtual_time.run(workload(seed))


def figures(part: str, outcomes: Sequence[Outcome]) -> Iterator[Figure]:
    price = sum(outcome.price for outcome in outcomes)
    optimum = sum(outcome.optimum for outcome in outcomes)
    note = f"{price:.2f} against {optimum:.2f} USD"
    yield Figure(f"{part}, above the optimum", 100 * (price / optimum - 1), "%", note)

    unused = [not machine.was_used for outcome in outcomes for machine in outcome.machines]
    note = f"{sum(unused)} of {len(unused)} nodes"
    yield Figure(f"{part}, never used", 100 * mean(unused), "%", note)

    pods = [pod for outcome in outcomes for pod in outcome.pods]
    never_started = sum(not pod.node for pod in pods)
    yield Figure(f"{part}, never started", never_started, "pods", f"of {len(pods)}")
    longest = [max(pod.pending_s for pod in outcome.pods) for outcome in outcomes]
    note = f"mean; a run's longest is {mean(longest):.0f} on average, and at most {max(longest)}"
    yield Figure(f"{part}, pending", mean(pod.pending_s for pod in pods), "s", note)
    for name, waits in (
        ("beside a card", [pod.beside_card_s for pod in pods]),
        ("beside an allowed card", [pod.beside_allowed_card_s for pod in pods]),
    ):
        note = f"longest; {sum(wait_s > 60 for wait_s in waits)} pods wait over a minute"
        yield Figure(f"{part}, {name}", max(waits), "s", note)
    yield Figure(f"{part}, evictions", sum(outcome.evictions for outcome in outcomes), "pods", "")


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
    _, seeds = PARTS[options.part]
    outcomes = []
    for seed in range(*options.seeds) if options.seeds else seeds:
        outcomes.append(_run(options.part, seed))
        if options.each:
            print(f"seed {seed}: {_describe(outcomes[-1])}", flush=True)
    for name, value, unit, note in figures(options.part, outcomes):
        print(f"{name:38} {value:8,.1f} {unit:5} {note}")


if __name__ == "__main__":
    main()
