"""The metrics after a rebuild from a dump are those that HAMi's scheduler served at that moment."""

import gzip
import json
import re
from pathlib import Path

import pytest

from springtide.apps.extender import ExtenderSettings
from springtide.apps.extender.setup import parse_device_config
from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.state.registry import PlacementPolicies, build_families
from tests.support.builders.records import mig_card
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.extender import (
    NODE,
    NODES,
    PODS,
    SCHEDULER,
    FakeCluster,
    pod_object,
    run,
    running_extender,
)

DUMP = Path(__file__).parents[3] / "recorded" / "cluster-dump"
SAMPLE = re.compile(r"(?P<name>\w+)\{(?P<labels>.*)\} (?P<value>\S+)")
LABEL = re.compile(r'(\w+)="([^"]*)"')
BUILD = "hami_build_info"
PLACES = {"Node": NODES, "Pod": PODS}
INSTANCE = "hami_node_gpu_mig_instance_info"
HANDSHAKE = "hami.io/node-handshake"

Samples = dict[tuple[str, frozenset[tuple[str, str]]], float]


def samples(text: str) -> Samples:
    """Return HAMi's samples by name and labels, without the build info."""
    matches = filter(None, map(SAMPLE.fullmatch, text.splitlines()))
    return {
        (match["name"], frozenset(LABEL.findall(match["labels"]))): float(match["value"])
        for match in matches
        if match["name"].startswith("hami_") and match["name"] != BUILD
    }


def load_dump(moment: str) -> FakeCluster:
    """Return the cluster of a dump, with fresh device plugin handshakes."""
    cluster = FakeCluster()
    for item in json.loads(gzip.decompress((DUMP / f"{moment}.json.gz").read_bytes()))["items"]:
        metadata = item["metadata"]
        if HANDSHAKE in metadata.get("annotations", {}):
            metadata["annotations"][HANDSHAKE] = "Reported"
        cluster.store.create(PLACES[item["kind"]], metadata.get("namespace", ""), item)
    return cluster


@pytest.mark.exhaustive
@pytest.mark.parametrize("moment", ["before", "after"])
def test_metrics_equal_the_recorded_metrics_of_hami(moment: str) -> None:
    config = parse_device_config(
        (DUMP / "hami-device-config.yaml").read_bytes(), "the configuration"
    )
    live = DeviceScheduler(
        build_families(config, PlacementPolicies()),
        DeviceSchedulerSettings(scheduler_name=SCHEDULER),
    )
    recorded = gzip.decompress((DUMP / f"{moment}-hami-metrics.txt.gz").read_bytes()).decode()

    async def work() -> str:
        async with running_extender(
            MemoryCluster(load_dump(moment).store), scheduler=live
        ) as extender:
            return (await extender.get("/metrics")).body.decode()

    actual = samples(run(work()))

    assert len(actual) > 1000
    assert actual == samples(recorded)


def allocation(position: int, **fields: object) -> dict[str, object]:
    """Return one entry of a pod's MIG allocation annotation."""
    return {
        "containerIndex": 0,
        "deviceIndex": position,
        "gpuUUID": "GPU-0",
        "profile": "1g.5gb",
        "placement": {"start": 6 - position, "size": 1},
        **fields,
    }


def test_mig_instances_are_reported_once_the_plugin_has_created_them() -> None:
    cluster = FakeCluster()
    cluster.add_node("gpu-1", mig_card())
    instance = {"migUUID": "MIG-a", "gpuInstanceID": 7, "computeInstanceID": 0}
    text = "GPU-0,NVIDIA,4864,15:GPU-0,NVIDIA,4864,15:;"
    annotations = {
        NODE: "gpu-1",
        "hami.io/vgpu-devices-allocated": text,
        "hami.io/vgpu-mig-allocations": json.dumps([allocation(0, **instance), allocation(1)]),
    }
    running_pod = pod_object("train", gpu=2, gpumem=4000)
    running_pod["metadata"]["annotations"] = annotations
    running_pod["spec"]["nodeName"] = "gpu-1"
    cluster.store.create(PODS, "team", running_pod)

    async def work() -> str:
        async with running_extender(MemoryCluster(cluster.store)) as extender:
            return (await extender.get("/metrics")).body.decode()

    exposition = run(work())

    (line,) = [sample for sample in exposition.splitlines() if sample.startswith(f"{INSTANCE}{{")]
    assert line == (
        f'{INSTANCE}{{node="gpu-1",device_uuid="GPU-0",device_index="0",mig_uuid="MIG-a",'
        'profile="1g.5gb",gpu_instance_id="7",compute_instance_id="0",'
        'placement_start="6",placement_size="1",zone="vGPU"} 1'
    )


@pytest.mark.exhaustive
def test_legacy_metrics_have_the_labels_that_hami_declares() -> None:
    async def work() -> str:
        cluster = MemoryCluster(load_dump("after").store)
        async with running_extender(
            cluster, settings=ExtenderSettings(legacy_metrics=True)
        ) as extender:
            return (await extender.get("/metrics")).body.decode()

    matches = filter(None, map(SAMPLE.fullmatch, run(work()).splitlines()))
    labels = {
        match["name"]: set(dict(LABEL.findall(match["labels"]))) - {"zone"} for match in matches
    }

    device = {"nodeid", "deviceuuid", "deviceidx"}
    assert labels["nodeGPUMemoryPercentage"] == device
    assert labels["GPUDeviceMemoryAllocated"] == device | {"devicecores", "devicetype"}
    assert labels["vGPUCoreAllocated"] == {
        "podnamespace",
        "nodename",
        "podname",
        "containeridx",
        "deviceuuid",
    }
    assert labels["QuotaUsed"] == {"quotanamespace", "quotaName", "limit"}
