"""Opens a cluster with the machine's clock and random jitter."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from springtide.edge.kube.cluster import KubeCluster
from springtide.edge.kube.connection import ConnectionOptions, connect
from springtide.edge.kube.informer import InformerTiming
from springtide.edge.machine import MachineClock, SeededRng, random_seed


@asynccontextmanager
async def open_cluster(options: ConnectionOptions) -> AsyncIterator[KubeCluster]:
    """Connect for the duration of the block. Raises `KubeconfigError`."""
    async with await connect(options) as connection:
        yield KubeCluster(connection, timing=machine_timing())


def machine_timing() -> InformerTiming:
    """Return the timing of `open_cluster`, for a caller that shares its connection."""
    return InformerTiming(clock=MachineClock(), rng=SeededRng(random_seed()))
