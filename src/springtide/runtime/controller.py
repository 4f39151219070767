"""Runs a new controller for each term as the leader. A standby only keeps its cache current."""

import asyncio
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Final, Never, Protocol

from prometheus_client import CollectorRegistry

from springtide.edge.cluster.leadership import repeat_writes_while
from springtide.edge.serving import HealthCheck
from springtide.runtime.health import Checks, ReadinessChecks, metrics_route, probe_routes
from springtide.runtime.leader_election import LeaderElector, LeadershipCallback, SoleLeader
from springtide.runtime.service import Service, freeze_heap_after

POLL_S: Final = 0.2
TAKEOVER_S: Final = 1.0
"""The time for the watches to deliver the last writes of the previous leader."""


class Controller(Protocol):
    """The work of one term."""

    async def run(self) -> None:
        """Run until stopped or cancelled."""
        ...


class Informers(Protocol):
    """The watches that fill a controller's cache. `synced` is set once every kind is listed."""

    synced: asyncio.Event

    @property
    def stale_reason(self) -> str:
        """Return why the cache is out of date, or an empty string."""
        ...

    async def run(self) -> Never:
        """Watch until cancelled."""
        ...

    def sync(self) -> None:
        """Apply the events received so far to the cache."""
        ...


class ControllerRunner[ControllerT: Controller]:
    """`controller` is set during a term.

    When the term ends, `stop_controller` makes its `run` return. Without one, `run` is cancelled.
    """

    def __init__(
        self,
        informers: Informers,
        create_elector: Callable[[LeadershipCallback], LeaderElector],
        open_controller: Callable[[], AbstractAsyncContextManager[ControllerT]],
        *,
        on_leadership: LeadershipCallback | None = None,
        stop_controller: Callable[[ControllerT], None] | None = None,
    ) -> None:
        self.controller: ControllerT | None = None
        self._informers = informers
        self._open_controller = open_controller
        self._on_leadership = on_leadership
        self._stop_controller = stop_controller
        self._is_leading = self._is_stopping = False
        self._term_ended = asyncio.Event()
        self._idle = asyncio.Event()
        self._idle.set()
        self._elector = create_elector(self._set_leading)

    def service(self, registry: CollectorRegistry, checks: Checks = tuple) -> Service:
        """Return the probes, metrics and tasks. Leader and standby are ready with a current cache."""
        informers = self._informers
        readiness = ReadinessChecks(
            lambda: [HealthCheck(name="informers", why=informers.stale_reason), *checks()]
        )
        return Service(
            routes=(*probe_routes(readiness), metrics_route(registry)),
            readiness=readiness,
            tasks=(informers.run, self.run, partial(freeze_heap_after, informers.synced)),
            on_drained=self.stop,
        )

    def is_leader(self) -> bool:
        """Return whether this process may write now."""
        return self._is_leading and self._elector.is_leader()

    async def run(self) -> Never:
        """Compete for leadership and run the controllers, until cancelled."""
        # 1. Build the cache before competing: in a large cluster, that would stall lease renewal.
        await self._informers.synced.wait()
        self._informers.sync()
        async with asyncio.TaskGroup() as group:
            group.create_task(self._elector.run())
            while True:
                # 2. Keep the cache current as a standby, so that a takeover has little to apply.
                self._informers.sync()
                await asyncio.sleep(POLL_S)
                if not self._is_leading or self._is_stopping:
                    continue
                self._term_ended.clear()
                # 3. Watches are not ordered across kinds, so the lease can arrive before the
                # previous leader's last writes. Acting without them would repeat or undo them.
                # Without an election, this process listed the cluster after the last one had ended.
                if not isinstance(self._elector, SoleLeader):
                    await asyncio.sleep(TAKEOVER_S)
                # 4. Use a new controller: another leader may have outdated the state of the last.
                if not self._term_ended.is_set():
                    await self._run_term()

    async def stop(self) -> None:
        """End the term, and release the lease once the controller can no longer write."""
        self._is_stopping = True
        self._term_ended.set()
        await self._idle.wait()
        await self._elector.release()

    async def _run_term(self) -> None:
        self._idle.clear()
        async with self._open_controller() as controller, asyncio.TaskGroup() as group:
            if not self._term_ended.is_set():
                self.controller = controller
                with repeat_writes_while(self.is_leader):
                    task = group.create_task(controller.run())
                await self._term_ended.wait()
                self.controller = None
                if self._stop_controller is None:
                    task.cancel()
                else:
                    self._stop_controller(controller)
        self._idle.set()

    def _set_leading(self, *, is_leading: bool) -> None:
        self._is_leading = is_leading
        if not is_leading:
            self._term_ended.set()
        if self._on_leadership is not None:
            self._on_leadership(is_leading=is_leading)
