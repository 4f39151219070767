"""Benchmark jobs, requests and reports on the example trace."""

from functools import cache
from pathlib import Path
from typing import Final

import msgspec

from springtide.apps.bench.jobs import (
    ArrivalOrder,
    BenchJob,
    BenchJobResult,
    JobOutputs,
    RecordedOrder,
)
from springtide.apps.bench.report import Decisions, RunReport
from springtide.apps.bench.run import BenchRequest, BenchTrace
from springtide.apps.bench.worker import run_job
from springtide.wire.source import InputSource

EXAMPLE: Final = Path(__file__).resolve().parents[3] / "examples" / "own-trace"
OPENB: Final = Path(__file__).resolve().parents[2] / "recorded" / "openb"
ALL: Final = JobOutputs(has_steps=True, has_cells=True, is_checked=True)


def source(path: Path) -> InputSource:
    return InputSource(path.name, path.read_bytes())


def job(policy: str = "fgd", *, order: ArrivalOrder | None = None, repeat: int = 1) -> BenchJob:
    """Return a job with all optional outputs enabled."""
    return BenchJob(
        trace="own",
        policy=policy,
        order=order or ArrivalOrder(seed=1, tune=1.3),
        nodes=source(EXAMPLE / "nodes.csv"),
        pods=source(EXAMPLE / "pods.csv"),
        repeat=repeat,
        outputs=ALL,
    )


def request(*policies: str, seeds: range = range(1, 3)) -> BenchRequest:
    return BenchRequest(
        nodes=source(EXAMPLE / "nodes.csv"),
        traces=(BenchTrace(name="own", pods=source(EXAMPLE / "pods.csv")),),
        policies=policies,
        tune=1.3,
        seeds=seeds,
        outputs=ALL,
    )


@cache
def _example_result() -> BenchJobResult:
    return run_job(job())


def run_report(
    policy: str, *, trace: str = "default", at_100: float | None = None, at_130: float | None = None
) -> RunReport:
    """Return a report with the given names and allocation percentages."""
    base = _example_result().report
    alloc_pct = {**base.alloc_pct, "100": at_100, "130": at_130}
    return msgspec.structs.replace(
        base, policy=policy, trace=trace, alloc_pct=alloc_pct, gpu_pct=at_130 or base.gpu_pct
    )


def with_fixed_timings(report: RunReport) -> RunReport:
    return msgspec.structs.replace(
        report,
        load_s=0.25,
        prepare_s=0.125,
        schedule_s=0.5,
        cpu_s=0.5,
        pods_per_s=2 * report.pods,
        pods_per_cpu_s=2 * report.pods,
        decision_us=Decisions(p50=10.0, p99=100.0, max=1000.0),
        peak_rss_mib=50.0,
        cores=2,
        python="3.11.0",
        numpy="2.2.0",
    )


def recording(arrivals: str, ranks: str) -> RecordedOrder:
    return RecordedOrder(
        name="own_t13",
        arrivals=InputSource("arrivals", arrivals.encode()),
        ranks=InputSource("ranks", ranks.encode()),
    )


def job_result(report: RunReport, *, violation: str | None = None) -> BenchJobResult:
    return msgspec.structs.replace(_example_result(), report=report, violation=violation)
