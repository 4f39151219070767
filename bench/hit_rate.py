"""What training loses to inference peaks under each set of settings, and how often ranks return.

The figures are simulated and do not depend on the machine. To run only some, or to replay the
traces in a folder: `python -m bench.hit_rate design advice racks FOLDER`.
"""

import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec.structs import asdict, replace

from bench.fault_restarts import count_restarts
from bench.figure import Figure
from bench.tide_runs import OPTIONS, SEEDS, WORKLOADS, run
from bench.tide_trace import TraceError
from springtide.apps.gang.simulation import SimulationOptions
from springtide.apps.gang.workloads import HOUR_S

DESIGN_SEEDS = (100, 101)
CHURN = replace(OPTIONS, churn=0.2)
LARGE_DISKS = replace(OPTIONS, cached_images=16)

Sums = dict[str, Counter[str]]
"""By kind of workload and field of `RunTotals`."""


def measure() -> Iterator[Figure]:
    for name in WORKLOADS:
        yield from several_gangs(name)
    yield from _design()
    yield from _advice()


def several_gangs(workload: str) -> Iterator[Figure]:
    name = Path(workload).stem
    for settings in ("recommended", "hold", "default"):
        yield from _row(f"{name}, {settings}", _sums(workload, settings))
    yield from _row(f"{name}, baseline", _sums(workload, "default", prefers=False))


def _design() -> Iterator[Figure]:
    """Yield the three cases for which return was designed: eviction, scaling and a fault."""
    for label, kind, name, settings, options in (
        ("eviction, default settings", "training", "one-gang", "default", OPTIONS),
        ("eviction", "training", "one-gang", "recommended", OPTIONS),
        ("eviction, churn", "training", "one-gang", "recommended", CHURN),
        ("scaling", "inference", "services", "recommended", OPTIONS),
        ("scaling, churn", "inference", "services", "recommended", CHURN),
    ):
        ours = _sums(name, settings, options, DESIGN_SEEDS)[kind]
        baseline = _sums(name, settings, options, DESIGN_SEEDS, prefers=False)[kind]
        yield _share(f"{label}, ranks return", "returned", "rescheduled", ours, baseline)
        yield _share(f"{label}, restarts with a pull", "pulls", "rescheduled", ours, baseline)
    ours, baseline = Counter(), Counter()
    for seed in DESIGN_SEEDS:
        ours.update(count_restarts(seed, is_baseline=False))
        baseline.update(count_restarts(seed, is_baseline=True))
    for ranks in ("healthy", "faulty"):
        yield _share(f"fault, {ranks} ranks return", f"{ranks} back", ranks, ours, baseline)


def _advice() -> Iterator[Figure]:
    """Yield what each further choice changes, to compare with the rows of `several_gangs`."""
    for label, settings, options in (
        ("starvation-timeout", "starvation-timeout", OPTIONS),
        ("steer-scale-in", "steer-scale-in", OPTIONS),
        ("stated checkpoints", "recommended", replace(OPTIONS, states_checkpoints=True)),
        ("churn", "recommended", CHURN),
        ("churn and hold", "hold", CHURN),
        ("large disks", "recommended", LARGE_DISKS),
        ("pulls in advance", "recommended", replace(LARGE_DISKS, pre_pulls_max=8)),
    ):
        for name in ("tidal", "mixed"):
            yield from _row(f"{name}, {label}", _sums(name, settings, options))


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


def _sums(
    workload: str,
    settings: str,
    options: SimulationOptions = OPTIONS,
    seeds: Sequence[int] = SEEDS,
    *,
    prefers: bool = True,
) -> Sums:
    runs = [run(workload, settings, replace(options, seed=s), prefers=prefers) for s in seeds]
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
