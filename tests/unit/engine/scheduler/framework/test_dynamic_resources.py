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
CANNOT = unresolvable(NAME, "cannot allocate all claims")
ONE_EACH = tuple(resource_slice(dra_device("d", {"model": "a"}), node=name) for name in "ab")
TEMPLATE = ClaimTemplate(namespace="default", name="t", content=content(request()))
GPU = "example.com/gpu"
EXTENDED = DeviceClass(name="extended", extended_resource=GPU)


def judged(pending: Pod, found: DraObjects, ledger: Ledger) -> list[Rejection | None]:
    """Return each node's rejection, or None."""
    framework = Framework(devices=found, selectors=AttributeSelectors())
    prepared = framework.prepare(build_pod_info(pending, devices=found), ledger)
    verdicts = framework.evaluate(prepared, ledger, np.arange(ledger.count))
    rows = zip(
        verdicts.rule.tolist(),
        verdicts.detail.tolist(),
        verdicts.unresolvable.tolist(),
        strict=True,
    )
    return [
        None if code == PASSES else framework.refusal(prepared, code, bits, is_final)
        for code, bits, is_final in rows
    ]


def cluster() -> Ledger:
    """Return a ledger of the nodes `a`, `b` and `c`."""
    return ledger_of([large_node(name) for name in "abc"])


def check_of(pending: Pod, found: DraObjects, ledger: Ledger) -> ClaimsCheck:
    prepared = DynamicResources(found, AttributeSelectors()).prepare(
        build_pod_info(pending, devices=found), ledger
    )
    assert isinstance(prepared, PreFilterSuccess)
    assert isinstance(prepared.check, ClaimsCheck)
    return prepared.check


def extended(count: int) -> Pod:
    asked = ((GPU, quantity.from_int(count)),)
    return pod(PodSpec(containers=(Container(name="main", requests=asked),)))


@pytest.mark.parametrize("found", [None, objects(*ONE_EACH)])
def test_a_pod_without_claims_is_none_of_its_business(found: DraObjects | None) -> None:
    rule = DynamicResources(found, None if found is None else AttributeSelectors())

    assert rule.prepare(build_pod_info(pod_with_claims(), devices=found), cluster()) is SKIPPED
    assert not rule.is_asked(build_pod_info(pod_with_claims(), devices=found))


def test_without_objects_claims_are_not_looked_at() -> None:
    rule = DynamicResources()

    assert rule.prepare(build_pod_info(pod_with_claims("mine")), cluster()) is SKIPPED
    assert not rule.reads_elsewhere(build_pod_info(pod_with_claims("mine")))


def test_nodes_with_free_devices_take_the_pod() -> None:
    used = claim("used", allocation=claim_allocation("d", pool="b"))

    answers = judged(pod_with_claims(template="t"), objects(*ONE_EACH, TEMPLATE, used), cluster())

    assert answers == [None, CANNOT, CANNOT]


@pytest.mark.parametrize(
    ("pending", "reason"),
    [
        (pod_with_claims("absent"), 'could not find ResourceClaim "default/absent"'),
        (pod_with_claims("classless"), "request r: device class none does not exist"),
    ],
)
def test_a_claim_or_class_that_is_not_there_rejects_the_pod(pending: Pod, reason: str) -> None:
    found = objects(claim("classless", content(request(class_name="none"))))
    rule = DynamicResources(found, AttributeSelectors())

    prepared = rule.prepare(build_pod_info(pending, devices=found), cluster())

    assert prepared == PreFilterReject(unresolvable(NAME, reason))


def test_a_claim_that_is_not_there_keeps_the_pod_out_of_the_queue() -> None:
    found = objects(claim())

    refusal = pre_enqueue(build_pod_info(pod_with_claims("absent"), devices=found))

    assert refusal == unresolvable(NAME, 'could not find ResourceClaim "default/absent"')
    assert pre_enqueue(build_pod_info(pod_with_claims("mine"), devices=found)) is None
    assert pre_enqueue(build_pod_info(pod_with_claims())) is None


def test_a_claim_with_devices_is_used_where_these_are() -> None:
    in_zone = ClaimAllocation(claim_allocation("d").devices, (term("zone", "In", "z"),))
    found = objects(claim(allocation=in_zone))
    ledger = ledger_of([large_node("a"), large_node("b", {"zone": "z"})])

    answers = judged(pod_with_claims("mine"), found, ledger)

    assert answers == [unresolvable(NAME, "resourceclaim not available on the node"), None]


def test_a_fault_is_told_from_a_refusal() -> None:
    lacking = resource_slice(dra_device("d"), node="b")
    found = objects(ONE_EACH[0], lacking, claim(asked=content(request(selector="model=a"))))

    answers = judged(pod_with_claims("mine"), found, cluster())

    faults = [each is not None and each.is_fault for each in answers]
    assert faults == [False, True, False]


def test_devices_of_placed_pods_are_taken() -> None:
    ledger, found = cluster(), objects(*ONE_EACH, TEMPLATE)
    claims = check_of(pod_with_claims(template="t"), found, ledger).allocate(ledger, 0)
    assert claims is not None

    ledger.hold(Holding(uid="first", row=0, device_claims=claims))

    assert judged(pod_with_claims(template="t"), found, ledger) == [CANNOT, None, CANNOT]
    assert check_of(pod_with_claims(template="t"), found, ledger).allocate(ledger, 0) is None
    ledger.release("first")
    assert judged(pod_with_claims(template="t"), found, ledger) == [None, None, CANNOT]


def test_pods_share_a_claim_and_its_devices() -> None:
    ledger, found = cluster(), objects(*ONE_EACH, claim())
    first = check_of(pod_with_claims("mine"), found, ledger).allocate(ledger, 0)
    assert first is not None
    ledger.hold(Holding(uid="first", row=0, device_claims=first))

    second = check_of(pod_with_claims("mine"), found, ledger).allocate(ledger, 0)

    assert second == first
    assert [each is None for each in judged(pod_with_claims("mine"), found, ledger)] == [
        True,
        False,
        False,
    ]


@pytest.mark.parametrize(
    ("pending", "pools", "lasts"),
    [
        (pod_with_claims(template="t"), ONE_EACH, True),
        (pod_with_claims("mine"), ONE_EACH, False),
        (pod_with_claims("given"), ONE_EACH, True),
        (
            pod_with_claims(template="t"),
            (resource_slice(dra_device("d"), scope=NodeScope(is_everywhere=True)),),
            False,
        ),
    ],
)
def test_an_answer_lasts_unless_claims_or_devices_are_shared(
    pending: Pod, pools: tuple[ResourceSlice, ...], *, lasts: bool
) -> None:
    found = objects(*pools, TEMPLATE, claim(), claim("given", allocation=claim_allocation("d")))

    prepared = DynamicResources(found, AttributeSelectors()).prepare(
        build_pod_info(pending, devices=found), cluster()
    )

    assert isinstance(prepared, PreFilterSuccess)
    assert (prepared.elsewhere is None) == lasts


def test_extended_resources_are_served_by_devices_where_nodes_have_none_themselves() -> None:
    nodes = [
        large_node("a"),
        replace(
            large_node("b"), allocatable=(*large_node().allocatable, (GPU, quantity.from_int(1)))
        ),
    ]
    found = objects(ONE_EACH[0], EXTENDED)

    one, two = (judged(extended(count), found, ledger_of(nodes)) for count in (1, 2))

    assert one == [None, None]
    assert two == [CANNOT, unresolvable("NodeResourcesFit", f"Insufficient {GPU}")]


def test_a_claim_for_extended_resources_names_its_containers() -> None:
    ledger, found = cluster(), objects(*ONE_EACH, EXTENDED)

    claims = check_of(extended(1), found, ledger).allocate(ledger, 1)

    assert claims is not None
    assert [
        (each.key, use.request, use.pool) for each in claims for use in each.allocation.devices
    ] == [("", "container-0-request-0", "b")]


def test_a_new_node_has_the_devices_of_its_record() -> None:
    found = objects(*ONE_EACH, TEMPLATE)
    template = replace(large_node("template"), device_slices=(ONE_EACH[0],))
    ledger = Ledger()
    rows = [ledger.add_node(template, name=name) for name in ("new-1", "new-2")]
    claims = check_of(pod_with_claims(template="t"), found, ledger).allocate(ledger, rows[0])
    assert claims is not None

    ledger.hold(Holding(uid="first", row=rows[0], device_claims=claims))

    assert claims[0].allocation.devices[0].pool == "a-new-1"
    assert judged(pod_with_claims(template="t"), found, ledger) == [CANNOT, None]


@pytest.mark.parametrize(
    ("users", "said"), [((), DEALLOCATED), (("pending",), DEALLOCATED), (("other",), "")]
)
def test_a_claim_out_of_reach_gives_its_devices_back_unless_others_use_it(
    users: tuple[str, ...], said: str
) -> None:
    elsewhere = ClaimAllocation(claim_allocation("d").devices, (term("zone", "In", "z"),))
    found, ledger = objects(claim(allocation=elsewhere, users=users)), cluster()

    unavailable = check_of(pod_with_claims("mine"), found, ledger).unavailable(ledger, range(3))

    assert unavailable == {"default/mine"}
    assert deallocation("pending", unavailable, found) == said
    assert deallocation("pending", (), found) == ""


def test_scores_are_those_of_the_alternatives() -> None:
    found, ledger = objects(*ONE_EACH, claim()), cluster()

    assert check_of(pod_with_claims("mine"), found, ledger).scores(ledger, [0, 1]) == [0, 0]


def test_a_held_claim_is_counted_back() -> None:
    ledger = Ledger()
    ledger.add_node(Node(name="a"))

    ledger.hold(Holding(uid="p", row=0, device_claims=(HeldClaim("k", claim_allocation("d")),)))

    ledger.check()
