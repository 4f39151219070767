"""The events that an application receives, and the page that describes them."""

import asyncio
import json
import re
import socket
from contextlib import asynccontextmanager
from unittest.mock import Mock

import msgspec
import pytest

from springtide.edge.http import HttpUnreachableError
from springtide.replicas.apps.sidecar.application import (
    EVENTS_MAX,
    ApplicationClient,
    event_payload,
)
from springtide.replicas.engine.phases import RoundPhase
from springtide.replicas.member import events
from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.wire.config.member import ApplicationEntry
from tests.support.harness.rollout_guide import ROOT

NEW_YEAR_MS = 1_767_225_600_000
STAYING = Member(
    id=0, name="chat-0", index=1, is_target=True, is_ready=True, address="10.2.0.7", service="chat"
)
LEAVING = Member(
    id=1,
    name="chat-1",
    index=2,
    is_ready=True,
    is_stopping=True,
    is_alive=False,
    address="10.2.0.8",
    service="chat",
)
STATUS = ScalingStatus(
    generation=7,
    current=3,
    expect=2,
    start_ms=NEW_YEAR_MS + 60_000,
    end_ms=NEW_YEAR_MS + 125_000,
    scaling_ms=NEW_YEAR_MS + 185_000,
)
STATE = [
    events.TargetChanged(is_target=False),
    events.ReadyChanged(is_ready=True),
    events.MembersChanged((STAYING, LEAVING)),
    events.LeaderChanged(is_leader=True),
    events.RoundChanged(phase=RoundPhase.MIGRATING, status=STATUS),
]
NOTICES = [
    events.MemberLost(index=3, record=ProtectionRecord(member="chat-2", boot="a", at_ms=0)),
    events.InputUnknown(policy="hpa_inflight_requests", reason="no_data", words="..."),
    events.Complaint("..."),
]
TARGET = events.TargetChanged(is_target=True)


def as_json(sent):
    return [json.loads(msgspec.json.encode(event_payload(event))) for event in sent]


class Application:
    """Has a real listening socket, but takes its requests as calls, so that time can be virtual."""

    def __init__(self):
        self.socket = socket.create_server(("127.0.0.1", 0))
        self.port = self.socket.getsockname()[1]
        self.controller = Mock()
        self.failure = None
        self.received = []

    def restart(self):
        self.socket.close()
        self.socket = socket.create_server(("127.0.0.1", self.port))

    def emit(self, *sent):
        listeners = dict(call.args for call in self.controller.subscribe.call_args_list)
        for event in sent:
            listeners[events.kind_of(event)](event)

    async def get_boolean(self, url):
        if self.failure:
            raise HttpUnreachableError(url, "down") from self.failure
        return True

    async def post(self, url, body):
        await self.get_boolean(url)
        self.received.append(json.loads(body))


@asynccontextmanager
async def informed():
    """Yield an application that has received, and forgotten, one event of each kind."""
    app = Application()
    url = f"http://127.0.0.1:{app.port}"
    client = ApplicationClient(ApplicationEntry(events=url, ready=url), app, log=Mock())
    client.register(app.controller, timeout_s=1)
    tasks = [asyncio.create_task(client.run()), asyncio.create_task(client.probe(app.controller))]
    try:
        app.emit(*STATE, *NOTICES)
        await asyncio.sleep(1)
        assert app.received == as_json(STATE + NOTICES)
        app.received.clear()
        yield app
    finally:
        for task in tasks:
            task.cancel()
        app.socket.close()


def test_reference_has_the_json_of_every_kind():
    page = (ROOT / "docs/reference/replicas-full-mode.md").read_text("utf-8")
    sections = re.findall(r"### `(\w+)`.*?```json\n(.*?)```", page, re.DOTALL)

    assert sorted(kind for kind, _ in sections) == sorted(events.KINDS)
    assert [json.loads(text) for _, text in sections] == as_json(STATE + NOTICES)


@pytest.mark.linux
@pytest.mark.virtual_time
async def test_restart_between_two_probes_repeats_the_state_once():
    async with informed() as app:
        app.restart()

        for wait_s in (3, 20):
            await asyncio.sleep(wait_s)
            assert app.received == as_json(STATE)


@pytest.mark.linux
@pytest.mark.virtual_time
async def test_change_during_a_restart_replaces_the_old_value_and_comes_last():
    async with informed() as app:
        app.restart()
        app.emit(TARGET)
        await asyncio.sleep(10)

        assert app.received == as_json([*STATE[1:], TARGET])


@pytest.mark.virtual_time
@pytest.mark.parametrize(
    ("failure", "repeated"), [(ConnectionRefusedError(), STATE), (TimeoutError(), [])]
)
async def test_state_is_repeated_after_a_refused_probe_but_not_after_a_slow_one(failure, repeated):
    async with informed() as app:
        app.failure = failure
        await asyncio.sleep(3)
        app.failure = None
        await asyncio.sleep(20)

        assert app.received == as_json(repeated)


@pytest.mark.virtual_time
async def test_listener_on_another_port_repeats_nothing():
    async with informed() as app:
        with socket.create_server(("127.0.0.1", 0)):
            await asyncio.sleep(10)

        assert app.received == []


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_full_queue_drops_the_oldest_notice_and_keeps_the_state():
    complaints = [events.Complaint(str(number)) for number in range(EVENTS_MAX)]
    async with informed() as app:
        app.emit(TARGET, *complaints)
        await asyncio.sleep(1)

        assert app.received == as_json([TARGET, *complaints[1:]])
