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
from typing import Final

import aiohttp
import msgspec
from aiohttp import web

from examples.rooms.dependencies import Dependencies
from examples.rooms.journal import FileJournal
from examples.rooms.member import RoomsMember
from examples.rooms.messages import (
    CreateRoom,
    GetRoom,
    Message,
    NotFound,
    Response,
    RetryLater,
    RoomResponse,
    UpdateRoom,
)
from examples.rooms.peer_client import HttpPeers
from examples.rooms.peer_metrics import PeerMetrics
from examples.rooms.settings import ETCD, MEMBER_TTL_S, name_of, settings
from examples.rooms.state import MemberState, state_of
from examples.rooms.store_client import RemoteStore
from examples.rooms.switches import FaultSwitches, SkewedClock, SwitchedMetrics, SwitchedPeers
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
_CODES: Final[dict[type, int]] = {RoomResponse: 200, NotFound: 404, RetryLater: 503}


class MemberServer:
    """A member's HTTP handlers."""

    def __init__(self, switches: FaultSwitches) -> None:
        self._switches = switches
        self._decoder: msgspec.json.Decoder[Message] = msgspec.json.Decoder(Message)
        self.member: RoomsMember | None = None
        self.render: Callable[[], bytes] = bytes

    def application(self) -> web.Application:
        application = web.Application()
        application.add_routes(
            [
                web.post("/ask", self._peer_request),
                web.post("/rooms", self._open),
                web.post("/rooms/{room}", self._post),
                web.get("/rooms/{room}", self._get),
                web.get("/metrics", self._metrics),
                web.get("/state", self._state),
                web.post("/switches", self._switch),
            ]
        )
        return application

    async def _peer_request(self, request: web.Request) -> web.Response:
        if self.member is None or self._switches.cut_peers:
            return web.Response(status=503)
        response = await self.member.handle(self._decoder.decode(await request.read()))
        return web.Response(body=msgspec.json.encode(response), content_type="application/json")

    async def _open(self, request: web.Request) -> web.Response:
        message = await _read(request, CreateRoom)
        return await self._user_request(request, message)

    async def _post(self, request: web.Request) -> web.Response:
        message = await _read(request, UpdateRoom, room=request.match_info["room"])
        return await self._user_request(request, message)

    async def _get(self, request: web.Request) -> web.Response:
        return await self._user_request(request, GetRoom(room=request.match_info["room"]))

    async def _user_request(
        self, request: web.Request, message: CreateRoom | UpdateRoom | GetRoom
    ) -> web.Response:
        if self.member is None:
            return web.Response(status=503)
        hops = hops_of(request.headers.get(HOPS_HEADER))
        response = await self.member.handle(msgspec.structs.replace(message, hops=hops))
        return web.Response(
            body=msgspec.json.encode(response),
            content_type="application/json",
            status=_CODES[type(response)],
            headers=_retry(response),
        )

    async def _metrics(self, _request: web.Request) -> web.Response:
        return web.Response(body=self.render(), content_type="text/plain")

    async def _state(self, _request: web.Request) -> web.Response:
        if self.member is None:
            return web.Response(status=503)
        state: MemberState = state_of(self.member)
        return web.Response(body=msgspec.json.encode(state), content_type="application/json")

    async def _switch(self, request: web.Request) -> web.Response:
        switches = msgspec.json.decode(await request.read(), type=FaultSwitches)
        self._switches.cut_peers = switches.cut_peers
        self._switches.cut_prometheus = switches.cut_prometheus
        self._switches.clock_offset_s = switches.clock_offset_s
        return web.Response()


async def _read[T: msgspec.Struct](request: web.Request, kind: type[T], **fields: str) -> T:
    """Decode a user request, or respond with 400 and the validation error."""
    try:
        body = msgspec.json.decode(await request.read() or b"{}", type=dict[str, object])
        return msgspec.convert({**body, **fields, "type": kind.__struct_config__.tag}, kind)
    except msgspec.MsgspecError as error:
        raise web.HTTPBadRequest(text=f"{error}\n") from error


def _retry(response: Response) -> dict[str, str]:
    return {"Retry-After": str(response.retry_after_s)} if isinstance(response, RetryLater) else {}


async def serve(args: argparse.Namespace) -> None:
    """Serve until SIGTERM."""
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    async with AsyncExitStack() as stack:
        switches = FaultSwitches()
        server = MemberServer(switches)
        runner = web.AppRunner(server.application(), access_log=None, shutdown_timeout=1.0)
        await runner.setup()
        stack.push_async_callback(runner.cleanup)
        await web.TCPSite(runner, HOST, args.port).start()
        address = f"{HOST}:{runner.addresses[0][1]}"
        server.member = await _member(args, address, switches, server, stack)
        print(address, flush=True)  # noqa: T201 - whoever started it waits for this line
        await stop.wait()
        await server.member.leave(timeout_s=args.grace)


async def _member(
    args: argparse.Namespace,
    address: str,
    switches: FaultSwitches,
    server: MemberServer,
    stack: AsyncExitStack,
) -> RoomsMember:
    name = name_of(args.index)
    clock, config = MachineClock(), settings(args.pace, members_max=args.members_max)
    wall_clock = SkewedClock(MachineWallClock(), switches)
    peers = SwitchedPeers(await stack.enter_async_context(HttpPeers()), switches)
    session = await stack.enter_async_context(aiohttp.ClientSession())
    holder: list[RoomsMember] = []
    metrics = PeerMetrics(
        peers, lambda: holder[0].controller.snapshot().members, MachineWallClock()
    )
    store: Store
    if args.store.startswith(ETCD):
        etcd = EtcdConfig(endpoints=(args.store.removeprefix(ETCD),), pace=PACE)
        store = EtcdStore(etcd, config.workload, rng=SeededRng(args.index))
        await stack.enter_async_context(store)
    else:
        store = RemoteStore(session, args.store, name, clock=clock, replicas=args.replicas)
    deps = Dependencies(
        store=store,
        clock=clock,
        wall_clock=wall_clock,
        log=JsonLogger(wall_clock),
        journal=FileJournal(Path(args.disk) / f"{name}.jsonl"),
        peers=peers,
        metrics=SwitchedMetrics(metrics, switches),
    )
    identity = Identity(name=name, index=args.index, service="rooms", address=address)
    member = RoomsMember(identity, config, deps)
    holder.append(member)
    exporter = MemberExporter(
        member.controller.snapshot,
        config,
        observers=Observers(clock),
        load=None,
        calendar=wall_clock,
    )
    registry = registry_of(exporter)
    server.render = lambda: render_metrics(registry)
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
