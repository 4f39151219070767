"""The simulation server under load: ordering, timeouts, limits and information exposure."""

import asyncio
import threading
from pathlib import Path
from typing import Any

import msgspec
import pytest

from springtide.apps.simulation.sessions import build_context, filter_simulation
from springtide.apps.simulation.work_queues import QueueFullError, WorkQueue
from springtide.edge.cluster import (
    Added,
    Deleted,
    InformerEvent,
    Interrupted,
    NotServedError,
    Synced,
    TypedResource,
)
from springtide.engine.simulation.bounds import SimulationBounds
from springtide.model.device_profile import StoredProfile
from tests.support.builders.records import card
from tests.support.harness.extender import until
from tests.support.harness.loopback import call
from tests.support.harness.simulation_server import (
    CLIENT,
    OTHER,
    RunningSimulator,
    settings_with,
    simulator,
)
from tests.support.harness.simulation_service import (
    A10,
    Json,
    body,
    fitting_nodes,
    node,
    pod,
    profile,
    read,
    reasons,
)

pytestmark = pytest.mark.real_time

CALL = body(pod(), node("t", A10))
COLD = node("cold", labels={"pool": "cold"})
PROFILE = profile("p", pool="cold")


async def test_filter_response_equals_the_direct_simulation(tmp_path: Path) -> None:
    request = body(
        pod(gpu=1, gpumem=20000), node("a", A10), node("b", card("x", memory=1000)), COLD
    )

    async with simulator(tmp_path) as server:
        response = await server.request("POST", "/filter-simulation", request)

        assert response.body == filter_simulation(request, build_context()).body


@pytest.mark.exhaustive
async def test_concurrent_calls_return_the_same_results_as_sequential_ones(tmp_path: Path) -> None:
    calls = [
        body(pod(f"p{number}", gpu=1, gpumem=1500 * number), node("a", A10), node(f"b{number}", A10, A10))
        for number in range(1, 17)
    ]  # fmt: skip

    async with simulator(tmp_path) as server:
        in_flight = [server.request("POST", "/filter-simulation", request) for request in calls]
        responses = await asyncio.gather(*in_flight)

        assert [response.body for response in responses] == [
            filter_simulation(request, build_context()).body for request in calls
        ]


async def test_dynamic_fields_parameter_resets_or_keeps_device_health(tmp_path: Path) -> None:
    unhealthy = node("t", msgspec.structs.replace(A10, is_healthy=False))

    async with simulator(tmp_path) as server:
        path = "/filter-simulation?dynamicFields={}"
        results = [
            await server.call_json("POST", path.format(mode), body(pod(), unhealthy))
            for mode in ("reset", "keep", "kept")
        ]

        assert fitting_nodes(results[0]) == ["t"]
        assert reasons(results[1]) == {"t": "1/1 CardNotHealth"}
        assert (
            results[2]["Error"] == 'Invalid: dynamicFields is "kept"; expected one of reset, keep'
        )


@pytest.mark.exhaustive
async def test_a_session_is_opened_forked_reverted_and_ended(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server:
        path = f"/v1/sessions/{await server.open_session(node('t', A10))}"
        await change(server, f"{path}:fork")
        placed = await change(server, f"{path}:place", pods=[{"pod": large_pod("a"), "node": "t"}])
        evaluated = await server.call_json("POST", f"{path}:evaluate", {"pods": [large_pod("b")]})
        await change(server, f"{path}:revert")
        content = await server.call_json("GET", path)
        closed = await server.request("DELETE", path)
        ended = await server.request("GET", path)

        assert placed["results"][0]["placed"]
        assert evaluated["evaluations"][0]["refused"][0]["reason"] == "1/1 CardInsufficientMemory"
        assert content["content"] == [{"name": "t", "pods": []}]
        assert (closed.status, closed.body) == (204, b"")
        assert ended.status == 410
        assert read(ended.body)["type"].endswith("/session-ended")


@pytest.mark.exhaustive
async def test_session_is_not_visible_to_other_clients(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server:
        name = await server.open_session(node("t", A10))
        other = await server.request(
            "GET", f"/v1/sessions/{name}", tls=server.pki.client_context(OTHER)
        )

        assert other.status == 404


def large_pod(name: str) -> Json:
    """Return a pod that needs more than half of a card."""
    item = pod(name, gpu=1, gpumem=20000)
    item["metadata"]["uid"] = name
    return item


async def change(server: RunningSimulator, path: str, **fields: Any) -> Json:
    """Post a session operation with a new operation ID."""
    return await server.call_json("POST", path, {"operationId": server.operation_id(), **fields})


@pytest.mark.exhaustive
@pytest.mark.parametrize(("header", "status"), [("0", 400), ("-1s", 400), ("soon", 400), ("3s", 200), ("2", 200)])  # fmt: skip
async def test_request_timeout_header_is_validated(
    header: str, status: int, tmp_path: Path
) -> None:
    async with simulator(tmp_path) as server:
        estimate = {"templates": [{"node": node("t", A10)}], "pods": [{"pod": pod()}]}
        extra = f"X-Request-Timeout: {header}\r\n"
        response = await server.request("POST", "/v1/estimate", estimate, extra=extra)

        assert response.status == status


class Blocker:
    """Keeps a work queue busy until it is released."""

    def __init__(self, queue: WorkQueue) -> None:
        self._event = threading.Event()
        self.task = asyncio.create_task(queue.run(self._event.wait))

    def release(self) -> None:
        self._event.set()


async def test_timed_out_queued_operation_returns_504_and_never_runs(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server:
        name = await server.open_session(node("t", A10))
        blocker = Blocker(server.server.queues.queue("sessions"))
        extra = "X-Request-Timeout: 50ms\r\n"
        late = await server.request(
            "POST", f"/v1/sessions/{name}:fork", {"operationId": "late"}, extra=extra
        )
        blocker.release()
        await blocker.task
        session = await server.call_json("GET", f"/v1/sessions/{name}")

        assert late.status == 504
        assert read(late.body)["type"].endswith("/deadline-exceeded")
        assert session["forks"] == 0


@pytest.mark.exhaustive
async def test_timed_out_filter_call_reports_the_error_in_the_body(tmp_path: Path) -> None:
    async with simulator(tmp_path, settings=settings_with(request_s=0.05)) as server:
        blocker = Blocker(server.server.queues.queue("filter"))
        late = await server.call_json("POST", "/filter-simulation", CALL)
        blocker.release()
        await blocker.task

        assert late["Error"].startswith("DeadlineExceeded: the request timed out after 0.05 s")


@pytest.mark.exhaustive
async def test_full_filter_queue_sets_retry_after_and_does_not_block_other_queues(
    tmp_path: Path,
) -> None:
    async with simulator(tmp_path, settings=settings_with(waiting=1)) as server:
        name = await server.open_session(node("t", A10))
        blocker = Blocker(server.server.queues.queue("filter"))
        queued = asyncio.create_task(server.call_json("POST", "/filter-simulation", CALL))
        await until(lambda: server.server.queues.in_flight()["filter"] == 2)
        rejected = await server.request("POST", "/filter-simulation", CALL)
        session = await server.request("GET", f"/v1/sessions/{name}")
        blocker.release()

        assert read(rejected.body)["Error"].startswith("Overloaded: The queue is full (1 requests)")
        assert rejected.headers["retry-after"] == "1"
        assert session.status == 200
        assert fitting_nodes(await queued) == ["t"]


async def test_native_calls_over_the_queue_get_429(tmp_path: Path) -> None:
    async with simulator(tmp_path, settings=settings_with(waiting=1)) as server:
        queue = server.server.queues.queue("estimate")
        blockers = [Blocker(queue), Blocker(queue)]
        rejected = await server.request("POST", "/v1/estimate", b"{}")
        for blocker in blockers:
            blocker.release()
        await asyncio.gather(*(blocker.task for blocker in blockers))

        assert rejected.status == 429
        assert rejected.headers["retry-after"] == "1"
        assert read(rejected.body)["type"].endswith("/overloaded")


async def test_rejects_an_oversized_body_in_the_error_format_of_the_endpoint(
    tmp_path: Path,
) -> None:
    async with simulator(tmp_path, settings=settings_with(body_bytes=100)) as server:
        filtered = await server.call_json("POST", "/filter-simulation", b" " * 101)
        native = await server.request("POST", "/v1/estimate", b" " * 101)

        assert filtered["Error"].startswith("TooLarge: the body is larger than 100 bytes")
        assert native.status == 413
        assert read(native.body)["type"].endswith("/body-too-large")


async def test_rejects_bodies_over_the_total_size_limit(tmp_path: Path) -> None:
    settings = settings_with(body_bytes=1000, bodies_bytes=10)
    async with simulator(tmp_path, settings=settings) as server:
        filtered = await server.request("POST", "/filter-simulation", CALL)
        native = await server.request("POST", "/v1/estimate", b" " * 11)

        assert read(filtered.body)["Error"].startswith("Overloaded: ")
        assert native.status == 429
        assert native.headers["retry-after"] == "1"


async def test_cancelled_queued_work_never_runs() -> None:
    queue = WorkQueue("test", queued_max=1)
    blocker, done = Blocker(queue), []
    queued = asyncio.create_task(queue.run(lambda: done.append(1)))
    await until(lambda: queue.in_flight == 2)
    with pytest.raises(QueueFullError):
        await queue.run(lambda: done.append(2))
    queued.cancel()
    await asyncio.wait([queued])
    blocker.release()
    await blocker.task
    await until(lambda: not queue.in_flight)
    queue.shutdown()

    assert not done


class Profiles:
    """A fake profile informer."""

    def __init__(self) -> None:
        self.changes: asyncio.Queue[InformerEvent[StoredProfile]] = asyncio.Queue()

    async def follow(self, _kind: TypedResource[StoredProfile], deliver: Any) -> None:
        """Deliver queued events forever."""
        while True:
            await deliver(await self.changes.get())

    def emit(self, *changes: InformerEvent[StoredProfile]) -> None:
        for change in changes:
            self.changes.put_nowait(change)


def added(stored: StoredProfile) -> Added[StoredProfile]:
    return Added(key=stored.name, uid="u", version="1", record=stored)


STORED = StoredProfile(name="p", uid="u", generation=1, version="1", profile=PROFILE)


async def test_becomes_ready_and_responds_once_profiles_have_synced(tmp_path: Path) -> None:
    informer = Profiles()
    async with simulator(tmp_path, follow=informer.follow) as server:
        before = await server.request("GET", "/readyz")
        in_flight = asyncio.create_task(
            server.call_json("POST", "/filter-simulation", body(pod(), COLD))
        )
        informer.emit(added(STORED), Synced("1"))
        result = await in_flight
        after = await server.request("GET", "/readyz")

        assert before.status == 503
        assert b"profiles failed: the device profiles have not been read yet" in before.body
        assert fitting_nodes(result) == ["cold"]
        assert after.body == b"ok"


async def test_profile_changes_apply_to_the_next_call(tmp_path: Path) -> None:
    informer = Profiles()
    async with simulator(tmp_path, follow=informer.follow) as server:
        informer.emit(added(STORED), Synced("1"))
        await until(server.server.ready.is_set)
        with_profile = await server.call_json("POST", "/filter-simulation", body(pod(), COLD))
        broken = msgspec.structs.replace(STORED, profile=None, error="spec.devices: empty.")
        informer.emit(added(broken))
        await until(lambda: not server.server.queues.profiles)
        without = await server.call_json("POST", "/filter-simulation", body(pod(), COLD))
        informer.emit(Deleted("p", "u"))

        assert fitting_nodes(with_profile) == ["cold"]
        assert reasons(without) == {"cold": "node unregistered"}
        assert server.log.of("skipped")[0]["message"] == "spec.devices: empty."


async def test_becomes_ready_without_the_device_profile_crd(tmp_path: Path) -> None:
    informer = Profiles()
    async with simulator(tmp_path, follow=informer.follow) as server:
        error = NotServedError("The API server does not serve deviceprofiles.")
        informer.emit(Interrupted(fault=error, failures=1))
        await until(server.server.ready.is_set)

        assert (await server.request("GET", "/readyz")).status == 200


@pytest.mark.exhaustive
async def test_every_call_is_logged_once_without_pod_or_node_contents(
    tmp_path: Path,
) -> None:
    async with simulator(tmp_path) as server:
        secret = pod(annotations={"password": "hunter2"})
        await server.call_json("POST", "/filter-simulation", body(secret, node("t", A10)))

        (line,) = server.log.of("simulated")
        took_ms = line["took_ms"]
        assert isinstance(took_ms, float)
        assert {**line, "took_ms": 0} == {
            "is_fault": False, "client": CLIENT, "method": "POST",
            "endpoint": "/filter-simulation", "session": "", "pod": "team/p", "pods": 1,
            "nodes": 1, "outcome": "answered", "took_ms": 0,
        }  # fmt: skip
        assert not any("hunter2" in str(fields) for _, fields in server.log.events)


async def test_metrics_report_requests_rejections_cache_lookups_and_sessions(
    tmp_path: Path,
) -> None:
    settings = settings_with(bounds=SimulationBounds(sessions_per_client_max=1))
    async with simulator(tmp_path, settings=settings) as server:
        with_pod_list = node("s", A10, pods=[])
        for _ in range(2):
            await server.call_json(
                "POST",
                "/filter-simulation",
                body(pod(), node("t", A10), node("u"), with_pod_list),
            )
        await server.open_session(node("t", A10))
        rejected = await server.request("POST", "/v1/sessions", {"operationId": "more"})
        metrics = await server.metrics()

        assert rejected.status == 429
        for line in (
            'springtide_simulation_requests_total{endpoint="/filter-simulation",outcome="answered"} 2.0',
            'springtide_simulation_requests_total{endpoint="/v1/sessions",outcome="too-many"} 1.0',
            'springtide_simulation_refusals_total{class="unregistered"} 2.0',
            'springtide_simulation_memo_lookups_total{result="miss"} 3.0',
            'springtide_simulation_memo_lookups_total{result="hit"} 3.0',
            "springtide_simulation_replays_total 1.0",
            "springtide_simulation_pods_evaluated_total 2.0",
            "springtide_simulation_nodes_evaluated_total 6.0",
            "springtide_simulation_sessions_open 1.0",
            "springtide_simulation_sessions_refused_total 1.0",
            'springtide_simulation_calls_under_way{lane="filter"} 0.0',
            'springtide_simulation_request_seconds_count{endpoint="/filter-simulation"} 2.0',
        ):
            assert line in metrics, line


async def test_probe_listener_needs_no_certificate_and_serves_no_simulation(
    tmp_path: Path,
) -> None:
    async with simulator(tmp_path, pages=True) as server:
        assert server.listeners.pages is not None
        ready = await call(server.listeners.pages, "GET", "/readyz")
        simulated = await call(server.listeners.pages, "POST", "/filter-simulation", CALL)

        assert ready.status == 200
        assert simulated.status == 404
