"""A denied deletion cost is reported once, stops no other, and is written once it is allowed."""

import json
from asyncio import sleep

import pytest

from springtide.apps.gang_scheduler import deletion_costs
from springtide.edge.cluster import ForbiddenError, InvalidObjectError, UnauthorizedError
from springtide.model.deletion_costs import COST_ANNOTATION
from springtide.model.gang_config import GangConfig
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time
STEERS = GangConfig(steers_scale_in=True)
RETRY_S = 10
NO_PERMISSION = ForbiddenError('User "gang" cannot patch resource "pods" in API group "".')


@pytest.fixture(autouse=True)
def _short_retries(monkeypatch):
    monkeypatch.setattr(deletion_costs, "DENIAL_S", RETRY_S)


class Denying(LiveGangs):
    """A gang waits for replicas in two namespaces. Those on the `denied` nodes refuse patches."""

    def __init__(self, denied, error=NO_PERMISSION):
        objects = GangCluster(*"abcd", resource="nvidia.com/gpu")
        for node, name in zip("abcd", ("chat", "chat", "embed", "embed"), strict=True):
            spec = {"nodeName": node, "priority": 9}
            replica = objects.add_replica(name, node, namespace=name, spec=spec)
            replica["status"]["phase"] = "Running"
        objects.add_job("train", 4)
        super().__init__(objects)
        self.denied, self.error, self.denials = denied, error, 0

    async def patch(self, target, change):
        if target.name[-1] in self.denied:
            self.denials += 1
            raise self.error
        return await super().patch(target, change)

    def steered(self):
        pods = [pod["metadata"] for pod in self.store.list_objects(RESOURCES["Pod"])]
        return {pod["name"][-1] for pod in pods if COST_ANNOTATION in pod.get("annotations", {})}

    def problems(self):
        return json.loads(self.get("volcano-status", "ConfigMap")["data"]["status"])["problems"]

    def warnings(self):
        return [fields["message"] for _, fields in self.logged if fields.get("level") == "warning"]


@pytest.mark.parametrize("behind_volcano", [False, True])
async def test_a_missing_permission_is_reported_once_until_it_is_granted(behind_volcano):
    live = Denying("abcd")

    async with live.running(behind_volcano=behind_volcano, config=STEERS):
        await sleep(RETRY_S + 3)
        (problem,) = live.problems()
        live.denied = ""
        await sleep(RETRY_S + 3)

    assert "get and patch on pods" in problem
    assert live.warnings() == [problem]
    assert live.denials == 4  # Twice in each namespace.
    assert (live.steered(), live.problems()) == (set("abcd"), [])


async def test_a_namespace_without_the_permission_does_not_stop_another():
    live = Denying("ab")

    async with live.running(config=STEERS):
        assert live.steered() == set("cd")


async def test_the_problem_ends_with_the_grant_although_no_gang_waits():
    live = Denying("abcd")

    async with live.running(config=STEERS):
        for rank in range(4):
            live.remove(f"train-{rank}")
        await sleep(40)
        assert live.problems()
        live.denied = ""
        await sleep(65)

    assert not live.problems()


@pytest.mark.parametrize("kind", [ForbiddenError, InvalidObjectError])
async def test_a_webhook_that_denies_one_pod_does_not_stop_the_others(kind):
    live = Denying("a", kind('admission webhook "frozen" denied the request.'))

    async with live.running(config=STEERS):
        await sleep(RETRY_S + 3)
        (problem,) = live.problems()
        assert live.steered() == set("bcd")
        live.denied = ""
        await sleep(RETRY_S + 3)

    assert "frozen" in problem
    assert "get and patch" not in problem
    assert (live.warnings(), live.denials) == ([problem], 2)
    assert (live.steered(), live.problems()) == (set("abcd"), [])


async def test_an_expired_token_is_no_missing_permission():
    live = Denying("abcd", UnauthorizedError("expired"))

    async with live.running(config=STEERS):
        await sleep(2)
        assert not live.problems()
        live.denied = ""
        await sleep(4)

    assert live.steered() == set("abcd")
