"""Counters that devices share."""

from springtide.engine.scheduler.dra.pools import ResourcePool, pools_of
from springtide.engine.scheduler.dra.search_state import PoolCounters
from springtide.model.claim_usage import UNUSED, DevicePoolUsage
from tests.support.builders.dra import dra_device, resource_slice


def partitioned() -> ResourcePool:
    """Return a pool of a whole device, two halves and a device without parts."""
    devices = (
        dra_device("whole", takes={"slices": "7"}),
        dra_device("half-0", takes={"slices": "4"}),
        dra_device("half-1", takes={"slices": "4"}),
        dra_device("other"),
    )
    (pool,) = pools_of([resource_slice(*devices, shared={"slices": "7"})])
    return pool


def allowed(counters: PoolCounters, pool: ResourcePool) -> list[str]:
    return [each.device.name for each in pool.candidates if counters.allow(each)]


def test_devices_in_use_leave_what_they_do_not_take() -> None:
    pool = partitioned()

    free, half = (
        PoolCounters(pool, UNUSED),
        PoolCounters(pool, DevicePoolUsage(taken=frozenset({"half-0"}))),
    )

    assert allowed(free, pool) == ["whole", "half-0", "half-1", "other"]
    assert allowed(half, pool) == ["other"]


def test_a_pool_that_is_overdrawn_gives_nothing_at_all() -> None:
    pool = partitioned()

    overdrawn = PoolCounters(pool, DevicePoolUsage(taken=frozenset({"half-0", "half-1"})))

    assert allowed(overdrawn, pool) == []


def test_what_is_chosen_is_taken_and_given_back() -> None:
    pool = partitioned()
    counters, half = PoolCounters(pool, UNUSED), list(pool.candidates)[1]

    counters.take(half)
    then = allowed(counters, pool)
    counters.take(half, sign=-1)

    assert then == ["other"]
    assert allowed(counters, pool) == ["whole", "half-0", "half-1", "other"]
