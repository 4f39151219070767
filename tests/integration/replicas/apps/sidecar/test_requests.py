"""The sidecar counts a server's requests from its metrics page."""

import asyncio
import ssl
import time
from contextlib import closing, suppress
from unittest.mock import AsyncMock, Mock

import pytest
import trustme

from springtide.edge.http import HttpError
from springtide.edge.http.callback_client import CallbackClient
from springtide.replicas.apps.sidecar import application
from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.apps.sidecar.requests import RequestCounter
from springtide.replicas.member.callbacks import Callback, Failed
from springtide.replicas.member.prestop import PreStopHook
from springtide.replicas.wire.config.member import ApplicationEntry, RequestsEntry
from tests.support.fakes.inference_server import RUNNING, WAITING, InferenceServer, Stream
from tests.support.fakes.scripted_server import ScriptedReply, scripted_server
from tests.support.harness.members import MemberLog
from tests.support.harness.ports import free_port

pytestmark = pytest.mark.real_time


def counter(url, client):
    return RequestCounter(RequestsEntry(url=f"{url}/metrics", gauges=(RUNNING, WAITING)), client)


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
async def test_loading_server_has_no_requests_and_is_not_ready(host):
    async with CallbackClient(timeout_s=10) as client:
        requests = counter(f"http://{host}:{free_port()}", client)

        assert not await requests.has_requests()
        with pytest.raises(HttpError):
            await requests.require_gauges()


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("reply", "message"),
    [
        (ScriptedReply(body=f"{RUNNING} 0\n{WAITING}_total 0\n".encode()), f"has no {WAITING};"),
        (ScriptedReply(body=f"{RUNNING} NaN\n{WAITING} 0\n".encode()), "not a number"),
        (ScriptedReply(body=f"{RUNNING} -1\n{WAITING} 1\n".encode()), "negative"),
        (ScriptedReply(body=f"{RUNNING} many\n".encode()), "cannot be parsed"),
        (ScriptedReply(status=503), "code 503"),
        (ScriptedReply(hangs=True), '/metrics": no response within 0.1 s'),
        (ScriptedReply(body=b""), "the page is empty.*first request"),
        (ScriptedReply(status=501), "code 501, so the server has no metrics there"),
        (ScriptedReply(status=404), "code 404, so the server has no metrics there"),
        (ScriptedReply(status=401), "code 401.*application.tokenFile"),
        (
            ScriptedReply(status=400, body=b"name\n\x1b a model"),
            r"code 400.*'name\\n\\x1b a model'",
        ),
        (ScriptedReply(status=307, headers=(("Location", "/metrics/"),)), 'URL "http.*/metrics/"'),
        (
            ScriptedReply(body=f"# TYPE {RUNNING} counter\n{RUNNING} 0\n".encode()),
            "only ever grows",
        ),
        (ScriptedReply(body=f"# TYPE {RUNNING} gauge\n".encode()), f"has no {WAITING};"),
        (ScriptedReply(body=f"# TYPE {RUNNING} untyped\n".encode()), f"has no {RUNNING};"),
        (ScriptedReply(body=b"[]"), "is JSON"),
        (ScriptedReply(body=b'\n{"running": 0}'), "is JSON"),
        (ScriptedReply(body=f'"{RUNNING} 0\\n{WAITING} 0\\n"'.encode()), "is JSON"),
    ],
    ids=[
        "gauge missing",
        "NaN",
        "negative",
        "malformed",
        "error",
        "timeout",
        "empty",
        "metrics turned off",
        "no such page",
        "API key",
        "bad request",
        "redirect",
        "counter",
        "one gauge undeclared",
        "not declared as a gauge",
        "JSON list",
        "JSON object",
        "page quoted as JSON",
    ],
)
async def test_unreadable_page_never_counts_as_idle(reply, message):
    with scripted_server(lambda *_: reply) as server:
        async with CallbackClient(timeout_s=0.1 if reply.hangs else 10) as client:
            with pytest.raises(HttpError, match=message):
                await counter(server.url, client).has_requests()


IDLE = ScriptedReply(body=f"{RUNNING} 0\n{WAITING} 0\n".encode())


BOTH_PAGES = pytest.mark.parametrize("is_multiprocess", [False, True], ids=["single", "multi"])


@pytest.mark.exhaustive
@BOTH_PAGES
async def test_server_is_ready_and_idle_before_its_first_request(is_multiprocess):
    with closing(
        InferenceServer("127.0.0.1", free_port(), is_multiprocess=is_multiprocess)
    ) as server:
        server.load()
        async with CallbackClient(timeout_s=10) as client:
            url = f"http://127.0.0.1:{server.address[1]}"
            page = (await client.get(f"{url}/metrics")).decode()
            requests = counter(url, client)
            await requests.require_gauges()

            assert (f"{RUNNING}{{" not in page) == is_multiprocess
            assert await first_poll(requests, is_ready=True) == (0, False)


async def first_poll(requests, *, is_ready):
    """Return the load after one poll, and whether the member's record was released."""
    controller = Mock(report=AsyncMock(), declare_recovered=AsyncMock())
    controller.is_target.return_value = controller.is_ready.return_value = is_ready
    requests.load = -1
    polling = asyncio.create_task(requests.run(controller))
    while requests.load == -1 and not polling.done():  # noqa: ASYNC110 - a poll sets no event
        await asyncio.sleep(0.01)
    polling.cancel()
    return requests.load, controller.declare_recovered.called


async def test_page_is_awaited_beyond_the_timeout_of_the_client():
    def after_the_batch(*_):
        time.sleep(0.15)
        return ScriptedReply(body=f"{RUNNING} 4\n{WAITING} 4\n".encode())

    with scripted_server(after_the_batch) as server:
        async with CallbackClient(timeout_s=0.02) as client, asyncio.timeout(30):
            requests, is_busy = counter(server.url, client), False
            while not is_busy:
                await asyncio.sleep(0.01)
                with suppress(HttpError):
                    is_busy = await requests.has_requests()

            assert await first_poll(requests, is_ready=True) == (8, False)


async def test_selected_series_of_all_listening_servers_are_added_up():
    page = 'requests{rank="0",model="a"} 3\nrequests{rank="1",model="a"} 3\nrequests_by_reason 3\n'
    with scripted_server(lambda *_: ScriptedReply(body=page.encode())) as server:
        urls = (f"{server.url}/a", f"http://127.0.0.1:{free_port()}", f"{server.url}/b")
        async with CallbackClient(timeout_s=10) as client:
            requests = RequestCounter(
                RequestsEntry(url=urls, gauges=('requests{rank="0"}',)), client
            )

            assert await first_poll(requests, is_ready=True) == (6, False)
            with pytest.raises(HttpError):
                await requests.require_gauges()


@pytest.mark.parametrize(
    ("status", "is_ready", "load"), [(503, False, 0), (503, True, None), (401, False, None)]
)
async def test_server_that_responds_while_loading_adds_no_load_but_keeps_its_record(
    status, is_ready, load
):
    with scripted_server(lambda *_: ScriptedReply(status=status)) as server:
        async with CallbackClient(timeout_s=10) as client:
            assert await first_poll(counter(server.url, client), is_ready=is_ready) == (load, False)


async def test_certificate_is_verified_against_the_configured_authority_and_name():
    authority = trustme.CA()
    serving, verifying = (
        ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER),
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT),
    )
    authority.issue_cert("llm.inference.svc").configure_cert(serving)
    authority.configure_trust(verifying)
    with scripted_server(lambda *_: IDLE, tls=serving) as server:
        async with CallbackClient(
            timeout_s=10, tls=verifying, server_name="llm.inference.svc"
        ) as client:
            assert not await counter(server.url, client).has_requests()
        async with CallbackClient(timeout_s=10, tls=verifying) as client:
            with pytest.raises(HttpError, match="certificate is not valid"):
                await counter(server.url, client).has_requests()


async def test_member_is_unavailable_while_its_health_check_fails(monkeypatch):
    monkeypatch.setattr(application, "PROBE_PERIOD_S", 0.01)
    replies, changes = {"/metrics": IDLE, "/health": ScriptedReply(status=503)}, asyncio.Queue()
    controller = Mock(
        report=AsyncMock(), set_available=lambda *, is_available: changes.put_nowait(is_available)
    )
    with scripted_server(lambda path, _: replies[path]) as server:
        requests = RequestsEntry(
            url=f"{server.url}/metrics", gauges=(RUNNING,), health=f"{server.url}/health"
        )
        async with CallbackClient(timeout_s=10) as client, asyncio.timeout(30):
            sidecar = ApplicationClient(
                ApplicationEntry(requests=requests), client, log=MemberLog()
            )
            probing = asyncio.create_task(sidecar.probe(controller))
            while_failing = await changes.get()
            replies["/health"] = ScriptedReply()
            afterwards = await changes.get()
            probing.cancel()
            await asyncio.wait([probing])

    assert (while_failing, afterwards) == (False, True)


@pytest.mark.exhaustive
async def test_ready_check_names_the_url_that_timed_out():
    replies, controller = {"/metrics": IDLE, "/health": ScriptedReply(hangs=True)}, Mock()
    with scripted_server(lambda path, _: replies[path]) as server:
        requests = RequestsEntry(
            url=f"{server.url}/metrics", gauges=(RUNNING,), health=f"{server.url}/health"
        )
        async with CallbackClient(timeout_s=2) as client:
            entry = ApplicationEntry(requests=requests)
            ApplicationClient(entry, client, log=MemberLog()).register(controller, timeout_s=2)
            (check,), options = controller.set_ready_check.call_args
            result = await Callback(check, **options).call()

    assert result == Failed(f'Get "{server.url}/health": no response within 2 s')


@pytest.mark.exhaustive
@BOTH_PAGES
async def test_prestop_of_a_drained_member_waits_for_a_late_request(is_multiprocess):
    with closing(
        InferenceServer("127.0.0.1", free_port(), is_multiprocess=is_multiprocess)
    ) as server:
        server.load()
        async with CallbackClient(timeout_s=10) as client:
            requests = counter(f"http://127.0.0.1:{server.address[1]}", client)

            async def prestop(timeout_s):
                hook = PreStopHook(
                    AsyncMock(), None, log=MemberLog(), wait_until_idle=requests.wait_until_idle
                )
                response = await hook.run(timeout_s, is_trusted=True)
                return response.status

            stream = await asyncio.to_thread(Stream, server.address)
            during = await prestop(0.2)
            assert await asyncio.to_thread(stream.finish)

            assert (during, await prestop(30)) == (504, 200)
