"""Time and memory of `springtide plan` on 500 and 5,000 nodes, with 30 pods per node.

One pod in 30 is pending. The cards are nearly full, so the plan adds nodes.
"""

import tempfile
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from bench import clusters
from bench.baseline import executables
from bench.figure import Figure
from bench.subprocesses import best_runs

SMALL, LARGE, GROUPS = 500, 5_000, 20


def measure() -> Iterator[Figure]:
    costs = {}
    for nodes in (SMALL, LARGE):
        with tempfile.TemporaryDirectory() as folder:
            # This process must stay small, because commands inherit its peak memory.
            with ProcessPoolExecutor(1) as pool:
                size = pool.submit(_write_input, Path(folder), nodes).result()
            commands = {label: [path, "plan", folder] for label, path in executables().items()}
            runs = best_runs(commands, repeat=3 if nodes == SMALL else 1)
        cost = costs[nodes] = runs["current"]
        yield Figure(f"{nodes:,} nodes", cost.cpu_s, "s", f"CPU; {size / 1e6:.0f} MB of JSON")
        yield Figure(f"{nodes:,} nodes, memory", cost.peak_mib, "MiB", "peak RSS")
        if before := runs.get("baseline"):
            note = f"{before.cpu_s:.2f} s and {before.peak_mib:.0f} MiB in the same run"
            yield Figure(f"{nodes:,} nodes vs baseline", cost.cpu_s / before.cpu_s, "times", note)
    note = "for ten times the input"
    yield Figure("time growth", costs[LARGE].cpu_s / costs[SMALL].cpu_s, "times", note)
    yield Figure("memory growth", costs[LARGE].peak_mib / costs[SMALL].peak_mib, "times", note)


def _write_input(folder: Path, nodes: int) -> int:
    (folder / "groups.json").write_bytes(clusters.node_groups(GROUPS))
    dump = clusters.dump(
        nodes=nodes,
        placed=29 * nodes,
        pending=nodes,
        shape_count=40,
        groups=GROUPS,
        placed_share=0.49,
    )
    return (folder / "dump.json").write_bytes(dump)
