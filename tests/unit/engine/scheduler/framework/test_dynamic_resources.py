"""DynamicResources: claims of devices."""

import numpy as np
import pytest
from msgspec.structs import replace

from springtide.base import quantity
from springtide.engine.scheduler.framework.claims_check import ClaimsCheck
from springtide.engine.scheduler.framework.dynamic_resources import (
    DEALLOCATED,
    DynamicResources,
    deallocation,
    pre_enqueue,
)
from springtide.engine.scheduler.framework.framework import PASSES, Framework
from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    PreFilterReject,
    PreFilterSuccess,
)
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resource_claims import ClaimAllocation, ClaimTemplate, DraObjects, HeldClaim
from springtide.model.resource_slices import DeviceClass, NodeScope, ResourceSlice
from springtide.state.stored_claims import StoredClaims
from tests.support.builders.dra import (
    AttributeSelectors,
    claim,
    claim_allocation,
    content,
    dra_device,
    objects,
    pod_with_claims,
    request,
    resource_slice,
)
from tests.support.builders.records import term
from tests.support.harness.filter_plugins import large_node, ledger_of, pod, unresolvable

NAME = "DynamicResources"
CANNOT_ALLOCATE = unresolvable(NAME, "cannot allocate all claims")
NODE_SLICES = tuple(resource_slice(dra_device("d", {"model": "a"}), node=name) for name in "ab")
TEMPLATE = ClaimTemplate(namespace="default", name="t", content=content(request()))
GPU = "example.com/gpu"
EXTENDED = DeviceClass(name="extended", extended_resource=GPU)


def rejections_of(pending: Pod, dra: DraObjects, ledger: Ledger) -> list[Rejection | None]:
    """Return each node's rejection, or None."""
    StoredClaims(dra.claims).keep_others(ledger)
    framework = Framework(devices=dra, selectors=AttributeSelectors())
    prepared = framework.prepare(build_pod_info(pending, devices=dra), ledger)
    verdicts = framework.evaluate(prepared, ledger, np.arange(ledger.count))
    rows = zip(
        verdicts.rule.tolist(),
        verdicts.detail.tolist(),
        verdicts.unresolvable.tolist(),
        strict=True,
    )
    return [
        None if code == PASSES else framework.rejection(prepared, code, bits, is_final)
        for code, bits, is_final in rows
    ]


def cluster() -> Ledger:
    """Return a ledger of the nodes `a`, `b` and `c`."""
    return ledger_of([large_node(name) for name in "abc"])


def check_of(pending: Pod, dra: DraObjects, ledger: Ledger) -> ClaimsCheck:
    StoredClaims(dra.claims).keep_others(ledger)
    prepared = DynamicResources(dra, AttributeSelectors()).prepare(
        build_pod_info(pending, devices=dra), ledger
    )
    assert isinstance(prepared, PreFilterSuccess)
    assert isinstance(prepared.check, ClaimsCheck)
    return prepared.check


def extended(count: int) -> Pod:
    requests = ((GPU, quantity.from_int(count)),)
    return pod(PodSpec(containers=(Container(name="main", requests=requests),)))


@pytest.mark.parametrize("dra", [None, objects(*NODE_SLICES)])
def test_pod_without_claims_is_skipped(dra: DraObjects | None) -> None:
    plugin = DynamicResources(dra, None if dra is None else AttributeSelectors())

    assert plugin.prepare(build_pod_info(pod_with_claims(), devices=dra), cluster()) is SKIPPED
    assert not plugin.uses_claims(build_pod_info(pod_with_claims(), devices=dra))


def test_claims_are_skipped_without_dra_objects() -> None:
    plugin = DynamicResources()

    assert plugin.prepare(build_pod_info(pod_with_claims("mine")), cluster()) is SKIPPED
    assert not plugin.reads_other_nodes(build_pod_info(pod_with_claims("mine")))


def test_only_nodes_with_free_devices_pass() -> None:
    used = claim("used", allocation=claim_allocation("d", pool="b"))

    rejections = rejections_of(
        pod_with_claims(template="t"), objects(*NODE_SLICES, TEMPLATE, used), cluster()
    )

    assert rejections == [None, CANNOT_ALLOCATE, CANNOT_ALLOCATE]


@pytest.mark.parametrize(
    ("pending", "reason"),
    [
        (pod_with_claims("absent"), 'could not find ResourceClaim "default/absent"'),
        (pod_with_claims("classless"), "request r: device class none does not exist"),
    ],
)
def test_missing_claim_or_class_rejects_the_pod(pending: Pod, reason: str) -> None:
    dra = objects(claim("classless", content(request(class_name="none"))))
    plugin = DynamicResources(dra, AttributeSelectors())

    prepared = plugin.prepare(build_pod_info(pending, devices=dra), cluster())

    assert prepared == PreFilterReject(unresolvable(NAME, reason))


def test_missing_claim_keeps_the_pod_out_of_the_queue() -> None:
    dra = objects(claim())

    rejection = pre_enqueue(build_pod_info(pod_with_claims("absent"), devices=dra))

    assert rejection == unresolvable(NAME, 'could not find ResourceClaim "default/absent"')
    assert pre_enqueue(build_pod_info(pod_with_claims("mine"), devices=dra)) is None
    assert pre_enqueue(build_pod_info(pod_with_claims())) is None


def test_allocated_claim_restricts_the_pod_to_nodes_of_its_devices() -> None:
    in_zone = ClaimAllocation(claim_allocation("d").devices, (term("zone", "In", "z"),))
    dra = objects(claim(allocation=in_zone))
    ledger = ledger_of([large_node("a"), large_node("b", {"zone": "z"})])

    rejections = rejections_of(pod_with_claims("mine"), dra, ledger)

    assert rejections == [unresolvable(NAME, "resourceclaim not available on the node"), None]


def test_allocation_that_skips_operations_needs_a_node_that_declares_the_feature() -> None:
    skipping = ClaimAllocation(claim_allocation("d").devices, skips_operations=True)
    able = replace(large_node("b"), declared_features=frozenset({"DRAOptionalNodeOperations"}))
    ledger = ledger_of([large_node("a"), able])

    rejections = rejections_of(pod_with_claims("mine"), objects(claim(allocation=skipping)), ledger)

    assert rejections == [unresolvable(NAME, "resourceclaim not available on the node"), None]


def test_error_is_distinguished_from_a_rejection() -> None:
    lacking = resource_slice(dra_device("d"), node="b")
    dra = objects(NODE_SLICES[0], lacking, claim(spec=content(request(selector="model=a"))))

    rejections = rejections_of(pod_with_claims("mine"), dra, cluster())

    errors = [rejection is not None and rejection.is_error for rejection in rejections]
    assert errors == [False, True, False]


def test_devices_of_placed_pods_are_taken() -> None:
    ledger, dra = cluster(), objects(*NODE_SLICES, TEMPLATE)
    claims = check_of(pod_with_claims(template="t"), dra, ledger).allocate(ledger, 0)
    assert claims is not None

    ledger.hold(Holding(uid="first", row=0, device_claims=claims))

    assert rejections_of(pod_with_claims(template="t"), dra, ledger) == [
        CANNOT_ALLOCATE,
        None,
        CANNOT_ALLOCATE,
    ]
    assert check_of(pod_with_claims(template="t"), dra, ledger).allocate(ledger, 0) is None
    ledger.release("first")
    assert rejections_of(pod_with_claims(template="t"), dra, ledger) == [
        None,
        None,
        CANNOT_ALLOCATE,
    ]


def test_pods_share_a_claim_and_its_devices() -> None:
    ledger, dra = cluster(), objects(*NODE_SLICES, claim())
    first = check_of(pod_with_claims("mine"), dra, ledger).allocate(ledger, 0)
    assert first is not None
    ledger.hold(Holding(uid="first", row=0, device_claims=first))

    second = check_of(pod_with_claims("mine"), dra, ledger).allocate(ledger, 0)

    assert second == first
    assert [
        rejection is None for rejection in rejections_of(pod_with_claims("mine"), dra, ledger)
    ] == [
        True,
        False,
        False,
    ]


@pytest.mark.parametrize(
    ("pending", "pools", "is_stable"),
    [
        (pod_with_claims(template="t"), NODE_SLICES, True),
        (pod_with_claims("mine"), NODE_SLICES, False),
        (pod_with_claims("given"), NODE_SLICES, False),
        (
            pod_with_claims(template="t"),
            (resource_slice(dra_device("d"), scope=NodeScope(is_everywhere=True)),),
            False,
        ),
    ],
)
def test_result_is_stable_unless_claims_or_devices_are_shared(
    pending: Pod, pools: tuple[ResourceSlice, ...], *, is_stable: bool
) -> None:
    dra = objects(*pools, TEMPLATE, claim(), claim("given", allocation=claim_allocation("d")))

    prepared = DynamicResources(dra, AttributeSelectors()).prepare(
        build_pod_info(pending, devices=dra), cluster()
    )

    assert isinstance(prepared, PreFilterSuccess)
    assert (prepared.cross_node_state is None) == is_stable


def test_extended_resources_are_served_by_devices_where_nodes_have_none_themselves() -> None:
    nodes = [
        large_node("a"),
        replace(
            large_node("b"), allocatable=(*large_node().allocatable, (GPU, quantity.from_int(1)))
        ),
    ]
    dra = objects(NODE_SLICES[0], EXTENDED)

    for_one, for_two = (rejections_of(extended(count), dra, ledger_of(nodes)) for count in (1, 2))

    assert for_one == [None, None]
    assert for_two == [CANNOT_ALLOCATE, unresolvable("NodeResourcesFit", f"Insufficient {GPU}")]


def test_a_claim_for_extended_resources_names_its_containers() -> None:
    ledger, dra = cluster(), objects(*NODE_SLICES, EXTENDED)

    claims = check_of(extended(1), dra, ledger).allocate(ledger, 1)

    assert claims is not None
    assert [
        (held_claim.key, use.request, use.pool)
        for held_claim in claims
        for use in held_claim.allocation.devices
    ] == [("", "container-0-request-0", "b")]


def test_a_new_node_has_the_devices_of_its_record() -> None:
    dra = objects(*NODE_SLICES, TEMPLATE)
    template = replace(large_node("template"), device_slices=(NODE_SLICES[0],))
    ledger = Ledger()
    rows = [ledger.add_node(template, name=name) for name in ("new-1", "new-2")]
    claims = check_of(pod_with_claims(template="t"), dra, ledger).allocate(ledger, rows[0])
    assert claims is not None

    ledger.hold(Holding(uid="first", row=rows[0], device_claims=claims))

    assert claims[0].allocation.devices[0].pool == "a-new-1"
    assert rejections_of(pod_with_claims(template="t"), dra, ledger) == [CANNOT_ALLOCATE, None]


@pytest.mark.parametrize(
    ("users", "expected"), [((), DEALLOCATED), (("pending",), DEALLOCATED), (("other",), "")]
)
def test_unavailable_claim_is_deallocated_unless_other_pods_use_it(
    users: tuple[str, ...], expected: str
) -> None:
    elsewhere = ClaimAllocation(claim_allocation("d").devices, (term("zone", "In", "z"),))
    dra, ledger = objects(claim(allocation=elsewhere, users=users)), cluster()

    unavailable = check_of(pod_with_claims("mine"), dra, ledger).unavailable(ledger, range(3))

    assert unavailable == {"default/mine"}
    assert deallocation("pending", unavailable, dra) == expected
    assert deallocation("pending", (), dra) == ""


def test_scores_are_those_of_the_alternatives() -> None:
    dra, ledger = objects(*NODE_SLICES, claim()), cluster()

    assert check_of(pod_with_claims("mine"), dra, ledger).scores(ledger, np.arange(2)).tolist() == [
        0,
        0,
    ]


def test_ledger_with_a_held_claim_passes_its_consistency_check() -> None:
    ledger = Ledger()
    ledger.add_node(Node(name="a"))

    ledger.hold(Holding(uid="p", row=0, device_claims=(HeldClaim("k", claim_allocation("d")),)))

    ledger.check()
