"""Templates with a stock device plugin take the pods that the extender would place there."""

import pytest

from springtide.apps.simulation.sessions import build_context
from springtide.base.annotations import STOCK_PLUGIN_ONLY
from tests.support.harness.simulation_service import (
    fitting_nodes,
    node,
    pod,
    profile,
    reasons,
    simulate_filter,
    simulated_pod,
)

SHORT, UNREGISTERED = "Insufficient nvidia.com/gpu", "node unregistered"


def stock(count="4", **fields):
    return node("t", **fields) | {"status": {"allocatable": {"nvidia.com/gpu": count}}}


@pytest.mark.parametrize(
    "pending", [pod(gpu=4), pod(gpu=1, gpucores=100)], ids=["as written", "as admitted"]
)
def test_whole_devices_fit_without_an_allocation(pending):
    result = simulate_filter(pending, stock())

    assert fitting_nodes(result) == ["t"]
    assert not result["allocations"]


@pytest.mark.parametrize(
    ("pending", "template", "field", "reason"),
    [
        (pod(gpu=5), stock(), "FailedAndUnresolvableNodes", SHORT),
        (pod(gpu=2), stock(pods=[simulated_pod("a", gpu=3)]), "FailedNodes", SHORT),
        (pod(gpu=1, gpumem=1000), stock(), "FailedAndUnresolvableNodes", UNREGISTERED),
        (pod(gpu=1), stock("0"), "FailedAndUnresolvableNodes", UNREGISTERED),
        (pod(gpu=1), stock(labels={"gpu": "on"}), "FailedAndUnresolvableNodes", UNREGISTERED),
        (
            pod(gpu=1),
            stock(annotations={"hami.io/node-handshake": "Deleted"}),
            "FailedAndUnresolvableNodes",
            UNREGISTERED,
        ),
    ],
)
def test_template_is_rejected(pending, template, field, reason):
    assert simulate_filter(pending, template)[field] == {"t": reason}


def test_profile_takes_precedence_over_the_advertised_count():
    context = build_context(profiles=[profile("one-card", pool="a")])

    result = simulate_filter(pod(gpu=2), stock("10", labels={"pool": "a"}), context=context)

    assert reasons(result) == {"t": "NodeInsufficientDevice"}


def test_privileged_pod_fits_a_stock_template_and_none_of_hami():
    context = build_context(profiles=[profile("one-card", pool="a")])
    shared, privileged = stock("10", labels={"pool": "a"}), pod(gpu=1)
    privileged["metadata"]["annotations"] = {STOCK_PLUGIN_ONLY: "v1"}

    assert fitting_nodes(simulate_filter(privileged, stock(), context=context)) == ["t"]
    assert fitting_nodes(simulate_filter(pod(gpu=1), shared, context=context)) == ["t"]
    assert "privileged" in reasons(simulate_filter(privileged, shared, context=context))["t"]


def test_malformed_count_is_an_error_of_the_request():
    assert "Nodes.items[0] cannot be read" in simulate_filter(pod(gpu=1), stock("many"))["Error"]


def test_pod_that_the_extender_would_not_place_fits_no_template():
    context = build_context({"later": {"resourceCountName": "nvidia.com/gpu"}})

    assert (
        "does not know later" in reasons(simulate_filter(pod(gpu=1), stock(), context=context))["t"]
    )
