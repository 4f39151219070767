"""The asyncio client."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from types import TracebackType
from typing import Self

import httpx2

from springtide.client import calls, session_state
from springtide.client.calls import ApiCall, Object
from springtide.client.errors import ServiceUnreachableError, SessionGoneError
from springtide.client.retry import AttemptResult, SendStep, retry_steps
from springtide.client.server import Server
from springtide.client.session_state import ClientSessionState, PodOnNode
from springtide.client.synchronous import to_raw_response, unreachable_error
from springtide.wire.simulation import responses
from springtide.wire.simulation.api_schema import SimulationResult
from springtide.wire.simulation.requests import Copies, EstimateRules


class AsyncClient:
    """A simulation service client. Use it with `async with`, or call `close`."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._http = httpx2.AsyncClient(base_url=server.url, verify=server.context())

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self.close()

    async def close(self) -> None:
        await self._http.aclose()

    async def filter(
        self, pod: Object, nodes: Sequence[Object], *, keeps_dynamic: bool = False
    ) -> SimulationResult:
        """Return the nodes that fit a pod, and the reasons for the others."""
        return await self.call(calls.filter_call(pod, nodes, keeps_dynamic=keeps_dynamic))

    async def estimate(
        self,
        templates: Sequence[Object],
        pods: Sequence[tuple[Object, int]],
        *,
        nodes_max: int = 0,
        rules: EstimateRules = EstimateRules.ALL,
    ) -> responses.EstimateAnswer:
        """Estimate the nodes of each template that the (pod, count) pairs need."""
        request = session_state.estimate_request(templates, pods, nodes_max=nodes_max, rules=rules)
        return await self.call(calls.estimate_call(request))

    @asynccontextmanager
    async def session(
        self,
        nodes: Sequence[Object] = (),
        *,
        copies: Sequence[Copies] = (),
        lease_s: float | None = None,
    ) -> AsyncIterator[AsyncSession]:
        """Open a session on these nodes, and close it when the block exits."""
        opened = await self.call(
            calls.open_call(session_state.open_request(nodes, copies, lease_s))
        )
        try:
            yield AsyncSession(self, ClientSessionState(opened))
        finally:
            with suppress(SessionGoneError):
                await self.call(calls.close_call(opened.id))

    async def call[T](self, call: ApiCall[T]) -> T:
        """Send a request with retries. Raises `SimulationFault`."""
        server = self._server
        steps = retry_steps(call, timeout_s=server.timeout_s, tries_max=server.tries_max)
        step = next(steps)
        loop = asyncio.get_running_loop()
        while True:
            started_s = loop.time()
            outcome: AttemptResult = ServiceUnreachableError("")
            if isinstance(step, SendStep):
                outcome = await self._send(call, step.timeout_s)
            else:
                await asyncio.sleep(step.seconds)
            try:
                step = steps.send((outcome, loop.time() - started_s))
            except StopIteration as end:
                result: T = end.value
                return result

    async def _send[T](self, call: ApiCall[T], timeout_s: float) -> AttemptResult:
        try:
            response = await self._http.request(
                call.method,
                call.path,
                content=call.body,
                headers={
                    **self._server.headers(),
                    "X-Request-Timeout": f"{max(timeout_s, 0.001):.3f}s",
                },
                timeout=timeout_s,
            )
        except (httpx2.RequestError, OSError) as error:
            return unreachable_error(self._server, error)
        return to_raw_response(response)


class AsyncSession:
    """A hypothetical cluster, valid within the block that opened it."""

    def __init__(self, client: AsyncClient, held: ClientSessionState) -> None:
        self._client = client
        self._state = held

    @property
    def id(self) -> str:
        return self._state.id

    @property
    def revision(self) -> int:
        """Return the last known revision of the session."""
        return self._state.revision

    async def evaluate(
        self,
        pods: Sequence[Object],
        nodes: Sequence[str] | None = None,
        *,
        allocations: bool = False,
    ) -> tuple[responses.PodEvaluation, ...]:
        """Return the nodes that fit each pod, without placing any."""
        call = self._state.evaluate_call(pods, nodes, allocations=allocations)
        return (await self._client.call(call)).evaluations

    async def place(
        self, pods: Sequence[PodOnNode], *, all_or_nothing: bool = False
    ) -> responses.PlaceAnswer:
        """Place (pod, node name) pairs in order."""
        call = self._state.place_call(pods, all_or_nothing=all_or_nothing)
        return self._state.update(await self._client.call(call))

    async def remove(self, uids: Sequence[str]) -> responses.RemoveAnswer:
        """Remove placed pods by UID."""
        return self._state.update(await self._client.call(self._state.remove_call(uids)))

    async def add(self, nodes: Sequence[Object] = (), *, copies: Sequence[Copies] = ()) -> None:
        """Add nodes."""
        self._state.update(await self._client.call(self._state.add_nodes_call(nodes, copies)))

    async def remove_nodes(self, names: Sequence[str]) -> responses.RemoveAnswer:
        """Remove nodes and their pods."""
        return self._state.update(await self._client.call(self._state.remove_nodes_call(names)))

    @asynccontextmanager
    async def fork(self) -> AsyncIterator[None]:
        """Roll back the block's changes on exit, unless `commit` was called."""
        await self._step("fork")
        level = self._state.forks
        try:
            yield
        finally:
            while self._state.forks >= level:
                await self._step("revert")

    async def commit(self) -> None:
        """Keep the changes since the last fork."""
        await self._step("commit")

    async def content(self) -> tuple[responses.NodeContent, ...]:
        """Return the pods on each node."""
        return (await self._client.call(calls.get_call(self.id))).content

    async def _step(self, verb: str) -> None:
        self._state.update(await self._client.call(self._state.change_call(verb)))
