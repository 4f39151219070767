"""Counters that devices share."""

from springtide.engine.scheduler.dra.pools import ResourcePool, pools_of
from springtide.engine.scheduler.dra.search_state import PoolCounters
from springtide.model.claim_usage import UNUSED, DevicePoolUsage
from tests.support.builders.dra import dra_device, resource_slice


def partitioned() -> ResourcePool:
    """Return a pool of a whole device, two halves and a device without parts."""
    devices = (
        dra_device("whole", consumes={"slices": "7"}),
        dra_device("half-0", consumes={"slices": "4"}),
        dra_device("half-1", consumes={"slices": "4"}),
        dra_device("other"),
    )
    (pool,) = pools_of([resource_slice(*devices, shared={"slices": "7"})])
    return pool


def allowed(counters: PoolCounters, pool: ResourcePool) -> list[str]:
    return [entry.device.name for entry in pool.candidates if counters.covers(entry)]


def test_devices_in_use_consume_shared_counters() -> None:
    pool = partitioned()

    free, half = (
        PoolCounters(pool, UNUSED),
        PoolCounters(pool, DevicePoolUsage(exclusive=frozenset({"half-0"}))),
    )

    assert allowed(free, pool) == ["whole", "half-0", "half-1", "other"]
    assert allowed(half, pool) == ["other"]


def test_overdrawn_pool_allows_no_device() -> None:
    pool = partitioned()

    overdrawn = PoolCounters(pool, DevicePoolUsage(exclusive=frozenset({"half-0", "half-1"})))

    assert allowed(overdrawn, pool) == []


def test_take_consumes_and_releases_counters() -> None:
    pool = partitioned()
    counters, half = PoolCounters(pool, UNUSED), list(pool.candidates)[1]

    counters.take(half)
    while_taken = allowed(counters, pool)
    counters.take(half, sign=-1)

    assert while_taken == ["other"]
    assert allowed(counters, pool) == ["whole", "half-0", "half-1", "other"]
