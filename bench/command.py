"""CPU time of CLI commands, including start-up; the best of ten alternating runs."""

import sys
from collections.abc import Iterator
from pathlib import Path

from bench.baseline import executables
from bench.figure import Figure
from bench.subprocesses import best_runs

ROOT = Path(__file__).resolve().parent.parent
COMMANDS = {
    "--help": ["--help"],
    "plan examples/warm-group": ["plan", str(ROOT / "examples" / "warm-group")],
}


def measure() -> Iterator[Figure]:
    for name, arguments in COMMANDS.items():
        commands = {label: [program, *arguments] for label, program in executables().items()}
        commands["import click"] = [sys.executable, "-c", "import click"]
        runs = best_runs(commands, repeat=10)
        current = runs.pop("current")
        yield Figure(name, current.cpu_s * 1e3, "ms", f"CPU; wall {current.wall_s * 1e3:.0f} ms")
        for label, other in runs.items():
            note = f"{other.cpu_s * 1e3:.0f} ms of CPU in the same run"
            yield Figure(f"{name} vs {label}", current.cpu_s / other.cpu_s, "times", note)
