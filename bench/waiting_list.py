"""CPU time of `springtide why` without a name, on a production-like cluster, against release 0.4.0.

That release judged only the 20 oldest jobs, so it is the bar for a list that covers them all.
"""

import tempfile
from collections.abc import Iterator
from pathlib import Path
from statistics import median

from bench import realistic_cluster
from bench.baseline import CURRENT, export_commit
from bench.figure import Figure
from bench.subprocesses import run_command

RELEASE = "9a566694"
NODES, SEEDS, PAIRS = 1000, (1, 2, 3), 15


def measure() -> Iterator[Figure]:
    ratios: dict[int, list[float]] = {}
    with tempfile.TemporaryDirectory() as folder:
        release, dump = str(export_commit(RELEASE, Path(folder))), Path(folder, "peak.json")
        for seed in SEEDS:
            dump.write_text(realistic_cluster.dump(NODES, seed))
            ratios[seed] = list(_ratios(release, dump))
    note = ", ".join(f"seed {seed}: {median(own):.2f}" for seed, own in ratios.items())
    yield Figure("why vs 0.4.0", median(r for own in ratios.values() for r in own), "times", note)


def _ratios(release: str, dump: Path) -> Iterator[float]:
    def cpu_s(executable: str) -> float:
        # Both must run from compiled modules, as they do once installed.
        command = ["env", "-u", "PYTHONDONTWRITEBYTECODE", executable, "why", "-f", str(dump)]
        return run_command(command).cpu_s

    order = [release, CURRENT]
    for executable in order:
        cpu_s(executable)
    for _ in range(PAIRS):
        order.reverse()
        times = {executable: cpu_s(executable) for executable in order}
        yield times[CURRENT] / times[release]
