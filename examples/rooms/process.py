"""Run one member: `python -m examples.rooms.process --index 3 --disk DIR --store URL`.

It prints its address on the first line, and drains on SIGTERM.

    POST /rooms       {"people": 3}      create a room
    POST /rooms/NAME  {"text": "hello"}  post a message
    GET  /rooms/NAME                     read a room
    GET  /metrics, /state                monitoring
    POST /ask, /switches                 peer requests and fault injection
"""

import argparse
import asyncio
import signal
import sys
from collections.abc import Callable
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Final, TypeVar

import aiohttp
import msgspec
from aiohttp import web

from examples.rooms.calling import HttpPeers
from examples.rooms.crowded import PeerMetrics
from examples.rooms.journal import FileJournal
from examples.rooms.member import RoomsMember
from examples.rooms.messages import Answer, Later, Look, Message, NotFound, Open, Say, Shown
from examples.rooms.remote import RemoteStore
from examples.rooms.settings import ETCD, MEMBER_TTL_S, name_of, settings
from examples.rooms.state import MemberState, state_of
from examples.rooms.switches import FaultSwitches, SkewedClock, SwitchedMetrics, SwitchedPeers
from examples.rooms.world import Dependencies
from springtide.edge.json_log import JsonLogger
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng
from springtide.replicas import Identity
from springtide.replicas.member.collector import registry_of, render_metrics
from springtide.replicas.member.exporter import MemberExporter
from springtide.replicas.member.forwarding import HOPS_HEADER, hops_of
from springtide.replicas.member.observers import Observers
from springtide.replicas.store import Store
from springtide.replicas.store.etcd import EtcdConfig, EtcdStore, EtcdTiming

HOST: Final = "127.0.0.1"
PACE: Final = EtcdTiming(member_ttl_s=MEMBER_TTL_S, confirm_s=2.0)
T = TypeVar("T")
_CODES: Final[dict[type, int]] = {Shown: 200, NotFound: 404, Later: 503}


class MemberServer:
    """A member's HTTP handlers."""

    def __init__(self, switches: FaultSwitches) -> None:
        self._switches = switches
        self._asked: msgspec.json.Decoder[Message] = msgspec.json.Decoder(Message)
        self.member: RoomsMember | None = None
        self.page: Callable[[], bytes] = bytes

    def application(self) -> web.Application:
        application = web.Application()
        application.add_routes(
            [
                web.post("/ask", self._ask),
                web.post("/rooms", self._open),
                web.post("/rooms/{room}", self._say),
                web.get("/rooms/{room}", self._look),
                web.get("/metrics", self._metrics),
                web.get("/state", self._state),
                web.post("/switches", self._switch),
            ]
        )
        return application

    async def _ask(self, request: web.Request) -> web.Response:
        if self.member is None or self._switches.cut_peers:
            return web.Response(status=503)
        answer = await self.member.answer(self._asked.decode(await request.read()))
        return web.Response(body=msgspec.json.encode(answer), content_type="application/json")

    async def _open(self, request: web.Request) -> web.Response:
        asked = await _read(request, Open)
        return await self._user(request, asked)

    async def _say(self, request: web.Request) -> web.Response:
        asked = await _read(request, Say, room=request.match_info["room"])
        return await self._user(request, asked)

    async def _look(self, request: web.Request) -> web.Response:
        return await self._user(request, Look(room=request.match_info["room"]))

    async def _user(self, request: web.Request, asked: Open | Say | Look) -> web.Response:
        if self.member is None:
            return web.Response(status=503)
        hops = hops_of(request.headers.get(HOPS_HEADER))
        answer = await self.member.answer(msgspec.structs.replace(asked, hops=hops))
        return web.Response(
            body=msgspec.json.encode(answer),
            content_type="application/json",
            status=_CODES[type(answer)],
            headers=_retry(answer),
        )

    async def _metrics(self, _request: web.Request) -> web.Response:
        return web.Response(body=self.page(), content_type="text/plain")

    async def _state(self, _request: web.Request) -> web.Response:
        if self.member is None:
            return web.Response(status=503)
        found: MemberState = state_of(self.member)
        return web.Response(body=msgspec.json.encode(found), content_type="application/json")

    async def _switch(self, request: web.Request) -> web.Response:
        wanted = msgspec.json.decode(await request.read(), type=FaultSwitches)
        self._switches.cut_peers = wanted.cut_peers
        self._switches.cut_prometheus = wanted.cut_prometheus
        self._switches.clock_offset_s = wanted.clock_offset_s
        return web.Response()


async def _read(request: web.Request, kind: type[T], **known: str) -> T:
    """Decode a user request, or respond with 400 and the validation error."""
    try:
        body = msgspec.json.decode(await request.read() or b"{}", type=dict[str, object])
        return msgspec.convert({**body, **known, "type": kind.__name__}, kind)
    except msgspec.MsgspecError as error:
        raise web.HTTPBadRequest(text=f"{error}\n") from error


def _retry(answer: Answer) -> dict[str, str]:
    return {"Retry-After": str(answer.retry_after_s)} if isinstance(answer, Later) else {}


async def serve(asked: argparse.Namespace) -> None:
    """Serve until SIGTERM."""
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    async with AsyncExitStack() as stack:
        switches = FaultSwitches()
        served = MemberServer(switches)
        runner = web.AppRunner(served.application(), access_log=None, shutdown_timeout=1.0)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, HOST, asked.port).start()
        address = f"{HOST}:{runner.addresses[0][1]}"
        served.member = await _member(asked, address, switches, served, stack)
        print(address, flush=True)  # noqa: T201 - whoever started it waits for this line
        await stop.wait()
        await served.member.leave(timeout_s=asked.grace)


async def _member(
    asked: argparse.Namespace,
    address: str,
    switches: FaultSwitches,
    served: MemberServer,
    stack: AsyncExitStack,
) -> RoomsMember:
    name = name_of(asked.index)
    clock, found = MachineClock(), settings(asked.pace, members_max=asked.members_max)
    calendar = SkewedClock(MachineWallClock(), switches)
    peers = SwitchedPeers(await stack.enter_async_context(HttpPeers()), switches)
    session = await stack.enter_async_context(aiohttp.ClientSession())
    holder: list[RoomsMember] = []
    crowded = PeerMetrics(
        peers, lambda: holder[0].controller.snapshot().members, MachineWallClock()
    )
    store: Store
    if asked.store.startswith(ETCD):
        access = EtcdConfig(endpoints=(asked.store.removeprefix(ETCD),), pace=PACE)
        store = EtcdStore(access, found.workload, rng=SeededRng(asked.index))
        await stack.enter_async_context(store)
    else:
        store = RemoteStore(session, asked.store, name, clock=clock, replicas=asked.replicas)
    world = Dependencies(
        store=store,
        clock=clock,
        calendar=calendar,
        log=JsonLogger(calendar),
        journal=FileJournal(Path(asked.disk) / f"{name}.jsonl"),
        peers=peers,
        metrics=SwitchedMetrics(crowded, switches),
    )
    identity = Identity(name=name, index=asked.index, service="rooms", address=address)
    member = RoomsMember(identity, found, world)
    holder.append(member)
    exported = MemberExporter(
        member.controller.snapshot, found, observers=Observers(clock), load=None, calendar=calendar
    )
    registry = registry_of(exported)
    served.page = lambda: render_metrics(registry)
    await member.start()
    return member


def options() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--index", type=int, required=True, help="member index, starting at 1")
    parser.add_argument("--disk", required=True, help="journal directory")
    parser.add_argument("--store", required=True, help=f"store URL; use {ETCD}URL for etcd")
    parser.add_argument("--port", type=int, default=0)
    parser.add_argument("--pace", type=float, default=1.0, help="scale factor for all intervals")
    parser.add_argument("--members-max", type=int, default=12)
    parser.add_argument("--replicas", type=int, default=1, help="current replica count")
    parser.add_argument("--grace", type=float, default=60.0, help="drain timeout in seconds")
    return parser


if __name__ == "__main__":
    asyncio.run(serve(options().parse_args()))
    sys.exit(0)
