"""Run benchmarks, each in its own process, and print one measurement per line.

A benchmark is a module in this directory with a `measure()` function. The exit status is 1 if one
fails or misses its budget in `budgets.toml`.
"""

import argparse
import gc
import importlib
import os
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent
sys.path.insert(0, str(ROOT.parent))

from bench import baseline  # noqa: E402
from bench.figure import Budget, Figure  # noqa: E402

BENCHES = sorted(path.stem for path in ROOT.glob("*.py") if "\ndef measure()" in path.read_text())
WITHOUT_GC = frozenset({
    "claims", "estimate", "filters", "plan_cost", "replay", "schedulable", "yaml_dump",
})  # fmt: skip
"""Benchmarks of short-lived commands, which disable garbage collection. Servers keep it on."""
SELF_COMPARING = frozenset(
    {"measured_use", "command", "end_to_end", "live_reports", "plan_scale", "realistic"}
)
"""Benchmarks that run the baseline's executable. For others, the baseline runs its own version."""
SAME_WORK_S = 0.01
"""A figure that follows another this soon describes the same work, and shares its calibration."""


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(BENCHES))
    parser.add_argument("--baseline", metavar="COMMIT", help="alternate with this commit")
    parser.add_argument("--rounds", type=int, default=1, help="runs of each benchmark (default: 1)")
    parser.add_argument("--in-process", action="store_true", help="no isolation, for profilers")
    options = parser.parse_args()
    if unknown := sorted(set(options.names) - set(BENCHES)):
        parser.error(f"{', '.join(unknown)}: unknown benchmark; choose from {', '.join(BENCHES)}")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.in_process and options.baseline:
        parser.error("--baseline needs separate processes; remove --in-process")
    names = [name for name in options.names or BENCHES for _ in range(options.rounds)]
    if options.in_process:
        return max(map(_measure, names))
    # An installed program starts from cached bytecode.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    has_failed = False
    with tempfile.TemporaryDirectory() as folder:
        tree = Path(folder)
        if options.baseline:
            os.environ[baseline.VARIABLE] = str(baseline.export_commit(options.baseline, tree))
        for name in names:
            has_failed |= subprocess.call([sys.executable, __file__, "--in-process", name]) != 0
            if options.baseline and name not in SELF_COMPARING:
                _measure_baseline(name, options.baseline, tree)
    return int(has_failed)


def _measure(name: str) -> int:
    (gc.disable if name in WITHOUT_GC else gc.enable)()
    return print_figures(name, importlib.import_module(f"bench.{name}").measure())


def print_figures(name: str, figures: Iterator[Figure]) -> int:
    """Print a benchmark's figures; return 1 if one misses its budget."""
    document = tomllib.loads((ROOT / "budgets.toml").read_text())
    budgets = {key: Budget(**fields) for key, fields in document.get(name, {}).items()}
    if any(budget.calibrated for budget in budgets.values()):
        results = _with_slowdown(figures, document["reference_loop_ms"])
    else:
        results = ((figure, 1.0) for figure in figures)
    has_missed = False
    for figure, slowdown in results:
        verdict = ""
        if budget := budgets.pop(figure.name, None):
            verdict, is_missed = budget.verdict(figure.value, slowdown)
            has_missed |= is_missed
        label = f"{name}: {figure.name}"
        print(
            f"{label:44} {figure.value:12,.2f} {figure.unit:10} {verdict:24} {figure.note}",
            flush=True,
        )
    for key in budgets:
        print(f"{name}: {key}: not measured", flush=True)
    return int(has_missed)


def _with_slowdown(
    figures: Iterator[Figure], reference_ms: float
) -> Iterator[tuple[Figure, float]]:
    """Pair each figure with the calibration loop's time around it, relative to the reference."""
    before_ms = after_ms = _loop_ms()
    resumed_s = time.monotonic()
    for figure in figures:
        if time.monotonic() - resumed_s > SAME_WORK_S:
            before_ms, after_ms = after_ms, _loop_ms()
        yield figure, (before_ms + after_ms) / 2 / reference_ms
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
