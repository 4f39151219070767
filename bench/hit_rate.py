"""What the recommended settings change in the time until pods run, and how often ranks return.

The figures are simulated and do not depend on the machine. Do not tune on the first two
workloads, or with these seeds. To run only some: `python -m bench.hit_rate racks spikes`.
"""

import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec.structs import asdict, replace

from bench.figure import Figure
from springtide.apps.gang.simulation import SimulationOptions, simulate
from springtide.cli.input import read_input
from springtide.cli.output.progress import open_reporter
from springtide.wire.ascend.keys import VOLCANO_CONFIG_KEY

ROOT = Path(__file__).parent
SETTINGS = ROOT.parent / "examples/tidal/scheduler.yaml"
WORKLOADS = ("large-job", "many-jobs", "racks", "spikes", "mixed", "small-pods", "queues")
SEEDS = (100, 101)
OPTIONS = SimulationOptions(days=7, churn=0, seed=0, cached_images=3, pull_s=600, pre_pulls_max=8)


def measure() -> Iterator[Figure]:
    for name in WORKLOADS:
        yield from _figures(name, churn=0)
        yield from _figures(name, churn=0.2)


def _figures(name: str, *, churn: float) -> Iterator[Figure]:
    counts, label = _simulate(name, replace(OPTIONS, churn=churn), SEEDS), f"{name}, churn {churn}"

    def hours(title: str, kind: str, field: str) -> Figure:
        on, off = (counts[run, kind, field] / 3600 for run in ("preferred", "baseline"))
        note = f"{on:.1f} against {off:.1f} pod hours"
        return Figure(f"{label}, {title}", 100 * (on / off - 1), "%", note)

    def share(title: str, part: str, whole: str) -> Figure:
        on, off = (
            100 * counts[run, "training", part] / counts[run, "training", whole]
            for run in ("preferred", "baseline")
        )
        return Figure(f"{label}, training {title}", on, "%", f"{off:.0f}% in the baseline")

    for kind in ("training", "inference", "background") if churn else ("training", "inference"):
        yield hours(f"{kind} time to run", kind, "time_to_run_seconds")
    yield hours("training waits for images", "training", "image_wait_seconds")
    yield share("starts without a pull", "warm_starts", "starts")
    yield share("pulls without a wait", "cold_starts_without_wait", "starts")
    yield share("ranks return", "returned", "rescheduled")
    yield share("ranks find their node taken", "occupied", "rescheduled")
    on, off = (
        sum(
            counts[run, kind, "pre_pulls"]
            + counts[run, kind, "starts"]
            - counts[run, kind, "warm_starts"]
            for kind in ("training", "inference", "background")
        )
        for run in ("preferred", "baseline")
    )
    yield Figure(f"{label}, all pulls", 100 * (on / off - 1), "%", f"{on} against {off}")


def _simulate(
    name: str, options: SimulationOptions, seeds: Sequence[int]
) -> Counter[tuple[str, str, str]]:
    """Return the sums over the seeds by run, kind of workload and field."""
    counts = Counter[tuple[str, str, str]]()
    with open_reporter() as reporter:
        paths = (str(ROOT / f"workloads/{name}.yaml"), str(SETTINGS))
        workload, settings = (
            read_input((path,), None, reporter=reporter, with_preferences=True) for path in paths
        )
        texts = (
            item.data[VOLCANO_CONFIG_KEY] for item in workload.config_maps + settings.config_maps
        )
        merged = replace(settings.config_maps[0], data={VOLCANO_CONFIG_KEY: "---\n".join(texts)})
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
    for argument in sys.argv[1:]:
        for churn in (0, 0.2):
            for figure in _figures(argument, churn=churn):
                print(f"{figure.name:54} {figure.value:6.1f}%  {figure.note}", flush=True)
