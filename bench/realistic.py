"""The CPU time of the reports and of the autoscaler on a production-like cluster of 1,000 nodes.

The cluster is a generated EKS cluster with nine node groups in three zones, whole and shared GPUs,
Kueue queues, gangs, spread rules and disruption budgets. `bench/realistic_cluster.py` says which of
its proportions are public and which are guesses. `consolidate` gets the cluster at night, and the
others get it at the daily peak.

Each command is compared with *loading*: a process that only decodes the same dump and builds the
cluster state. `why -f job` explains one new Job. `why` without a name covers all pending pods, the
verdicts of 100 jobs, and the causes of all jobs. `plan --optimize` is `plan --optimize cost`. The
autoscaler's figure is for its first loop, with a filled cache. The *gap* includes the nodes that
only kube-scheduler's choices make necessary, which the lower bound leaves out.

Each command runs once, on one cluster. Clusters from other seeds differ by up to a half, and a
machine's speed varies by a third or more, so close figures cannot be ranked.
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
from statistics import median
from typing import NamedTuple

from bench import realistic_cluster
from bench.baseline import executables
from bench.figure import Figure
from bench.large_cluster import LOAD
from bench.realistic_cluster import ZONE, Json, Work
from bench.run import print_figures
from bench.size import sized
from bench.subprocesses import run_command

NODES, SMALL_NODES = sized((1000, 100), tiny=(20, 20))
SEEDS, REPEAT = (11,), 1
GROUP = "eks.amazonaws.com/nodegroup"


class Run(NamedTuple):
    """The least CPU time of a command, that of loading its input, and the figures of its report."""

    cpu_s: float
    load_s: float
    peak_mib: float
    summary: dict[str, float]


def measure() -> Iterator[Figure]:
    return figures(NODES, SEEDS, REPEAT)


def figures(nodes: int, seeds: Sequence[int], repeat: int) -> Iterator[Figure]:
    runs: dict[str, dict[str, list[Run]]] = defaultdict(lambda: defaultdict(list))
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        peak, night, small, job = (folder / f"{n}.json" for n in ("peak", "night", "small", "job"))
        job.write_text(json.dumps(new_job()))
        cases = {
            "why -f job": (peak, "why", "-f", str(job), "-o", "json"),
            "plan": (peak, "plan", "-o", "json"),
            "plan on 100 nodes": (small, "plan", "-o", "json"),
            "plan --optimize": (peak, "plan", "--optimize", "cost", "-o", "json"),
            "consolidate": (night, "consolidate", "-o", "json"),
        }
        last_cases = {
            "why": (peak, "why", "-o", "json"),
            "ui --export": (peak, "ui", "--export", str(folder / "report.html")),
        }
        for seed in seeds:
            # This process must stay small, because commands inherit its peak memory.
            _in_new_process(_write_dump, peak, nodes, seed)
            _in_new_process(partial(_write_dump, is_night=True), night, nodes, seed)
            _in_new_process(_write_dump, small, SMALL_NODES, seed)
            for name, (dump, *arguments) in (
                cases | last_cases if seed == seeds[-1] else cases
            ).items():
                for label, run in _run(arguments, dump, repeat).items():
                    runs[label][name].append(run)
        loops = [(_load_s(peak), *_in_new_process(_loop, peak)) for _ in range(repeat)]
    for name in runs["current"]:
        for label, own in runs.items():
            yield _ratio(name if label == "current" else f"{name}, {label},", own[name])
    gaps = [100 * run.summary["gap"] for run in runs["current"]["plan --optimize"]]
    yield Figure("plan --optimize, gap", median(gaps), "%", f"to the lower bound{_by_seed(gaps)}")
    current = [run for own in runs["current"].values() for run in own]
    yield Figure(
        "memory", max(run.peak_mib for run in current), "MiB", "the highest peak of any command"
    )
    incomplete = sum(run.summary["incomplete"] for run in current)
    yield Figure("incomplete", incomplete, "reports", "that skipped work or timed out")
    load_s, cpu_s, added = map(min, zip(*loops, strict=True))
    note = f"{cpu_s:.1f} s against {load_s:.1f} s of CPU; requests {added} nodes"
    yield Figure("autoscaler loop vs load", cpu_s / load_s, "times", note)


def _ratio(name: str, runs: Sequence[Run]) -> Figure:
    ratios = [run.cpu_s / run.load_s for run in runs]
    cpu_s, load_s = median(run.cpu_s for run in runs), median(run.load_s for run in runs)
    note = f"{cpu_s:.1f} s against {load_s:.1f} s of CPU{_by_seed(ratios)}"
    # A change that gains speed by giving a worse answer shows here.
    summary = runs[-1].summary
    if summary["price"]:
        note += f"; the plan's price is {summary['price']:,.2f}"
    if summary["orders"]:
        note += f"; it holds in {summary['held']:.0%} of {summary['orders']} orders"
    if summary["removable"]:
        note += f"; {summary['removable']} nodes are removable"
    return Figure(f"{name} vs load", median(ratios), "times", note)


def _by_seed(values: Sequence[float]) -> str:
    if len(values) == 1:
        return ""
    return "; by seed " + " ".join(f"{value:.2f}" for value in values)


def _run(arguments: Sequence[str], dump: Path, repeat: int) -> dict[str, Run]:
    """Alternate between loading and the executables, so that all see the same machine."""
    loads, costs, output, summaries = [], defaultdict(list), dump.with_name("output"), {}
    for _ in range(repeat):
        loads.append(_load_s(dump))
        for label, program in executables().items():
            with output.open("wb") as file:
                costs[label].append(run_command([program, *arguments, "-f", str(dump)], file))
            summaries[label] = _summary(json.loads(output.read_bytes() or "{}"))
    return {
        label: Run(min(own).cpu_s, min(loads), min(own).peak_mib, summaries[label])
        for label, own in costs.items()
    }


def _summary(report: Json) -> dict[str, float]:
    scheduling, search = report.get("scheduling", {}), report.get("optimization", {})
    is_blocked = any(problem.get("isBlocking") for problem in report.get("problems", ()))
    return {
        "price": report.get("price", 0),
        "orders": scheduling.get("orders", 0),
        "held": scheduling.get("shareHeld", 0),
        "removable": len(report.get("removable", ())),
        "gap": search.get("gap", 0),
        "incomplete": is_blocked or search.get("isTimedOut", False),
    }


def _load_s(dump: Path) -> float:
    return run_command([sys.executable, "-c", LOAD, str(dump), ""]).cpu_s


def _in_new_process[ResultT](call: Callable[..., ResultT], *arguments: object) -> ResultT:
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        return pool.submit(call, *arguments).result()


def _write_dump(path: Path, nodes: int, seed: int, *, is_night: bool = False) -> None:
    path.write_text(realistic_cluster.dump(nodes, seed, is_night=is_night))


def new_job() -> Json:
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
    parser = argparse.ArgumentParser(
        description="Measure the reports and the autoscaler on production-like clusters.",
        epilog="With several seeds, a figure is their median, but `why`, `ui` and the autoscaler "
        "get only the last. The budgets are for the default number of nodes.",
    )
    parser.add_argument("--nodes", type=int, default=NODES, help="default: %(default)s")
    parser.add_argument("--seed", type=int, nargs="+", default=SEEDS, help="default: %(default)s")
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
