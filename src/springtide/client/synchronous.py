"""The blocking client."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from types import TracebackType
from typing import Self

import httpx2

from springtide.client import calls, session_state
from springtide.client.calls import ApiCall, Object, RawResponse
from springtide.client.errors import ServiceUnreachableError, SessionGoneError
from springtide.client.retry import AttemptResult, SendStep, retry_steps
from springtide.client.server import Server
from springtide.client.session_state import ClientSessionState, PodOnNode
from springtide.wire.simulation import responses
from springtide.wire.simulation.api_schema import SimulationResult
from springtide.wire.simulation.requests import Copies, EstimateRules


class Client:
    """A simulation service client. Use it as a context manager, or call `close`."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._http = httpx2.Client(base_url=server.url, verify=server.context())

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def close(self) -> None:
        self._http.close()

    def filter(
        self, pod: Object, nodes: Sequence[Object], *, keeps_dynamic: bool = False
    ) -> SimulationResult:
        """Return the nodes that fit a pod, and the reasons for the others."""
        return self.call(calls.filter_call(pod, nodes, keeps_dynamic=keeps_dynamic))

    def estimate(
        self,
        templates: Sequence[Object],
        pods: Sequence[tuple[Object, int]],
        *,
        nodes_max: int = 0,
        rules: EstimateRules = EstimateRules.ALL,
    ) -> responses.EstimateAnswer:
        """Estimate the nodes of each template that the (pod, count) pairs need."""
        request = session_state.estimate_request(templates, pods, nodes_max=nodes_max, rules=rules)
        return self.call(calls.estimate_call(request))

    @contextmanager
    def session(
        self,
        nodes: Sequence[Object] = (),
        *,
        copies: Sequence[Copies] = (),
        lease_s: float | None = None,
    ) -> Iterator[Session]:
        """Open a session on these nodes, and close it when the block exits."""
        opened = self.call(calls.open_call(session_state.open_request(nodes, copies, lease_s)))
        try:
            yield Session(self, ClientSessionState(opened))
        finally:
            with suppress(SessionGoneError):
                self.call(calls.close_call(opened.id))

    def call[T](self, call: ApiCall[T]) -> T:
        """Send a request with retries. Raises `SimulationFault`."""
        server = self._server
        steps = retry_steps(call, timeout_s=server.timeout_s, tries_max=server.tries_max)
        step = next(steps)
        while True:
            started_s = time.monotonic()
            outcome: AttemptResult = ServiceUnreachableError("")
            if isinstance(step, SendStep):
                outcome = self._send(call, step.timeout_s)
            else:
                time.sleep(step.seconds)
            try:
                step = steps.send((outcome, time.monotonic() - started_s))
            except StopIteration as end:
                result: T = end.value
                return result

    def _send[T](self, call: ApiCall[T], timeout_s: float) -> AttemptResult:
        try:
            response = self._http.request(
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


class Session:
    """A hypothetical cluster, valid within the block that opened it."""

    def __init__(self, client: Client, held: ClientSessionState) -> None:
        self._client = client
        self._state = held

    @property
    def id(self) -> str:
        return self._state.id

    @property
    def revision(self) -> int:
        """Return the last known revision of the session."""
        return self._state.revision

    def evaluate(
        self,
        pods: Sequence[Object],
        nodes: Sequence[str] | None = None,
        *,
        allocations: bool = False,
    ) -> tuple[responses.PodEvaluation, ...]:
        """Return the nodes that fit each pod, without placing any."""
        call = self._state.evaluate_call(pods, nodes, allocations=allocations)
        return self._client.call(call).evaluations

    def place(
        self, pods: Sequence[PodOnNode], *, all_or_nothing: bool = False
    ) -> responses.PlaceAnswer:
        """Place (pod, node name) pairs in order."""
        call = self._state.place_call(pods, all_or_nothing=all_or_nothing)
        return self._state.update(self._client.call(call))

    def remove(self, uids: Sequence[str]) -> responses.RemoveAnswer:
        """Remove placed pods by UID."""
        return self._state.update(self._client.call(self._state.remove_call(uids)))

    def add(self, nodes: Sequence[Object] = (), *, copies: Sequence[Copies] = ()) -> None:
        """Add nodes."""
        self._state.update(self._client.call(self._state.add_nodes_call(nodes, copies)))

    def remove_nodes(self, names: Sequence[str]) -> responses.RemoveAnswer:
        """Remove nodes and their pods."""
        return self._state.update(self._client.call(self._state.remove_nodes_call(names)))

    @contextmanager
    def fork(self) -> Iterator[None]:
        """Roll back the block's changes on exit, unless `commit` was called."""
        self._step("fork")
        level = self._state.forks
        try:
            yield
        finally:
            while self._state.forks >= level:
                self._step("revert")

    def commit(self) -> None:
        """Keep the changes since the last fork."""
        self._step("commit")

    def content(self) -> tuple[responses.NodeContent, ...]:
        """Return the pods on each node."""
        return self._client.call(calls.get_call(self.id)).content

    def _step(self, verb: str) -> None:
        self._state.update(self._client.call(self._state.change_call(verb)))


def to_raw_response(response: httpx2.Response) -> RawResponse:
    return RawResponse(
        status=response.status_code,
        body=response.content,
        retry_after=response.headers.get("retry-after", ""),
    )


def unreachable_error(server: Server, error: Exception) -> ServiceUnreachableError:
    cause = str(error) or type(error).__name__
    unreachable = ServiceUnreachableError(
        f"{server.url} did not respond: {cause}. Check the URL and certificates."
    )
    unreachable.__cause__ = error
    return unreachable
