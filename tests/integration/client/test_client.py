"""The synchronous and asynchronous clients over TLS: sessions, errors and retries."""

import asyncio
from collections.abc import Callable
from pathlib import Path

import pytest

from springtide.apps.simulation.settings import AccessPolicy
from springtide.client import (
    AccessDeniedError,
    AsyncClient,
    BadRequestError,
    Client,
    DeadlineExceededError,
    OverloadedError,
    Server,
    ServiceUnreachableError,
    Session,
    SessionGoneError,
    SimulationFault,
    StaleRevisionError,
    copies_of,
)
from springtide.client.calls import ApiCall, RawResponse, get_call
from springtide.client.retry import AttemptResult, SendStep, WaitStep, retry_steps
from springtide.wire.simulation.requests import EstimateRules
from tests.support.harness.extender import run
from tests.support.harness.simulation_server import (
    CLIENT,
    RunningSimulator,
    settings_with,
    simulator,
)
from tests.support.harness.simulation_service import A10, Json, node, pod

pytestmark = pytest.mark.real_time


def client_config(server: RunningSimulator, name: str = CLIENT, *, tries_max: int = 3) -> Server:
    """Return the connection settings of the client with this name."""
    certificate, key, authority = server.pki.write_client_cert(name)
    return Server(
        url=server.url,
        ca_file=authority,
        cert_file=certificate,
        key_file=key,
        tries_max=tries_max,
    )


async def with_sync_client[T](server: Server, work: Callable[[Client], T]) -> T:
    """Run `work` with a synchronous client, in a thread so that the server keeps running."""

    def call() -> T:
        with Client(server) as client:
            return work(client)

    return await asyncio.to_thread(call)


def pod_with_uid(name: str, gpumem: int = 20000) -> Json:
    item = pod(name, gpu=1, gpumem=gpumem)
    item["metadata"]["uid"] = name
    return item


async def test_filter_returns_typed_records(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server:
        result = await with_sync_client(
            client_config(server),
            lambda client: client.filter(pod(), [node("t", A10), node("u")]),
        )

        assert result.failed_and_unresolvable_nodes == {"u": "node unregistered"}
        assert list(result.allocations) == ["t"]


async def test_estimate_returns_the_node_count(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server:
        result = await with_sync_client(
            client_config(server),
            lambda client: client.estimate(
                [node("t", A10)], [(pod_with_uid("p"), 3)], rules=EstimateRules.DEVICES
            ),
        )

        assert result.estimates[0].nodes == 3


def test_session_reverts_uncommitted_forks_and_closes_with_its_block(
    tmp_path: Path,
) -> None:
    def what_if(client: Client) -> tuple[list[str], list[str], str]:
        with client.session([node("t", A10)], copies=[copies_of(node("c", A10), 2)]) as session:
            with session.fork():
                assert session.place([(pod_with_uid("a"), "t")]).results[0].placed
                assert session.evaluate([pod_with_uid("b")])[0].feasible == ("c-0", "c-1")
            with session.fork():
                session.place([(pod_with_uid("c"), "t")])
                session.commit()
            session.add([node("more", A10)])
            session.remove_nodes(["c-0"])
            placed = [p.uid for entry in session.content() for p in entry.pods]
            removed = [entry.uid for entry in session.remove(["c"]).removed]
            return placed, removed, session.id

    async def work() -> None:
        async with simulator(tmp_path) as server:
            placed, removed, name = await with_sync_client(client_config(server), what_if)
            after = await server.request("GET", f"/v1/sessions/{name}")

            assert placed == removed == ["c"]
            assert after.status == 410

    run(work())


@pytest.mark.exhaustive
async def test_fork_is_reverted_on_an_exception(tmp_path: Path) -> None:
    def fail_in_fork(session: Session) -> None:
        with session.fork():
            session.place([(pod_with_uid("a"), "t")])
            raise ZeroDivisionError

    def what_if(client: Client) -> int:
        with client.session([node("t", A10)]) as session:
            with pytest.raises(ZeroDivisionError):
                fail_in_fork(session)
            return sum(len(entry.pods) for entry in session.content())

    async with simulator(tmp_path) as server:
        assert await with_sync_client(client_config(server), what_if) == 0


async def test_async_client_gives_the_same_results(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server, AsyncClient(client_config(server)) as client:
        filtered = await client.filter(pod(), [node("u")])
        estimated = await client.estimate(
            [node("t", A10)], [(pod_with_uid("p"), 3)], rules=EstimateRules.DEVICES
        )
        async with client.session([node("t", A10)]) as session:
            async with session.fork():
                await session.place([(pod_with_uid("a"), "t")])
                (evaluation,) = await session.evaluate([pod_with_uid("b")], allocations=True)
            await session.place([(pod_with_uid("c"), "t")])
            await session.add(copies=[copies_of(node("c", A10), 1)])
            await session.remove_nodes(["c-0"])
            content = await session.content()
            removed = await session.remove(["c"])

        assert filtered.failed_and_unresolvable_nodes == {"u": "node unregistered"}
        assert estimated.estimates[0].nodes == 3
        assert evaluation.refused[0].reason == "1/1 CardInsufficientMemory"
        assert [entry.uid for entry in content[0].pods] == ["c"]
        assert removed.removed[0].uid == "c"


async def test_problem_responses_raise_typed_exceptions(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server, AsyncClient(client_config(server)) as client:
        async with client.session([node("t", A10)]) as session:
            with pytest.raises(BadRequestError, match="no node elsewhere") as invalid:
                await session.place([(pod_with_uid("a"), "elsewhere")])
            await server.call_json(
                "POST", f"/v1/sessions/{session.id}:fork", {"operationId": "another's"}
            )
            with pytest.raises(StaleRevisionError) as stale:
                await session.commit()
            await server.request("DELETE", f"/v1/sessions/{session.id}")
            with pytest.raises(SessionGoneError):
                await session.content()
        with pytest.raises(BadRequestError, match="two nodes with the name t"):
            await client.filter(pod(), [node("t"), node("t")])

        assert invalid.value.problem.status == 422
        assert stale.value.problem.revision == 1


@pytest.mark.exhaustive
async def test_unlisted_client_gets_access_denied_from_filter_and_estimate(tmp_path: Path) -> None:
    async with (
        simulator(tmp_path) as server,
        AsyncClient(client_config(server, "stranger")) as client,
    ):
        with pytest.raises(AccessDeniedError, match="stranger"):
            await client.filter(pod(), [node("t")])
        with pytest.raises(AccessDeniedError, match="stranger"):
            await client.estimate([node("t")], [(pod(), 1)])


@pytest.mark.exhaustive
async def test_a_token_is_read_for_every_call(tmp_path: Path) -> None:
    async def review(token: str) -> str:
        return "robot" if token == "good" else ""

    settings = settings_with(access=AccessPolicy(identities=frozenset({"robot"})))
    async with simulator(tmp_path, settings=settings, review=review) as server:
        file = tmp_path / "token"
        file.write_text("old\n")
        authority = server.pki.files.client_authorities
        config = Server(url=server.url, ca_file=authority, token_file=str(file))
        async with AsyncClient(config) as client:
            with pytest.raises(AccessDeniedError):
                await client.filter(pod(), [node("t")])
            file.write_text("good\n")

            assert (await client.filter(pod(), [node("t")])).failed_and_unresolvable_nodes


async def test_unreachable_server_raises_service_unreachable(tmp_path: Path) -> None:
    async with simulator(tmp_path) as server:
        config = client_config(server, tries_max=1)
    async with AsyncClient(config) as client:
        with pytest.raises(ServiceUnreachableError, match="did not respond"):
            await client.filter(pod(), [node("t")])


GET_SESSION = get_call("s")
BUSY = RawResponse(status=429, body=b"{}", retry_after="2")
CLOSE_SESSION: ApiCall[None] = ApiCall(method="DELETE", path="/v1/sessions/s")


def run_retries[T](
    call: ApiCall[T], *outcomes: AttemptResult, timeout_s: float = 10.0
) -> tuple[list[float], object]:
    """Return the retry delays and the final result."""
    steps = retry_steps(call, timeout_s=timeout_s, tries_max=3)
    waits, remaining = [], list(outcomes)
    step = next(steps)
    try:
        while True:
            if isinstance(step, WaitStep):
                waits.append(step.seconds)
                step = steps.send((ServiceUnreachableError(""), step.seconds))
            else:
                assert isinstance(step, SendStep)
                step = steps.send((remaining.pop(0), 0.0))
    except StopIteration as end:
        return waits, end.value
    except SimulationFault as error:
        return waits, type(error)


@pytest.mark.parametrize(
    ("outcomes", "waits", "error"),
    [
        ([BUSY] * 3, [2.0, 2.0], OverloadedError),
        ([ServiceUnreachableError("")] * 3, [0.1, 0.2], ServiceUnreachableError),
        ([ServiceUnreachableError(""), RawResponse(status=404, body=b"")], [0.1], SessionGoneError),
        ([RawResponse(status=504, body=b"")], [], DeadlineExceededError),
        ([RawResponse(status=200, body=b"<html>")] * 3, [0.1, 0.2], ServiceUnreachableError),
    ],
)
def test_retries_only_retryable_failures(
    outcomes: list[AttemptResult], waits: list[float], error: type[SimulationFault]
) -> None:
    assert run_retries(GET_SESSION, *outcomes) == (waits, error)


def test_does_not_retry_past_the_timeout() -> None:
    assert run_retries(GET_SESSION, BUSY, timeout_s=1.5) == ([], OverloadedError)


def test_retried_close_of_an_already_closed_session_succeeds() -> None:
    assert run_retries(
        CLOSE_SESSION, ServiceUnreachableError(""), RawResponse(status=410, body=b"")
    ) == (
        [0.1],
        None,
    )
    assert run_retries(CLOSE_SESSION, RawResponse(status=410, body=b"")) == ([], SessionGoneError)
