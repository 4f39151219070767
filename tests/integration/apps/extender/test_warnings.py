"""Warnings for operators who migrate from HAMi."""

from typing import Any

import pytest

from springtide.apps.extender.settings import ExtenderSettings, PlacementSettings
from springtide.apps.extender.setup import startup_warnings
from springtide.wire.config.extender import AccessEntry, ExtenderDocument
from tests.support.builders.records import card
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.extender import FakeCluster, node_object, running_extender


@pytest.mark.parametrize(
    ("host", "fields", "expected"),
    [
        ("::", {}, ["access.mode", "enableAscend"]),
        ("::", {"access": AccessEntry(mode="restricted")}, ["enableAscend"]),
        ("127.0.0.1", {"enable_ascend": True}, []),
    ],
)
def test_startup_warnings(host: str, fields: dict[str, Any], expected: list[str]) -> None:
    settings = ExtenderSettings(
        choosing=PlacementSettings(device_config={"vnpus": [{"chipName": "310P3"}]})
    )

    assert list(dict(startup_warnings(ExtenderDocument(**fields), settings, host=host))) == expected


@pytest.mark.real_time
async def test_a_template_node_sent_to_filter_is_logged_once() -> None:
    cluster = FakeCluster()
    cluster.add_node("real")
    pod = cluster.add_pod("train", gpu=1)

    async with running_extender(MemoryCluster(cluster.store)) as extender:
        for name in ("real", "template-1", "template-2"):
            nodes = {"items": [node_object(name, [card("a")])]}
            await extender.post("/filter", {"Pod": pod, "Nodes": nodes})

        (warning,) = extender.log.of("unknown_node")
        assert warning["node"] == "template-1"
        assert "/filter-simulation" in str(warning["message"])
