"""The lifecycle of a server: listeners, background tasks and graceful shutdown.

An app describes itself as a `Service` and calls `serve`, which changes no global state. Logging,
signals and garbage collection affect the whole process, so the command sets them up:

    with server_process() as log, open_listeners(":8443", ":9090", certificates) as listeners:
        await serve(service, listeners, shutdown_event(), log=log)
"""

import asyncio
import gc
import logging
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager
from functools import partial
from typing import Any, Final

import msgspec

from springtide.edge.json_log import JsonLogger, JsonLogHandler, Log, log_exception
from springtide.edge.machine import MachineWallClock, allow_open_files
from springtide.edge.serving import (
    RENEWAL_S,
    BodyBudget,
    HttpApplication,
    Listener,
    RequestGuard,
    Route,
    ServerCertificates,
    allow_all,
    open_listener,
    server_for,
    text_response,
    watch_certificates,
)
from springtide.edge.serving.routes import ErrorResponder
from springtide.runtime.health import ReadinessChecks

OPEN_FILES: Final = 4096
"""Enough for three listeners at their connection limit, and for outgoing connections."""
DRAIN_S: Final = 1.0

AsyncCallback = Callable[[], Awaitable[object]]


class Listeners(msgspec.Struct, frozen=True, kw_only=True):
    """The API listener (`calls`), its certificates, and the plain HTTP metrics listener (`pages`).

    A `private` listener has the same certificates.
    """

    calls: Listener
    certificates: ServerCertificates | None = None
    pages: Listener | None = None
    private: Listener | None = None


class Service(msgspec.Struct, frozen=True, kw_only=True):
    """The routes, tasks and shutdown hooks of one server."""

    routes: Sequence[Route]
    private_routes: Sequence[Route] = ()
    """Served on the private listener if there is one, and else beside `routes`."""
    metrics_routes: Sequence[Route] = ()
    """Served on the metrics listener, without `guard`."""
    guard: RequestGuard = allow_all
    error_response: ErrorResponder = text_response
    """Formats the response for an unknown path or method."""
    bodies_bytes_max: int = 0
    """The total size of request bodies in memory. Required if a route takes a body."""
    tasks: Sequence[AsyncCallback] = ()
    """A task may return. If it raises, the exception is logged and the server fails."""
    readiness: ReadinessChecks = msgspec.field(default_factory=ReadinessChecks)
    certificate_reload_s: float = RENEWAL_S
    shutdown_delay_s: float = 0.0
    drain_s: float = DRAIN_S
    before_drain: AsyncCallback | None = None
    on_drained: AsyncCallback | None = None
    start_log_event: str = "serving"
    stop_log_fields: Callable[[], Mapping[str, Any]] = dict


async def serve(service: Service, listeners: Listeners, stop: asyncio.Event, *, log: Log) -> None:
    """Run a service until `stop` is set, then shut it down.

    1. Fail readiness, and keep serving for `shutdown_delay_s` while Kubernetes removes the endpoint.
    2. Call `before_drain`, close the listeners, and give open requests `drain_s` to finish.
    3. Call `on_drained`, then cancel the tasks.
    """
    async with running_service(service, listeners, log=log):
        log(service.start_log_event, host=listeners.calls.host, port=listeners.calls.port)
        await stop.wait()
        log("stopping", **service.stop_log_fields())
        service.readiness.is_shutting_down = True
        if service.shutdown_delay_s:
            await asyncio.sleep(service.shutdown_delay_s)
    log("stopped")


@asynccontextmanager
async def running_service(
    service: Service, listeners: Listeners, *, log: Log
) -> AsyncIterator[None]:
    """Run a service for the duration of the block, then perform steps 2 and 3 of `serve`."""
    work = list(service.tasks)
    if (certificates := listeners.certificates) is not None:
        work.append(
            partial(watch_certificates, certificates, log, every_s=service.certificate_reload_s)
        )
    close = asyncio.Event()
    async with asyncio.TaskGroup() as group:
        http = group.create_task(serve_http(service, listeners, close, log=log))
        tasks = [group.create_task(_run_task(task, log)) for task in work]
        yield
        if service.before_drain is not None:
            await service.before_drain()
        close.set()
        await http
        if service.on_drained is not None:
            await service.on_drained()
        for task in tasks:
            task.cancel()


async def _run_task(task: AsyncCallback, log: Log) -> None:
    try:
        await task()
    except Exception as error:
        function = task.func if isinstance(task, partial) else task
        log_exception(log, getattr(function, "__qualname__", "task"), error)
        raise


async def serve_http(
    service: Service, listeners: Listeners, stop: asyncio.Event, *, log: Log
) -> None:
    """Serve only the routes until `stop` is set, then let open requests finish."""
    application = partial(
        HttpApplication,
        budget=BodyBudget(service.bodies_bytes_max),
        log_exception=partial(log_exception, log),
    )
    tls = None if listeners.certificates is None else listeners.certificates.context
    routes = {listeners.calls.socket: [*service.routes]}
    routes.setdefault((listeners.private or listeners.calls).socket, []).extend(
        service.private_routes
    )
    servers = {}
    for socket, served in routes.items():
        api = application(served, guard=service.guard, error_response=service.error_response)
        servers[socket] = server_for(api, tls=tls, drain_s=service.drain_s)
    if listeners.pages is not None:
        metrics = application(service.metrics_routes)
        servers[listeners.pages.socket] = server_for(metrics, drain_s=DRAIN_S)
    async with asyncio.TaskGroup() as group:
        for socket, server in servers.items():
            group.create_task(server.serve(sockets=[socket]))
        await stop.wait()
        for server in servers.values():
            server.should_exit = True


@contextmanager
def open_listeners(
    address: str,
    metrics_address: str = "",
    certificates: ServerCertificates | None = None,
    *,
    private_address: str = "",
) -> Iterator[Listeners]:
    """Listen for the duration of the block. Only `address` is required."""
    with ExitStack() as stack:

        def listen(on: str) -> Listener:
            listener = open_listener(on)
            stack.enter_context(listener.socket)
            return listener

        yield Listeners(
            calls=listen(address),
            certificates=certificates,
            pages=listen(metrics_address) if metrics_address else None,
            private=listen(private_address) if private_address else None,
        )


@contextmanager
def server_process(*, open_files: int = OPEN_FILES) -> Iterator[Log]:
    """Raise the open file limit, and yield a JSON log that also receives the logs of libraries."""
    allow_open_files(open_files)
    log = JsonLogger(MachineWallClock())
    handler = JsonLogHandler(log)
    logging.getLogger().addHandler(handler)
    try:
        yield log
    finally:
        logging.getLogger().removeHandler(handler)


def shutdown_event() -> asyncio.Event:
    """Return an event that is set on SIGTERM or SIGINT."""
    stop = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    return stop


async def freeze_heap_after(synced: asyncio.Event) -> None:
    """Exclude the initial caches from garbage collection, whose pauses grow with the heap."""
    await synced.wait()
    gc.collect()
    gc.freeze()
