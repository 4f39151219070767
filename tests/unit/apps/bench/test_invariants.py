"""Every violation of a run invariant is detected and named."""

from typing import Any

import msgspec
import numpy as np
import pytest

from springtide.apps.bench.invariants import UNLIMITED, first_violation
from springtide.apps.bench.policies import POLICIES
from springtide.apps.bench.worker import build_workload, read_trace
from springtide.engine.trace import (
    RandomStream,
    SplitMix64,
    TraceRun,
    TraceWorkload,
    seeded_workload,
)
from springtide.model.trace import TraceNode, TracePod
from tests.support.builders.bench_jobs import job

NODES = (
    TraceNode(name="a", cpu_milli=8000, memory_mib=1000, gpus=2, model="T4"),
    TraceNode(name="b", cpu_milli=8000, memory_mib=1000, gpus=1, model="P100"),
)


def replay(*pods: TracePod) -> tuple[TraceWorkload, TraceRun]:
    workload = seeded_workload(NODES, pods, seed=1, tune=0)
    return workload, run_of(workload)


def run_of(workload: TraceWorkload) -> TraceRun:
    trace_replay = POLICIES["first-fit"](workload, SplitMix64(1, RandomStream.POLICY))
    for _ in range(len(workload.arrivals)):
        trace_replay.place()
    return trace_replay.run()


def example() -> tuple[TraceWorkload, TraceRun]:
    spec = job()
    workload = build_workload(spec.order, *read_trace(spec.nodes, spec.pods))
    return workload, run_of(workload)


def test_correct_run_has_no_violation() -> None:
    assert first_violation(*example()) is None


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"labels": {"q1": 1.0}}, "the labels add up to 1.0"),
        ({"failed_by_class": {"cpu": 10_000}}, "the per-class counts differ"),
        ({"cpu_used_milli": 1}, "the CPU or memory in use is miscounted"),
        ({"memory_used_mib": 1}, "the CPU or memory in use is miscounted"),
        ({"gpus_touched": 1}, "GPUs are in use, but 1 are reported"),
    ],
)
def test_detects_wrong_totals(changes: dict[str, Any], message: str) -> None:
    workload, run = example()

    violation = first_violation(workload, msgspec.structs.replace(run, **changes))

    assert violation is not None
    assert message in violation


@pytest.mark.parametrize("name", ["used_milli", "arrived_milli"])
def test_detects_a_wrong_curve_and_names_the_arrival(name: str) -> None:
    workload, run = example()
    column = getattr(run, name).copy()
    column[3] += 1

    violation = first_violation(workload, msgspec.structs.replace(run, **{name: column}))

    assert violation is not None
    assert violation.startswith("arrival 3: ")


@pytest.mark.parametrize("frag_milli", [-1.0, 13_001.0])
def test_detects_impossible_fragmentation_and_names_the_arrival(frag_milli: float) -> None:
    workload, run = example()
    column = run.frag_milli.copy()
    column[2] = frag_milli

    violation = first_violation(workload, msgspec.structs.replace(run, frag_milli=column))

    assert violation is not None
    assert violation.startswith("arrival 2: ")
    assert "milli-GPUs are fragmented" in violation


def pod(name: str, *, gpus: int = 1, gpu_milli: int = 600, cpu_milli: int = 1000) -> TracePod:
    return TracePod(
        name=name,
        cpu_milli=cpu_milli,
        memory_mib=10,
        gpus=gpus,
        gpu_milli=gpu_milli,
        models=("T4",) if gpus else (),
    )


def violation_on(
    *pods: TracePod, to: str, devices: tuple[int, ...] = (), pods_per_gpu: int = UNLIMITED
) -> str | None:
    """Return the violation if all pods are placed on that node, or nowhere, with these GPUs."""
    workload, run = replay(*pods)
    rows = {node.name: row for row, node in enumerate(workload.nodes)}
    nodes = np.full(len(pods), rows.get(to, -1), np.int32)
    altered = msgspec.structs.replace(run, nodes=nodes, devices=(devices,) * len(pods))
    return first_violation(workload, altered, pods_per_gpu=pods_per_gpu)


def test_detects_an_overcommitted_gpu() -> None:
    violation = violation_on(pod("x"), pod("y"), to="a", devices=(0,))

    assert violation is not None
    assert violation.endswith("its GPU is overcommitted or has too many pods")


def test_detects_too_many_pods_on_a_gpu() -> None:
    pods = [pod(name, gpu_milli=100) for name in "xyz"]

    violation = violation_on(*pods, to="a", devices=(0,), pods_per_gpu=2)

    assert violation_on(*pods, to="a", devices=(0,), pods_per_gpu=3) != violation
    assert violation is not None
    assert violation.startswith("arrival 2, ")


def test_rejection_is_valid_when_every_gpu_is_at_its_pod_limit() -> None:
    violation = violation_on(pod("x"), to="nowhere", pods_per_gpu=0)

    # The sums of the run are those of one that was placed.
    assert violation == "arrival 0: the requested or used milli-GPUs are miscounted"


def test_detects_an_overcommitted_node() -> None:
    wide = [pod(name, gpus=0, gpu_milli=0, cpu_milli=5000) for name in "xy"]

    violation = violation_on(*wide, to="a")

    assert violation is not None
    assert violation.endswith("its node is overcommitted on CPU, memory or pods")


@pytest.mark.parametrize("devices", [(), (0, 1), (0, 0)])
def test_detects_a_pod_with_the_wrong_number_of_gpus(devices: tuple[int, ...]) -> None:
    requested = 1 if len(set(devices)) != 1 else 2
    violation = violation_on(pod("x", gpus=requested, gpu_milli=1000), to="a", devices=devices)

    assert violation == (f"arrival 0, pod x: it requests {requested} GPUs but has {list(devices)}")


def test_detects_a_gpu_that_the_node_lacks() -> None:
    violation = violation_on(pod("x"), to="b", devices=(1,))

    assert violation is not None
    assert "some of which the node lacks" in violation


def test_detects_a_model_that_the_pod_does_not_accept() -> None:
    violation = violation_on(pod("x"), to="b", devices=(0,))

    assert violation == "arrival 0, pod x: it does not accept model P100"


def test_detects_a_rejected_pod_that_fits() -> None:
    violation = violation_on(pod("x"), to="nowhere")

    assert violation is not None
    assert violation.startswith("arrival 0, pod x: it was rejected but fits the node of rank ")


def test_detects_a_lost_arrival() -> None:
    workload, run = replay(pod("x"), pod("y"))

    violation = first_violation(workload, msgspec.structs.replace(run, nodes=run.nodes[:1]))

    assert violation == "2 pods arrived, but 1 were placed or failed"
