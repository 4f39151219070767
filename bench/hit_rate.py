"""How often ranks return, and what the recommended settings change in waits, work and evictions.

The figures are simulated and do not depend on the machine. Do not tune on the first two of
`WORKLOADS`, or with these seeds. To run only some: `python -m bench.hit_rate design tidal racks`.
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
TIDAL = ROOT.parent / "examples/tidal"
SETTINGS = (TIDAL / "scheduler.yaml",)
WORKLOADS = ("large-job", "many-jobs", "racks", "spikes", "mixed", "small-pods", "queues")
SEEDS = (100, 101)
TIDAL_SEEDS = range(100, 110)
LOST_PER_EVICTION_S = 1800
"""The simulation loses no work. With hourly checkpoints, a real pod loses this much on average."""
OPTIONS = SimulationOptions(days=7, churn=0, seed=0, cached_images=3, pull_s=600)
PULLING_IN_ADVANCE = replace(OPTIONS, cached_images=16, pre_pulls_max=8)
RUNS = ("preferred", "baseline")
KINDS = ("training", "inference", "background")

Counts = Counter[tuple[str, str, str]]
"""By run, kind of workload and field."""


def measure() -> Iterator[Figure]:
    yield from _design()
    yield from _tidal()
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
        if kind == "training":
            yield from _work(label, counts)
    counts = Counts()
    for run in RUNS:
        for seed in SEEDS:
            for field, value in count_restarts(seed, is_baseline=run == "baseline").items():
                counts[run, "training", field] += value
    for ranks in ("healthy", "faulty"):
        yield _share(f"fault, {ranks} ranks return", counts, "training", f"{ranks} back", ranks)


def _tidal() -> Iterator[Figure]:
    """Yield the example with each setting. Its baseline has `starvation-timeout` if the run has."""
    for label, settings in (
        ("tidal, default settings", ()),
        ("tidal, starvation-timeout", (ROOT / "settings/starvation-timeout.yaml",)),
        ("tidal, steer-scale-in", (ROOT / "settings/steer-scale-in.yaml",)),
        ("tidal", SETTINGS),
    ):
        counts = _simulate("tidal", OPTIONS, settings, TIDAL_SEEDS)
        yield _hours(f"{label}, training time to run", counts, "training", "time_to_run_seconds")
        yield _share(f"{label}, ranks return", counts, "training", "returned", "rescheduled")
        yield from _work(label, counts)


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
        yield from _work(label, counts)
    # The baseline shares `starvation-timeout`, so it does not show what the settings change.
    yield from _work(f"{name}, default settings", _simulate(name, OPTIONS, ()))


def _work(label: str, counts: Counts) -> Iterator[Figure]:
    """Yield training's evictions, and its work before and after what they would lose."""
    on, off = (counts[run, "training", "evictions"] for run in RUNS)
    yield Figure(f"{label}, training evictions", on / off, "x", f"{on} against {off} pods")
    yield _hours(f"{label}, training work", counts, "training", "work_seconds")
    net = Counts()
    for run in RUNS:
        lost_s = LOST_PER_EVICTION_S * counts[run, "training", "evictions"]
        net[run, "training", "work_seconds"] = counts[run, "training", "work_seconds"] - lost_s
    yield _hours(f"{label}, training net work", net, "training", "work_seconds")
    work_s, baseline_s = (counts[run, "training", "work_seconds"] for run in RUNS)
    if on > off and work_s > baseline_s:
        hours = (work_s - baseline_s) / (on - off) / 3600
        yield Figure(f"{label}, break-even", hours, "h", "of work lost per evicted pod")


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


def _files(name: str) -> list[Path]:
    """Return the files of a workload, without the recommended settings."""
    if (example := TIDAL.with_name(name)).is_dir():
        return [path for path in sorted(example.glob("*.yaml")) if path not in SETTINGS]
    return [ROOT / f"workloads/{name}.yaml"]


def _simulate(
    name: str, options: SimulationOptions, settings: Sequence[Path], seeds: Sequence[int] = SEEDS
) -> Counts:
    """Return the sums over the seeds. `settings` add to those of the workload."""
    counts = Counts()
    with open_reporter() as reporter:
        sources = [_files(name), *([path] for path in settings)]
        workload, *others = (
            read_input(tuple(map(str, paths)), None, reporter=reporter, with_preferences=True)
            for paths in sources
        )
        if maps := [item for part in (workload, *others) for item in part.config_maps]:
            text = "---\n".join(item.data[VOLCANO_CONFIG_KEY] for item in maps)
            merged = replace(maps[-1], data={VOLCANO_CONFIG_KEY: text})
            workload = replace(workload, config_maps=(merged,))
        for seed in seeds:
            report = simulate(workload, replace(options, seed=seed), reporter.progress)
            for problem in report.problems:
                print(f"{name}, seed {seed}: {problem.object}: {problem.message}", file=sys.stderr)
            for kind, runs in report.workloads.items():
                for run, totals in asdict(runs).items():
                    for field, value in asdict(totals).items():
                        counts[run, kind, field] += value
    return counts


if __name__ == "__main__":
    parts = {"design": _design, "tidal": _tidal}
    for argument in sys.argv[1:]:
        for figure in parts[argument]() if argument in parts else _several_gangs(argument):
            print(f"{figure.name:62} {figure.value:6.1f}{figure.unit}  {figure.note}", flush=True)
