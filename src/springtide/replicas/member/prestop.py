"""The preStop hook of both sidecars and of the embedded member.

The kubelet sends no credentials, and also runs the hook after a failed liveness probe. The server
shares the pod's addresses, and may fetch the URLs that strangers give it. So a request proves nothing,
wherever it comes from, and the pod's own state decides. If the pod cannot be read, the proof is the
SIGTERM that the kubelet sends when the hook of the member's own container has returned.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final, Protocol

import msgspec
from msgspec.structs import replace

from springtide.edge.json_log import Log
from springtide.edge.serving import HttpRequest, HttpResponse, text_response
from springtide.replicas.model.limits import DRAIN_S_MAX, PROXY_DELAY_S
from springtide.replicas.wire.sidecar_pod import SidecarPod

if TYPE_CHECKING:
    from springtide.replicas.member.controller import ReplicaController

PRESTOP_S: Final = 60.0
REREAD_S: Final = 2.0
SIGTERM_S_MAX: Final = 30.0
"""A SIGTERM that comes later than this after the member's own hook has another cause."""
DRAINED: Final = text_response("drained", 200)
NOT_DELETED: Final = text_response("The pod is not being deleted, so nothing was drained.", 200)
TIMED_OUT: Final = text_response("Timed out; this member is still draining.", 504)
UNKNOWN: Final = text_response("The pod cannot be read, so nothing was drained.", 200)

ReadPod = Callable[[], Awaitable[SidecarPod | None]]
"""Returns the member's own pod, or None if the API server cannot say."""


class DrainCall(Protocol):
    """Tells the application to take no more work, which cannot be undone."""

    async def run(self, *, wait_s_min: float) -> None:
        """Start or join the drain, and return when the work has ended."""
        ...

    async def wait(self) -> None:
        """Wait for a drain that is running."""
        ...


class DrainMarker(Protocol):
    async def mark_drained(self, *, drains_itself: bool) -> None:
        """Record, within a short time, that the last hook of a deleted pod has returned."""
        ...


class HookWait(msgspec.Struct, frozen=True, kw_only=True):
    """What one call waits for. Anyone may set it, so it changes no other call and no withdrawal.

    `is_own` is for the hook of the member's own container.
    """

    delay_s: float = 0.0
    until_proxies: bool = False
    is_own: bool = False


_USUAL_WAIT: Final = HookWait()


class PreStopHook:
    """The light mode has no `controller`, and a member outside Kubernetes no `read_pod`."""

    def __init__(
        self,
        controller: ReplicaController | None,
        read_pod: ReadPod | None,
        *,
        log: Log,
        drain: DrainCall | None = None,
        wait_until_idle: Callable[[], Awaitable[None]] | None = None,
        timeout_s: float = PRESTOP_S,
        marker: DrainMarker | None = None,
    ) -> None:
        self._controller = controller
        self._read_pod = read_pod or _unknown_pod
        self._log = log
        self._drain = drain
        self._wait_until_idle = wait_until_idle
        self._calls: set[asyncio.Task[HttpResponse]] = set()
        self._timeout_s = timeout_s
        self._marker = marker
        self._marking: asyncio.Task[None] | None = None
        self._has_drained_deleted_pod = False
        self._drains_itself = False
        self._is_deleted = False
        self._trusted_calls = 0
        self._own_call_ended_s = -math.inf
        self._is_sigterm_proof = False
        self.exit_requested = asyncio.Event()

    @property
    def is_draining(self) -> bool:
        """Whether the pod is out of its Service, as far as is known. It may return unless deleted."""
        if self._controller is not None and not self._controller.is_target():
            return True
        return self._is_deleted or self._trusted_calls > 0

    async def answer(self, request: HttpRequest, *, is_admin: bool = False) -> HttpResponse:
        """Serve `/hpa/prestop`. Only a caller with a credential `is_admin`."""
        try:
            timeout_s = _seconds(request, "timeout", self._timeout_s)
            wait = HookWait(
                delay_s=_seconds(request, "delay", 0),
                until_proxies=_is_until_proxies(request),
                is_own=_is_true(request, "own"),
            )
        except ValueError as error:
            return text_response(str(error), 400)
        return await self.run(
            timeout_s,
            is_trusted=is_admin,
            wants_exit=_is_true(request, "exit"),
            wait=wait,
        )

    async def run(
        self,
        timeout_s: float,
        *,
        is_trusted: bool = False,
        wants_exit: bool = False,
        wait: HookWait = _USUAL_WAIT,
    ) -> HttpResponse:
        """Return once the container may be stopped. The defaults are those of the kubelet's call."""
        # A trusted caller's order holds even if its timeout is too short to read the pod.
        if is_trusted and self._controller is not None:
            if wants_exit:
                self.exit_requested.set()
            await self._controller.stop(prestop=True)
        call = asyncio.create_task(self._decide(wait, is_trusted=is_trusted, wants_exit=wants_exit))
        self._calls.add(call)
        self._trusted_calls += is_trusted
        try:
            return await asyncio.wait_for(call, timeout_s)
        except TimeoutError:
            self._has_drained_deleted_pod = False
            return TIMED_OUT
        finally:
            self._calls.discard(call)
            self._trusted_calls -= is_trusted
            self._mark_if_drained()

    async def drain_on_sigterm(self) -> None:
        """Do the drain that the member's own hook left to this signal, if it did."""
        if asyncio.get_running_loop().time() <= self._own_call_ended_s + SIGTERM_S_MAX:
            self._log(
                "deletion_inferred", message="SIGTERM has followed the hook of this container."
            )
            self._is_sigterm_proof = True
            # The kubelet enforces the grace period, and no caller may shorten this drain.
            await self.run(DRAIN_S_MAX)

    async def is_pod_deleted(self) -> bool:
        pod = await self._read_pod()
        return pod is not None and pod.is_terminating

    async def stop_member(self) -> None:
        """Start the final drain of a deleted pod's member."""
        self._is_deleted = True
        if self._controller is not None:
            self._controller.withdrawal.begin(PROXY_DELAY_S)
            await self._controller.stop(prestop=True)

    async def wait_for_calls(self) -> None:
        """Wait for the open hooks. Their containers would get SIGTERM if this process ended."""
        while self._calls:
            await asyncio.wait(self._calls)
        if self._marking is not None:
            await self._marking

    def _mark_if_drained(self) -> None:
        """The mark is written in the background, so that no hook waits for the API server."""
        if self._marker is None or self._calls or not self._has_drained_deleted_pod:
            return
        if self._marking is None or self._marking.done():
            mark = self._marker.mark_drained(drains_itself=self._drains_itself)
            self._marking = asyncio.create_task(mark)

    async def _decide(self, wait: HookWait, *, is_trusted: bool, wants_exit: bool) -> HttpResponse:
        loop = asyncio.get_running_loop()
        is_deleted = await self._read_deletion()
        if wait.until_proxies and is_deleted is not False:
            self._drains_itself = True
        # 1. Anyone may have sent this, so nothing changes until the pod's state is known.
        if is_deleted is None and not is_trusted:
            if wait.is_own:
                self._own_call_ended_s = loop.time()
                return UNKNOWN
            delay_end_s = loop.time() + wait.delay_s
            is_deleted = await self._wait_in_doubt(wait)
            if is_deleted is None:
                return UNKNOWN
            wait = replace(wait, delay_s=max(delay_end_s - loop.time(), 0))
        # 2. A deleted pod has no round to wait for, whoever asks.
        if is_deleted:
            await self.stop_member()
            await self._wait_for_work(wait, calls_drain=True, wait_s_min=PROXY_DELAY_S)
            self._has_drained_deleted_pod = True
            return DRAINED
        # 3. A member that was ordered to drain follows the round schedule. Its application may
        # outlive it, and is told only if it asks itself and the pod is not known to stay.
        if is_trusted:
            calls_drain = is_deleted is None and wants_exit
            await self._wait_for_work(wait, calls_drain=calls_drain, wait_s_min=0)
            return DRAINED
        # 4. The pod is not deleted: a container restarts, the kubelet evicts the pod or shuts down,
        # or the caller is not the kubelet. The delay stands for a `sleep`, which held then too.
        await asyncio.sleep(wait.delay_s)
        return NOT_DELETED

    async def _read_deletion(self) -> bool | None:
        """Return whether the pod is being deleted, or None if nothing tells."""
        pod = await self._read_pod()
        if pod is not None:
            return pod.is_terminating
        return self._known_deletion()

    def _known_deletion(self) -> bool | None:
        if self._is_deleted or self._is_sigterm_proof:
            return True
        return None

    async def _wait_for_work(self, wait: HookWait, *, calls_drain: bool, wait_s_min: float) -> None:
        # These run together: a worker holds state until it is told to take no more.
        async with asyncio.TaskGroup() as group:
            drain = None
            if calls_drain and self._drain is not None:
                drain = group.create_task(self._drain.run(wait_s_min=wait_s_min))
            if wait.until_proxies:
                await asyncio.sleep(max(PROXY_DELAY_S, wait.delay_s))
                # The drain goes on for the other hooks.
                if drain is not None:
                    drain.cancel()
                return
            await asyncio.sleep(max(wait_s_min, wait.delay_s))
            if self._controller is not None:
                await self._controller.withdrawal.wait(expects_late_state=wait.delay_s > 0)
        # Another hook may have made the call.
        if self._drain is not None:
            await self._drain.wait()
        # A connection that was kept alive can bring requests to a pod that has left its Service.
        if self._wait_until_idle is not None:
            await self._wait_until_idle()

    async def _wait_in_doubt(self, wait: HookWait) -> bool | None:
        """Hold the caller's container while it has work, and leave the member as it is.

        Returns whether the pod is being deleted once that is known, or None if the work ends first.
        """
        verdict = asyncio.create_task(self._read_until_known())
        work = asyncio.create_task(self._wait_without_draining(wait))
        try:
            await asyncio.wait([verdict, work], return_when=asyncio.FIRST_COMPLETED)
        finally:
            verdict.cancel()
            work.cancel()
        if verdict.done():
            return verdict.result()
        await work
        # The proof may have come since the last reading.
        return self._known_deletion()

    async def _read_until_known(self) -> bool:
        while True:
            await asyncio.sleep(REREAD_S)
            if (is_deleted := await self._read_deletion()) is not None:
                return is_deleted

    async def _wait_without_draining(self, wait: HookWait) -> None:
        await asyncio.sleep(max(PROXY_DELAY_S, wait.delay_s))
        if wait.until_proxies:
            return
        if self._wait_until_idle is not None:
            await self._wait_until_idle()
        elif self._controller is not None:
            await self._controller.withdrawal.wait_until_stateless()


async def _unknown_pod() -> None:
    return None


def _seconds(request: HttpRequest, name: str, default_s: float) -> float:
    text = request.query.get(name, [""])[0]
    if not text:
        return default_s
    with suppress(ValueError):
        if 0 <= float(text) <= DRAIN_S_MAX:
            return float(text)
    raise ValueError(f"{name} must be from 0 to {DRAIN_S_MAX:g} seconds.")


def _is_true(request: HttpRequest, name: str) -> bool:
    return request.query.get(name, [""])[0] == "true"


def _is_until_proxies(request: HttpRequest) -> bool:
    until = request.query.get("until", [""])[0]
    if until not in {"", "proxies"}:
        raise ValueError("until must be proxies; leave it out to wait for the work.")
    return until == "proxies"
