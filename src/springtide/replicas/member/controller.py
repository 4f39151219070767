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
from springtide.replicas.member.callbacks import CALLBACK_S_MAX, Callback, CheckFunction
from springtide.replicas.member.components import ControllerComponents
from springtide.replicas.member.context import CALL_S_MAX, Identity, MemberClocks, MemberContext
from springtide.replicas.member.discoveries import DiscoverySetup
from springtide.replicas.member.discovery import Discovery
from springtide.replicas.member.events import Kind, RoundChanged
from springtide.replicas.member.metric_poller import PolicyPull
from springtide.replicas.member.overrides import ManualOverrides
from springtide.replicas.member.prometheus_loads import Metrics, NoMetrics
from springtide.replicas.member.provider_registry import ReplicaProvider
from springtide.replicas.member.snapshot import Snapshot
from springtide.replicas.member.withdrawal import Withdrawal
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.member import Member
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
    Target changes. Outside the sidecar, it never scales the workload itself. Getters are
    thread-safe and do not block. `overrides` has its `ManualOverrides`.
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
            identity, settings, store=store, clocks=MemberClocks(clock, calendar), log=log
        )
        self._components = ControllerComponents(
            self._context,
            metrics or NoMetrics(),
            random_permille=drawn_permille or _random_permille,
        )
        self.overrides = ManualOverrides(self._context, self._components)
        self.withdrawal = Withdrawal(self._context, self._components)
        self.peers = self._components.peers
        self.connect_scaler = self._components.connect_scaler
        self._hooks = _Hooks({}, {})
        self._task: asyncio.Task[None] | None = None
        self._drained = asyncio.Event()
        self._snapshot = self._components.snapshots.snapshot()
        self._components.labels.on_change = self._refresh_snapshot

    # Thread-safe getters

    @property
    def identity(self) -> Identity:
        """The name, index and address of this member."""
        return self._context.identity

    def snapshot(self) -> Snapshot:
        """Return the latest immutable view of this member."""
        return self._snapshot

    def is_ready(self) -> bool:
        """Return whether this member may serve. More current than the snapshot."""
        return self._components.labels.is_ready

    def is_target(self) -> bool:
        """Return whether this member takes new state. More current than the snapshot."""
        return self._components.labels.is_target

    def is_leader(self) -> bool:
        """Return whether this member decides the replica count."""
        return self._components.leader.is_leader

    def all_members(self) -> tuple[Member, ...]:
        """Return the members of all services visible in the store."""
        return self._components.watcher.all_members

    def exits(self) -> dict[str, int]:
        """Return exit counts by kind, `drained` or `forced`."""
        return self._context.counters().exits

    def select(self, service: str, mode: SelectMode = "ready") -> list[Member]:
        """Return a service's Ready members, or its Target members."""
        members = self.all_members()
        if mode == "target":
            return [member for member in members if member.service == service and member.is_target]
        return [member for member in members if member.service == service and member.is_ready]

    def policy(self, name: str) -> PolicyPull:
        """Return a policy for subscribing to its results; raise KeyError if unknown."""
        return self._components.poller.pulls[name]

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
        self._components.labels.handle(
            AvailabilityChanged(is_available=is_available, cause="application")
        )

    async def report(self, message: str) -> None:
        """Report a problem in the log, in the status and as a `complaint` event."""
        await self._context.report(message)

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
        providers = self._components.runner.providers
        providers.add(name, provider, priority=priority)
        return lambda: providers.remove(name)

    def create_discovery(
        self, name: str, setup: DiscoverySetup, *, domain: str = CUSTOM, with_target: bool = True
    ) -> Discovery:
        """Create a discovery; `setup` adds its policies now and after each reload.

        An existing discovery of this name is kept, with the new path and setup.
        """
        return self._components.discoveries.create(
            name, setup, domain=domain, with_target=with_target
        )

    def find_discovery(self, name: str) -> Discovery | None:
        """Return the discovery of this name, if there is one."""
        return self._components.discoveries.find(name)

    def remove_discovery(self, name: str) -> bool:
        """Remove a discovery and return whether it existed. Its values stay in the store."""
        return self._components.discoveries.remove(name)

    def on_setup(self, policy: str, function: PolicyHook) -> None:
        """Call `function` with the named policy now and after each reload, to add observers."""
        self._hooks.setup.setdefault(policy, []).append(function)
        if policy in self._components.poller.pulls:
            function(self, self._components.poller.pulls[policy])

    def on_cleanup(self, policy: str, function: PolicyHook) -> None:
        """Call `function` before the named policy is discarded, on reload and on close."""
        self._hooks.cleanup.setdefault(policy, []).append(function)

    async def declare_recovered(self, *, holds_state: bool, timeout_s: float = CALL_S_MAX) -> None:
        """Declare whether this process holds the state of its previous run.

        True takes over the index's protection record, and False deletes it; a Ready member keeps
        its own until it drains. Returns once that is stored, also right after the start. Raises
        StoreFault if the store denies it or does not respond in time; the call can be repeated.
        """
        async with self._context.store_deadline(timeout_s):
            await self._components.labels.declare_recovered(holds_state=holds_state)

    # Lifecycle

    async def start(self) -> None:
        """Register this member and start the background task."""
        assert self._task is None, "a controller starts once"
        if self._context.settings.leader_scales and self._components.leader.scaler is None:
            raise ValueError("Only the sidecar can use `scaler: leader`; remove that field.")
        await self._components.labels.register()
        self._task = asyncio.create_task(self._run(), name="springtide-replicas")
        self._context.is_running = True

    async def synced(self, *, timeout_s: float = CALL_S_MAX) -> None:
        """Wait for the first read of the store, before which the getters show no members.

        Raises StoreFault if the store does not respond in time.
        """
        async with self._context.store_deadline(timeout_s):
            await self._context.wait_for(self._context.synced)
        self._refresh_snapshot()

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
        if settings.leader_scales != before.leader_scales:
            raise ValueError("scaler cannot be reloaded; restart the member to change it.")
        self._call_hooks(self._hooks.cleanup)
        self._context.settings = settings
        self._components.poller.reload()
        self._components.leader.reload(before)
        self._call_hooks(self._hooks.setup)
        await self._components.discoveries.reload()
        self._components.watcher.update_candidacy()
        self._context.log("reloaded")

    async def stop(
        self,
        *,
        prestop: bool = False,
        target_offset_s: float | None = None,
        ready_offset_s: float | None = None,
    ) -> int:
        """Start draining; return 1 while the drain is in progress and 0 when it is done.

        The member gives up leadership and Target now, and Ready once no state is left. `prestop`
        follows the round schedule instead, and the offsets set other delays. Poll this method or
        await `drained`. Of several calls, the earliest deadlines apply.
        """
        self._components.labels.handle(
            StopRequested(
                now_ms=self._context.clocks.now_ms(),
                cause="stop",
                is_prestop=prestop,
                target_offset_ms=_whole_ms(target_offset_s),
                ready_offset_ms=_whole_ms(ready_offset_s),
            )
        )
        self._components.watcher.update_candidacy()
        await self._components.labels.register()
        return 0 if self._is_drained() else 1

    async def drained(self) -> None:
        """Wait until the drain is done and the final index has had time to be scraped."""
        await self._drained.wait()

    async def close(self) -> None:
        """Shut down immediately, without draining."""
        task, self._task = self._task, None
        self._context.is_running = False
        self._components.discoveries.close()
        if task is None:
            return
        self._call_hooks(self._hooks.cleanup)
        if not self._is_drained() and self._components.labels.state.is_ready:
            self._context.count_exit("forced")
        self._components.labels.handle(
            StopRequested(now_ms=self._context.clocks.now_ms(), cause="close", is_prestop=False)
        )
        self._components.watcher.update_candidacy()
        task.cancel()
        await asyncio.wait([task])
        await self._leave()

    def _refresh_snapshot(self) -> Snapshot:
        self._snapshot = self._components.snapshots.snapshot()
        return self._snapshot

    async def _run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._components.run())
            group.create_task(self._watch())

    async def _watch(self) -> None:
        """Refresh the snapshot and emit round phase changes."""
        last_round: tuple[object, ...] = (None, None)
        while True:
            snapshot = self._refresh_snapshot()
            if snapshot.status is not None and snapshot.phase is not None:
                current_round = (snapshot.status.generation, snapshot.phase)
                if current_round != last_round:
                    last_round = current_round
                    await self._context.listeners.emit(
                        RoundChanged(phase=snapshot.phase, status=snapshot.status)
                    )
            if self._is_drained():
                self._drained.set()
            await self._wait_for_change()

    async def _wait_for_change(self) -> None:
        """Wait for a change or the refresh interval."""
        snapshot = self._snapshot
        is_idle = snapshot.phase in {None, RoundPhase.DONE} and not snapshot.is_stopping
        changed = self._context.changed
        with suppress(TimeoutError):
            async with asyncio.timeout(IDLE_REFRESH_S if is_idle else ACTIVE_REFRESH_S):
                await changed.wait()
        changed.clear()

    def _is_drained(self) -> bool:
        return self._components.labels.state.plan.is_stopping and self.withdrawal.is_complete

    async def _leave(self) -> None:
        try:
            async with asyncio.timeout(LEAVE_S_MAX):
                await self._components.elector.close()
                await self._context.store.leave()
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("leave", str(error))

    def _call_hooks(self, hooks: dict[str, list[PolicyHook]]) -> None:
        for name, functions in hooks.items():
            pull = self._components.poller.pulls.get(name)
            for hook in functions if pull is not None else ():
                assert pull is not None
                hook(self, pull)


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
