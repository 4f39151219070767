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
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parent
sys.path.insert(0, str(ROOT.parent))

from bench import baseline  # noqa: E402
from bench.figure import Figure  # noqa: E402

BENCHES = sorted(path.stem for path in ROOT.glob("*.py") if "\ndef measure()" in path.read_text())
WITHOUT_GC = frozenset({
    "claims", "decode", "device_selectors", "estimate", "explanations", "filters", "first_sight",
    "gangs", "headroom", "overlay", "plan_cost", "plan_dump", "replay", "schedulable", "scheduling",
    "scores", "yaml_dump",
})  # fmt: skip
"""Benchmarks of short-lived commands, which disable garbage collection. Servers keep it on."""
SELF_COMPARING = frozenset({"command", "end_to_end", "plan_scale"})
"""Benchmarks that run the baseline's executable. For others, the baseline runs its own version."""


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
    """Print a benchmark's figures; return 1 if one misses its budget."""
    budgets = tomllib.loads((ROOT / "budgets.toml").read_text()).get(name, {})
    (gc.disable if name in WITHOUT_GC else gc.enable)()
    has_missed = False
    for figure in importlib.import_module(f"bench.{name}").measure():
        verdict, is_missed = _verdict(figure, budgets.get(figure.name))
        has_missed |= is_missed
        label = f"{name}: {figure.name}"
        print(
            f"{label:44} {figure.value:12,.2f} {figure.unit:10} {verdict:24} {figure.note}",
            flush=True,
        )
    return int(has_missed)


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


def _verdict(figure: Figure, limit: dict[str, float] | None) -> tuple[str, bool]:
    if limit is None:
        return "", False
    if "at_least" in limit:
        bound, is_missed = limit["at_least"], figure.value < limit["at_least"]
        return f"{'MISSED' if is_missed else 'ok'}, at least {bound:,g}", is_missed
    bound, is_missed = limit["at_most"], figure.value > limit["at_most"]
    return f"{'MISSED' if is_missed else 'ok'}, at most {bound:,g}", is_missed


if __name__ == "__main__":
    sys.exit(main())
