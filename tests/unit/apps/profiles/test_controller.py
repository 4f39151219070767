"""The profile controller's writes and error handling on an in-memory cluster."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from msgspec.structs import replace
from prometheus_client import CollectorRegistry, generate_latest

from springtide.apps.profiles.controller import ProfileController
from springtide.apps.profiles.metrics import ProfileCollector
from springtide.base.taints import Taint
from springtide.edge.cluster import ApiServerError, ClusterError, ConflictError, ObjectRef
from springtide.model.event import KubeEvent
from springtide.runtime.virtual_time import run
from springtide.state.registry import PlacementPolicies, build_families
from tests.support.builders.profiles import POOL, document
from tests.support.fakes.memory_cluster import EVENTS, MemoryCluster
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.extender import NODES, node_object
from tests.support.harness.loopback import CapturedLog
from tests.support.harness.profile_verifier import NOW_S, cards, ready_node

PROFILES = ("springtide.io", "deviceprofiles")


class LoopWallClock:
    """A wall clock that advances with the event loop."""

    def unix_s(self) -> float:
        """Return what time it is."""
        return NOW_S + asyncio.get_running_loop().time()


class FailingCluster(MemoryCluster):
    """A cluster with injectable API failures."""

    def __init__(self) -> None:
        super().__init__(ObjectStore())
        self.errors: list[ClusterError] = []

    async def taint(self, node: ObjectRef, taint: Taint) -> None:
        self._fail()
        await super().taint(node, taint)

    async def patch_status(self, target: ObjectRef, status: Mapping[str, Any]) -> str:
        self._fail()
        return await super().patch_status(target, status)

    async def record(self, occurrence: KubeEvent) -> None:
        self._fail()
        await super().record(occurrence)

    def _fail(self) -> None:
        if self.errors:
            raise self.errors.pop(0)


class Harness:
    """A cluster with a profile and a node with one card too few, and a controller."""

    def __init__(self) -> None:
        self.cluster = FailingCluster()
        self.log = CapturedLog()
        created = self.cluster.store.create(NODES, "", node_object("n1", cards(1)))
        metadata = {"labels": POOL}
        self.cluster.store.merge(NODES, "", "n1", {"metadata": metadata})
        self.cluster.store.create(PROFILES, "", document())
        self.controller = ProfileController(
            self.cluster,
            build_families(None, PlacementPolicies()),
            wall_clock=LoopWallClock(),
            component="tests",
            request_timeout_s=1.0,
            log=self.log,
        )
        self.controller.may_act = lambda: True
        node = ready_node("n1", cards(1))
        self.controller.update_node(replace(node, uid=created["metadata"]["uid"]))

    async def run_for(self, seconds: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self.controller.run()

    def conditions(self) -> dict[str, str]:
        status = self.cluster.store.read(PROFILES, "", "a10").get("status", {})
        return {
            condition["type"]: condition["status"] for condition in status.get("conditions", [])
        }

    def taints(self) -> list[str]:
        taints = self.cluster.store.read(NODES, "", "n1")["spec"].get("taints") or []
        return [taint["key"] for taint in taints]

    def reasons(self) -> list[tuple[str, int]]:
        events = self.cluster.store.list_objects(EVENTS)
        return [(event["reason"], event["count"]) for event in events]


def test_mismatch_is_reported_on_node_and_profile() -> None:
    harness = Harness()

    run(harness.run_for(3))

    assert harness.conditions() == {"Valid": "True", "Verified": "False", "Degraded": "True"}
    assert harness.taints() == ["springtide.io/device-mismatch"]
    assert harness.reasons() == [("DeviceProfileMismatch", 1)]
    assert [entry["node"] for entry in harness.log.of("quarantined")] == ["n1"]


def test_controller_that_may_not_act_writes_nothing() -> None:
    harness = Harness()
    harness.controller.may_act = lambda: False

    run(harness.run_for(5))

    assert harness.conditions() == {}
    assert harness.taints() == []


def test_api_errors_are_logged_and_retried() -> None:
    harness = Harness()
    harness.cluster.errors = [ApiServerError("The server is busy.")] * 3

    run(harness.run_for(20))

    assert harness.controller.writer.failed == 3
    assert len(harness.log.of("command_failed")) == 3
    assert harness.conditions()["Degraded"] == "True"
    assert harness.taints() == ["springtide.io/device-mismatch"]


def test_conflict_is_retried_and_not_counted_as_a_failure() -> None:
    harness = Harness()
    harness.cluster.errors = [ConflictError("It has changed.")] * 3

    run(harness.run_for(20))

    assert harness.controller.writer.failed == 0
    assert harness.taints() == ["springtide.io/device-mismatch"]


def test_repeated_event_increments_its_count() -> None:
    harness = Harness()

    async def twice() -> None:
        await harness.run_for(3)
        harness.cluster.store.merge(PROFILES, "", "a10", {"status": {"mismatches": []}})
        harness.controller.may_act = lambda: False
        await harness.run_for(2)
        harness.controller.may_act = lambda: True
        await harness.run_for(3)

    run(twice())

    assert harness.reasons() == [("DeviceProfileMismatch", 2)]


def test_invalid_profile_gets_a_condition_and_does_not_affect_others() -> None:
    harness = Harness()
    harness.cluster.store.create(PROFILES, "", document("bad", devices=[]))

    run(harness.run_for(3))

    bad = harness.cluster.store.read(PROFILES, "", "bad")["status"]["conditions"][0]
    assert (bad["type"], bad["status"], bad["reason"]) == ("Valid", "False", "Invalid")
    assert "spec.devices" in bad["message"]
    assert harness.conditions()["Valid"] == "True"


def test_exports_node_status_metrics() -> None:
    harness = Harness()
    registry = CollectorRegistry()
    registry.register(ProfileCollector(harness.controller))

    run(harness.run_for(3))

    text = generate_latest(registry).decode()
    assert 'springtide_profiles_nodes{profile="a10",standing="Mismatch"} 1.0' in text
    assert 'springtide_profiles_outcomes_total{outcome="Mismatch"} 1.0' in text
    assert 'springtide_profiles_differences_total{field="count"} 1.0' in text
    assert "springtide_profiles_commands_failed_total 0.0" in text
