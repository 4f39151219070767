"""Turns a trace of training jobs and one of inference requests into the input of a simulation.

The folder has `jobs.csv` (arrival_s, run_s, gpus) and `requests.csv` (hour, requests).
"""

import csv
import json
import math
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from springtide.apps.gang.simulation import SimulationOptions
from springtide.apps.gang.training import Submission
from springtide.apps.gang.workloads import DAY_HOURS, PROFILE_ANNOTATION
from springtide.wire.source import InputSource

NODES = 64
NODE_GPUS = 8
REPLICAS_MIN, REPLICAS_MAX = 2, 32
GPUS = {"nvidia.com/gpu": NODE_GPUS}


class TraceError(Exception):
    """A file of the trace is missing or malformed."""


def read_trace(folder: Path, options: SimulationOptions) -> tuple[InputSource, SimulationOptions]:
    """Return the manifests, and the options that replay the trace's whole days."""
    hourly = _hourly_replicas(folder / "requests.csv")
    objects, submissions = list(_cluster()), {}
    path = folder / "jobs.csv"
    for index, (arrival_s, run_s, gpus) in enumerate(_rows(path, "arrival_s", "run_s", "gpus")):
        if not (run_s and 0 < gpus <= NODES * NODE_GPUS):
            limits = f"a run_s above 0, and 1 to {NODES * NODE_GPUS} gpus"
            raise TraceError(f"{path}: job {index + 1} needs {limits}.")
        name, size = f"job{index:03}", math.ceil(gpus / NODE_GPUS)
        tasks = [{"name": "w", "replicas": size, "template": _template(name, "training", {})}]
        spec = {"minAvailable": size, "tasks": tasks}
        objects.append(_object("batch.volcano.sh/v1alpha1", "Job", name, spec=spec))
        submissions[f"default/{name}"] = [Submission(arrival_s, run_s)]
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    return InputSource(str(folder), text.encode()), replace(
        options,
        days=len(hourly) // DAY_HOURS,
        hourly_replicas={"default/serve": hourly},
        submissions=submissions,
    )


def _hourly_replicas(path: Path) -> list[int]:
    rows = _rows(path, "hour", "requests")
    if len(rows) < DAY_HOURS or [hour for hour, _ in rows] != list(range(len(rows))):
        raise TraceError(f"{path}: it needs one row for each hour from 0, for at least a day.")
    peak = max(requests for _, requests in rows) or 1
    return [max(math.ceil(REPLICAS_MAX * requests / peak), REPLICAS_MIN) for _, requests in rows]


def _rows(path: Path, *columns: str) -> list[list[int]]:
    try:
        records = list(csv.DictReader(path.read_text(encoding="utf-8-sig").splitlines()))
    except (OSError, UnicodeError, csv.Error) as error:
        raise TraceError(f"{path}: cannot read it: {error}") from error
    if not records:
        raise TraceError(f"{path}: it has no rows.")
    for number, record in enumerate(records, start=1):
        for column in columns:
            if not (record.get(column) or "").strip().isdecimal():
                raise TraceError(f"{path}: row {number} needs a whole number as {column}.")
    return [[int(record[column]) for column in columns] for record in records]


def _cluster() -> Iterator[dict[str, object]]:
    status = {"allocatable": {"cpu": 96, "memory": "1Ti", "pods": 110, **GPUS}}
    for index in range(NODES):
        yield _object("v1", "Node", f"n{index:02}", status=status)
    api = "scheduling.k8s.io/v1"
    yield _object(api, "PriorityClass", "inference", value=1000)
    yield _object(api, "PriorityClass", "training", value=100, preemptionPolicy="Never")
    spec = {
        "replicas": REPLICAS_MAX,
        "selector": {"matchLabels": {"app": "serve"}},
        "template": _template("serve", "inference", {PROFILE_ANNOTATION: str(REPLICAS_MAX)}),
    }
    yield _object("apps/v1", "Deployment", "serve", spec=spec)


def _object(api: str, kind: str, name: str, **fields: object) -> dict[str, object]:
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}


def _template(name: str, priority: str, annotations: dict[str, str]) -> dict[str, object]:
    container = {"name": "main", "image": f"{name}:1", "resources": {"limits": GPUS}}
    spec = {"schedulerName": "volcano", "priorityClassName": priority, "containers": [container]}
    return {"metadata": {"labels": {"app": name}, "annotations": annotations}, "spec": spec}
