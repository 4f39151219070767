"""The CPU time of two small commands, including Python's start-up.

The commands are `springtide --help` and `springtide plan examples/warm-group`. Each alternates with
`python -c "import click"`, which is the least that a program with this command-line library costs.
A time is the best of ten runs.
"""

import sys
from collections.abc import Iterator
from pathlib import Path

from bench.baseline import executables
from bench.figure import Figure
from bench.size import sized
from bench.subprocesses import best_runs

ROOT = Path(__file__).resolve().parent.parent
COMMANDS = {
    "--help": ["--help"],
    "plan examples/warm-group": ["plan", str(ROOT / "examples" / "warm-group")],
}
REPEAT = sized(10, tiny=1)


def measure() -> Iterator[Figure]:
    for name, arguments in COMMANDS.items():
        commands = {label: [program, *arguments] for label, program in executables().items()}
        commands["import click"] = [sys.executable, "-c", "import click"]
        runs = best_runs(commands, repeat=REPEAT)
        current = runs.pop("current")
        yield Figure(
            name, current.cpu_s * 1e3, "ms", f"CPU; {current.wall_s * 1e3:.0f} ms of wall time"
        )
        for label, other in runs.items():
            note = f"{current.cpu_s:.2f} s against {other.cpu_s:.2f} s of CPU"
            yield Figure(f"{name} vs {label}", current.cpu_s / other.cpu_s, "times", note)
