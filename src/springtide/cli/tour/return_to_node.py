"""`springtide demo return`: inference evicts several training jobs every day."""

from collections import Counter
from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang.report import RunTotals
from springtide.apps.gang.simulated_cluster import Restart
from springtide.apps.gang.simulation import SimulationOptions, simulate_once
from springtide.apps.gang.training import Training
from springtide.apps.gang.workloads import DAY_HOURS, HOUR_S
from springtide.base.formatting import format_age, pluralize
from springtide.cli.input import read_input
from springtide.cli.output.layout import TableStyle, paragraph
from springtide.cli.tour.chapter import Chapter, indented_table
from springtide.cli.tour.examples import example_path
from springtide.state.reporting.reporter import Reporter
from springtide.wire.documents import DecodedInput

INPUT: Final = ("tidal",)
OPTIONS: Final = SimulationOptions(days=3, churn=0, seed=1, cached_images=3, pull_s=600)
"""Those of `bench/tide_runs.py`, which runs for a week. The tour must be quick."""
_HOLD_S: Final = DAY_HOURS * HOUR_S


class _Run(msgspec.Struct, frozen=True, kw_only=True):
    """The totals of training, and by job the ranks that restarted and those that returned."""

    totals: RunTotals
    restarted: Counter[str]
    returned: Counter[str]


def chapter(style: TableStyle, reporter: Reporter) -> Chapter:
    paths = tuple(map(example_path, INPUT))
    decoded = read_input(paths, None, reporter=reporter, with_preferences=True)
    reporter.progress.begin(f"Simulating {pluralize(OPTIONS.days, 'day')}")
    baseline = _simulate(decoded, OPTIONS, prefers=False)
    ours = _simulate(decoded, OPTIONS, prefers=True)
    held = _simulate(
        decoded, replace(OPTIONS, settings={"return-hold": f"{_HOLD_S}s"}), prefers=True
    )
    runs = {
        "Ordinary scheduler": baseline,
        "Springtide's defaults": ours,
        "Also reserving nodes": held,
    }
    outcome = []
    for name, run in runs.items():
        totals = run.totals
        pulled = totals.gang_restarts - totals.warm_gang_restarts
        returned = f"{totals.returned} of {totals.rescheduled}"
        work = f"{totals.net_accelerator_seconds / HOUR_S:,.0f}"
        outcome.append((name, returned, f"{pulled} of {totals.gang_restarts}", work))
    jobs = (
        "A job that restarts first can take the nodes of a job that still waits. The setting "
        "return-hold prevents that by reserving the nodes of a preempted job. These are the pods "
        "of each job that return to their previous node:"
    )
    price = (
        f"An image pull delays the whole job by {format_age(OPTIONS.pull_s)}, and a preemption "
        "loses the work since the job's last checkpoint. The training hours are what remains, "
        "and vary by a few percent with the random seed. The preemptions cost this much:"
    )
    return Chapter(
        title="Gang scheduling for training and inference",
        problem="For hours each day, inference preempts training jobs. A job that restarts on "
        "other nodes has to pull its image again.",
        solution="Springtide starts all pods of a job together, as a gang, and prefers each "
        "pod's previous node.",
        columns=("PODS ON SAME NODE", "RESTARTS THAT PULL", "TRAINING HOURS"),
        outcome=outcome,
        conclusion=f"The table sums {pluralize(OPTIONS.days, 'day')}, in which each set-up preempts "
        "different jobs. Training hours are summed over all devices. The ordinary scheduler is like "
        "kube-scheduler with gangs: it prefers a free node that has the image. When inference "
        "shrinks, Springtide removes the inference pods from the training nodes first, so "
        "training resumes sooner. Reserving is an option for jobs with local data: each job waits "
        "for its own nodes, so some nodes stand idle.",
        needs="Springtide's scheduler, as a second scheduler or added to Volcano.",
        skip_if="your scheduler already handles gangs, every node has your images, and jobs keep "
        "no local data.",
        details=[
            paragraph(jobs, width=style.width),
            _by_job(runs, style),
            paragraph(price, width=style.width),
            _evictions(runs, style),
        ],
        simulated=f"{pluralize(OPTIONS.days, 'day')} on {pluralize(len(decoded.nodes), 'NPU node')}, "
        "with their controllers, kubelets and image pulls. When a job ends, another job follows. "
        "Springtide's real gang scheduler decides all three runs. As the ordinary scheduler, it "
        "remembers no nodes and only prefers those that have the image, as Volcano can. The second "
        "run has no settings, and the last run sets return-hold. The "
        "benchmarks have a run of the real Volcano, and more workloads, most of which gain less.",
        next_step='the guide "Run a first gang" '
        "(docs/guides/first-gang.md) installs the scheduler. To make this comparison for your "
        "own jobs first, see:",
        command="springtide gang simulate --help",
    )


def _simulate(decoded: DecodedInput, options: SimulationOptions, *, prefers: bool) -> _Run:
    restarts: list[Restart] = []
    totals = simulate_once(decoded, options, prefers=prefers, on_restart=restarts.append)
    restarted, returned = Counter[str](), Counter[str]()
    for restart in restarts:
        if restart.kind == Training.kind:
            restarted[restart.job] += 1
            returned[restart.job] += restart.has_returned
    return _Run(totals=totals[Training.kind], restarted=restarted, returned=returned)


def _by_job(runs: Mapping[str, _Run], style: TableStyle) -> list[str]:
    jobs = sorted({job for run in runs.values() for job in run.restarted})
    rows = []
    for name, run in runs.items():
        rows.append((name, *(f"{run.returned[job]} of {run.restarted[job]}" for job in jobs)))
    names = [job.rpartition("/")[2].upper() for job in jobs]
    return indented_table(("SET-UP", *names), rows, style)


def _evictions(runs: Mapping[str, _Run], style: TableStyle) -> list[str]:
    rows = []
    for name, run in runs.items():
        lost = f"{run.totals.lost_accelerator_seconds / HOUR_S:,.0f}"
        wait = f"{run.totals.longest_wait_seconds / HOUR_S:.0f} h"
        rows.append((name, str(run.totals.gangs_evicted), lost, wait))
    return indented_table(
        ("SET-UP", "JOBS PREEMPTED", "TRAINING HOURS LOST", "LONGEST WAIT"), rows, style
    )
