"""The controller that a stateful service embeds."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, Final, Literal, TypeAlias

import msgspec

from springtide.base.clock import Clock, WallClock
from springtide.edge.json_log import Log
from springtide.replicas.engine.label_messages import AvailabilityChanged, StopRequested
from springtide.replicas.engine.phases import RoundPhase
from springtide.replicas.engine.protection import Recovered
from springtide.replicas.member.callbacks import CALLBACK_S_MAX, Callback, CheckFunction
from springtide.replicas.member.components import ControllerComponents
from springtide.replicas.member.context import Identity, MemberClocks, MemberContext
from springtide.replicas.member.discoveries import DiscoverySetup
from springtide.replicas.member.discovery import Discovery
from springtide.replicas.member.events import Kind, RoundChanged
from springtide.replicas.member.metric_poller import Metrics, NoMetrics, PolicyPull
from springtide.replicas.member.overrides import ManualOverrides
from springtide.replicas.member.provider_registry import ReplicaProvider
from springtide.replicas.member.snapshot import Snapshot
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.model.values import CUSTOM
from springtide.replicas.store import Store, StoreFault

ACTIVE_REFRESH_S: Final = 0.2
"""Snapshot interval during a round or a drain."""
IDLE_REFRESH_S: Final = 1.0
"""Snapshot interval otherwise; changes also trigger a snapshot."""
LEAVE_S_MAX: Final = 5.0
PERMILLE: Final = 1000

SelectMode: TypeAlias = Literal["ready", "target"]
PolicyHook: TypeAlias = Callable[["ReplicaController", PolicyPull], None]
Unsubscribe: TypeAlias = Callable[[], None]


class _Hooks(msgspec.Struct, frozen=True):
    setup: dict[str, list[PolicyHook]]
    cleanup: dict[str, list[PolicyHook]]


class ReplicaController:
    """Maintains one member's labels and takes part in deciding the replica count.

    Register the ready and stateful checks, start it in a running event loop, and migrate state when
    Target changes. It never scales the workload itself. Getters are thread-safe and do not block.
    """

    def __init__(
        self,
        settings: ReplicaSettings,
        identity: Identity,
        *,
        store: Store,
        clock: Clock,
        calendar: WallClock,
        log: Log,
        metrics: Metrics | None = None,
        drawn_permille: Callable[[], int] | None = None,
    ) -> None:
        self._context = MemberContext(
            identity, settings, store=store, times=MemberClocks(clock, calendar), log=log
        )
        self._parts = ControllerComponents(
            self._context, metrics or NoMetrics(), drawn_permille=drawn_permille or _random_permille
        )
        self.orders = ManualOverrides(self._context, self._parts)
        self._hooks = _Hooks({}, {})
        self._running: asyncio.Task[None] | None = None
        self._drained = asyncio.Event()
        self._snapshot = self._parts.showing.snapshot()
        self._parts.labelling.renew = self._renew

    # Thread-safe getters

    @property
    def identity(self) -> Identity:
        return self._context.identity

    def snapshot(self) -> Snapshot:
        """Return the latest immutable view of this member."""
        return self._snapshot

    def is_ready(self) -> bool:
        """Return whether this member may serve. More current than the snapshot."""
        return self._parts.labelling.is_ready

    def is_target(self) -> bool:
        """Return whether this member takes new state. More current than the snapshot."""
        return self._parts.labelling.is_target

    def is_leader(self) -> bool:
        return self._parts.leading.is_leader

    def everybody(self) -> tuple[Member, ...]:
        """Return the members of all services visible in the store."""
        return self._parts.following.everybody

    def exits(self) -> dict[str, int]:
        """Return exit counts by kind, `drained` or `forced`."""
        return self._context.tally().exits

    def select(self, service: str, mode: SelectMode = "ready") -> list[Member]:
        """Return a service's Ready members, or its Target members."""
        found = self.everybody()
        if mode == "target":
            return [each for each in found if each.service == service and each.is_target]
        return [each for each in found if each.service == service and each.is_ready]

    def policy(self, name: str) -> PolicyPull:
        """Return a policy for subscribing to its results; raise KeyError if unknown."""
        return self._parts.pulls.pulls[name]

    # Application hooks

    def set_ready_check(
        self,
        check: CheckFunction | None,
        *,
        is_blocking: bool = False,
        timeout_s: float = CALLBACK_S_MAX,
    ) -> None:
        """Set the check for whether the member has the resources and data to serve."""
        self._context.checks.set_ready(_callback(check, is_blocking, timeout_s))

    def set_stateful_check(
        self,
        check: CheckFunction | None,
        *,
        is_blocking: bool = False,
        timeout_s: float = CALLBACK_S_MAX,
    ) -> None:
        """Set the check for whether the member still has objects, requests or connections."""
        self._context.checks.set_stateful(_callback(check, is_blocking, timeout_s))

    def set_available(self, *, is_available: bool) -> None:
        """Withdraw Target while the application cannot take state; Ready and the floor stay."""
        self._parts.labelling.tell(
            AvailabilityChanged(is_available=is_available, cause="application")
        )

    async def report(self, message: str) -> None:
        """Report a problem in the log, in the status and as a `complaint` event."""
        await self._context.complain(message)

    def subscribe(
        self,
        kind: Kind,
        listener: Callable[[Any], Awaitable[None] | None],
        *,
        is_blocking: bool = False,
        timeout_s: float = CALLBACK_S_MAX,
    ) -> Unsubscribe:
        """Subscribe to events of one kind; return a function that unsubscribes."""
        return self._context.listeners.subscribe(kind, Callback(listener, is_blocking, timeout_s))

    def add_provider(
        self, name: str, provider: ReplicaProvider, *, priority: int = 0
    ) -> Unsubscribe:
        """Add a provider and return a function that removes it. Higher priorities run first."""
        providers = self._parts.performing.providers
        providers.add(name, provider, priority=priority)
        return lambda: providers.remove(name)

    def create_discovery(
        self, name: str, setup: DiscoverySetup, *, domain: str = CUSTOM, with_target: bool = True
    ) -> Discovery:
        """Create a discovery; `setup` adds its policies now and after each reload.

        An existing discovery of this name is kept, with the new path and setup.
        """
        return self._parts.discoveries.create(name, setup, domain=domain, with_target=with_target)

    def find_discovery(self, name: str) -> Discovery | None:
        return self._parts.discoveries.find(name)

    def remove_discovery(self, name: str) -> bool:
        """Remove a discovery and return whether it existed. Its values stay in the store."""
        return self._parts.discoveries.remove(name)

    def on_setup(self, policy: str, function: PolicyHook) -> None:
        """Call `function` with the named policy now and after each reload, to add observers."""
        self._hooks.setup.setdefault(policy, []).append(function)
        if policy in self._parts.pulls.pulls:
            function(self, self._parts.pulls.pulls[policy])

    def on_cleanup(self, policy: str, function: PolicyHook) -> None:
        """Call `function` before the named policy is discarded, on reload and on close."""
        self._hooks.cleanup.setdefault(policy, []).append(function)

    async def declare_recovered(self, *, holds_state: bool) -> None:
        """Declare whether this process recovered the state of its previous run."""
        index = self._parts.labelling.state.plan.index
        if index is None:
            return
        record = ProtectionRecord(
            member=self._context.identity.name,
            boot=self._context.boot,
            at_ms=self._context.times.now_ms(),
        )
        event = Recovered(index=index, record=record, holds_state=holds_state, cause="application")
        await self._parts.labelling.keep(self._parts.labelling.tell_records(event))

    # Lifecycle

    async def start(self) -> None:
        """Register this member and start the background task."""
        assert self._running is None, "a controller starts once"
        await self._parts.labelling.register()
        self._running = asyncio.create_task(self._run(), name="springtide-replicas")

    async def reload(self, settings: ReplicaSettings) -> None:
        """Apply new settings. Windows reset only if they or the thresholds changed."""
        before = self._context.settings
        if _immutable_settings(settings) != _immutable_settings(before):
            raise ValueError(
                "workload, election and indexAllocation cannot be reloaded; restart the member to "
                "change them."
            )
        if (settings.knobs.mode is ControllerMode.OBSERVE) != (
            before.knobs.mode is ControllerMode.OBSERVE
        ):
            # Observe mode uses different store keys, which are fixed at start.
            raise ValueError(
                "Observe mode cannot be switched by a reload; restart the member to change it."
            )
        self._call_hooks(self._hooks.cleanup)
        self._context.settings = settings
        self._parts.pulls.reload()
        self._parts.leading.reload(before)
        self._call_hooks(self._hooks.setup)
        await self._parts.discoveries.reload()
        self._parts.following.stand()
        self._context.log("reloaded")

    async def stop(
        self,
        *,
        prestop: bool = False,
        target_offset_s: float | None = None,
        ready_offset_s: float | None = None,
    ) -> int:
        """Start draining; return 1 while the drain is in progress and 0 when it is done.

        Poll this method or await `drained`. Of several calls, the earliest deadlines apply.
        """
        self._parts.labelling.tell(
            StopRequested(
                now_ms=self._context.times.now_ms(),
                cause="stop",
                is_ahead=prestop,
                target_offset_ms=_whole_ms(target_offset_s),
                ready_offset_ms=_whole_ms(ready_offset_s),
            )
        )
        self._parts.following.stand()
        await self._parts.labelling.register()
        return 0 if self._is_drained() else 1

    async def drained(self) -> None:
        """Wait until the drain is done and the final index has had time to be scraped."""
        await self._drained.wait()

    async def close(self) -> None:
        """Shut down immediately, without draining."""
        running, self._running = self._running, None
        self._parts.discoveries.close()
        if running is None:
            return
        self._call_hooks(self._hooks.cleanup)
        if not self._is_drained() and self._parts.labelling.state.is_ready:
            self._context.count_exit("forced")
        self._parts.labelling.tell(
            StopRequested(now_ms=self._context.times.now_ms(), cause="close", is_ahead=False)
        )
        self._parts.following.stand()
        running.cancel()
        await asyncio.wait([running])
        await self._leave()

    def _renew(self) -> Snapshot:
        self._snapshot = self._parts.showing.snapshot()
        return self._snapshot

    async def _run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._parts.run())
            group.create_task(self._watch())

    async def _watch(self) -> None:
        """Refresh the snapshot and emit round phase changes."""
        seen: tuple[object, ...] = (None, None)
        while True:
            found = self._renew()
            if found.status is not None and found.phase is not None:
                now = (found.status.generation, found.phase)
                if now != seen:
                    seen = now
                    await self._context.listeners.tell(
                        RoundChanged(phase=found.phase, status=found.status)
                    )
            if self._is_drained():
                self._drained.set()
            await self._wait_for_change()

    async def _wait_for_change(self) -> None:
        """Wait for a change or the refresh interval."""
        found = self._snapshot
        is_idle = found.phase in {None, RoundPhase.DONE} and not found.is_stopping
        changed = self._context.stirred
        with suppress(TimeoutError):
            async with asyncio.timeout(IDLE_REFRESH_S if is_idle else ACTIVE_REFRESH_S):
                await changed.wait()
        changed.clear()

    def _is_drained(self) -> bool:
        state = self._parts.labelling.state
        if not state.plan.is_stopping or state.is_ready or not self._parts.labelling.is_idle:
            return False
        return self._parts.showing.has_lingered()

    async def _leave(self) -> None:
        try:
            async with asyncio.timeout(LEAVE_S_MAX):
                await self._parts.electing.close()
                await self._context.store.leave()
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("leave", str(error))

    def _call_hooks(self, hooks: dict[str, list[PolicyHook]]) -> None:
        for name, functions in hooks.items():
            pull = self._parts.pulls.pulls.get(name)
            for each in functions if pull is not None else ():
                assert pull is not None
                each(self, pull)


def _immutable_settings(settings: ReplicaSettings) -> tuple[object, ...]:
    return settings.workload, settings.knobs.election, settings.knobs.allocation


def _callback(
    check: CheckFunction | None,
    is_blocking: bool,  # noqa: FBT001
    timeout_s: float,
) -> Callback | None:
    return None if check is None else Callback(check, is_blocking, timeout_s)


def _whole_ms(seconds: float | None) -> int | None:
    return None if seconds is None else int(seconds * 1000)


def _random_permille() -> int:
    return random.randint(0, PERMILLE)  # noqa: S311 - it only spreads retries
