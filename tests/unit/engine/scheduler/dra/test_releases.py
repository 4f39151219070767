"""The allocator's features and rules of Kubernetes 1.38."""

import pytest
from msgspec.structs import replace

from springtide.base.taints import Taint
from springtide.engine.scheduler.dra.errors import ClaimAllocationError, NodeFailureError
from springtide.engine.scheduler.dra.evaluator import describe_shortfall
from springtide.engine.scheduler.dra.pools import SKIP_FEATURE, pool_view, pools_of
from springtide.engine.scheduler.dra.search import DeviceSearch
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.model.claim_usage import ClaimUsage
from springtide.model.node import Node
from springtide.model.resource_claims import ALL
from springtide.model.resource_slices import DeviceProperties, TaintRule, VersionAttribute
from springtide.wire.cel import CelEvaluator
from tests.support.builders.dra import (
    DRIVER,
    AttributeSelectors,
    claim_allocation,
    distinct,
    dra_device,
    prepared_claim,
    request,
    resource_slice,
    same,
    share,
)

OLD, NEW = Node(name="a", kubelet_minor=37), Node(name="a", kubelet_minor=38)


def allocate(node, claims, *slices, used=(), rules=()):
    """Return the names of all chosen devices, or None."""
    views = [pool_view(pool, node) for pool in pools_of(slices, rules)]
    selectors = SelectorCache(AttributeSelectors())
    found = DeviceSearch(claims, views, ClaimUsage(used).for_pool, selectors).find()
    return found and [chosen.candidate.device.name for claim in found for chosen in claim]


def with_numa(*values):
    return resource_slice(*(dra_device(f"d{i}", {"numa": value}) for i, value in enumerate(values)))


@pytest.mark.parametrize(
    ("constraint", "values", "expected"),
    [
        (same, (0, (0, 1)), ["d0", "d1"]),
        (same, (2, (0, 1)), None),
        (same, ((0, 1), (1, 2), (2, 0)), None),
        (same, ((0, 1), (1, 2), (1, 0)), ["d0", "d1", "d2"]),
        (same, ((1,), (True,)), None),
        (distinct, ((0, 1), 2, (3, 4)), ["d0", "d1", "d2"]),
        (distinct, ((0, 1), 2, (3, 0)), None),
    ],
)
def test_lists_match_by_a_value_in_all_and_differ_without_one_in_two(constraint, values, expected):
    claim = prepared_claim(request(count=len(values)), constraints=[constraint("numa")])

    assert allocate(NEW, [claim], with_numa(*values)) == expected


def test_search_goes_on_after_a_list_that_matches_no_other():
    claim = prepared_claim(request(count=2), constraints=[same("numa")])

    assert allocate(NEW, [claim], with_numa((7,), (0, 1), (1, 2))) == ["d1", "d2"]


@pytest.mark.parametrize(
    ("value", "expression", "expected"),
    [
        ((0, 1), "x.includes(1)", True),
        ((0, 1), "x.includes(2)", False),
        (1, "x.includes(1)", True),
        (("a", "b"), "'b' in x && x.size() == 2", True),
        ((True, False), "x.all(v, v)", False),
        ((VersionAttribute("1.2.3"),), "x.includes(semver('1.2.3'))", True),
        ((VersionAttribute("1.2.3"),), "x.exists(v, v.isGreaterThan(semver('2.0.0')))", False),
    ],
)
def test_selector_reads_a_list(value, expression, expected):
    device = DeviceProperties(driver=DRIVER, attributes={f"{DRIVER}/x": value})
    text = f"cel.bind(x, device.attributes['{DRIVER}'].x, {expression})"

    assert CelEvaluator().matches(text, device) is expected


@pytest.mark.parametrize(("node", "expected"), [(OLD, None), (NEW, ["d0", "d1"])])
def test_versions_match_without_their_build_metadata(node, expected):
    claim = prepared_claim(request(count=2), constraints=[same("numa")])
    devices = with_numa(VersionAttribute("1.0.0+a"), VersionAttribute("1.0.0+b"))

    assert allocate(node, [claim], devices) == expected


def test_device_that_skips_operations_needs_a_node_that_declares_the_feature():
    claims, plain = [prepared_claim(request())], with_numa(0)
    skipping = replace(plain, skipped_operations=("*",))
    views = [pool_view(pool, NEW) for pool in pools_of([skipping])]
    text = describe_shortfall(
        claims, views, ClaimUsage().for_pool, SelectorCache(AttributeSelectors())
    )

    assert allocate(NEW, claims, plain) == ["d0"]
    assert allocate(NEW, claims, skipping) is None
    assert allocate(replace(NEW, declared_features={SKIP_FEATURE}), claims, skipping) == ["d0"]
    assert SKIP_FEATURE in text


@pytest.mark.parametrize(("selects_nothing", "expected"), [(True, ["d0"]), (False, None)])
def test_taint_rule_without_a_selector_taints_no_device(selects_nothing, expected):
    rule = TaintRule(name="r", taint=Taint(key="bad"), selects_nothing=selects_nothing)

    assert allocate(OLD, [prepared_claim(request())], with_numa(0), rules=[rule]) == expected


@pytest.mark.parametrize(("node", "expected"), [(OLD, None), (NEW, ["d0", "d0"])])
def test_admin_access_keeps_no_device_from_a_later_claim(node, expected):
    claims = [prepared_claim(request(admin=True)), prepared_claim(request())]

    assert allocate(node, claims, with_numa(0)) == expected
    assert allocate(node, [prepared_claim(request(admin=True), request("b"))], with_numa(0)) is None


@pytest.mark.parametrize(("node", "expected"), [(OLD, None), (NEW, ["whole"])])
def test_admin_access_ignores_counters(node, expected):
    whole = dra_device("whole", {"size": 2}, consumes={"parts": "2"})
    half = dra_device("half", {"size": 1}, consumes={"parts": "1"})
    card = resource_slice(whole, half, shared={"parts": "2"})
    admin, plain = (
        prepared_claim(request(selector="size=2", admin=flag)) for flag in (True, False)
    )

    assert allocate(node, [admin], card, used=[claim_allocation("half")]) == expected
    assert allocate(node, [plain], card, used=[claim_allocation("half")]) is None


@pytest.mark.parametrize(
    ("node", "memory", "fits"), [(OLD, "4", False), (NEW, "4", True), (NEW, "9", False)]
)
def test_admin_access_takes_a_capacity_request_as_a_filter(node, memory, fits):
    card = resource_slice(dra_device("d0", capacity={"memory": "8"}, is_shared=True))
    claim = prepared_claim(request(admin=True, capacity={"memory": memory}))

    assert bool(allocate(node, [claim], card, used=[share("d0", memory="8")])) is fits


@pytest.mark.parametrize(
    ("node", "name", "used", "fits"),
    [
        (OLD, "memory", "4", True),
        (OLD, f"{DRIVER}/memory", "4", False),
        (NEW, f"{DRIVER}/memory", "4", True),
        (NEW, f"{DRIVER}/memory", "5", False),
        (NEW, "other.io/memory", "4", False),
    ],
)
def test_capacity_may_be_requested_with_the_domain_of_its_driver(node, name, used, fits):
    card = resource_slice(dra_device("d0", capacity={"memory": "8"}, is_shared=True))
    claim = prepared_claim(request(capacity={name: "4"}))

    assert bool(allocate(node, [claim], card, used=[share("d0", memory=used)])) is fits


@pytest.mark.parametrize(("node", "error"), [(OLD, ClaimAllocationError), (NEW, NodeFailureError)])
def test_incomplete_pool_fails_a_request_for_all_devices_only_on_its_node(node, error):
    with pytest.raises(error, match="currently being updated"):
        allocate(
            node, [prepared_claim(request(mode=ALL))], resource_slice(dra_device("d0"), count=2)
        )


@pytest.mark.parametrize(("total", "used"), [("-1", "0"), ("1", "-1")])
def test_negative_counter_makes_its_pool_invalid(total, used):
    card = resource_slice(dra_device("d0", consumes={"parts": used}), shared={"parts": total})

    assert "negative" in pools_of([card])[0].error
