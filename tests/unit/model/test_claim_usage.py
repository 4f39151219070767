"""Device usage by DRA claims."""

from springtide.base.quantity import NANO
from springtide.model.claim_usage import (
    UNUSED,
    ClaimUsage,
    DevicePoolUsage,
    HeldClaims,
    merge_pool_usage,
)
from springtide.model.resource_claims import HeldClaim
from springtide.model.resource_slices import PoolName
from tests.support.builders.dra import DRIVER, claim_allocation, share

POOL = PoolName(DRIVER, "a")
GIB = 2**30 * NANO


def test_devices_are_taken_alone_or_shared() -> None:
    usage = ClaimUsage([claim_allocation("x"), share("y", memory="1Gi"), share("y", memory="2Gi")])

    use = usage.for_pool(POOL)

    assert use == DevicePoolUsage(
        exclusive=frozenset({"x"}), consumed=(("y", (("memory", 3 * GIB),)),)
    )
    assert use.in_use == {"x", "y"}
    assert use.consumed_capacity("y") == {"memory": 3 * GIB}
    assert use.consumed_capacity("x") == {}


def test_a_device_with_admin_access_is_not_taken() -> None:
    assert ClaimUsage([claim_allocation("x", admin=True)]).for_pool(POOL) is UNUSED


def test_released_allocations_leave_no_usage() -> None:
    usage = ClaimUsage([claim_allocation("x"), share("y", memory="1Gi")])

    usage.add(claim_allocation("x"), sign=-1)
    usage.add(share("y", memory="1Gi"), sign=-1)

    assert usage.for_pool(POOL) == UNUSED
    assert usage.counts() == ClaimUsage().counts()


def test_a_claim_that_two_pods_use_takes_its_devices_once() -> None:
    claims = HeldClaims()
    shared = HeldClaim("default/mine", claim_allocation("x"))
    claims.count(shared)
    claims.count(shared)

    claims.count(shared, sign=-1)
    between = claims.usage.for_pool(POOL)
    claims.count(shared, sign=-1)

    assert between.exclusive == {"x"}
    assert claims.usage.for_pool(POOL) == UNUSED
    assert claims.allocation("default/mine") is None


def test_a_claim_is_found_while_a_pod_uses_it() -> None:
    claims = HeldClaims()

    claims.count(HeldClaim("default/mine", claim_allocation("x")))
    claims.count(HeldClaim("", claim_allocation("y")))

    assert claims.allocation("default/mine") == claim_allocation("x")
    assert claims.allocation("") is None
    assert claims.usage.for_pool(POOL).exclusive == {"x", "y"}


def test_merge_adds_up_two_usages_of_a_pool() -> None:
    first = DevicePoolUsage(exclusive=frozenset({"x"}), consumed=(("y", (("memory", 1),)),))
    second = DevicePoolUsage(
        exclusive=frozenset({"z"}), consumed=(("w", (("cores", 5),)), ("y", (("memory", 2),)))
    )

    assert merge_pool_usage(first, UNUSED) is first
    assert merge_pool_usage(UNUSED, second) is second
    assert merge_pool_usage(first, second) == DevicePoolUsage(
        exclusive=frozenset({"x", "z"}),
        consumed=(("w", (("cores", 5),)), ("y", (("memory", 3),))),
    )
