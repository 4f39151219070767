"""Node time above the minimum, pending time and evictions under the workload of the churn test.

Cluster Autoscaler runs too if CLUSTER_AUTOSCALER names its binary. For other seeds, run
`python -m bench.autoscaler_churn SEED...` after `make controlplane addons`.
"""

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from bench.figure import Figure
from tests.e2e.support.autoscaler.churn.checker import useless_nodes
from tests.e2e.support.autoscaler.churn.costs import Costs, costs
from tests.e2e.support.autoscaler.churn.history import Event
from tests.e2e.support.autoscaler.churn.runner import run, start_peer, start_springtide
from tests.e2e.support.autoscaler.churn.workload import Phase, generate
from tests.e2e.support.autoscaler.cluster_autoscaler import VARIABLE
from tests.e2e.support.controlplane import ControlPlane, all_programs
from tools.addons.build import addon_dir

SEEDS = (1, 2, 3)
STAGGER_S = 20
"""The seeds mostly wait, so they run side by side, with their bursts at different times."""
# Without this, Cluster Autoscaler lets GPU pods wait for 30 s, which no flag shortens.
BYPASS = "--bypassed-scheduler-names=default-scheduler"
# Its default of 5 requests per second is meant for loops that are 20 times slower.
CLIENT_LIMITS = ("--kube-client-qps=100", "--kube-client-burst=200")


def measure() -> Iterator[Figure]:
    return compare([generate(seed) for seed in SEEDS])


def compare(workloads: Sequence[list[Phase]]) -> Iterator[Figure]:
    """Yield each autoscaler's sums over the workloads."""
    if all_programs() is None or not addon_dir("kwok").exists():
        sys.exit(
            "autoscaler_churn: There is no control plane or no kwok: run `make controlplane addons`."
        )
    autoscalers = {"Springtide": lambda plane: start_springtide(plane, BYPASS)}
    if os.environ.get(VARIABLE):
        autoscalers["Cluster Autoscaler"] = lambda plane: start_peer(plane, BYPASS, *CLIENT_LIMITS)
    for name, start in autoscalers.items():
        with ThreadPoolExecutor(len(workloads)) as pool:
            runs = [
                pool.submit(_run_after, STAGGER_S * index, phases, start)
                for index, phases in enumerate(workloads)
            ]
        histories = [finished.result() for finished in runs]
        total = Costs(*map(sum, zip(*map(costs, histories), strict=True)))
        bought = sum(event.is_a("Node", "ADDED") for history in histories for event in history)
        useless = sum(len(useless_nodes(history)) for history in histories)
        hours = (
            f"{total.excess_node_s / 3600:.4f} node-hours above {total.minimum_node_s / 3600:.4f}"
        )
        yield Figure(f"{name}, excess", total.excess_node_s, "node-s", hours)
        yield Figure(f"{name}, pending", total.pending_s, "pod-s", "of pods that can run")
        yield Figure(f"{name}, evictions", total.evictions, "pods", "")
        yield Figure(f"{name}, useless", useless, "nodes", f"of {bought} bought")


def _run_after(
    delay_s: float, phases: list[Phase], start: Callable[[ControlPlane], None]
) -> list[Event]:
    time.sleep(delay_s)
    with tempfile.TemporaryDirectory() as folder:
        return run(phases, Path(folder), start, is_timed=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seeds", nargs="+", type=int)
    parser.add_argument(
        "--uniform", action="store_true", help="no node differs from its group's template"
    )
    options = parser.parse_args()
    workloads = [generate(seed) for seed in options.seeds]
    if options.uniform:
        workloads = [[replace(phase, differences=()) for phase in phases] for phases in workloads]
    for name, value, unit, note in compare(workloads):
        print(f"{name:32} {value:8,.0f} {unit:8} {note}", flush=True)


if __name__ == "__main__":
    main()
