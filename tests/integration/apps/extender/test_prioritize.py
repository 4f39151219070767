"""/prioritize and reservation at bind: recorded calls, errors and followers."""

import json
from pathlib import Path

import pytest

from springtide.apps.extender import ExtenderDeadlines, ExtenderLimits, ExtenderSettings
from springtide.engine.extender import DeviceSchedulerSettings
from tests.support.builders.records import card
from tests.support.harness.extender import (
    NODE,
    SCHEDULER,
    FailingCluster,
    FakeCluster,
    new_scheduler,
    running_extender,
)
from tests.support.harness.loopback import call

pytestmark = pytest.mark.real_time

CALLS = Path(__file__).parents[3] / "recorded" / "kube-extender-calls"
OFFERS = DeviceSchedulerSettings(
    scheduler_name=SCHEDULER, single_wait_s=5.0, leaves_choice=True, writes_at_bind=True
)
A100 = "NVIDIA A100-SXM4-80GB"


def two_nodes() -> FakeCluster:
    """Return the nodes of the recordings."""
    cluster = FakeCluster()
    for name in ("gpu-1", "gpu-2"):
        cards = (card(f"GPU-{name}-{index}", model=A100, memory=81920) for index in range(2))
        cluster.add_node(name, *cards)
    return cluster


# The second pod gets its device count only at admission.
@pytest.mark.exhaustive
@pytest.mark.parametrize(("form", "best"), [("names", 10), ("nodes", 0)])
async def test_recorded_calls_return_the_nodes_and_their_scores(form: str, best: int) -> None:
    cluster = two_nodes()
    filter_call, priority_call = (
        (CALLS / f"{form}-{verb}.json").read_bytes() for verb in ("filter", "prioritize")
    )

    async with running_extender(
        FailingCluster(cluster.store), scheduler=new_scheduler(OFFERS)
    ) as extender:
        busy = cluster.add_pod("busy", gpu=1, gpumem=5000)
        await extender.filter(busy, "gpu-1")
        assert await extender.bind(busy, "gpu-1") == ""

        filtered = await extender.post("/filter", filter_call)
        scores = await extender.post("/prioritize", priority_call)

        items = (filtered["Nodes"] or {}).get("items", [])
        names = filtered["NodeNames"] or [item["metadata"]["name"] for item in items]
        assert names == ["gpu-2", "gpu-1"]
        assert filtered["Error"] == ""
        assert scores == [{"Host": "gpu-2", "Score": 0}, {"Host": "gpu-1", "Score": best}]


async def test_the_node_that_the_scheduler_chose_is_reserved_by_the_bind() -> None:
    cluster = two_nodes()
    train = cluster.add_pod("train", gpu=1, gpumem=5000)

    async with running_extender(
        FailingCluster(cluster.store), scheduler=new_scheduler(OFFERS)
    ) as extender:
        filtered = await extender.filter(train, "gpu-1", "gpu-2")
        before = dict(cluster.annotations("train"))
        error = await extender.bind(train, "gpu-2")
        await extender.wait_idle()

        assert filtered["NodeNames"] == ["gpu-1", "gpu-2"]
        assert before == {}
        assert error == ""
        assert cluster.annotations("train")[NODE] == "gpu-2"
        assert cluster.pod("train")["spec"]["nodeName"] == "gpu-2"
        (record,) = [entry for entry in extender.log.of("filter") if entry["pod"] == "team/train"]
        assert record["verdict"] == "offered"


async def test_errors_use_http_status_because_the_response_has_no_error_field() -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    settings = ExtenderSettings(
        deadlines=ExtenderDeadlines(drain_s=1.0), sizes=ExtenderLimits(body_bytes=1000)
    )

    async with running_extender(FailingCluster(cluster.store), settings=settings) as extender:
        broken = await call(extender.calls, "POST", "/prioritize", b"{")
        large = await call(extender.calls, "POST", "/prioritize", b" " * 1001)
        extender.server.driver.set_leading(is_leading=False)
        body = json.dumps({"Pod": cluster.add_pod("p", gpu=1), "NodeNames": ["a"]}).encode()
        following = await call(extender.calls, "POST", "/prioritize", body)

        assert (broken.status, large.status, following.status) == (400, 413, 503)
        assert b"unexpected EOF" in broken.body
        assert b"is not the leader" in following.body
