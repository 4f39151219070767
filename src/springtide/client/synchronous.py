"""The client for programs that wait for answers."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from types import TracebackType
from typing import Self, TypeVar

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

T = TypeVar("T")


class Client:
    """Asks one service; close it at the end, or enter it as a block."""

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
        """Close all connections."""
        self._http.close()

    def filter(
        self, pod: Object, nodes: Sequence[Object], *, keeps_dynamic: bool = False
    ) -> SimulationResult:
        """Return which of these nodes take a pod, and why the others do not."""
        return self.call(calls.filter_call(pod, nodes, keeps_dynamic=keeps_dynamic))

    def estimate(
        self,
        templates: Sequence[Object],
        pods: Sequence[tuple[Object, int]],
        *,
        nodes_max: int = 0,
        rules: EstimateRules = EstimateRules.ALL,
    ) -> responses.EstimateAnswer:
        """Return how many nodes of each template so many pods of each kind need."""
        said = session_state.estimate_request(templates, pods, nodes_max=nodes_max, rules=rules)
        return self.call(calls.estimate_call(said))

    @contextmanager
    def session(
        self,
        nodes: Sequence[Object] = (),
        *,
        copies: Sequence[Copies] = (),
        lease_s: float | None = None,
    ) -> Iterator["Session"]:
        """Open a session on nodes, and end it with the block."""
        opened = self.call(calls.open_call(session_state.open_request(nodes, copies, lease_s)))
        try:
            yield Session(self, ClientSessionState(opened))
        finally:
            with suppress(SessionGoneError):
                self.call(calls.close_call(opened.id))

    def call(self, call: ApiCall[T]) -> T:
        """Return what a call is answered, or raise a SimulationFault."""
        server = self._server
        steps = retry_steps(call, timeout_s=server.timeout_s, tries_max=server.tries_max)
        step = next(steps)
        while True:
            begun_s = time.monotonic()
            outcome: AttemptResult = ServiceUnreachableError("")
            if isinstance(step, SendStep):
                outcome = self._sent(call, step.timeout_s)
            else:
                time.sleep(step.seconds)
            try:
                step = steps.send((outcome, time.monotonic() - begun_s))
            except StopIteration as end:
                made: T = end.value
                return made

    def _sent(self, call: ApiCall[T], timeout_s: float) -> AttemptResult:
        try:
            came = self._http.request(
                call.method,
                call.path,
                content=call.body,
                headers={
                    **self._server.headers(),
                    "X-Request-Timeout": f"{max(timeout_s, 0.001):.3f}s",
                },
                timeout=timeout_s,
            )
        except (httpx2.RequestError, OSError) as fault:
            return unreachable_error(self._server, fault)
        return to_raw_response(came)


class Session:
    """One what-if; it ends with the block that opened it."""

    def __init__(self, client: Client, held: ClientSessionState) -> None:
        self._client = client
        self._held = held

    @property
    def id(self) -> str:
        """Return its name."""
        return self._held.id

    @property
    def revision(self) -> int:
        """Return what names its present state."""
        return self._held.revision

    def evaluate(
        self,
        pods: Sequence[Object],
        nodes: Sequence[str] | None = None,
        *,
        allocations: bool = False,
    ) -> tuple[responses.PodEvaluation, ...]:
        """Return which nodes take each pod by itself."""
        call = self._held.evaluation(pods, nodes, allocations=allocations)
        return self._client.call(call).evaluations

    def place(
        self, pods: Sequence[PodOnNode], *, all_or_nothing: bool = False
    ) -> responses.PlaceAnswer:
        """Place pods on nodes, one after the other."""
        call = self._held.placement(pods, all_or_nothing=all_or_nothing)
        return self._held.take(self._client.call(call))

    def remove(self, uids: Sequence[str]) -> responses.RemoveAnswer:
        """Take pods away."""
        return self._held.take(self._client.call(self._held.removal(uids)))

    def add(self, nodes: Sequence[Object] = (), *, copies: Sequence[Copies] = ()) -> None:
        """Add nodes."""
        self._held.take(self._client.call(self._held.growth(nodes, copies)))

    def remove_nodes(self, names: Sequence[str]) -> responses.RemoveAnswer:
        """Take nodes away with the pods on them."""
        return self._held.take(self._client.call(self._held.shrinking(names)))

    @contextmanager
    def fork(self) -> Iterator[None]:
        """Take back at the end of the block what was done in it, unless it was committed."""
        self._step("fork")
        level = self._held.forks
        try:
            yield
        finally:
            while self._held.forks >= level:
                self._step("revert")

    def commit(self) -> None:
        """Keep what was done since the last fork."""
        self._step("commit")

    def content(self) -> tuple[responses.NodeContent, ...]:
        """Return what is placed where."""
        return self._client.call(calls.get_call(self.id)).content

    def _step(self, verb: str) -> None:
        self._held.take(self._client.call(self._held.step(verb)))


def to_raw_response(came: httpx2.Response) -> RawResponse:
    """Return what came back."""
    return RawResponse(
        status=came.status_code,
        body=came.content,
        retry_after=came.headers.get("retry-after", ""),
    )


def unreachable_error(server: Server, fault: Exception) -> ServiceUnreachableError:
    """Return that nothing came back."""
    words = str(fault) or type(fault).__name__
    made = ServiceUnreachableError(
        f"{server.url} did not answer: {words}. Check address and certificates."
    )
    made.__cause__ = fault
    return made
