"""CPU of the reports and of the autoscaler on a production-like cluster, against only loading it.

    python -m bench.realistic [--nodes N] [--seed N] [--repeat N]

`realistic_cluster.py` describes the cluster. `consolidate` gets it at night, and all others at the
daily peak. The budgets are for the default number of nodes, and for any seed.
"""

import argparse
import asyncio
import json
import multiprocessing
import os
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import NamedTuple, TypeVar

from bench import realistic_cluster
from bench.baseline import CURRENT
from bench.figure import Figure
from bench.large_cluster import LOAD
from bench.realistic_cluster import ZONE, Json, Work
from bench.run import print_figures
from bench.subprocesses import run_command

NODES, SMALL_NODES, SEED, REPEAT = 1000, 100, 11, 3
GROUP = "eks.amazonaws.com/nodegroup"
ResultT = TypeVar("ResultT")


class Run(NamedTuple):
    """The least CPU time of a command, that of loading its input, and what it printed."""

    cpu_s: float
    load_s: float
    peak_mib: float
    output: bytes = b""

    def figure(self, name: str, note: str = "") -> Figure:
        times = f"{self.cpu_s:.1f} s / {self.load_s:.1f} s of CPU"
        memory = f"{self.peak_mib:.0f} MiB" if self.peak_mib else ""
        state = "incomplete" if self.is_incomplete else ""
        note = "; ".join(filter(None, (times, memory, note, state)))
        return Figure(f"{name} vs load", self.cpu_s / self.load_s, "times", note)

    @property
    def report(self) -> Json:
        return json.loads(self.output or "{}")

    @property
    def is_incomplete(self) -> bool:
        report = self.report
        is_blocked = any(problem.get("isBlocking") for problem in report.get("problems", ()))
        return is_blocked or report.get("optimization", {}).get("isTimedOut", False)


def measure() -> Iterator[Figure]:
    return figures(NODES, SEED, REPEAT)


def figures(nodes: int, seed: int, repeat: int) -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as name:
        folder, runs = Path(name), []
        peak, night, small = (folder / f"{name}.json" for name in ("peak", "night", "small"))
        # This process must stay small, because commands inherit its peak memory.
        _in_new_process(_write_dump, peak, nodes, seed)
        _in_new_process(partial(_write_dump, is_night=True), night, nodes, seed)
        _in_new_process(_write_dump, small, SMALL_NODES, seed)
        job = folder / "job.json"
        job.write_text(json.dumps(_job()))

        def run(command: str, dump: Path, *flags: str) -> Run:
            runs.append(_run([CURRENT, command, "-f", str(dump), *flags], dump, repeat))
            return runs[-1]

        result = run("why", peak, "-f", str(job), "-o", "json")
        yield result.figure("why -f job", f"{nodes:,} nodes, seed {seed}")
        yield run("why", peak, "-o", "json").figure("why")
        result = run("plan", peak, "-o", "json")
        yield result.figure("plan", _describe_plan(result.report))
        result = run("plan", small, "-o", "json")
        yield result.figure("plan on 100 nodes", _describe_plan(result.report))
        result = run("plan", peak, "--optimize", "cost", "-o", "json")
        yield result.figure("plan --optimize", _describe_plan(result.report))
        search = result.report["optimization"]
        note = f"bound {search['lowerBound']:,.2f}; greedy {search['greedyPrice']:,.2f}"
        yield Figure("plan --optimize, gap", 100 * search["gap"], "%", note)
        result = run("consolidate", night, "-o", "json")
        yield result.figure("consolidate", f"{len(result.report['removable'])} nodes removable")
        yield run("ui", peak, "--export", str(folder / "report.html")).figure("ui --export")
        yield Figure("memory", max(run.peak_mib for run in runs), "MiB", "peak RSS of any command")
        incomplete = sum(run.is_incomplete for run in runs)
        yield Figure("incomplete", incomplete, "reports", "or timed out; skipped work is no speed")

        loops = [(_load_s(peak), *_in_new_process(_loop, peak)) for _ in range(repeat)]
        load_s, cpu_s, added = map(min, zip(*loops, strict=True))
        yield Run(cpu_s, load_s, 0).figure("autoscaler loop", f"{added} nodes requested")


def _run(command: Sequence[str], dump: Path, repeat: int) -> Run:
    """Alternate between loading and the command, so that both see the same machine."""
    loads, costs, output = [], [], dump.with_name("output")
    for _ in range(repeat):
        loads.append(_load_s(dump))
        with output.open("wb") as file:
            costs.append(run_command(command, file))
    return Run(min(costs).cpu_s, min(loads), min(costs).peak_mib, output.read_bytes())


def _load_s(dump: Path) -> float:
    return run_command([sys.executable, "-c", LOAD, str(dump), ""]).cpu_s


def _describe_plan(report: Json) -> str:
    return f"{report['pending']} pods pending; {report.get('price', 0):,.2f} per hour"


def _in_new_process(call: Callable[..., ResultT], *arguments: object) -> ResultT:
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(call, *arguments).result()


def _write_dump(path: Path, nodes: int, seed: int, *, is_night: bool = False) -> None:
    path.write_text(realistic_cluster.dump(nodes, seed, is_night=is_night))


def _job() -> Json:
    """Return a new Job of two pods with one GPU each, for the serving pools."""
    work = Work("Job", "new", "team-0", "serve", 2, 1000, 4096, gpus=1)
    template = realistic_cluster.template(work)
    del template["spec"]["priority"]
    metadata = {"name": work.name, "namespace": work.team}
    spec = {"completions": work.size, "parallelism": work.size, "template": template}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}


def _loop(dump: Path) -> tuple[float, int]:
    """Return the CPU time of the autoscaler's first loop, and how many nodes it requests."""
    from bench.autoscaler import AutoscalerSettings, FakeBackend, provider_group  # noqa: PLC0415
    from springtide.state.informers import watched_resources  # noqa: PLC0415 - as above, they are large

    by_kind, instances = defaultdict(list), defaultdict(list)
    for item in json.loads(dump.read_bytes())["items"]:
        by_kind[item["apiVersion"], item["kind"]].append(item)
    for node in by_kind["v1", "Node"]:
        labels = node["metadata"]["labels"]
        instances[f"{labels[GROUP]}-{labels[ZONE]}"].append(node["spec"]["providerID"])

    async def run() -> tuple[float, int]:
        backend = FakeBackend((), ())
        backend.provider_groups = [provider_group(name, ids) for name, ids in instances.items()]
        for resource in watched_resources():
            for version in resource.versions if resource.kind != "ConfigMap" else ():
                key = f"{resource.group}/{version}".removeprefix("/"), resource.kind
                backend.lists[resource.path(version)] = iter(by_kind[key])
        controller = await backend.start(AutoscalerSettings())
        started_s = time.process_time()
        await controller.run_once()
        cpu_s = time.process_time() - started_s
        added = sum(group.target - len(group.instances) for group in backend.provider_groups)
        assert added > 0
        return cpu_s, added

    return asyncio.run(run())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=NODES, help="default: %(default)s")
    parser.add_argument("--seed", type=int, default=SEED, help="default: %(default)s")
    parser.add_argument("--repeat", type=int, default=REPEAT, help="default: %(default)s")
    options = parser.parse_args()
    if options.nodes < SMALL_NODES or options.repeat < 1:
        parser.error(f"--nodes must be at least {SMALL_NODES}, and --repeat at least 1")
    # An installed program starts from cached bytecode.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    name = "realistic" if options.nodes == NODES else f"realistic, {options.nodes:,}"
    return print_figures(name, figures(options.nodes, options.seed, options.repeat))


if __name__ == "__main__":
    sys.exit(main())
