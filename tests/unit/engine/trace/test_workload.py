"""Seeded and recorded arrival order, clones and node ranks."""

import math
from collections import Counter

import pytest

from springtide.engine.trace import (
    RandomStream,
    SplitMix64,
    UnusableTraceError,
    recorded_workload,
    seeded_workload,
)
from springtide.engine.trace.typical_pods import typical_pods
from springtide.engine.trace.workload import tune_arrivals
from tests.support.builders.traces import (
    openb_nodes,
    openb_pods,
    openb_recorded,
    trace_node,
    trace_pod,
)

NODES = [trace_node(f"n{index}", gpus=4) for index in range(3)]
PODS = [trace_pod(f"p{index}", gpus=index % 2, milli=1000 * (index % 2)) for index in range(8)]
DRAWN = [2802244911, 3011683077, 1662685524, 2819275404]
"""The high halves of SplitMix64 after its own first output, worked out by itself."""


def test_the_generator_draws_the_numbers_of_its_definition() -> None:
    rng = SplitMix64(0, RandomStream.ORDER)

    drawn = [rng.choice_index(2**32) for _ in range(4)]

    assert drawn == DRAWN


def test_each_index_is_drawn_about_equally_often() -> None:
    rng = SplitMix64(1, RandomStream.POLICY)

    counts = Counter(rng.choice_index(7) for _ in range(7000))

    assert set(counts) == set(range(7))
    assert max(abs(count - 1000) for count in counts.values()) < 150


def test_numbers_that_would_favour_small_indices_are_drawn_again() -> None:
    rng = SplitMix64(1, RandomStream.POLICY)
    count = 2**63 + 2**62

    drawn = [rng.choice_index(count) for _ in range(300)]

    assert all(index < count for index in drawn)
    assert 60 < sum(index < count // 3 for index in drawn) < 140


def test_streams_and_seeds_are_independent() -> None:
    sources = [SplitMix64(seed, stream) for seed in (1, 2) for stream in RandomStream]

    assert len({source.choice_index(2**63) for source in sources}) == len(sources)


def test_a_seed_gives_the_same_workload_whatever_the_order_of_the_files() -> None:
    forward = seeded_workload(NODES, PODS, seed=3, tune=0)
    backward = seeded_workload(NODES[::-1], PODS[::-1], seed=3, tune=0)

    assert forward.nodes == backward.nodes
    assert forward.pods == backward.pods
    assert forward.arrivals.tolist() == backward.arrivals.tolist()


def test_every_pod_arrives_once_without_tuning() -> None:
    workload = seeded_workload(NODES, PODS, seed=3, tune=0)

    assert sorted(workload.arrivals.tolist()) == list(range(8))
    assert not workload.is_clone.any()
    assert workload.arrivals.tolist() != sorted(workload.arrivals.tolist())


def test_the_order_of_a_seed_never_changes() -> None:
    workload = seeded_workload(NODES, PODS, seed=42, tune=0)

    assert workload.arrivals.tolist() == [1, 3, 4, 5, 0, 7, 6, 2]
    assert [node.name for node in workload.nodes] == ["n2", "n1", "n0"]


def test_clones_are_appended_until_the_next_would_exceed_the_target() -> None:
    pods = [trace_pod("whole"), trace_pod("pair", gpus=2), trace_pod("cpu", gpus=0, milli=0)]

    workload = seeded_workload([trace_node(gpus=8)], pods, seed=5, tune=0.9)

    arrived = [workload.pods[index] for index in workload.arrivals.tolist()]
    total = sum(pod.gpus for pod in arrived)
    assert sorted(pod.name for pod in arrived[:3]) == ["cpu", "pair", "whole"]
    assert workload.is_clone.tolist() == [False] * 3 + [True] * (len(arrived) - 3)
    # 7.2 GPUs are the aim; a draw counts as one GPU, so a pair may come at 6.
    assert total in {7, 8}


def test_the_number_of_clones_is_bounded() -> None:
    with pytest.raises(UnusableTraceError, match=r"^The target GPU demand needs 20 pods or more"):
        tune_arrivals(
            [0],
            [trace_pod()],
            target_milli=1e6,
            rng=SplitMix64(1, RandomStream.TUNING),
            arrivals_max=20,
        )


def test_pods_are_dropped_at_random_above_the_target() -> None:
    pods = [trace_pod(f"p{index:02}") for index in range(40)]

    workload = seeded_workload([trace_node(gpus=8)], pods, seed=5, tune=1.3)
    untuned = seeded_workload([trace_node(gpus=8)], pods, seed=5, tune=0)

    remaining = workload.arrivals.tolist()
    assert len(remaining) == 10
    assert remaining == [index for index in untuned.arrivals.tolist() if index in remaining]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("name", "count"), [("default", 10914), ("multigpu50", 6359)])
def test_public_trace_is_tuned_to_the_target_demand(name: str, count: int) -> None:
    workload = seeded_workload(openb_nodes(), openb_pods(name), seed=42, tune=1.3)

    requested_milli = sum(
        workload.pods[i].gpus * workload.pods[i].gpu_milli for i in workload.arrivals
    )
    assert 1.299 < requested_milli / workload.capacity.gpu_milli <= 1.3
    assert len(workload.arrivals) == count
    assert workload.is_clone.any() == (name == "default")


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("name", "count"), [("default", 35), ("multigpu50", 43), ("gpuspec33", 127)]
)
def test_number_of_typical_pods_in_the_public_trace(name: str, count: int) -> None:
    typical = typical_pods(openb_pods(name))

    assert len(typical) == count
    assert math.fsum(pod.share for pod in typical) == pytest.approx(1)


def test_typical_pods_are_sorted_by_frequency_then_size() -> None:
    pods = [
        trace_pod(f"{name}{index}", cpu=cpu, milli=milli, models=models)
        for name, cpu, milli, models, count in [
            ("rare", 9000, 1000, (), 1),
            ("small", 1000, 500, (), 10),
            ("part", 2000, 500, (), 10),
            ("whole", 2000, 1000, ("A",), 10),
            ("later", 2000, 1000, ("B",), 10),
            ("often", 1, 1, (), 11),
        ]
        for index in range(count)
    ]

    typical = [(pod.cpu_milli, pod.gpu_milli, pod.models) for pod in typical_pods(pods)]

    assert typical == [
        (1, 1, ()),
        (2000, 1000, ("B",)),
        (2000, 1000, ("A",)),
        (2000, 500, ()),
        (1000, 500, ()),
    ]


@pytest.mark.exhaustive
def test_a_recording_gives_order_clones_and_ranks() -> None:
    workload = openb_recorded("default")

    first = workload.pods[workload.arrivals[0]]
    assert (len(workload.arrivals), int(workload.is_clone.sum())) == (10866, 2714)
    assert (first.name, workload.nodes[0].name) == ("openb-pod-0255", "openb-node-0260")


def test_recording_of_other_pods_is_rejected() -> None:
    with pytest.raises(UnusableTraceError, match=r"^q is in the recording but not in the pod list"):
        recorded_workload(NODES, PODS, arrivals=[("q", False)], ranks=["n0", "n1", "n2"])


@pytest.mark.parametrize(
    ("ranks", "message"),
    [(["n0", "n1"], "n2 is only in the list of nodes;"), (["n0", "n1", "n2", "x"], "x is only in")],
)
def test_recording_of_other_nodes_is_rejected(ranks: list[str], message: str) -> None:
    with pytest.raises(UnusableTraceError, match=message):
        recorded_workload(NODES, PODS, arrivals=[], ranks=ranks)


@pytest.mark.parametrize("tune", [-1, math.inf, math.nan])
def test_negative_or_non_finite_tune_is_rejected(tune: float) -> None:
    with pytest.raises(UnusableTraceError, match="must be a finite number, 0 or greater"):
        seeded_workload(NODES, PODS, seed=1, tune=tune)


def test_tuning_fails_when_no_pod_requests_a_gpu() -> None:
    pods = [trace_pod(gpus=0, milli=0)]

    with pytest.raises(UnusableTraceError, match="No pod requests a GPU"):
        seeded_workload(NODES, pods, seed=1, tune=1)


def test_nodes_without_gpus_cannot_be_measured() -> None:
    with pytest.raises(UnusableTraceError, match="The trace has no GPUs"):
        seeded_workload([trace_node(gpus=0)], PODS, seed=1, tune=0)
