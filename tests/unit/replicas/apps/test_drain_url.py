"""`application.drain` in full mode. The member itself drains in a second."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest
from prometheus_client import CollectorRegistry

from springtide.edge.serving import HttpRequest
from springtide.replicas.apps.sidecar import endpoints
from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.apps.sidecar.handlers import ADMIN, SidecarHandlers
from springtide.replicas.wire.config.member import ApplicationEntry, application_from_flags
from tests.support.fakes.sidecar_pod import DRAIN, PAGE, REFUSED, FakeWorker, set_later
from tests.support.harness.members import MemberLog

ENTRIES = [
    ApplicationEntry(stateful=PAGE, drain=DRAIN),
    application_from_flags([PAGE], ["running"], DRAIN),
]
pytestmark = [
    pytest.mark.virtual_time,
    pytest.mark.parametrize("entry", ENTRIES, ids=["stateful", "requests"]),
]


def hook_of(entry, worker, is_deleted=None):
    application = ApplicationClient(entry, worker, log=MemberLog())
    pod = None if is_deleted is None else Mock(is_terminating=is_deleted)
    handlers = SidecarHandlers(
        Mock(stop=AsyncMock(), withdrawal=Mock(wait=lambda **_: asyncio.sleep(1))),
        {},
        registry=CollectorRegistry(),
        token_file="",
        prestop_on_metrics=False,
        log=MemberLog(),
        requests=application.requests,
        drain=application.drain,
        read_pod=AsyncMock(return_value=pod),
    )
    route = next(route for route in handlers.routes() if route.endpoint == endpoints.PRESTOP)

    async def hook(exits):
        loop = asyncio.get_running_loop()
        start_s = loop.time()
        response = await route.answer(HttpRequest(path="", client=ADMIN, query={"exit": [exits]}))
        return response.status, round(loop.time() - start_s)

    return hook


@pytest.mark.parametrize(
    ("is_deleted", "exits", "calls"),
    [(True, "", 1), (False, "", 0), (False, "true", 0), (None, "", 0), (None, "true", 1)],
)
async def test_url_is_called_only_when_the_pod_stops(entry, is_deleted, exits, calls):
    worker = FakeWorker()
    assert await hook_of(entry, worker, is_deleted)(exits) == (200, 6 if is_deleted else 1)
    assert len(worker.calls) == calls


async def test_every_hook_waits_for_the_call_and_for_work_taken_before_it(entry):
    worker = FakeWorker()
    worker.drain = 500
    set_later(9.5, worker, drain="", page="running 1")
    set_later(19.5, worker, page="running 0")
    hook = hook_of(entry, worker)
    assert set(await asyncio.gather(hook(""), hook("true"))) == {(200, 20)}


@pytest.mark.parametrize(("page", "result"), [(REFUSED, (200, 1)), ("running 0", (504, 60))])
async def test_refused_call_ends_the_hook_only_if_the_application_is_gone(entry, page, result):
    worker = FakeWorker()
    worker.drain, worker.page = REFUSED, page
    assert await hook_of(entry, worker)("true") == result
