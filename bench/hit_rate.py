"""What training loses to inference peaks under each set of settings, and how often ranks return.

The figures are simulated and do not depend on the machine. To run only some, or to replay the
traces in a folder: `python -m bench.hit_rate design advice racks FOLDER`.
"""

import multiprocessing
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import asdict, replace

from bench.fault_restarts import count_restarts
from bench.figure import Figure
from bench.size import sized
from bench.tide_runs import OPTIONS, SEEDS, WORKLOADS, run
from bench.tide_trace import TraceError
from springtide.apps.gang.report import RunTotals
from springtide.apps.gang.workloads import HOUR_S

DESIGN_SEEDS = sized((100, 101), tiny=(100,))
DAYS = sized(OPTIONS.days, tiny=1)
CONDITIONS = {
    "plain": OPTIONS,
    "churn": replace(OPTIONS, churn=0.2),
    "large disks": replace(OPTIONS, cached_images=16),
    "pulls in advance": replace(OPTIONS, cached_images=16, settings={"pre-pull-limit": "8"}),
    "moves": replace(OPTIONS, settings={"move-replicas": "true"}),
}
SMALLEST_WORKLOAD = "one-gang"
"""At the tiny size, it stands in for every workload that has already run once."""
PROCESSES = 2

Sums = dict[str, Counter[str]]
"""By kind of workload and field of `RunTotals`."""


class Case(NamedTuple):
    """What is simulated once for each seed. `conditions` is a key of `CONDITIONS`."""

    workload: str
    settings: str
    conditions: str = "plain"
    seeds: tuple[int, ...] = sized(SEEDS, tiny=SEEDS[:1])
    prefers: bool = True


def measure() -> Iterator[Figure]:
    cases = {}
    for workload in WORKLOADS:
        cases |= _several_gangs_cases(workload)
    yield from _rows(cases | _advice_cases())
    yield from _design()


def several_gangs(workload: str) -> Iterator[Figure]:
    return _rows(_several_gangs_cases(workload))


def _several_gangs_cases(workload: str) -> dict[str, Case]:
    name, again = Path(workload).stem, sized(workload, tiny=SMALLEST_WORKLOAD)
    return {
        f"{name}, default": Case(workload, "default"),
        f"{name}, hold": Case(again, "hold"),
        f"{name}, reserve": Case(again, "reserve"),
        f"{name}, baseline": Case(again, "default", prefers=False),
    }


def _advice() -> Iterator[Figure]:
    return _rows(_advice_cases())


def _advice_cases() -> dict[str, Case]:
    """Return a case for each further choice, to compare with the rows of `several_gangs`."""
    cases = {}
    for label, settings, conditions in (
        ("no starvation-timeout", "no-starvation-timeout", "plain"),
        ("no steering", "no-steering", "plain"),
        ("churn", "default", "churn"),
        ("churn and hold", "hold", "churn"),
        ("large disks", "default", "large disks"),
        ("pulls in advance", "default", "pulls in advance"),
    ):
        for name in ("tidal", "mixed"):
            workload = sized(name, tiny=SMALLEST_WORKLOAD)
            cases[f"{name}, {label}"] = Case(workload, settings, conditions)
    return cases


def _design() -> Iterator[Figure]:
    """Yield the three cases for which return was designed: eviction, scaling and a fault."""
    pairs = {}
    for label, kind, workload, settings, conditions in (
        ("eviction", "training", "one-gang", "default", "plain"),
        ("eviction, churn", "training", "one-gang", "default", "churn"),
        ("scaling", "inference", "services", "default", "plain"),
        ("scaling, churn", "inference", "services", "default", "churn"),
    ):
        case = Case(workload, settings, conditions, DESIGN_SEEDS)
        pairs[label, kind] = case, case._replace(prefers=False)
    sums = dict(simulate_cases([case for pair in pairs.values() for case in pair]))
    for (label, kind), pair in pairs.items():
        ours, baseline = (sums[case][kind] for case in pair)
        yield _share(f"{label}, ranks return", "returned", "rescheduled", ours, baseline)
        yield _share(f"{label}, restarts with a pull", "pulls", "rescheduled", ours, baseline)
    ours, baseline = Counter(), Counter()
    for seed in DESIGN_SEEDS:
        ours.update(count_restarts(seed, is_baseline=False))
        baseline.update(count_restarts(seed, is_baseline=True))
    for ranks in ("healthy", "faulty"):
        yield _share(f"fault, {ranks} ranks return", f"{ranks} back", ranks, ours, baseline)


def _rows(cases: Mapping[str, Case]) -> Iterator[Figure]:
    for label, (_, sums) in zip(cases, simulate_cases(list(cases.values())), strict=True):
        yield from _row(label, sums)


def _row(label: str, sums: Sums) -> Iterator[Figure]:
    training = sums["training"]

    def hours(title: str, seconds: int, note: str) -> Figure:
        return Figure(f"{label}, {title}", seconds / HOUR_S, "h", note)

    yield hours("lost work", training["lost_accelerator_seconds"], "accelerator hours")
    note = f"{training['evictions']} pods; one job {training['most_evictions']} times"
    yield Figure(f"{label}, gangs evicted", training["gangs_evicted"], "", note)
    yield _share(
        f"{label}, restarts without a pull", "warm_gang_restarts", "gang_restarts", training
    )
    yield hours("longest wait", training["longest_wait_seconds"], "of one job")
    yield hours("net work", training["net_accelerator_seconds"], "accelerator hours")
    yield _share(f"{label}, ranks return", "returned", "rescheduled", training)
    for kind, counts in sums.items():
        if counts["starts"]:
            pulls = counts["starts"] - counts["warm_starts"] + counts["pre_pulls"]
            yield hours(f"{kind} waits", counts["time_to_run_seconds"], f"pod hours; {pulls} pulls")


def _share(
    name: str, part: str, whole: str, counts: Counter[str], baseline: Counter[str] | None = None
) -> Figure:
    note = f"of {counts[whole]}"
    if baseline:
        note += f"; {baseline[part] / max(baseline[whole], 1):.1%} in the baseline"
    return Figure(name, 100 * counts[part] / max(counts[whole], 1), "%", note)


def simulate_cases(cases: Sequence[Case]) -> Iterator[tuple[Case, Sums]]:
    """Yield the cases in order, with their sums. Equal cases share their runs."""
    pool = ProcessPoolExecutor(PROCESSES, multiprocessing.get_context("spawn"))
    try:
        runs = {}
        for case in dict.fromkeys(cases):
            runs[case] = [pool.submit(_run, case, seed) for seed in case.seeds]
        for case in cases:
            yield case, _sums([future.result() for future in runs[case]])
    finally:
        pool.shutdown(cancel_futures=True)


def _run(case: Case, seed: int) -> dict[str, RunTotals]:
    options = replace(CONDITIONS[case.conditions], days=DAYS, seed=seed)
    return run(case.workload, case.settings, options, prefers=case.prefers)


def _sums(runs: Sequence[Mapping[str, RunTotals]]) -> Sums:
    sums = {kind: Counter[str]() for kind in runs[0]}
    for kind, counts in sums.items():
        for totals in runs:
            counts.update(asdict(totals[kind]))
        for field in ("longest_wait_seconds", "most_evictions"):
            counts[field] = max(getattr(totals[kind], field) for totals in runs)
    return sums


if __name__ == "__main__":
    parts = {"design": _design, "advice": _advice}
    try:
        for argument in sys.argv[1:]:
            for figure in parts[argument]() if argument in parts else several_gangs(argument):
                print(
                    f"{figure.name:54} {figure.value:9.1f}{figure.unit:1}  {figure.note}",
                    flush=True,
                )
    except TraceError as error:
        sys.exit(str(error))
