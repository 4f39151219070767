"""What training gains if the gang scheduler moves replicas, and what that costs.

The figures are simulated and do not depend on the machine. Changes are against the defaults.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

from bench.figure import Figure
from bench.hit_rate import DAYS, Case, Sums, simulate_cases
from bench.scattered import CHOSEN, DRAWN
from bench.size import sized
from bench.tide_runs import WORKLOADS

SEEDS = sized((401, 402, 403, 404), tiny=(401,))
"""The moves were tuned on the seeds 1 to 4."""
MOVES = {"moves": ("default", "moves")}
RESERVE = {"reserve": ("reserve", "plain"), "reserve and moves": ("reserve", "moves")}
GROUPS = {
    "drawn": (sized(list(DRAWN), tiny=["drawn1"]), MOVES),
    "chosen": (sized(list(CHOSEN), tiny=["steady"]), MOVES),
    "published": (sized(WORKLOADS, tiny=("one-gang",)), MOVES | RESERVE),
}


def measure() -> Iterator[Figure]:
    for group, (workloads, rows) in GROUPS.items():
        defaults = _sums(workloads, "default", "plain")
        yield _returns(f"{group}, defaults", defaults)
        for row, (settings, conditions) in rows.items():
            sums, name = _sums(workloads, settings, conditions), f"{group}, {row}"
            for title, kind, field in (
                ("net work", "training", "net_accelerator_seconds"),
                ("gangs evicted", "training", "gangs_evicted"),
                ("inference's time to run", "inference", "time_to_run_seconds"),
            ):
                before, after = defaults[kind][field], sums[kind][field]
                change = 100 * (after - before) / max(before, 1)
                yield Figure(f"{name}, {title}", change, "%", f"{before:,} to {after:,}")
            yield _returns(name, sums)
            days, inference = DAYS * len(workloads) * len(SEEDS), sums["inference"]
            note = f"and {inference['undone_moves'] / days:.2f} undone"
            yield Figure(f"{name}, moves a day", inference["moves"] / days, "", note)


def _returns(name: str, sums: Sums) -> Figure:
    returned, rescheduled = (sums["training"][field] for field in ("returned", "rescheduled"))
    return Figure(
        f"{name}, ranks return", 100 * returned / max(rescheduled, 1), "%", f"of {rescheduled}"
    )


def _sums(workloads: Sequence[str], settings: str, conditions: str) -> Sums:
    total = {"training": Counter[str](), "inference": Counter[str]()}
    for _, sums in simulate_cases([Case(name, settings, conditions, SEEDS) for name in workloads]):
        for kind, counts in total.items():
            counts.update(sums[kind])
    return total
