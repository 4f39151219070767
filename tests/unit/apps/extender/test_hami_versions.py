"""The extender with the device plugins of older HAMi releases, and with native sidecars."""

import pytest

from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.state.registry import PlacementPolicies, build_families
from springtide.vendors.nvidia.codec import REGISTER, TO_ALLOCATE
from tests.support.builders.nvidia import MIG_CONFIG
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.extender import (
    NODES,
    PODS,
    SCHEDULER,
    FakeCluster,
    pod_object,
    run,
    running_extender,
)

T4 = "GPU-a,10,16000,100,NVIDIA-Tesla T4,0,true,0,hami-core:"


def bind_and_filter(registration, first, second):
    """Bind one pod and restart; return its allocation, the metrics and the next pod's rejections."""
    cluster = FakeCluster()
    cluster.add_node("n1")
    cluster.store.merge(NODES, "", "n1", {"metadata": {"annotations": {REGISTER: registration}}})
    first, second = (cluster.store.create(PODS, "team", manifest) for manifest in (first, second))

    def start_extender():
        live = DeviceScheduler(
            build_families(MIG_CONFIG, PlacementPolicies()),
            DeviceSchedulerSettings(scheduler_name=SCHEDULER),
        )
        return running_extender(MemoryCluster(cluster.store), scheduler=live)

    async def scenario():
        async with start_extender() as extender:
            assert (await extender.filter(first, "n1"))["NodeNames"] == ["n1"]
            assert await extender.bind(first, "n1") == ""
        cluster.allocate("n1")
        async with start_extender() as extender:
            metrics = (await extender.get("/metrics")).body.decode().splitlines()
            used = next(line for line in metrics if line.startswith("hami_gpu_memory_allocated"))
            return float(used.split()[-1]) / 2**20, (await extender.filter(second, "n1"))[
                "FailedNodes"
            ]

    used_mib, failed = run(scenario())
    return cluster.annotations("a")[TO_ALLOCATE], used_mib, failed


def test_a_text_registration_is_scheduled_on():
    result = bind_and_filter(T4, pod_object("a", gpu=1, gpumem=9000), pod_object("b", gpu=1))

    assert result == ("GPU-a,NVIDIA,9000,0:;", 9000, {"n1": "1/1 CardInsufficientMemory"})


@pytest.mark.exhaustive
def test_a_mig_instance_is_named_by_a_suffix_and_counts_against_its_card():
    card = "GPU-m,10,40960,100,NVIDIA-NVIDIA A100-PCIE-40GB,0,true,0,mig:"

    result = bind_and_filter(
        card, pod_object("a", gpu=1, gpumem=4000), pod_object("b", gpu=1, gpumem=8000)
    )

    assert result == ("GPU-m[0-0],NVIDIA,5120,14:;", 5120, {"n1": "1/1 CardMigTopologyInfeasible"})


@pytest.mark.exhaustive
def test_a_native_sidecar_does_not_overcommit_a_card():
    first = pod_object("a", gpu=1, gpumem=6000)
    (main,) = first["spec"]["containers"]
    first["spec"]["initContainers"] = [main | {"name": "sidecar", "restartPolicy": "Always"}]

    result = bind_and_filter(T4, first, pod_object("b", gpu=1, gpumem=6000))

    assert result == ("GPU-a,NVIDIA,6000,0:;" * 2, 12000, {"n1": "1/1 CardInsufficientMemory"})
