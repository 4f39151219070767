"""The queries, time and memory of `usage --prometheus`, with a week of samples for 8,000 devices.

A real Prometheus holds seven days of `DCGM_FI_DEV_GPU_UTIL`, with one sample a minute, and no other
metric. Prometheus shares the machine's cores with the command. A pod holds every card. One card in
four gets a new pod every day, and one in ten does no work. For comparison, the same command also
runs without `--prometheus`.
"""

import argparse
import json
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import numpy as np

from bench.baseline import CURRENT, executables
from bench.figure import Figure
from bench.run import print_figures
from bench.size import sized
from bench.subprocesses import best_runs, run_command
from springtide.edge.machine import MachineWallClock
from tests.support.builders.dcgm import GPU_UTIL, dcgm_labels
from tests.support.harness.prometheus_history import Series, prometheus_with, query_count

DEVICES = sized(8000, tiny=40)
INTERVAL_S, CARDS_PER_NODE, DAYS = 60, 8, 7


def measure() -> Iterator[Figure]:
    return figures(DEVICES, INTERVAL_S)


def figures(devices: int, interval_s: int) -> Iterator[Figure]:
    program = shutil.which("prometheus")
    if program is None:
        sys.exit("measured_use: There is no prometheus on the path: install Prometheus.")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        dump, output = folder / "cluster.json", folder / "report.json"
        dump.write_text("\n".join(map(json.dumps, _objects(devices))))
        with prometheus_with(program, folder, _series(devices, interval_s)) as url:
            arguments = ["usage", str(dump), "-o", "json"]
            plain = run_command([CURRENT, *arguments])
            arguments += "--prometheus", url
            with output.open("wb") as file:
                cost = run_command([CURRENT, *arguments], file)
            queries = query_count(url)
            if baseline := executables().get("baseline"):
                commands = {"baseline": [baseline, *arguments], "current": [CURRENT, *arguments]}
                before, cost = best_runs(commands, repeat=2).values()
        report = json.loads(output.read_bytes())
    assert "measured" in report, report["problems"]
    unused = sum(row["unusedDevices"] for row in report["measured"]["workloads"])
    too_early = sum(item["kind"] == "TooEarly" for item in report["notWaste"])
    # Every other card that does no work has had its pod for less than a day.
    expected = len(range(10, devices, 20)), len(range(0, devices, 20))
    assert (unused, too_early) == expected, (unused, too_early)
    note = f"{devices:,} devices, {DAYS} days, a sample every {interval_s} s"
    yield Figure("queries", queries, "queries", note)
    yield Figure(
        "memory", cost.peak_mib, "MiB", f"peak; {plain.peak_mib:.0f} MiB without Prometheus"
    )
    yield Figure("CPU", cost.cpu_s, "s", f"{plain.cpu_s:.1f} s without Prometheus")
    yield Figure("wall time", cost.wall_s, "s", "mostly the wait for Prometheus")
    if baseline:
        yield Figure("CPU vs baseline", cost.cpu_s / before.cpu_s, "times", f"{before.cpu_s:.1f} s")
        yield Figure(
            "wall vs baseline", cost.wall_s / before.wall_s, "times", f"{before.wall_s:.0f} s"
        )


def _pod(card: int, days_ago: int = 0) -> tuple[str, str]:
    return f"team-{card % 40}", f"train-{card}-{days_ago if card % 4 == 0 else 0}"


def _objects(devices: int) -> Iterator[dict[str, object]]:
    for card in range(devices):
        node = f"gpu-{card // CARDS_PER_NODE}"
        if card % CARDS_PER_NODE == 0:
            room = {"cpu": "192", "memory": "2000Gi", "pods": "110", "nvidia.com/gpu": "8"}
            labels = {"node.kubernetes.io/instance-type": "p5.48xlarge"}
            yield {
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": node, "labels": labels},
                "status": {
                    "allocatable": room,
                    "conditions": [{"type": "Ready", "status": "True"}],
                },
            }
        namespace, name = _pod(card)
        container = {"name": "main", "resources": {"limits": {"nvidia.com/gpu": "1"}}}
        yield {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": name, "namespace": namespace, "uid": name},
            "spec": {"nodeName": node, "containers": [container]},
            "status": {"phase": "Running"},
        }


def _series(devices: int, interval_s: int) -> Iterator[Series]:
    rng, now_s = np.random.default_rng(0), int(MachineWallClock().unix_s())
    # Loading takes a while, so the samples go on a little beyond the present.
    times_s = np.arange(now_s - DAYS * 86_400, now_s + 900, interval_s)
    days = np.array_split(times_s, DAYS)
    for card in range(devices):
        exporter = f"nvidia-dcgm-exporter-{card // CARDS_PER_NODE}"
        for index, times in enumerate(days):
            pod = "/".join(_pod(card, DAYS - 1 - index))
            values = rng.integers(20, 100, len(times)) * (card % 10 != 0)
            yield Series(
                dcgm_labels(GPU_UTIL, f"{card:036}", pod, exporter=exporter), times, values
            )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--devices", type=int, default=DEVICES, help="default: %(default)s")
    parser.add_argument("--interval", type=int, default=INTERVAL_S, help="default: %(default)s")
    options = parser.parse_args()
    return print_figures("measured_use", figures(options.devices, options.interval))


if __name__ == "__main__":
    sys.exit(main())
