"""HTTP client for the sidecar's application: checks, events and a liveness probe.

A check that does not return `true` or `false` in time fails safe, as in the library. Events are
delivered in order and retried until accepted. State changes are coalesced, so an application that
was down receives only the latest state. One that restarts receives that state again.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final, Never, assert_never

import msgspec

from springtide.base.backoff import backoff_delays
from springtide.edge.http import HttpError, HttpUnreachableError
from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.json_log import Log
from springtide.replicas import (
    Complaint,
    InputUnknown,
    LeaderChanged,
    MemberEvent,
    MemberLost,
    MembersChanged,
    ReadyChanged,
    ReplicaController,
    RoundChanged,
    TargetChanged,
)
from springtide.replicas.apps.sidecar.drain import ApplicationDrain
from springtide.replicas.apps.sidecar.listener_watch import ListenerWatch
from springtide.replicas.apps.sidecar.proxy_counter import ProxyCounter
from springtide.replicas.apps.sidecar.proxy_socket import ProxySocket
from springtide.replicas.apps.sidecar.requests import (
    RequestCounter,
    UnhealthyServerError,
    is_refused,
)
from springtide.replicas.apps.sidecar.responses import to_member_page
from springtide.replicas.apps.sidecar.slow_calls import BackgroundCheck
from springtide.replicas.member.events import KINDS, kind_of
from springtide.replicas.store import StoreFault
from springtide.replicas.wire.config.member import ApplicationEntry
from springtide.replicas.wire.sidecar_api import format_timestamp

PROBE_PERIOD_S: Final = 3.0
FAILURE_THRESHOLD: Final = 3
CHECK_MARGIN_S: Final = 1.0
"""A check outlasts its request, so that a timeout is reported with the URL."""

EVENTS_MAX: Final = 1000
"""Queue limit; the oldest event that is not state is dropped first."""
RETRY_S_MIN: Final = 0.2
RETRY_S_MAX: Final = 5.0
_COALESCED: Final = (TargetChanged, ReadyChanged, LeaderChanged, MembersChanged, RoundChanged)


class ApplicationClient:
    def __init__(
        self,
        entry: ApplicationEntry,
        client: CallbackClient,
        *,
        log: Log,
        proxy: ProxySocket | None = None,
    ) -> None:
        self._entry = entry
        self._client = client
        self._log = log
        self._events: list[MemberEvent] = []
        self._state: list[MemberEvent] = []
        self._was_refused = False
        self._is_down = False
        self._wakeup = asyncio.Event()
        self.requests: RequestCounter | None = None
        if proxy is not None:
            self.requests = ProxyCounter(proxy, entry.requests, client, log=log)
        elif entry.requests is not None:
            self.requests = RequestCounter(entry.requests, client)
        self._gauges_check = BackgroundCheck(self._has_gauges, meanwhile=False)
        self.drain: ApplicationDrain | None = None
        if entry.drain:
            checks = self.requests or _StatefulChecks(entry, client)
            self.drain = ApplicationDrain(
                entry.drain, client, checks, setting="application.drain", log=log
            )

    def register(self, controller: ReplicaController, *, timeout_s: float) -> None:
        """Register the application's checks and event listeners with the controller."""
        timeout_s += CHECK_MARGIN_S
        if (requests := self.requests) is not None:
            controller.peers.own_load = lambda: requests.load
            controller.peers.is_idle = requests.was_idle
            controller.set_ready_check(self._has_loaded, timeout_s=timeout_s)
            has_requests = BackgroundCheck(requests.has_requests, meanwhile=True)
            controller.set_stateful_check(has_requests, timeout_s=timeout_s)
        elif self._entry.ready:
            controller.set_ready_check(self._check(self._entry.ready), timeout_s=timeout_s)
        if self._entry.stateful:
            controller.set_stateful_check(self._check(self._entry.stateful), timeout_s=timeout_s)
        if self._entry.events:
            for kind in KINDS:
                controller.subscribe(kind, self._put)

    async def run(self) -> Never:
        """Deliver events until cancelled."""
        # Without an events URL, nothing is ever queued, and no socket needs watching.
        await self._wakeup.wait()
        listener = ListenerWatch(self._entry.events)
        delays_s = backoff_delays(RETRY_S_MIN, RETRY_S_MAX)
        while True:
            self._wakeup.clear()
            # The state is not simply repeated on a timer: an application may act on each event.
            if listener.has_new_socket() or self._was_refused:
                self._was_refused = False
                self._queue_state()
            if not self._events:
                with suppress(TimeoutError):
                    async with asyncio.timeout(PROBE_PERIOD_S):
                        await self._wakeup.wait()
            elif await self._deliver_first():
                delays_s = backoff_delays(RETRY_S_MIN, RETRY_S_MAX)
            else:
                await asyncio.sleep(next(delays_s))

    async def probe(self, controller: ReplicaController) -> None:
        """Probe the application until cancelled, if it has a check."""
        if self._entry.ready or self._entry.stateful or self.requests is not None:
            await probe_application(controller, self._probe_once)

    async def count_requests(self, controller: ReplicaController) -> None:
        """Poll the server's request count until cancelled, if it has one."""
        if self.requests is not None:
            await self.requests.run(controller)

    async def release_earlier_record(self, controller: ReplicaController) -> None:
        """End the protection of an index whose sidecar restarted while it drained.

        That member is never Ready again, so no drain ends the record of its earlier run.
        """
        index = controller.identity.index
        while self._entry.stateful and index is not None:
            await asyncio.sleep(PROBE_PERIOD_S)
            now = controller.snapshot()
            if now.floor < index or now.is_target or now.is_ready or now.is_starting:
                continue
            # An application that is not ready may still be recovering its state.
            with suppress(HttpError, StoreFault):
                if await self._is_ready() and not await self._client.get_boolean(
                    self._entry.stateful
                ):
                    await controller.declare_recovered(holds_state=False)

    async def _has_loaded(self) -> bool:
        """The ready check."""
        assert self.requests is not None
        if self.requests.has_health:
            await self.requests.require_health()
        elif not await self._gauges_check():
            return False
        return not self._entry.ready or await self._client.get_boolean(self._entry.ready)

    async def _has_gauges(self) -> bool:
        """A failure to read the gauges is reported by their poll."""
        assert self.requests is not None
        try:
            await self.requests.require_gauges()
        except HttpError:
            return False
        return True

    async def _probe_once(self) -> bool:
        try:
            is_ready = await self._is_ready()
        except HttpError as error:
            self._is_down |= is_refused(error)
            raise
        # Only on its return: the events may go to another process, which is up all the while.
        self._was_refused |= self._is_down
        self._is_down = False
        return is_ready

    async def _is_ready(self) -> bool:
        if self.requests is not None:
            if self.requests.has_health:
                await self.requests.require_health()
            else:
                await self.requests.require_gauges()
            if not self._entry.ready:
                return True
        result = await self._client.get_boolean(self._entry.ready or self._entry.stateful)
        return result or not self._entry.ready

    def _check(self, url: str) -> Callable[[], Any]:
        return lambda: self._client.get_boolean(url)

    def _put(self, event: MemberEvent) -> None:
        if isinstance(event, _COALESCED):
            self._events = [old for old in self._events if type(old) is not type(event)]
            self._state = [old for old in self._state if type(old) is not type(event)]
            self._state.append(event)
        self._events.append(event)
        if len(self._events) > EVENTS_MAX:
            oldest = next(old for old in self._events if not isinstance(old, _COALESCED))
            self._events.remove(oldest)
        self._wakeup.set()

    def _queue_state(self) -> None:
        """Queue the state that was already delivered. It is older than what waits, so it goes first."""
        delivered = [event for event in self._state if event not in self._events]
        self._events = delivered + self._events

    async def _deliver_first(self) -> bool:
        """Return whether the application accepted the oldest event."""
        event = self._events[0]
        try:
            await self._client.post(self._entry.events, msgspec.json.encode(event_payload(event)))
        except HttpError as error:
            self._was_refused |= is_refused(error)
            self._log("news_not_taken", is_fault=True, why=str(error))
            return False
        # A newer event may have replaced it during the request.
        if self._events[0] is event:
            del self._events[0]
        return True


class _StatefulChecks:
    """The `DrainChecks` of an application without a metrics page."""

    def __init__(self, entry: ApplicationEntry, client: CallbackClient) -> None:
        self._entry = entry
        self._client = client

    async def is_idle_now(self) -> bool:
        if not self._entry.stateful:
            return True
        try:
            return not await self._client.get_boolean(self._entry.stateful)
        except HttpError as error:
            return is_refused(error)

    async def is_gone(self, error: HttpError) -> bool:
        check_url = self._entry.stateful or self._entry.ready
        if not check_url:
            return is_refused(error)
        try:
            await self._client.get(check_url)
        except HttpError as check_error:
            return is_refused(error) and is_refused(check_error)
        return False


def event_payload(event: MemberEvent) -> dict[str, object]:
    """Return the JSON body of an event."""
    fields: dict[str, object]
    match event:
        case TargetChanged(is_target=is_on):
            fields = {"isTarget": is_on}
        case ReadyChanged(is_ready=is_on):
            fields = {"isReady": is_on}
        case LeaderChanged(is_leader=is_on):
            fields = {"isLeader": is_on}
        case RoundChanged():
            fields = _round(event)
        case MembersChanged(members=members):
            fields = {"members": [to_member_page(member) for member in members]}
        case MemberLost(index=index, record=record):
            fields = {"index": index, "member": record.member}
        case InputUnknown(policy=policy, reason=reason, words=message):
            fields = {"policy": policy, "reason": reason, "message": message}
        case Complaint(words=message):
            fields = {"message": message}
        case _:
            assert_never(event)
    return {"kind": kind_of(event), **fields}


def _round(event: RoundChanged) -> dict[str, object]:
    status = event.status
    return {
        "phase": event.phase,
        "generation": status.generation,
        "current": status.current,
        "expect": status.expect,
        "start": format_timestamp(status.start_ms),
        "end": format_timestamp(status.end_ms),
        "scaling": format_timestamp(status.scaling_ms),
    }


async def probe_application(
    controller: ReplicaController, is_ready: Callable[[], Awaitable[bool]]
) -> Never:
    """Withdraw Target from a Ready member whose application fails, until it is ready again."""
    failures = 0
    while True:
        await asyncio.sleep(PROBE_PERIOD_S)
        if not failures and not controller.is_ready():
            continue
        try:
            ready = await is_ready()
        except (HttpUnreachableError, UnhealthyServerError) as error:
            failures += 1
            if failures == FAILURE_THRESHOLD:
                controller.set_available(is_available=False)
                await controller.report(
                    f"The application is unreachable or unhealthy ({error}). This member takes no "
                    "new state until it is ready again; its index stays protected."
                )
            continue
        except HttpError:
            ready = False
        if failures and (ready or failures < FAILURE_THRESHOLD):
            failures = 0
            controller.set_available(is_available=True)
