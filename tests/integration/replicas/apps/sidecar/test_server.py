"""The sidecar's HTTP API, with an in-memory store."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any, Final

import pytest
from msgspec.structs import replace
from prometheus_client.parser import text_string_to_metric_families

from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.edge.serving import (
    BodyBudget,
    HttpApplication,
    Listener,
    open_listener,
    server_for,
)
from springtide.replicas import Identity, MemberLost, ReplicaController, TargetChanged
from springtide.replicas.apps.sidecar.application import ApplicationClient, event_payload
from springtide.replicas.apps.sidecar.endpoints import ENDPOINTS, openapi
from springtide.replicas.apps.sidecar.handlers import SidecarHandlers
from springtide.replicas.member.collector import build_registry
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.member import ProtectionRecord
from springtide.replicas.model.query_result import (
    QueryResult,
    QuerySucceeded,
    TimedSample,
    TimeSeries,
)
from springtide.replicas.model.settings import LabelSettings, PullSettings, WindowSettings
from springtide.replicas.store import MemoryBackend, MemoryStore
from springtide.replicas.wire.config.member import ApplicationEntry
from tests.support.fakes.scripted_server import Body, ScriptedReply, ScriptedServer
from tests.support.harness.members import SETTINGS, FakeLoad, MemberLog

pytestmark = pytest.mark.real_time

QUICK: Final = replace(
    SETTINGS,
    schedule=RoundSchedule(start_delay_ms=50, period_ms=50, scaling_delay_ms=50),
    windows=WindowSettings(),
    pull=PullSettings(interval_ms=200, retry_ms=100, export_interval_ms=10, scrape_interval_ms=10),
    labels=LabelSettings(init_wait_ms=100),
)
TRUE: Final = ScriptedReply(body=b"true")


class FakeApplication:
    """A fake application that serves checks and records events."""

    def __init__(self) -> None:
        self.ready = TRUE
        self.stateful = TRUE
        self.events: list[dict[str, Any]] = []
        self.failures_left = 0

    def __call__(self, path: str, body: Body) -> ScriptedReply:
        if path == "/ready":
            return self.ready
        if path == "/stateful":
            return self.stateful
        if self.failures_left:
            self.failures_left -= 1
            return ScriptedReply(status=503)
        self.events.append(dict(body))
        return ScriptedReply()

    def events_of(self, kind: str) -> list[dict[str, Any]]:
        return [event for event in self.events if event["kind"] == kind]


class Member:
    """A running member and how to call it."""

    def __init__(
        self, controller: ReplicaController, handlers: SidecarHandlers, listener: Listener
    ) -> None:
        self.controller = controller
        self.handlers = handlers
        self._url = f"http://127.0.0.1:{listener.port}"
        self.log = MemberLog()

    async def request(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """Return the status and the JSON body, or the text if it is not JSON."""
        data = b"" if body is None else json.dumps(body).encode()
        async with CallbackClient(timeout_s=10.0) as client:
            status, content = await client.request(method, self._url + path, data)
        try:
            return status, json.loads(content)
        except ValueError:
            return status, content.decode().strip()


@asynccontextmanager
async def running(
    app: FakeApplication | None = None,
    *,
    backend: MemoryBackend | None = None,
    index: int = 1,
    load: float = 10,
    token_file: str = "",
    is_guarded: bool = False,
) -> AsyncIterator[Member]:
    """Run a sidecar, optionally with an application. Unless it `is_guarded`, it answers as on its socket."""
    log = MemberLog()
    controller = ReplicaController(
        QUICK,
        Identity(name=f"chat-{index - 1}", index=index, service="chat"),
        store=MemoryStore(backend or MemoryBackend(MachineClock())),
        clock=MachineClock(),
        calendar=MachineWallClock(),
        log=log,
        metrics=_CurrentLoad(load),
    )
    handlers = SidecarHandlers(
        controller,
        {"kind": "ReplicasConfiguration"},
        registry=build_registry(
            QUICK,
            controller.identity,
            snapshot=controller.snapshot,
            observers=None,
            calendar=MachineWallClock(),
        ),
        token_file=token_file,
        prestop_on_metrics=False,
        log=log,
    )
    listener = open_listener("127.0.0.1:0")
    server = server_for(
        HttpApplication(
            handlers.routes(),
            budget=BodyBudget(1 << 20),
            log_exception=lambda path, bug: log("bug", path=path, bug=repr(bug)),
            guard=handlers.guard if is_guarded or token_file else handlers.socket_guard,
        ),
        drain_s=0.1,
    )
    async with AsyncExitStack() as stack:
        tasks = [asyncio.create_task(server.serve(sockets=[listener.socket]))]
        if app is not None:
            extender = ScriptedServer(app)
            stack.callback(extender.close)
            url = extender.url
            entry = ApplicationEntry(
                ready=f"{url}/ready", stateful=f"{url}/stateful", events=f"{url}/events"
            )
            client = await stack.enter_async_context(CallbackClient(timeout_s=1.0))
            application = ApplicationClient(entry, client, log=log)
            application.register(controller, timeout_s=1.0)
            tasks.append(asyncio.create_task(application.run()))
        await controller.start()
        member = Member(controller, handlers, listener)
        member.log = log
        try:
            yield member
        finally:
            await controller.close()
            server.should_exit = True
            for task in tasks[1:]:
                task.cancel()
            await asyncio.wait(tasks)
            listener.socket.close()


class _CurrentLoad(FakeLoad):
    """Stamps its samples with the current wall-clock time."""

    async def answer(self, text: str) -> QueryResult:
        """Return what a test set."""
        result = await super().answer(text)
        if not isinstance(result, QuerySucceeded):
            return result
        at_ms = int(MachineWallClock().unix_s() * 1000)
        return QuerySucceeded(
            series=tuple(
                TimeSeries(series.labels, (TimedSample(at_ms, series.samples[0].value),))
                for series in result.series
            )
        )


async def until(condition: Callable[[], object]) -> None:
    """Wait for something that needs real time."""
    for _ in range(400):
        if condition():
            return
        await asyncio.sleep(0.02)
    raise AssertionError("it never came to that")


async def test_status_shows_labels_round_and_inputs() -> None:
    async with running() as member:
        await until(lambda: member.controller.snapshot().status is not None)
        await until(member.controller.is_ready)
        status, document = await member.request("GET", "/v1/status")
        _, members = await member.request("GET", "/v1/members?mode=all")
        _, configuration = await member.request("GET", "/v1/configuration")

        assert status == 200
        assert (document["name"], document["isTarget"], document["isReady"]) == (
            "chat-0",
            True,
            True,
        )
        assert document["round"]["generation"] >= 1
        assert document["inputs"][0]["policy"] == "rooms"
        assert [entry["name"] for entry in members] == ["chat-0"]
        assert configuration == {"kind": "ReplicasConfiguration"}


@pytest.mark.exhaustive
async def test_metrics_reflect_the_current_snapshot() -> None:
    async with running() as member:
        await until(lambda: member.controller.snapshot().expected is not None)
        await until(member.controller.is_ready)
        status, exposition = await member.request("GET", "/metrics")
        _, document = await member.request("GET", "/v1/status")

    samples = {
        sample.name: sample.value
        for family in text_string_to_metric_families(exposition)
        for sample in family.samples
    }
    assert status == 200
    assert samples["hpa_expect_replicas"] == 1
    assert samples["hpa_status_generation"] == document["round"]["generation"]
    assert (samples["hpa_scaling_target"], samples["hpa_scaling_ready"]) == (1, 1)
    assert "hpa_rule_cpu_permillage" not in samples


async def test_invalid_mode_is_rejected_with_the_valid_modes() -> None:
    async with running() as member:
        status, text = await member.request("GET", "/v1/members?mode=both")

        assert (status, text) == (400, 'Invalid mode "both"; use ready, target or all.')


async def test_only_the_leader_accepts_an_override() -> None:
    backend = MemoryBackend(MachineClock())
    async with running(backend=backend) as leader, running(backend=backend, index=2) as other:
        await until(leader.controller.is_leader)
        await until(lambda: other.controller.snapshot().leader == "chat-0")
        rejected = await other.request("POST", "/v1/replicas", {"replicas": 6})
        accepted = await leader.request("POST", "/v1/replicas", {"replicas": 6, "force": True})
        await until(lambda: (leader.controller.snapshot().ordered) == 6)
        cleared = await leader.request("POST", "/v1/replicas", {"replicas": None})

        assert rejected == (409, "This member is not the leader; send the request to chat-0.")
        assert accepted == (
            200,
            {"message": "Override set to 6 replicas, subject to the bounds."},
        )
        assert cleared[0] == 200


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("path", "body", "field"),
    [
        ("/v1/replicas", {"replicas": 0}, "replicas"),
        ("/v1/replicas", {"replica": 3}, "replica"),
        ("/v1/schedule", {"startSeconds": -1}, "startSeconds"),
        ("/v1/shutdown", {"inSeconds": 1e9}, "inSeconds"),
        ("/v1/release-protection", {"index": 2, "operator": ""}, "operator"),
        ("/v1/release-protection", {"operator": "ada"}, "index"),
        ("/v1/thaw", {"operator": ""}, "operator"),
        ("/v1/recovered", {"holdsState": "yes"}, "holdsState"),
    ],
)
async def test_invalid_override_names_its_field(
    path: str, body: dict[str, object], field: str
) -> None:
    async with running() as member:
        status, text = await member.request("POST", path, body)

        assert status == 400
        assert field in text


async def test_request_without_a_token_reaches_only_probes(tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text("s3cret\n", encoding="ascii")
    async with running(token_file=str(token)) as member:
        denied, _ = await member.request("GET", "/v1/status")
        healthy, _ = await member.request("GET", "/healthz")

        assert (denied, healthy) == (401, 200)


async def test_loopback_orders_nothing_on_a_port_without_a_token() -> None:
    async with running(is_guarded=True) as member:
        await until(member.controller.is_leader)
        served = set()
        for endpoint in ENDPOINTS:
            path = f"{endpoint.path}?timeout=0.1&exit=true"
            status, _ = await member.request(endpoint.method, path, {"replicas": 6})
            if status != 401 and not endpoint.is_public:
                served.add(endpoint.path)

        assert served == {"/v1/status", "/v1/members", "/v1/configuration", "/hpa/prestop"}
        assert member.controller.snapshot().ordered is None
        assert not member.controller.snapshot().is_stopping


async def test_prestop_hook_waits_for_the_drain() -> None:
    """The schedule of rounds is kept."""

    app = FakeApplication()
    async with running(app) as member:
        await until(member.controller.is_ready)
        timed_out = await member.request("GET", "/hpa/prestop?timeout=0.5")
        app.stateful = ScriptedReply(body=b"false")
        drained = await member.request("GET", "/hpa/prestop?timeout=5")
        wrong = await member.request("GET", "/hpa/prestop?timeout=soon")

        assert timed_out == (504, "Timed out; this member is still draining.")
        assert drained == (200, "drained")
        assert wrong[0] == 400


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "reply",
    [
        ScriptedReply(body=b'"no"'),
        ScriptedReply(status=500),
        ScriptedReply(body=b"false", is_truncated=True),
    ],
    ids=["text", "500", "cut"],
)
async def test_invalid_stateful_response_keeps_the_member_protected(reply: ScriptedReply) -> None:
    app = FakeApplication()
    async with running(app) as member:
        await until(member.controller.is_ready)
        app.stateful = reply
        status, _ = await member.request("GET", "/hpa/prestop?timeout=1")

        assert status == 504
        assert member.controller.is_ready()


@pytest.mark.exhaustive
async def test_failed_event_delivery_is_retried_with_the_latest_event_of_each_kind() -> None:
    app = FakeApplication()
    app.stateful = ScriptedReply(body=b"false")
    app.failures_left = 3
    async with running(app) as member:
        await until(member.controller.is_ready)
        await until(lambda: bool(app.events_of("ready_changed")))
        member.controller.overrides.shutdown(0)
        await until(lambda: app.events_of("target_changed")[-1:] == [NOT_TARGET])

        assert {"kind": "leader", "isLeader": True} in app.events


NOT_TARGET: Final = {"kind": "target_changed", "isTarget": False}


def test_event_payloads_name_their_kind() -> None:
    record = ProtectionRecord(member="chat-3", boot="b", at_ms=1)

    assert event_payload(TargetChanged(is_target=False)) == NOT_TARGET
    assert event_payload(MemberLost(index=4, record=record)) == {
        "kind": "member_lost",
        "index": 4,
        "member": "chat-3",
    }


def test_every_endpoint_is_in_the_openapi_document() -> None:
    paths = openapi()["paths"]

    assert set(paths) == {endpoint.path for endpoint in ENDPOINTS}


async def test_probe_fails_until_the_member_is_ready_and_never_again(tmp_path):
    (tmp_path / "token").write_text("s3cret")
    app, backend = FakeApplication(), MemoryBackend(MachineClock())
    app.ready = app.stateful = ScriptedReply(body=b"false")
    async with running(app, backend=backend, token_file=str(tmp_path / "token")) as member:
        await until(member.controller.is_target)
        loading, _ = await member.request("GET", "/hpa/started")
        app.ready = TRUE
        await until(member.controller.is_ready)
        serving, _ = await member.request("GET", "/hpa/started")
        backend.is_down = True
        await until(lambda: bool(member.controller.snapshot().store_fault))
        cut_off, _ = await member.request("GET", "/hpa/started")

        assert (loading, serving, cut_off) == (503, 200, 200)
