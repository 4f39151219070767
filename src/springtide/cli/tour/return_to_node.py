"""`springtide demo return`: inference evicts one training job every day."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import zip_longest
from typing import Final

from springtide.apps.gang.report import RunTotals
from springtide.apps.gang.simulated_cluster import Restart
from springtide.apps.gang.simulation import SimulationOptions, simulate
from springtide.apps.gang.training import Training
from springtide.base.formatting import format_age, pluralize
from springtide.cli.input import read_input
from springtide.cli.output.layout import TableStyle, paragraph
from springtide.cli.tour.chapter import SIDES, Chapter, indented_table
from springtide.cli.tour.examples import example_path
from springtide.state.reporting.reporter import Reporter

INPUT: Final = ("one-gang", "tidal/scheduler.yaml")
OPTIONS: Final = SimulationOptions(days=7, churn=0, seed=100, cached_images=3, pull_s=600)
"""Those of the first seed of `one-gang` in `bench/hit_rate.py`, which the README quotes."""


def chapter(style: TableStyle, reporter: Reporter) -> Chapter:
    paths = tuple(map(example_path, INPUT))
    decoded = read_input(paths, None, reporter=reporter, with_preferences=True)
    restarts: list[Restart] = []
    report = simulate(decoded, OPTIONS, reporter.progress, restarts.append)
    training = report.workloads[Training.kind]
    baseline, ours = training.baseline, training.preferred
    days = pluralize(OPTIONS.days, "day")
    legend = (
        "Each sign is one rank, from rank 0 on the left: = is back on its node, x is on another "
        "node, and P pulls the image first, for which the whole job waits "
        f"{format_age(OPTIONS.pull_s)}."
    )
    comparison = (
        "The run without Springtide prefers nodes that have the image, as kube-scheduler does. "
        "That already avoids most pulls, but does not keep a rank with the data that it left on "
        "its node. Its share of returns is chance, and varies from week to week."
    )
    return Chapter(
        title="Return an evicted training job to its nodes",
        problem="Inference evicts a training job at each day's peak, and the job's pods (ranks) "
        "restart on other nodes, away from their images and local data.",
        outcome=[
            (f"Ranks evicted in {days}", str(baseline.evictions), str(ours.evictions)),
            ("Ranks back on their node", _returned(baseline), _returned(ours)),
            ("Image pulls on restart", str(baseline.pulls), str(ours.pulls)),
        ],
        limit="This is one job. Several jobs take each other's nodes, and return less often.",
        details=[
            paragraph(legend, width=style.width),
            _ranks(restarts, style),
            paragraph(comparison, width=style.width),
        ],
        simulated=f"{days} on {pluralize(len(decoded.nodes), 'NPU node')}, with their controllers, "
        "kubelets and pulls. When the job ends, another follows. "
        "Springtide's gang scheduler decides both runs: once with the return "
        "turned off, and once with the recommended settings.",
        next_step='the guide "Share a cluster between inference and training" '
        "(docs/guides/share-a-cluster.md) installs the scheduler. To make this comparison for your "
        "own jobs first, see:",
        command="springtide gang simulate --help",
    )


def _returned(totals: RunTotals) -> str:
    return f"{totals.returned} of {totals.rescheduled}"


def _ranks(restarts: Sequence[Restart], style: TableStyle) -> list[str]:
    """Return a row for each restart of the job. The two runs need not have as many."""
    baseline = _signs([item for item in restarts if item.is_baseline])
    ours = _signs([item for item in restarts if not item.is_baseline])
    rows = []
    for number, signs in enumerate(zip_longest(baseline, ours, fillvalue=""), start=1):
        rows.append((str(number), *signs))
    return indented_table(("RESTART", *SIDES), rows, style)


def _signs(restarts: Sequence[Restart]) -> list[str]:
    by_time = defaultdict(list)
    for restart in sorted(restarts, key=lambda item: (item.at_s, item.rank)):
        if restart.kind == Training.kind:
            sign = "=" if restart.has_returned else "x"
            by_time[restart.at_s].append(sign + ("P" if restart.has_pulled else " "))
    return [" ".join(signs) for signs in by_time.values()]
