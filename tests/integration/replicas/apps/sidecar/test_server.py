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

from springtide.edge.http import CallbackClient
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.edge.serving import BodyBudget, Listener, RouteTable, open_listener, server_for
from springtide.edge.serving import HttpApplication as Served
from springtide.replicas import Identity, MemberLost, ReplicaController, TargetChanged
from springtide.replicas.apps.sidecar import ApplicationClient, SidecarHandlers
from springtide.replicas.apps.sidecar.application import event_payload
from springtide.replicas.apps.sidecar.endpoints import ENDPOINTS, openapi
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

QUICK: Final = replace(
    SETTINGS,
    schedule=RoundSchedule(start_delay_ms=50, period_ms=50, scaling_delay_ms=50),
    windows=WindowSettings(),
    pull=PullSettings(interval_ms=200, retry_ms=100, export_interval_ms=10, scrape_interval_ms=10),
    labels=LabelSettings(init_wait_ms=100),
)
TRUE: Final = ScriptedReply(body=b"true")


class Beside:
    """A fake application that serves checks and records events."""

    def __init__(self) -> None:
        self.ready = TRUE
        self.stateful = TRUE
        self.news: list[dict[str, Any]] = []
        self.refuses = 0

    def __call__(self, path: str, body: Body) -> ScriptedReply:
        if path == "/ready":
            return self.ready
        if path == "/stateful":
            return self.stateful
        if self.refuses:
            self.refuses -= 1
            return ScriptedReply(status=503)
        self.news.append(dict(body))
        return ScriptedReply()

    def told(self, kind: str) -> list[dict[str, Any]]:
        """Return the news of one kind."""
        return [each for each in self.news if each["kind"] == kind]


class Member:
    """A running member and how to call it."""

    def __init__(
        self, controller: ReplicaController, surface: SidecarHandlers, listener: Listener
    ) -> None:
        self.controller = controller
        self.surface = surface
        self._url = f"http://127.0.0.1:{listener.port}"
        self.lines = MemberLog()

    async def ask(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """Return the status and the decoded body, the text where it is none."""
        data = b"" if body is None else json.dumps(body).encode()
        async with CallbackClient(timeout_s=10.0) as calling:
            status, found = await calling.answered(method, self._url + path, data)
        try:
            return status, json.loads(found)
        except ValueError:
            return status, found.decode().strip()


@asynccontextmanager
async def running(
    beside: Beside | None = None,
    *,
    site: MemoryBackend | None = None,
    index: int = 1,
    load: float = 10,
    token_file: str = "",
) -> AsyncIterator[Member]:
    """Run a sidecar, optionally with an application."""
    lines = MemberLog()
    controller = ReplicaController(
        QUICK,
        Identity(name=f"chat-{index - 1}", index=index, service="chat"),
        store=MemoryStore(site or MemoryBackend(MachineClock())),
        clock=MachineClock(),
        calendar=MachineWallClock(),
        log=lines,
        metrics=_Now(load),
    )
    surface = SidecarHandlers(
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
        log=lines,
    )
    listener = open_listener("127.0.0.1:0")
    server = server_for(
        Served(
            RouteTable(surface.calls()),
            budget=BodyBudget(1 << 20),
            tell_bug=lambda path, bug: lines("bug", path=path, bug=repr(bug)),
            guard=surface.guard,
        ),
        drain_s=0.1,
    )
    async with AsyncExitStack() as stack:
        tasks = [asyncio.create_task(server.serve(sockets=[listener.socket]))]
        if beside is not None:
            extender = ScriptedServer(beside)
            stack.callback(extender.close)
            url = extender.url
            entry = ApplicationEntry(
                ready=f"{url}/ready", stateful=f"{url}/stateful", events=f"{url}/events"
            )
            calling = await stack.enter_async_context(CallbackClient(timeout_s=1.0))
            application = ApplicationClient(entry, calling, log=lines)
            application.join(controller, timeout_s=1.0)
            tasks.append(asyncio.create_task(application.run()))
        await controller.start()
        member = Member(controller, surface, listener)
        member.lines = lines
        try:
            yield member
        finally:
            await controller.close()
            server.should_exit = True
            for task in tasks[1:]:
                task.cancel()
            await asyncio.wait(tasks)
            listener.socket.close()


class _Now(FakeLoad):
    """Answers as of this machine's time."""

    async def answer(self, text: str) -> QueryResult:
        """Return what a test set."""
        found = await super().answer(text)
        if not isinstance(found, QuerySucceeded):
            return found
        at_ms = int(MachineWallClock().unix_s() * 1000)
        return QuerySucceeded(
            series=tuple(
                TimeSeries(each.labels, (TimedSample(at_ms, each.samples[0].value),))
                for each in found.series
            )
        )


async def until(holds: Callable[[], object]) -> None:
    """Wait for something that needs real time."""
    for _ in range(400):
        if holds():
            return
        await asyncio.sleep(0.02)
    raise AssertionError("it never came to that")


def test_a_member_shows_its_labels_its_round_and_its_inputs() -> None:
    async def work() -> None:
        async with running() as member:
            await until(lambda: member.controller.snapshot().status is not None)
            await until(member.controller.is_ready)
            status, page = await member.ask("GET", "/v1/status")
            _, members = await member.ask("GET", "/v1/members?mode=all")
            _, configuration = await member.ask("GET", "/v1/configuration")

            assert status == 200
            assert (page["name"], page["isTarget"], page["isReady"]) == ("chat-0", True, True)
            assert page["round"]["generation"] >= 1
            assert page["inputs"][0]["policy"] == "rooms"
            assert [each["name"] for each in members] == ["chat-0"]
            assert configuration == {"kind": "ReplicasConfiguration"}

    asyncio.run(work())


def test_a_scrape_reads_what_the_member_knows_now() -> None:
    async def work() -> None:
        async with running() as member:
            await until(lambda: member.controller.snapshot().expected is not None)
            await until(member.controller.is_ready)
            status, page = await member.ask("GET", "/metrics")
            _, shown = await member.ask("GET", "/v1/status")

        found = {
            each.name: each.value
            for family in text_string_to_metric_families(page)
            for each in family.samples
        }
        assert status == 200
        assert found["hpa_expect_replicas"] == 1
        assert found["hpa_status_generation"] == shown["round"]["generation"]
        assert (found["hpa_scaling_target"], found["hpa_scaling_ready"]) == (1, 1)
        assert "hpa_rule_cpu_permillage" not in found

    asyncio.run(work())


def test_a_mode_that_is_none_is_refused_with_those_that_are() -> None:
    async def work() -> None:
        async with running() as member:
            status, text = await member.ask("GET", "/v1/members?mode=both")

            assert (status, text) == (400, 'Invalid mode "both"; use ready, target or all.')

    asyncio.run(work())


def test_an_order_is_taken_by_the_leader_alone() -> None:
    async def work() -> None:
        site = MemoryBackend(MachineClock())
        async with running(site=site) as leader, running(site=site, index=2) as other:
            await until(leader.controller.is_leader)
            await until(lambda: other.controller.snapshot().leader == "chat-0")
            refused = await other.ask("POST", "/v1/replicas", {"replicas": 6})
            taken = await leader.ask("POST", "/v1/replicas", {"replicas": 6, "force": True})
            await until(lambda: (leader.controller.snapshot().ordered) == 6)
            back = await leader.ask("POST", "/v1/replicas", {"replicas": None})

            assert refused == (409, "This member is not the leader; send the request to chat-0.")
            assert taken == (200, {"message": "Override set to 6 replicas, subject to the bounds."})
            assert back[0] == 200

    asyncio.run(work())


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
def test_an_order_that_makes_no_sense_names_its_field(
    path: str, body: dict[str, object], field: str
) -> None:
    async def work() -> None:
        async with running() as member:
            status, text = await member.ask("POST", path, body)

            assert status == 400
            assert field in text

    asyncio.run(work())


def test_who_shows_no_token_sees_only_probes(tmp_path: Path) -> None:
    async def work() -> None:
        token = tmp_path / "token"
        token.write_text("s3cret\n", encoding="ascii")
        async with running(token_file=str(token)) as member:
            refused, _ = await member.ask("GET", "/v1/status")
            healthy, _ = await member.ask("GET", "/healthz")

            assert (refused, healthy) == (401, 200)

    asyncio.run(work())


def test_the_hook_before_a_stop_waits_for_the_drain() -> None:
    """Covers R-43 in part, and B-1: the schedule of rounds is kept."""

    async def work() -> None:
        beside = Beside()
        async with running(beside) as member:
            await until(member.controller.is_ready)
            held = await member.ask("GET", "/hpa/prestop?timeout=0.5")
            beside.stateful = ScriptedReply(body=b"false")
            drained = await member.ask("GET", "/hpa/prestop?timeout=5")
            wrong = await member.ask("GET", "/hpa/prestop?timeout=soon")

            assert held == (504, "Timed out; this member is still draining.")
            assert drained == (200, "drained")
            assert wrong[0] == 400

    asyncio.run(work())


@pytest.mark.parametrize(
    "answer",
    [
        ScriptedReply(body=b'"no"'),
        ScriptedReply(status=500),
        ScriptedReply(body=b"false", cuts=True),
    ],
    ids=["text", "500", "cut"],
)
def test_a_check_that_answers_anything_else_protects(answer: ScriptedReply) -> None:
    async def work() -> None:
        beside = Beside()
        async with running(beside) as member:
            await until(member.controller.is_ready)
            beside.stateful = answer
            status, _ = await member.ask("GET", "/hpa/prestop?timeout=1")

            assert status == 504
            assert member.controller.is_ready()

    asyncio.run(work())


def test_an_application_that_refuses_news_gets_the_latest_of_each_kind() -> None:
    async def work() -> None:
        beside = Beside()
        beside.stateful = ScriptedReply(body=b"false")
        beside.refuses = 3
        async with running(beside) as member:
            await until(member.controller.is_ready)
            await until(lambda: bool(beside.told("ready_changed")))
            member.controller.orders.shutdown(0)
            await until(lambda: beside.told("target_changed")[-1:] == [GONE])

            assert {"kind": "leader", "isLeader": True} in beside.news

    asyncio.run(work())


GONE: Final = {"kind": "target_changed", "isTarget": False}


def test_news_name_their_kind() -> None:
    record = ProtectionRecord(member="chat-3", boot="b", at_ms=1)

    assert event_payload(TargetChanged(is_target=False)) == GONE
    assert event_payload(MemberLost(index=4, record=record)) == {
        "kind": "member_lost",
        "index": 4,
        "member": "chat-3",
    }


def test_every_endpoint_is_in_the_document() -> None:
    paths = openapi()["paths"]

    assert set(paths) == {each.path for each in ENDPOINTS}
