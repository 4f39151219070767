"""The preStop hook of both sidecars and of the embedded member.

The kubelet sends no credentials, and also runs the hook after a failed liveness probe. So a request
proves nothing, and the pod's own state decides.
"""

from __future__ import annotations

import asyncio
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
RETURN_S: Final = 30.0
"""A pod stays if no SIGTERM follows its last hook within this time.

A native sidecar gets its signal only once the application has exited.
"""
DRAINED: Final = text_response("drained", 200)
NOT_DELETED: Final = text_response("The pod is not being deleted, so nothing was drained.", 200)
TIMED_OUT: Final = text_response("Timed out; this member is still draining.", 504)
_LOCALHOST: Final = frozenset({"127.0.0.1", "::1", "::ffff:127.0.0.1"})
"""Not all of loopback: Istio forwards the requests of other pods from 127.0.0.6."""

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


class HookWait(msgspec.Struct, frozen=True):
    """What one call waits for. Anyone may set it, so it changes no other call and no withdrawal."""

    delay_s: float = 0.0
    until_proxies: bool = False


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
        self._reversible_calls = 0
        self._last_call_ended_s = 0.0
        self._verdict: asyncio.Task[SidecarPod | None] | None = None
        self.exit_requested = asyncio.Event()

    @property
    def is_draining(self) -> bool:
        """Whether the pod is out of its Service, as far as is known. It may return unless deleted."""
        if self._controller is not None and not self._controller.is_target():
            return True
        is_in_doubt = self._verdict is not None and not self._verdict.done()
        return self._is_deleted or is_in_doubt or self._trusted_calls > 0

    async def answer(self, request: HttpRequest, *, is_admin: bool = False) -> HttpResponse:
        """Serve `/hpa/prestop`. The admin listener has authorized its callers."""
        try:
            timeout_s = _seconds(request, "timeout", self._timeout_s)
            wait = HookWait(_seconds(request, "delay", 0), _is_until_proxies(request))
        except ValueError as error:
            return text_response(str(error), 400)
        return await self.run(
            timeout_s,
            is_trusted=is_admin or request.address in _LOCALHOST,
            wants_exit=request.query.get("exit", [""])[0] == "true",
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

    def close(self) -> None:
        if self._verdict is not None:
            self._verdict.cancel()

    def _mark_if_drained(self) -> None:
        """The mark is written in the background, so that no hook waits for the API server."""
        if self._marker is None or self._calls or not self._has_drained_deleted_pod:
            return
        if self._marking is None or self._marking.done():
            mark = self._marker.mark_drained(drains_itself=self._drains_itself)
            self._marking = asyncio.create_task(mark)

    async def _decide(self, wait: HookWait, *, is_trusted: bool, wants_exit: bool) -> HttpResponse:
        pod = await self._read_pod()
        # A long delay must not keep a pod that stays out of service, so it passes beforehand.
        if pod is None and not is_trusted and wait.delay_s > PROXY_DELAY_S:
            await asyncio.sleep(wait.delay_s - PROXY_DELAY_S)
            wait = replace(wait, delay_s=PROXY_DELAY_S)
            pod = await self._read_pod()
        if wait.until_proxies and (pod is None or pod.is_terminating):
            self._drains_itself = True
        # 1. Anyone may have sent this, so nothing final happens until the pod's state is known.
        if pod is None and not is_trusted:
            pod = await self._drain_reversibly(wait)
            if pod is None:
                return DRAINED
        # 2. A deleted pod has no round to wait for, whoever asks.
        if pod is not None and pod.is_terminating:
            await self.stop_member()
            await self._wait_for_work(wait, calls_drain=True, wait_s_min=PROXY_DELAY_S)
            self._has_drained_deleted_pod = True
            return DRAINED
        # 3. A member that was ordered to drain follows the round schedule. Its application may
        # outlive it, and is told only if it asks itself and the pod is not known to stay.
        if is_trusted and self._controller is not None:
            await self._wait_for_work(wait, calls_drain=pod is None and wants_exit, wait_s_min=0)
            return DRAINED
        # 4. In the light mode, a trusted caller's word only stands in for an unreadable pod.
        if pod is None:
            await self._wait_for_work(wait, calls_drain=True, wait_s_min=PROXY_DELAY_S)
            return DRAINED
        # 5. The pod stays: a container restarts, or the caller is not the kubelet.
        return NOT_DELETED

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

    async def _drain_reversibly(self, wait: HookWait) -> SidecarPod | None:
        """Return the pod once it can be read, or None if the work ends first."""
        if self._verdict is None or self._verdict.done():
            self._verdict = asyncio.create_task(self._withdraw_until_known())
        verdict = self._verdict
        work = asyncio.create_task(
            self._wait_for_work(wait, calls_drain=False, wait_s_min=PROXY_DELAY_S)
        )
        self._reversible_calls += 1
        try:
            await asyncio.wait([verdict, work], return_when=asyncio.FIRST_COMPLETED)
        finally:
            work.cancel()
            self._reversible_calls -= 1
            self._last_call_ended_s = asyncio.get_running_loop().time()
        if verdict.done():
            return verdict.result()
        await work
        return None

    async def _withdraw_until_known(self) -> SidecarPod | None:
        """Keep the member out of service until it is clear whether its pod stays."""
        self._log("deletion_unknown", message="Draining until it is clear whether the pod stays.")
        if self._controller is not None:
            self._controller.withdrawal.begin(PROXY_DELAY_S)
        pod = None
        try:
            while pod is None and self._may_get_sigterm():
                await asyncio.sleep(REREAD_S)
                pod = await self._read_pod()
            if pod is not None and pod.is_terminating:
                await self.stop_member()
        finally:
            if self._controller is not None:
                self._controller.withdrawal.cancel()
        return pod

    def _may_get_sigterm(self) -> bool:
        now_s = asyncio.get_running_loop().time()
        return self._reversible_calls > 0 or now_s < self._last_call_ended_s + RETURN_S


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


def _is_until_proxies(request: HttpRequest) -> bool:
    until = request.query.get("until", [""])[0]
    if until not in {"", "proxies"}:
        raise ValueError("until must be proxies; leave it out to wait for the work.")
    return until == "proxies"
