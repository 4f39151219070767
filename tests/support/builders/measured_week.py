"""A cluster, and what happened on its devices in the last eight days, minute by minute."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

import numpy as np

from tests.support.builders.dcgm import ENGINE_ACTIVE, GPU_UTIL, dcgm_labels
from tests.support.harness.prometheus_history import Series

HOUR, DAY = 60, 24 * 60
FIRST, LAST = -8 * DAY, 30
"""Minutes from now. The samples go on for as long as the tests may run."""
OUTAGE = range(-3 * DAY - 2 * HOUR - 3, -3 * DAY + 11 * HOUR)
"""Prometheus scraped nothing."""
RESTART = -2 * DAY - 17
"""The exporter's pod was replaced."""
STALE = np.array([0x7FF0000000000002], np.uint64).view(np.float64)[0]


class Run(NamedTuple):
    """A pod holds a card, or with a slash in `device` a MIG instance. `busy` is the device's."""

    pod: str
    device: str
    busy: Callable[[int], float]
    start: int = FIRST
    end: int = LAST
    scraped_until: int = LAST
    style: str = ""


def _constant(value: float) -> Callable[[int], float]:
    return lambda _: value


def _office_hours(minute: int) -> float:
    return 0.9 if minute % DAY < 8 * HOUR else 0.2


RUNS = (
    Run("train/busy", "a", _office_hours),
    Run("train/half", "b", _constant(0.8)),
    Run("train/half", "c", _constant(0)),
    # Work between the steps of a subquery.
    Run("serve/bursts", "d", lambda minute: float(minute % 10 == 3)),
    Run("serve/light", "e", _constant(0.02)),
    Run("batch/ended", "f", _constant(1), end=-4 * DAY - 7),
    Run("lab/notebook", "f", _constant(0), start=-4 * DAY - 7),
    Run("lab/woke-up", "g", lambda minute: float(minute > -2 * HOUR)),
    Run("lab/new", "h", _constant(0), start=-35),
    Run("lab/lost", "i", _constant(0), scraped_until=-DAY),
    Run("mig/busy", "j/1", _constant(0.6)),
    Run("mig/quiet", "j/2", _constant(0)),
    Run("slice-a/first", "k", _constant(0.5)),
    Run("slice-b/second", "k", _constant(0.5), start=-5 * DAY - 100),
    Run("process/blind-0", "l", _constant(0.7), style="per-process"),
    Run("process/blind-1", "l", _constant(0.7), style="per-process"),
    Run("honor/quiet", "m", _constant(0), start=-2 * DAY, style="honor-labels"),
    Run("old/busy", "n", _constant(0.4), style="old-namespace"),
    Run("twice/busy", "o", _constant(0.3), style="two-jobs"),
    Run("lab/crashing", "p", _constant(0)),
)
UNMEASURED = "lab/no-exporter"


def _is_scraped(run: Run, minute: int) -> bool:
    return minute not in OUTAGE and minute < run.scraped_until


def expected_hours(first: int, last: int) -> dict[str, tuple[float, float]]:
    """Return the allocated and used device-hours of each namespace between two minutes."""
    hours = defaultdict(lambda: [0.0, 0.0])
    for minute in range(first, last):
        holders = defaultdict(list)
        for run in RUNS:
            if run.start <= minute < run.end and _is_scraped(run, minute):
                holders[run.device].append(run)
        for runs in holders.values():
            for run in runs:
                row = hours[run.pod.partition("/")[0]]
                row[0] += 1 / len(runs) / HOUR
                row[1] += run.busy(minute) / len(runs) / HOUR
    return {name: (allocated, used) for name, (allocated, used) in hours.items()}


def week_series(now_s: int, *, first: int = FIRST) -> Iterator[Series]:
    """Yield what Prometheus stores, with a stale marker wherever a series stops."""
    scrapes = defaultdict(dict)
    for device in dict.fromkeys(run.device for run in RUNS):
        runs = [run for run in RUNS if run.device == device]
        for is_new, minutes in enumerate((range(first, RESTART), range(max(first, RESTART), LAST))):
            exporter = f"nvidia-dcgm-exporter-{is_new}"
            free = _labels(runs[0]._replace(pod=""), exporter)
            held = [(run, _labels(run, exporter)) for run in runs]
            for minute in minutes:
                if not _is_scraped(runs[0], minute):
                    continue
                active = [(run, keys) for run, keys in held if run.start <= minute < run.end]
                is_per_process = runs[0].style == "per-process"
                for run, keys in active:
                    for key in keys:
                        scrapes[key][minute] = 0 if is_per_process else run.busy(minute)
                for key in free if is_per_process or not active else ():
                    scrapes[key][minute] = active[0][0].busy(minute) if active else 0
    for key, samples in scrapes.items():
        labels, minutes = dict(key), np.array(list(samples))
        values = np.array(list(samples.values())) * (100.0 if GPU_UTIL in labels.values() else 1.0)
        ends = np.flatnonzero(np.diff(minutes, append=LAST + 1) > 1) + 1
        minutes = np.insert(minutes, ends, minutes[ends - 1] + 1)
        yield Series(labels, now_s + 60 * minutes, np.insert(values, ends, STALE))


def _labels(run: Run, exporter: str) -> list[frozenset[tuple[str, str]]]:
    card, _, instance = run.device.partition("/")
    labels = dcgm_labels(
        ENGINE_ACTIVE if instance else GPU_UTIL,
        card,
        run.pod if run.style != "old-namespace" else "",
        exporter=exporter,
        honor_labels=run.style == "honor-labels",
    )
    copies = [labels]
    if instance:
        labels |= {"GPU_I_ID": instance, "GPU_I_PROFILE": "3g.40gb"}
    elif run.style == "per-process" and run.pod:
        labels |= {"pod_uid": run.pod, "vgpu": run.pod[-1]}
    elif run.style == "old-namespace":
        labels["uuid"] = labels.pop("UUID")
        if run.pod:
            labels["pod_namespace"], labels["pod_name"] = run.pod.split("/")
    elif run.style == "two-jobs":
        copies.append(dcgm_labels(GPU_UTIL, card, run.pod, honor_labels=True, job=exporter))
    elif not run.style:
        # A whole card has the profiling metric too.
        copies.append(labels | {"__name__": ENGINE_ACTIVE})
    return [frozenset(copy.items()) for copy in copies]


def week_cluster() -> Mapping[str, object]:
    """Return the pods that exist now, on one node with 24 GPUs."""
    counts = defaultdict(int, {UNMEASURED: 1})
    for run in RUNS:
        if run.end == LAST:
            counts[run.pod] += 1
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "gpu-0", "labels": {"node.kubernetes.io/instance-type": "big"}},
        "status": {
            "allocatable": {"cpu": "64", "memory": "512Gi", "pods": "110", "nvidia.com/gpu": "24"},
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }
    pods = [gpu_pod(key, count) for key, count in counts.items()]
    return {"apiVersion": "v1", "kind": "List", "items": [node, *pods]}


def gpu_pod(key: str, gpus: int) -> Mapping[str, object]:
    namespace, _, name = key.partition("/")
    container = {"name": "main", "resources": {"limits": {"nvidia.com/gpu": str(gpus)}}}
    state = {"waiting": {"reason": "CrashLoopBackOff"}} if name == "crashing" else {"running": {}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "uid": key},
        "spec": {"nodeName": "gpu-0", "containers": [container]},
        "status": {"phase": "Running", "containerStatuses": [{"name": "main", "state": state}]},
    }
