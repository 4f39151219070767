"""How often ranks return, and what the recommended settings change in the time until pods run.

The figures are simulated and do not depend on the machine. Do not tune on the first two of
`WORKLOADS`, or with these seeds. To run only some: `python -m bench.hit_rate design racks spikes`.
"""

import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec.structs import asdict, replace

from bench.fault_restarts import count_restarts
from bench.figure import Figure
from springtide.apps.gang.simulation import SimulationOptions, simulate
from springtide.cli.input import read_input
from springtide.cli.output.progress import open_reporter
from springtide.wire.ascend.keys import VOLCANO_CONFIG_KEY

ROOT = Path(__file__).parent
SETTINGS = (ROOT.parent / "examples/tidal/scheduler.yaml",)
WORKLOADS = ("large-job", "many-jobs", "racks", "spikes", "mixed", "small-pods", "queues")
SEEDS = (100, 101)
OPTIONS = SimulationOptions(days=7, churn=0, seed=0, cached_images=3, pull_s=600)
PULLING_IN_ADVANCE = replace(OPTIONS, cached_images=16, pre_pulls_max=8)
RUNS = ("preferred", "baseline")
KINDS = ("training", "inference", "background")

Counts = Counter[tuple[str, str, str]]
"""By run, kind of workload and field."""


def measure() -> Iterator[Figure]:
    yield from _design()
    for name in WORKLOADS:
        yield from _several_gangs(name)


def _design() -> Iterator[Figure]:
    """Yield the three cases for which return was designed: eviction, scaling and a fault."""
    churn = replace(OPTIONS, churn=0.2)
    for label, kind, name, options, settings in (
        ("eviction, default settings", "training", "one-gang", OPTIONS, ()),
        ("eviction", "training", "one-gang", OPTIONS, SETTINGS),
        ("eviction, churn", "training", "one-gang", churn, SETTINGS),
        ("scaling", "inference", "services", OPTIONS, SETTINGS),
        ("scaling, churn", "inference", "services", churn, SETTINGS),
    ):
        counts = _simulate(name, options, settings)
        yield _share(f"{label}, ranks return", counts, kind, "returned", "rescheduled")
        yield _share(f"{label}, restarts with a pull", counts, kind, "pulls", "rescheduled")
    counts = Counts()
    for run in RUNS:
        for seed in SEEDS:
            for field, value in count_restarts(seed, is_baseline=run == "baseline").items():
                counts[run, "training", field] += value
    for ranks in ("healthy", "faulty"):
        yield _share(f"fault, {ranks} ranks return", counts, "training", f"{ranks} back", ranks)


def _several_gangs(name: str) -> Iterator[Figure]:
    for label, options in (
        (f"{name}, churn 0", OPTIONS),
        (f"{name}, churn 0.2", replace(OPTIONS, churn=0.2)),
        (f"{name}, pulls in advance", PULLING_IN_ADVANCE),
    ):
        counts = _simulate(name, options, SETTINGS)
        for kind in KINDS if options.churn else KINDS[:2]:
            yield _hours(f"{label}, {kind} time to run", counts, kind, "time_to_run_seconds")
        yield _hours(
            f"{label}, training waits for images", counts, "training", "image_wait_seconds"
        )
        for title, part, whole in (
            ("starts without a pull", "warm_starts", "starts"),
            ("ranks return", "returned", "rescheduled"),
            ("ranks return to a free node", "returned", "node_free"),
            ("ranks find their node taken", "occupied", "rescheduled"),
        ):
            yield _share(f"{label}, training {title}", counts, "training", part, whole)
        on, off = (_pulls(counts, run) for run in RUNS)
        in_advance = sum(counts["preferred", kind, "pre_pulls"] for kind in KINDS)
        note = f"{on}, of which {in_advance} in advance, against {off}"
        yield Figure(f"{label}, all pulls", on / off, "x", note)


def _hours(name: str, counts: Counts, kind: str, field: str) -> Figure:
    on, off = (counts[run, kind, field] / 3600 for run in RUNS)
    return Figure(name, 100 * (on / off - 1), "%", f"{on:.1f} against {off:.1f} pod hours")


def _share(name: str, counts: Counts, kind: str, part: str, whole: str) -> Figure:
    on, off = (100 * counts[run, kind, part] / counts[run, kind, whole] for run in RUNS)
    note = f"of {counts['preferred', kind, whole]}; {off:.1f}% in the baseline"
    return Figure(name, on, "%", note)


def _pulls(counts: Counts, run: str) -> int:
    total = 0
    for kind in KINDS:
        cold_starts = counts[run, kind, "starts"] - counts[run, kind, "warm_starts"]
        total += cold_starts + counts[run, kind, "pre_pulls"]
    return total


def _simulate(name: str, options: SimulationOptions, settings: Sequence[Path]) -> Counts:
    """Return the sums over the seeds. `settings` add to those of the workload."""
    counts = Counts()
    with open_reporter() as reporter:
        workload, *others = (
            read_input((str(path),), None, reporter=reporter, with_preferences=True)
            for path in (ROOT / f"workloads/{name}.yaml", *settings)
        )
        if maps := [item for part in (workload, *others) for item in part.config_maps]:
            text = "---\n".join(item.data[VOLCANO_CONFIG_KEY] for item in maps)
            merged = replace(maps[-1], data={VOLCANO_CONFIG_KEY: text})
            workload = replace(workload, config_maps=(merged,))
        for seed in SEEDS:
            report = simulate(workload, replace(options, seed=seed), reporter.progress)
            for problem in report.problems:
                print(f"{name}, seed {seed}: {problem.object}: {problem.message}", file=sys.stderr)
            for kind, runs in report.workloads.items():
                for run, totals in asdict(runs).items():
                    for field, value in asdict(totals).items():
                        counts[run, kind, field] += value
    return counts


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        for figure in _design() if argument == "design" else _several_gangs(argument):
            print(f"{figure.name:62} {figure.value:6.1f}{figure.unit}  {figure.note}", flush=True)
