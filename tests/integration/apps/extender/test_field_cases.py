"""Reported production problems with scheduler calls, over HTTP."""

from typing import Any

import msgspec
import pytest

from springtide.apps.extender import ExtenderDeadlines, ExtenderSettings
from tests.support.harness.extender import (
    FailingCluster,
    FakeCluster,
    RunningExtender,
    run,
    running_extender,
)
from tests.support.harness.loopback import call

pytestmark = pytest.mark.real_time

NULL = b"null"
MALFORMED_FILTERS: list[bytes | dict[str, Any]] = [
    b"",
    NULL,
    {"NodeNames": ["n1"]},
    {"Pod": None, "NodeNames": ["n1"]},
    {"Pod": {"metadata": {"name": "p"}}},
    b"not json",
]


def one_node() -> FakeCluster:
    """Return a cluster of one node with one card."""
    cluster = FakeCluster()
    cluster.add_node("n1")
    return cluster


def assert_nothing_reserved(extender: RunningExtender) -> None:
    assert not extender.scheduler.pods.reservations
    assert not extender.scheduler.ledger.holdings
    assert not extender.scheduler.ledger.quotas.counts()


@pytest.mark.exhaustive
@pytest.mark.parametrize("body", MALFORMED_FILTERS)
async def test_malformed_filter_call_returns_an_error_and_changes_nothing(
    body: bytes | dict[str, Any],
) -> None:
    cluster = one_node()

    async with running_extender(FailingCluster(cluster.store)) as extender:
        response = await extender.post("/filter", body)
        assert_nothing_reserved(extender)
        after = await extender.filter(cluster.add_pod("p", gpu=1), "n1")

        assert response["Error"]
        assert (response["Nodes"], response["NodeNames"]) == (None, None)
        assert after["NodeNames"] == ["n1"]


async def test_malformed_bind_call_returns_an_error_and_changes_nothing() -> None:
    cluster = one_node()

    async with running_extender(FailingCluster(cluster.store)) as extender:
        response = await extender.post("/bind", {})

        assert response["Error"] == "extender binding args missing PodName"
        assert cluster.lock("n1") is None
        assert_nothing_reserved(extender)


def lower_camel_keys(value: dict[str, Any]) -> dict[str, Any]:
    """Return the body as it is often written by hand."""
    return {f"{key[0].lower()}{key[1:]}": item for key, item in value.items()}


@pytest.mark.exhaustive
@pytest.mark.parametrize("amount", ["1000", 1000])
def test_accepts_both_key_cases_and_responds_with_go_field_names(
    amount: str | int,
) -> None:
    async def filter_and_bind(*, is_lower: bool) -> dict[str, Any]:
        cluster = one_node()
        pod = cluster.add_pod("p", gpu=1)
        pod["spec"]["containers"][0]["resources"]["limits"]["nvidia.com/gpumem"] = amount
        body = {"Pod": pod, "Nodes": None, "NodeNames": ["n1"]}
        async with running_extender(FailingCluster(cluster.store)) as extender:
            response: dict[str, Any] = await extender.post(
                "/filter", lower_camel_keys(body) if is_lower else body
            )
            assert await extender.bind(pod, "n1") == ""
            memory = cluster.annotations("p")["hami.io/vgpu-devices-allocated"].split(",")[2]
            assert memory == "1000"
            return response

    upper, lower = (run(filter_and_bind(is_lower=is_lower)) for is_lower in (False, True))

    assert upper == lower
    assert upper == {
        "Nodes": None,
        "NodeNames": ["n1"],
        "FailedNodes": None,
        "FailedAndUnresolvableNodes": None,
        "Error": "",
    }


async def test_rejects_a_filter_call_with_both_nodes_and_node_names() -> None:
    cluster = one_node()
    pod = cluster.add_pod("p", gpu=1)
    both = {"Pod": pod, "NodeNames": ["n1"], "Nodes": {"items": [{"metadata": {"name": "n1"}}]}}

    async with running_extender(FailingCluster(cluster.store)) as extender:
        response = await extender.post("/filter", both)

        assert "Nodes and NodeNames are mutually exclusive" in response["Error"]
        assert_nothing_reserved(extender)


async def test_filter_call_needs_a_leader_with_synced_caches() -> None:
    cluster = one_node()
    pod = cluster.add_pod("p", gpu=1)
    settings = ExtenderSettings(deadlines=ExtenderDeadlines(ready_s=0.01, drain_s=1.0))

    async with running_extender(FailingCluster(cluster.store), settings=settings) as extender:
        extender.server.driver.set_leading(is_leading=False)
        follower = await extender.filter(pod, "n1")
        extender.server.driver.set_leading(is_leading=True)
        extender.server.driver.ready.clear()
        unsynced = await extender.filter(pod, "n1")
        extender.server.driver.ready.set()

        assert follower["Error"]
        assert unsynced["Error"]
        assert_nothing_reserved(extender)
        openapi = await call(extender.calls, "GET", "/openapi.json")
        assert msgspec.json.decode(openapi.body)["openapi"] == "3.1.0"
