"""From HAMi to Springtide and back, by changing the image in HAMi's own chart."""

import os
import signal

import pytest

from tests.e2e.support.allocations import usage_from_annotations
from tests.e2e.support.extender_process import shared_gpu_pod
from tests.e2e.support.hami import CHART, HAMI, NAME, issue_certificate
from tests.e2e.support.helm_cluster import (
    CORE,
    DEPLOYMENTS,
    SCHEDULER,
    doctor,
    helm_cluster,
)
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS, phases
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.timeout(1200), pytest.mark.hami]
IMAGE = {"registry": "registry.invalid", "repository": "springtide", "tag": "1"}
CAPACITY = 64
"""Four nodes with eight cards, each for two pods."""


def test_no_card_is_overbooked_with_pods_in_flight(planes):
    nodes = [gpu_node(f"gpu-{index}") for index in range(4)]
    with helm_cluster(planes, "privileged") as cluster, running_fleet(cluster.plane, nodes):
        plane = cluster.plane
        cluster.helm("install", "hami", CHART, "--no-hooks", "--set=devicePlugin.enabled=false")
        issue_certificate(cluster)
        assert start(cluster) == [HAMI]
        assert doctor(plane) == []

        image = [f"--set-string=scheduler.extender.image.{k}={v}" for k, v in IMAGE.items()]
        cluster.helm("upgrade", "hami", CHART, "--no-hooks", "--reuse-values", *image)
        interrupt(cluster, "hami")
        assert start(cluster) == SCHEDULER
        eventually(
            lambda: set(phases(plane).values()), lambda pod_phases: pod_phases == {"Running"}
        )
        assert doctor(plane) == []

        cluster.helm("rollback", "hami", "--no-hooks")
        interrupt(cluster, "springtide")
        assert start(cluster) == [HAMI]
        submit(plane, "back", 30)

        # HAMi binds one pod per node and backoff period, after up to 5 minutes for a leftover lock.
        eventually(lambda: bound_count(plane), lambda count: count == CAPACITY, timeout_s=600)
        consistently(lambda: bound_count(plane), lambda count: count == CAPACITY, for_s=5)


def start(cluster):
    """Run the program of the Deployment's image, and return it."""
    containers = cluster.get(f"{DEPLOYMENTS}/{NAME}")["spec"]["template"]["spec"]["containers"]
    program = SCHEDULER if containers[1]["image"] == "registry.invalid/springtide:1" else [HAMI]
    cluster.start(NAME, scheduler=program)
    eventually(lambda: cluster.backend(cluster.get(f"{CORE}/services/{NAME}"), 443), bool)
    return program


def submit(plane, prefix, count):
    for index in range(count):
        pod = shared_gpu_pod(f"{prefix}-{index}", memory_mib=30_000, cores=10)
        assert plane.create(PODS, pod)["spec"]["schedulerName"] == NAME


def interrupt(cluster, prefix):
    """Kill the scheduler's pod after it has bound some, but not all, of a burst of pods."""
    plane = cluster.plane
    before = bound_count(plane)
    scheduler = plane.processes.process_id("kube-scheduler")
    os.kill(scheduler, signal.SIGSTOP)
    submit(plane, prefix, 20)
    os.kill(scheduler, signal.SIGCONT)
    eventually(lambda: bound_count(plane), lambda count: count > before)
    cluster.stop(NAME, sig=signal.SIGKILL)
    assert bound_count(plane) < before + 20


def bound_count(plane):
    """Return the number of bound pods, asserting that no card is overbooked."""
    usage = usage_from_annotations(plane).values()
    assert all(memory_mib <= 81_920 for _, memory_mib, _ in usage)
    return sum(count for count, _, _ in usage)
