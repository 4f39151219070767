"""The shared server lifecycle, over loopback sockets."""

import asyncio

import pytest

from springtide.runtime.health import ReadinessChecks, probe_routes
from springtide.runtime.service import Service, open_listeners, serve
from tests.support.harness.loopback import CapturedLog, call


@pytest.fixture
def listeners():
    with open_listeners("127.0.0.1:0", "127.0.0.1:0") as opened:
        yield opened


def test_shutdown_fails_readiness_then_closes_listeners_then_cancels_tasks(listeners):
    steps, stop, readiness = [], asyncio.Event(), ReadinessChecks()
    routes, both = probe_routes(readiness), (listeners.calls, listeners.pages)

    async def probe():
        steps.append([(await call(listener, "GET", "/readyz")).status for listener in both])

    async def task():
        await probe()
        stop.set()
        try:
            await asyncio.Event().wait()
        finally:
            steps.append("cancelled")

    async def on_drained():
        await asyncio.sleep(0)
        steps.append(
            "closed" if all(listener.socket.fileno() == -1 for listener in both) else "open"
        )

    service = Service(
        routes=routes,
        metrics_routes=routes,
        tasks=[task],
        readiness=readiness,
        before_drain=probe,
        on_drained=on_drained,
    )
    asyncio.run(serve(service, listeners, stop, log=lambda event, **_: steps.append(event)))

    assert steps == [
        "serving",
        [200, 200],
        "stopping",
        [503, 503],
        "closed",
        "cancelled",
        "stopped",
    ]


def test_a_failing_task_is_logged_with_its_traceback_and_fails_the_server(listeners):
    log = CapturedLog()

    async def reconcile():
        raise KeyError("node-1")

    with pytest.raises(ExceptionGroup):
        asyncio.run(
            serve(Service(routes=(), tasks=[reconcile]), listeners, asyncio.Event(), log=log)
        )

    (entry,) = log.of("bug")
    assert entry["where"].endswith("reconcile")
    assert "KeyError: 'node-1'" in entry["traceback"]


def test_a_signal_during_startup_closes_the_listeners(listeners):
    stop = asyncio.Event()
    stop.set()

    asyncio.run(serve(Service(routes=()), listeners, stop, log=CapturedLog()))

    assert listeners.calls.socket.fileno() == listeners.pages.socket.fileno() == -1
