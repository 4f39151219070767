"""Headroom counts unhealthy, DRA, Neuron and TPU devices, or says what it could not count."""

import pytest
from msgspec.structs import replace

from springtide.apps.headroom import HeadroomReport, HeadroomRequest, run
from springtide.base.taints import Taint
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.resource_slices import NodeScope
from springtide.wire.documents import DecodedInput
from tests.support.builders import dra
from tests.support.builders.records import node, pod
from tests.support.fakes.clock import FixedClock

GPU = "nvidia.com/gpu"
NEURON = "aws.amazon.com/neuron"
CORES = "aws.amazon.com/neuroncore"
DEVICES = [dra.dra_device(f"gpu-{index}", {"productName": "L4"}) for index in range(4)]
CLAIM = dra.claim(allocation=dra.claim_allocation("gpu-0"), users=["user"])
USER = replace(dra.pod_with_claims("mine", name="user"), node_name="a")


def headroom(single_node: Node, *pods: Pod, **objects) -> HeadroomReport:
    decoded = DecodedInput(nodes=(single_node,), pods=pods, **objects)
    return run(decoded, HeadroomRequest(), clock=FixedClock())


def counts(report: HeadroomReport) -> list[tuple[int, int, int]]:
    return [(usage.devices, usage.unused, usage.unhealthy) for usage in report.pools[0].devices]


def blocking(report: HeadroomReport) -> str:
    return " ".join(problem.message for problem in report.problems if problem.is_blocking)


@pytest.mark.parametrize(
    ("capacity", "allocatable", "replicas", "expected"),
    [(8, 7, 1, (8, 7, 1)), (8, 0, 1, (8, 0, 8)), (8, 4, 4, (2, 1, 1))],
)
def test_capacity_less_allocatable_is_unhealthy(capacity, allocatable, replicas, expected):
    whole = node(others={GPU: capacity}, labels={f"{GPU}.replicas": str(replicas)})

    report = headroom(replace(whole, allocatable=node(others={GPU: allocatable}).allocatable))

    assert counts(report) == [expected]
    assert report.summary.endswith("unavailable.")


def test_a_node_that_advertises_none_of_its_devices_is_noted():
    report = headroom(node("gpu-1", labels={"nvidia.com/gpu.present": "true"}))

    assert report.input.notes[0].startswith("Not counted: gpu-1 has NVIDIA devices")


@pytest.mark.parametrize(
    ("advertised", "used", "expected"),
    [
        ({CORES: 4}, {CORES: 1}, (4, 3, 0)),
        ({NEURON: 4, CORES: 8}, {CORES: 3}, (4, 2, 0)),
        ({NEURON: 4, CORES: 8}, {NEURON: 1}, (4, 3, 0)),
        ({"google.com/tpu": 4}, {"google.com/tpu": 1}, (4, 3, 0)),
    ],
)
def test_neuron_and_tpu_chips_are_counted_once(advertised, used, expected):
    assert counts(headroom(node(others=advertised), pod(others=used, on="node"))) == [expected]


def test_dra_devices_of_the_newest_generation_are_counted():
    tainted = dra.dra_device(
        "bad", {"productName": "L4"}, taints=[Taint(key="x", effect="NoSchedule")]
    )
    old = dra.resource_slice(*DEVICES, generation=1)
    new = dra.resource_slice(*DEVICES, tainted, generation=2)

    report = headroom(node("a"), USER, device_objects=dra.objects(old, new, CLAIM))

    assert counts(report) == [(5, 3, 1)]
    assert blocking(report) == ""


def test_overlapping_partitions_count_as_one_card():
    sizes = {"gpu-0": "10Gi", "half": "20Gi", "whole": "40Gi"}
    devices = [dra.dra_device(name, consumes={"memory": size}) for name, size in sizes.items()]
    objects = dra.objects(dra.resource_slice(*devices, shared={"memory": "40Gi"}), CLAIM)

    report = headroom(node("a"), USER, device_objects=objects)

    (usage,) = report.pools[0].devices
    assert (usage.devices, usage.memory_mib, usage.memory_used_mib) == (1, 40960, 10240)
    assert usage.free_memory == (0, 0, 0, 1, 0, 0)
    assert blocking(report) == ""


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([CLAIM], "claimed by default/user are not counted"),
        ([dra.resource_slice(*DEVICES)], "claimed by default/user are not counted"),
        ([CLAIM, dra.resource_slice(*DEVICES, count=2)], "ResourceSlices are missing"),
        (
            [CLAIM, dra.resource_slice(*DEVICES, scope=NodeScope(is_everywhere=True))],
            "several nodes share them",
        ),
    ],
)
def test_dra_devices_that_cannot_be_counted_make_the_report_incomplete(objects, expected):
    assert expected in blocking(headroom(node("a"), USER, device_objects=dra.objects(*objects)))
