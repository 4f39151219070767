"""Run benchmarks, each in its own process, and print one measurement per line.

A benchmark is a module in this directory with a `measure()` function. The exit status is 1 if one
fails, misses a budget of `budgets.toml`, or leaves a budget unmeasured.
"""

import argparse
import gc
import importlib
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent
sys.path.insert(0, str(ROOT.parent))

from bench import baseline, size  # noqa: E402
from bench.budgets import BUDGETS, REFERENCE_LOOP_MS  # noqa: E402
from bench.figure import Figure  # noqa: E402
from bench.results import RecordedFigure, write_result  # noqa: E402

BENCHES = sorted(path.stem for path in ROOT.glob("*.py") if "\ndef measure()" in path.read_text())
WITHOUT_GC = frozenset({"plan_cost"})
"""Benchmarks of short-lived commands, which disable garbage collection. Servers keep it on."""
SELF_COMPARING = frozenset({"measured_use", "command", "end_to_end", "live_reports", "realistic"})
"""Benchmarks that run the baseline's executable. For others, the baseline runs its own version."""
SAME_WORK_S = 0.01
"""A figure that follows another this soon describes the same work, and shares its calibration."""


def main() -> int:
    options = _options()
    if options.tiny:
        os.environ[size.VARIABLE] = "1"
    names = [name for name in options.names for _ in range(options.rounds)]
    if options.in_process:
        return max(_measure(name, records=options.record) for name in names)
    # An installed program starts from cached bytecode.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    command = [sys.executable, __file__, "--in-process"]
    if options.record:
        command.append("--record")
    failed = []
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder)
        if options.baseline:
            os.environ[baseline.VARIABLE] = str(baseline.export_commit(options.baseline, tree))
        for name in names:
            started_s = time.monotonic()
            if subprocess.call([*command, name]) != 0:
                failed.append(name)
            print(f"{name}: took {time.monotonic() - started_s:.0f} s", flush=True)
            if options.baseline and name not in SELF_COMPARING:
                _measure_baseline(name, options.baseline, tree)
    for name in failed:
        print(f"FAILED {name}")
    return 1 if failed else 0


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(BENCHES))
    parser.add_argument("--rounds", type=int, default=1, help="runs of each benchmark (default: 1)")
    parser.add_argument("--in-process", action="store_true", help="no isolation, for profilers")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--baseline", metavar="COMMIT", help="alternate with this commit")
    mode.add_argument("--record", action="store_true", help="keep the figures for `make pages`")
    mode.add_argument("--tiny", action="store_true", help="only show that the benchmarks run")
    options = parser.parse_args()
    if not options.names:
        parser.error(f"name some of {', '.join(BENCHES)}; `make slow-checks ARGS=bench` runs all")
    if unknown := sorted(set(options.names) - set(BENCHES)):
        parser.error(f"{', '.join(unknown)}: unknown benchmark; choose from {', '.join(BENCHES)}")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.in_process and options.baseline:
        parser.error("--baseline needs separate processes; remove --in-process")
    if options.record and os.environ.get(size.VARIABLE):
        parser.error(f"--record needs the real size; unset {size.VARIABLE}")
    return options


def _measure(name: str, *, records: bool) -> int:
    (gc.disable if name in WITHOUT_GC else gc.enable)()
    return print_figures(name, importlib.import_module(f"bench.{name}").measure(), records=records)


def print_figures(name: str, figures: Iterator[Figure], *, records: bool = False) -> int:
    """Print a benchmark's figures; return 1 if one misses its budget, or is missing."""
    budgets = BUDGETS.get(name, {})
    limits = size.sized(budgets, tiny={})
    if any(budget.calibrated for budget in limits.values()):
        results = _with_slowdown(figures)
    else:
        results = ((figure, 1.0) for figure in figures)
    measured, has_missed = [], False
    for figure, slowdown in results:
        verdict = ""
        if budget := limits.get(figure.name):
            verdict, is_missed = budget.verdict(figure.value, slowdown)
            has_missed |= is_missed
        label = f"{name}: {figure.name}"
        print(
            f"{label:44} {figure.value:12,.2f} {figure.unit:10} {verdict:24} {figure.note}",
            flush=True,
        )
        fields = figure._replace(value=float(f"{figure.value:.6g}"))._asdict()
        measured.append(RecordedFigure(**fields, slowdown=round(slowdown, 3)))

    missing = sorted(budgets.keys() - {figure.name for figure in measured})
    for key in missing:
        print(f"{name}: {key}: NOT MEASURED", flush=True)
    if not measured:
        print(f"{name}: NOT MEASURED", flush=True)
    if missing or not measured:
        return 1
    if records:
        write_result(name, measured)
    return int(has_missed)


def _with_slowdown(figures: Iterator[Figure]) -> Iterator[tuple[Figure, float]]:
    """Pair each figure with the calibration loop's time around it, relative to the reference."""
    before_ms = after_ms = _loop_ms()
    resumed_s = time.monotonic()
    for figure in figures:
        if time.monotonic() - resumed_s > SAME_WORK_S:
            before_ms, after_ms = after_ms, _loop_ms()
        yield figure, (before_ms + after_ms) / 2 / REFERENCE_LOOP_MS
        resumed_s = time.monotonic()


def _loop_ms() -> float:
    """Time the loop in its own process, so that it and the benchmark do not share a heap."""
    return float(subprocess.check_output([sys.executable, ROOT / "calibration.py"]))


def _measure_baseline(name: str, commit: str, tree: Path) -> None:
    result = subprocess.run(
        [sys.executable, "bench/run.py", name],
        cwd=tree,
        env=os.environ | {"PYTHONPATH": str(tree / "src")},
        stdout=subprocess.PIPE,
        text=True,
        check=False,
    )
    for line in result.stdout.splitlines():
        print(f"[{commit}] {line}", flush=True)


if __name__ == "__main__":
    sys.exit(main())
