"""How much more CPU time the reports and the companion take if a cluster has an ordinary feature.

Each figure divides a whole command on the production-like cluster with one feature by the same
command without it, at the daily peak. The two take turns, and the quickest of three runs counts.

- *NodePools*: Karpenter has six NodePools that allow whole instance categories in three zones,
  which makes about 380 node groups.
- *Sweep*: six Jobs of one pod each wait for whole GPUs, for every five nodes.
- *Second profile*: one service uses a profile of kube-scheduler that packs.

*Growth* is the largest factor between 100 and 1,000 nodes of any of these commands. The
companion's figures are for its first loop, with a filled cache, and run once.
"""

import asyncio
import json
import multiprocessing
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from unittest.mock import patch

from bench import realistic_cluster
from bench.baseline import executables
from bench.figure import Figure
from bench.realistic_cluster import Json
from bench.realistic_features import node_claims, node_pools, second_profile, sweep
from bench.size import sized
from bench.subprocesses import CommandCost, run_command

SIZES = sized((100, 1000), tiny=(20, 30))
REPEAT = sized(3, tiny=1)
SEED = 47
PLAIN = "plain"
FEATURES = {"NodePools": node_pools, "sweep": sweep, "second profile": second_profile}
COMMANDS = {
    "plan": tuple(FEATURES),
    "why": ("NodePools",),
    "usage": ("NodePools",),
    "consolidate": ("NodePools",),
}
SIZE_NAMES = ("100 nodes", "1,000 nodes")


def measure() -> Iterator[Figure]:
    # Only a helper holds the large inputs: commands inherit this process's peak memory.
    context = multiprocessing.get_context("spawn")
    costs: dict[tuple[str, str], list[CommandCost]] = {}
    with tempfile.TemporaryDirectory() as temporary, ProcessPoolExecutor(1, context) as helper:
        folder = Path(temporary)
        for nodes, size in zip(SIZES, SIZE_NAMES, strict=True):
            helper.submit(_write_dumps, folder, nodes).result()
            for command, features in COMMANDS.items():
                best = _best_costs(command, (PLAIN, *features), folder)
                for feature in features:
                    costs.setdefault((command, feature), []).append(best[feature])
                    figure = _ratio(
                        f"{command}, {feature}, {size}", best[feature].cpu_s, best[PLAIN].cpu_s
                    )
                    if command == "plan":
                        orders = helper.submit(_orders, folder, feature).result()
                        figure = figure._replace(note=f"{figure.note}; {orders}")
                    yield figure
    growth, (command, feature) = max(
        (large.cpu_s / small.cpu_s, key) for key, (small, large) in costs.items()
    )
    yield Figure("growth", growth, "times", f"{command} with {feature}")
    peak_mib = max(cost.peak_mib for own in costs.values() for cost in own)
    yield Figure("memory", peak_mib, "MiB", "the highest peak of any command")
    loops = {}
    for feature in (PLAIN, "NodePools", "sweep"):
        with ProcessPoolExecutor(1, context) as helper:
            loops[feature] = helper.submit(_companion_loop_s, feature).result()
    for feature in ("NodePools", "sweep"):
        yield _ratio(f"companion, {feature}, {SIZE_NAMES[-1]}", loops[feature], loops[PLAIN])


def _ratio(name: str, cpu_s: float, plain_s: float) -> Figure:
    return Figure(name, cpu_s / plain_s, "times", f"{cpu_s:.2f} s against {plain_s:.2f} s")


def _cluster(feature: str, nodes: int) -> list[Json]:
    objects = list(realistic_cluster.cluster(nodes, SEED))
    if feature != PLAIN:
        FEATURES[feature](objects)
    return objects


def _write_dumps(folder: Path, nodes: int) -> None:
    for feature in (PLAIN, *FEATURES):
        dump = {"apiVersion": "v1", "kind": "List", "items": _cluster(feature, nodes)}
        (folder / f"{feature}.json").write_text(json.dumps(dump))


def _best_costs(command: str, features: tuple[str, ...], folder: Path) -> dict[str, CommandCost]:
    program = executables()["current"]
    costs: dict[str, list[CommandCost]] = {feature: [] for feature in features}
    for _ in range(REPEAT):
        for feature in features:
            arguments = [program, command, "-f", str(folder / f"{feature}.json"), "-o", "json"]
            with (folder / f"{feature}.report").open("wb") as report:
                costs[feature].append(run_command(arguments, report))
    return {feature: min(own) for feature, own in costs.items()}


def _orders(folder: Path, feature: str) -> str:
    """Describe the checks of the two plans. A plan that gains speed by fewer orders shows here."""
    own, plain = (
        json.loads((folder / f"{name}.report").read_bytes())["scheduling"]
        for name in (feature, PLAIN)
    )
    assert not own["isCutOff"], f"the check of the plan with {feature} was cut off"
    return f"{own['pods']:,} pods in {own['orders']} orders against {plain['pods']:,} in {plain['orders']}"


def _companion_loop_s(feature: str) -> float:
    """Return the CPU time of the companion's first loop, beside Karpenter or Cluster Autoscaler."""
    # These are large, and only the helper needs them.
    from springtide.apps.autoscaler.controller import AutoscalerController  # noqa: PLC0415
    from springtide.runtime import virtual_time  # noqa: PLC0415
    from tests.support.harness.companion import CompanionCluster  # noqa: PLC0415

    objects, loops_s, run_once = _cluster(feature, SIZES[-1]), [], AutoscalerController.run_once
    has_looped = asyncio.Event()
    if feature == "NodePools":
        objects += node_claims(objects)

    async def timed(controller: AutoscalerController) -> None:
        started_s = time.process_time()
        await run_once(controller)
        loops_s.append(time.process_time() - started_s)
        has_looped.set()

    async def run() -> None:
        cluster = CompanionCluster.of_dump(objects)
        before = cluster.requests
        with patch.object(AutoscalerController, "run_once", timed):
            cluster.start()
            await has_looped.wait()
        assert cluster.requests > before, cluster.logs

    virtual_time.run(run())
    return loops_s[0]
