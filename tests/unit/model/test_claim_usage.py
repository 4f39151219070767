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

    use = usage.of(POOL)

    assert use == DevicePoolUsage(taken=frozenset({"x"}), consumed=(("y", (("memory", 3 * GIB),)),))
    assert use.in_use == {"x", "y"}
    assert use.consumed_of("y") == {"memory": 3 * GIB}
    assert use.consumed_of("x") == {}


def test_a_device_with_admin_access_is_not_taken() -> None:
    assert ClaimUsage([claim_allocation("x", admin=True)]).of(POOL) is UNUSED


def test_what_is_taken_back_leaves_nothing() -> None:
    usage = ClaimUsage([claim_allocation("x"), share("y", memory="1Gi")])

    usage.take(claim_allocation("x"), sign=-1)
    usage.take(share("y", memory="1Gi"), sign=-1)

    assert usage.of(POOL) == UNUSED
    assert usage.counts() == ClaimUsage().counts()


def test_a_claim_that_two_pods_use_takes_its_devices_once() -> None:
    held = HeldClaims()
    shared = HeldClaim("default/mine", claim_allocation("x"))
    held.count(shared)
    held.count(shared)

    held.count(shared, sign=-1)
    between = held.usage.of(POOL)
    held.count(shared, sign=-1)

    assert between.taken == {"x"}
    assert held.usage.of(POOL) == UNUSED
    assert held.given("default/mine") is None


def test_a_claim_is_found_while_a_pod_uses_it() -> None:
    held = HeldClaims()

    held.count(HeldClaim("default/mine", claim_allocation("x")))
    held.count(HeldClaim("", claim_allocation("y")))

    assert held.given("default/mine") == claim_allocation("x")
    assert held.given("") is None
    assert held.usage.of(POOL).taken == {"x", "y"}


def test_two_accounts_of_a_pool_are_added_up() -> None:
    one = DevicePoolUsage(taken=frozenset({"x"}), consumed=(("y", (("memory", 1),)),))
    other = DevicePoolUsage(
        taken=frozenset({"z"}), consumed=(("w", (("cores", 5),)), ("y", (("memory", 2),)))
    )

    assert merge_pool_usage(one, UNUSED) is one
    assert merge_pool_usage(UNUSED, other) is other
    assert merge_pool_usage(one, other) == DevicePoolUsage(
        taken=frozenset({"x", "z"}),
        consumed=(("w", (("cores", 5),)), ("y", (("memory", 3),))),
    )
