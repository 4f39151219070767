"""Fake GPU nodes for a real API server and the system clock."""

import asyncio
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Final

from springtide.edge.kube import InformerTiming, KubeCluster, KubeConnection
from springtide.edge.machine import MachineClock, SeededRng, random_seed
from springtide.model.device import Device
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.kubernetes.device_plugin import NVIDIA, Devices
from tests.support.fakes.kubernetes.fleet import NodeFleet
from tests.support.fakes.kubernetes.kubelet_client import HttpKubeletClient
from tests.support.fakes.kubernetes.node_worker import NodeTiming

CARDS: Final = 8
SHARES: Final = 10


def live_fleet(
    connection: KubeConnection, nodes: Iterable[FakeNode], *, beat_s: float
) -> NodeFleet:
    """Return a fleet that renews leases and reports devices every `beat_s` seconds."""
    clock = MachineClock()
    informer_timing = InformerTiming(clock=clock, rng=SeededRng(random_seed()), pause=asyncio.sleep)
    timing = NodeTiming(clock=clock, now=now, beat_s=beat_s, report_s=beat_s)
    cluster = KubeCluster(connection, timing=informer_timing)
    return NodeFleet(cluster, HttpKubeletClient(connection), nodes, timing=timing)


def gpu_node(name: str, *, cards: int = CARDS) -> FakeNode:
    """Return a node with shareable cards on two NUMA nodes."""
    devices = tuple(
        Device(
            id=f"GPU-{name}-{index}",
            index=index,
            slots=SHARES,
            memory_mib=81_920,
            cores=100,
            type="NVIDIA A100-SXM4-80GB",
            numa=index * 2 // cards,
            mode="hami-core",
            is_healthy=True,
        )
        for index in range(cards)
    )
    return FakeNode(name=name, devices=(Devices(family=NVIDIA, devices=devices),))


def now() -> datetime:
    return datetime.now(UTC)  # noqa: TID251
