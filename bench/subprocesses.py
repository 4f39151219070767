"""Time and memory of commands that run to completion."""

import os
import subprocess
import time
from collections.abc import Mapping, Sequence
from typing import IO, NamedTuple


class CommandCost(NamedTuple):
    """On Linux, `peak_mib` is at least the peak of the process that started the command."""

    cpu_s: float
    wall_s: float
    peak_mib: float


def best_runs(commands: Mapping[str, Sequence[str]], *, repeat: int) -> dict[str, CommandCost]:
    """Run the commands in turn, and return the run with the least CPU time of each."""
    rounds = [{label: run_command(args) for label, args in commands.items()} for _ in range(repeat)]
    return {label: min(costs[label] for costs in rounds) for label in commands}


def run_command(
    command: Sequence[str], output: int | IO[bytes] = subprocess.DEVNULL, *, status_max: int = 1
) -> CommandCost:
    started_s = time.perf_counter()
    with subprocess.Popen(command, stdout=output, stderr=subprocess.PIPE) as process:
        errors = process.stderr.read()
        _, status, usage = os.wait4(process.pid, 0)
    # Exit status 1 is a result: some pods do not fit.
    assert 0 <= os.waitstatus_to_exitcode(status) <= status_max, errors
    assert b"Traceback" not in errors, errors
    wall_s = time.perf_counter() - started_s
    return CommandCost(usage.ru_utime + usage.ru_stime, wall_s, usage.ru_maxrss / 1024)
