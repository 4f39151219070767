"""What seeded peaks of inference cost training behind the real Volcano, with and without Springtide.

Gangs fill ten of twelve nodes. A service grows in steps, then shrinks one replica at a time.
VOLCANO_SCHEDULER and VOLCANO_CONTROLLER_MANAGER name the binaries, and VOLCANO_CRDS the directory
of the CRDs. A peak takes about a minute. The part `bench-volcano` plays the 36 published
seeds; to play others:

    python -m bench.volcano_peaks run gangpreempt $(seq 100 111) > gangpreempt.jsonl
    python -m bench.volcano_peaks table *.jsonl
"""

import argparse
import os
import random
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane, all_programs, control_plane
from tests.e2e.support.volcano_cluster import (
    USERS,
    VARIABLES,
    VolcanoCluster,
    start_volcano_controllers,
)

CONTENDERS = {
    "gangpreempt": "Volcano alone, with `gangpreempt`",
    "springtide": "Springtide behind Volcano, with its defaults",
    "hold": "Springtide behind Volcano, with `return-hold: 24h`",
}
SETTINGS = {"springtide": {}, "hold": {"return-hold": "24h"}}
ALONE = Path(__file__).parent / "settings" / "gangpreempt.conf"
SEEDS = (*range(12), *range(700, 712), *range(900, 912))
NODES = 12
BASE_REPLICAS = 2
GANGS = ((4, 2, 2, 2), (4, 4, 2), (6, 2, 2), (8, 2), (5, 3, 2), (4, 3, 3))
STEP_S = 6
POLL_S = 0.3
TIMEOUT_S = 90
IMAGE_BYTES = 20 * 10**9
LISTED_IMAGES_MAX = 40


class Peak(NamedTuple):
    """The `sizes` of the gangs, and the replicas after each of the service's `steps` up."""

    sizes: list[int]
    steps: list[int]

    @property
    def least(self) -> int:
        """Return the fewest pods with which whole gangs can make room for the last step."""
        totals = {0}
        for size in self.sizes:
            totals |= {total + size for total in totals}
        return min(total for total in totals if total >= self.steps[-1] - BASE_REPLICAS)


class Outcome(msgspec.Struct, kw_only=True):
    """One line of output. Of the `ranks` of the evicted `gangs`, `home` ended on their own nodes."""

    contender: str
    seed: int
    sizes: list[int]
    steps: list[int]
    least: int
    gangs: int = 0
    restarted: int = 0
    ranks: int = 0
    home: int = 0
    pulls: int = 0
    gangs_that_pull: int = 0
    longest_wait_s: float = 0
    stuck: str = ""


class PeakCluster(VolcanoCluster):
    """Nodes list the images that they have run, so that Volcano's image locality works too."""

    def __init__(self, plane: ControlPlane, folder: Path, contender: str) -> None:
        super().__init__(plane, "volcano", folder)
        self.contender = contender
        # For each start of a workload's pods, whether it had to pull.
        self.starts: dict[str, list[bool]] = defaultdict(list)
        self._images: dict[str, list[str]] = defaultdict(list)
        self.scale_up_to(NODES)

    def start_programs(self) -> None:
        if self.contender in SETTINGS:
            self.configure(SETTINGS[self.contender])
            super().start_programs()
            return
        self.ports.clear()
        self.config.write_text(ALONE.read_text())
        start_volcano_controllers(self.plane, "volcano")
        self.start_scheduler("volcano", self.config)

    def settle(self, name: str, size: int) -> float:
        """Return the seconds until exactly `size` pods run, or raise TimeoutError."""
        begun_s = time.monotonic()
        while (running := len(self.running(name))) != size:
            if time.monotonic() - begun_s > TIMEOUT_S:
                raise TimeoutError(f"{name} has {running} of {size} pods")
            time.sleep(POLL_S)
        return time.monotonic() - begun_s

    def _start_pod(self, path: str, uid: str) -> None:
        pod = self.plane.request("GET", path)
        super()._start_pod(path, uid)
        node, name = pod["spec"]["nodeName"], pod["metadata"]["labels"]["app"]
        image, images = pod["spec"]["containers"][0]["image"], self._images[node]
        self.starts[name].append(image not in images)
        if image not in images:
            images.append(image)
            listed = [
                {"names": [known], "sizeBytes": IMAGE_BYTES}
                for known in images[-LISTED_IMAGES_MAX:]
            ]
            self.patch(f"/api/v1/nodes/{node}/status", {"status": {"images": listed}})

    def _check_chips(self, pods: Iterable[Any]) -> None:
        # Volcano alone chooses no chips.
        if self.contender in SETTINGS:
            super()._check_chips(pods)


def draw_peak(seed: int) -> Peak:
    rng = random.Random(seed)
    sizes = list(GANGS[seed % len(GANGS)])
    rng.shuffle(sizes)
    height, steps = rng.randint(4, 9), [BASE_REPLICAS]
    while steps[-1] < height:
        steps.append(min(height, steps[-1] + rng.randint(1, 3)))
    return Peak(sizes, steps)


def play(cluster: PeakCluster, outcome: Outcome) -> None:
    """Play a peak and fill in its counts, or raise TimeoutError."""
    # 1. Each seed has its own names, and so its own images.
    jobs = {f"t{outcome.seed}-{index}": size for index, size in enumerate(outcome.sizes)}
    service = f"infer{outcome.seed}"
    restart = {"event": "PodEvicted", "action": "RestartJob"}
    for name, size in jobs.items():
        cluster.submit_job(name, size, priorityClassName="training", policies=[restart])
        cluster.settle(name, size)
    independent = {"huawei.com/schedule_minAvailable": "1"}
    cluster.deploy(service, BASE_REPLICAS, priority="inference", pods=independent)
    cluster.settle(service, BASE_REPLICAS)
    homes = {name: cluster.nodes_of(name) for name in jobs}
    cluster.starts.clear()

    # 2. The pause lets a gang restart between two steps, as it would in a slower tide.
    for replicas in (*outcome.steps[1:], *reversed(range(BASE_REPLICAS, outcome.steps[-1]))):
        cluster.scale(service, replicas)
        wait_s = cluster.settle(service, replicas)
        outcome.longest_wait_s = max(outcome.longest_wait_s, round(wait_s, 1))
        time.sleep(STEP_S)
    for name, size in jobs.items():
        cluster.settle(name, size)

    # 3. Every start of a training pod since the first step is a restart.
    for name, size in jobs.items():
        nodes = cluster.nodes_of(name)
        if pulled := cluster.starts[name]:
            outcome.gangs += 1
            outcome.restarted += len(pulled)
            outcome.ranks += size
            outcome.home += sum(old == new for old, new in zip(homes[name], nodes, strict=True))
            outcome.pulls += sum(pulled)
            outcome.gangs_that_pull += any(pulled)


def run(contender: str, seeds: Iterable[int]) -> Iterator[Outcome]:
    options = PlaneOptions(has_controllers=True, grace_s=NODE_GRACE_S, users=USERS)
    with (
        tempfile.TemporaryDirectory() as folder,
        control_plane(all_programs(), Path(folder), options) as plane,
        PeakCluster(plane, Path(folder), contender).kubelets() as cluster,
    ):
        cluster.start_programs()
        for seed in seeds:
            peak = draw_peak(seed)
            outcome = Outcome(contender=contender, seed=seed, least=peak.least, **peak._asdict())
            try:
                play(cluster, outcome)
            except TimeoutError as error:
                outcome.stuck = str(error)
            yield outcome
            cluster.reset()


def table(outcomes: Iterable[Outcome]) -> Iterator[str]:
    """Yield the totals as Markdown. Raises ValueError if they would not compare like with like."""
    rows: dict[str, list[Outcome]] = defaultdict(list)
    for outcome in outcomes:
        if outcome.stuck:
            raise ValueError(
                f"{outcome.contender} is stuck in seed {outcome.seed}: {outcome.stuck}"
            )
        rows[outcome.contender].append(outcome)
    least = {outcome.seed: outcome.least for row in rows.values() for outcome in row}
    for contender, row in rows.items():
        if sorted(outcome.seed for outcome in row) != sorted(least):
            raise ValueError(f"{contender} needs one line for each of the seeds {sorted(least)}")
    yield (
        f"| {len(least)} peaks | Gangs evicted | Pods restarted (least: {sum(least.values())}) "
        "| Ranks on their own node | Pulls | Gangs that pull | Longest step of the service |"
    )
    yield "| --- " * 7 + "|"
    for contender, title in CONTENDERS.items():
        if contender in rows:
            yield _row(title, rows[contender])


def _row(title: str, outcomes: Sequence[Outcome]) -> str:
    def total(field: str) -> int:
        return sum(getattr(outcome, field) for outcome in outcomes)

    wait_s = max(outcome.longest_wait_s for outcome in outcomes)
    return (
        f"| {title} | {total('gangs')} | {total('restarted')} | {total('home')} of {total('ranks')} "
        f"| {total('pulls')} | {total('gangs_that_pull')} | {wait_s:.1f} s |"
    )


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    commands = parser.add_subparsers(dest="command", required=True)
    runner = commands.add_parser("run", help="print a line of JSON for each peak")
    runner.add_argument("contender", choices=CONTENDERS)
    runner.add_argument("seeds", type=int, nargs="*", default=SEEDS, help="default: the published")
    totals = commands.add_parser("table", help="add up such lines")
    totals.add_argument("files", type=Path, nargs="+")
    options = parser.parse_args()
    if options.command == "table":
        try:
            lines = b"\n".join(path.read_bytes() for path in options.files)
            print("\n".join(table(msgspec.json.Decoder(Outcome).decode_lines(lines))))
        except (OSError, ValueError, msgspec.DecodeError) as error:
            sys.exit(str(error))
        return
    if missing := [name for name in VARIABLES if not os.environ.get(name)]:
        parser.error(f"set {', '.join(missing)}")
    for outcome in run(options.contender, options.seeds):
        print(msgspec.json.encode(outcome).decode(), flush=True)


if __name__ == "__main__":
    main()
