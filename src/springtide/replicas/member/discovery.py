"""Discovery: an application-defined group of policies, providers and shared values.

Its suggestion is advisory. Its policies are polled only for an active callback, a pending readiness
listener, or a recent call of `suggestion`.
"""

import asyncio
from collections.abc import Callable
from typing import Any, Final, Literal, TypeAlias, get_args

from springtide.replicas.engine import providers
from springtide.replicas.engine.readings import policy_readings
from springtide.replicas.engine.suggestions import ReplicaSuggestion, clamp_scale_down, combine
from springtide.replicas.member.callbacks import Callback, Failed
from springtide.replicas.member.context import CALL_S_MAX, MemberContext
from springtide.replicas.member.metric_poller import MetricPoller, PolicyPull
from springtide.replicas.member.provider_registry import ProviderRegistry, ReplicaProvider
from springtide.replicas.member.write_queue import ValueWriteQueue, Write
from springtide.replicas.model.behavior import Rounding
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.values import ValueFolder, ValueKey

Unsubscribe: TypeAlias = Callable[[], None]

KEEP_POLLING_INTERVALS: Final = 2
"""Polling continues for this many intervals after a call of `suggestion`."""
PROVIDERS_MAX: Final = 256

WatchMode: TypeAlias = Literal["off", "own", "all"]
PollerFactory: TypeAlias = Callable[[], MetricPoller]


class _Listener:
    def __init__(self, subkey: str | None, callback: Callback) -> None:
        self.subkey = subkey
        self.callback = callback
        self.delivered: dict[str, str] = {}
        self.is_notified = False

    def is_same(self, subkey: str | None, callback: Callback) -> bool:
        return self.subkey == subkey and self.callback == callback

    def record(self, subkey: str, text: str) -> None:
        """Record a delivered value."""
        if text:
            self.delivered[subkey] = text
        else:
            self.delivered.pop(subkey, None)

    def changes(self, values: dict[str, str]) -> dict[str, str]:
        """Return the undelivered changes, with an empty string for deletions."""
        keys = {key for key in {**self.delivered, **values} if self.subkey in (None, key)}
        return {
            key: values.get(key, "")
            for key in sorted(keys)
            if self.delivered.get(key, "") != values.get(key, "")
        }


class ValueListeners:
    """Delivers only differences, so an outage or a path change repeats no notification."""

    def __init__(self, context: MemberContext) -> None:
        self._context = context
        self._listeners: list[_Listener] = []
        self._ready: list[_Listener] = []
        self.values: dict[str, str] = {}
        self.is_synced = False

    def add(self, subkey: str | None, callback: Callback) -> Unsubscribe:
        return _add_listener(self._listeners, subkey, callback)

    def add_ready(self, callback: Callback) -> Unsubscribe:
        return _add_listener(self._ready, None, callback)

    @property
    def awaits_ready(self) -> bool:
        return any(not listener.is_notified for listener in self._ready)

    def set_values(self, values: dict[str, str]) -> None:
        """Replace the cached values."""
        self.values, self.is_synced = values, True

    def rearm(self) -> None:
        """Re-arm the readiness listeners."""
        for listener in self._ready:
            listener.is_notified = False

    async def notify(self) -> None:
        """Deliver pending changes."""
        for listener in list(self._listeners):
            for subkey, text in listener.changes(self.values).items():
                listener.record(subkey, text)
                if listener in self._listeners:
                    await self._call(listener, subkey, text)

    async def notify_ready(self) -> None:
        """Notify the pending readiness listeners."""
        for listener in [listener for listener in self._ready if not listener.is_notified]:
            listener.is_notified = True
            await self._call(listener)

    async def _call(self, listener: _Listener, *arguments: str) -> None:
        result = await listener.callback.call(*arguments)
        if isinstance(result, Failed):
            self._context.log("listener_failed", is_fault=True, kind="discovery", why=result.why)


def _add_listener(
    listeners: list[_Listener], subkey: str | None, callback: Callback
) -> Unsubscribe:
    listener = next(
        (existing for existing in listeners if existing.is_same(subkey, callback)), None
    )
    if listener is None:
        listener = _Listener(subkey, callback)
        listeners.append(listener)
    added = listener

    def unsubscribe() -> None:
        if added in listeners:
            listeners.remove(added)

    return unsubscribe


class Discovery:
    """Created by `ReplicaController.create_discovery`; its setup reruns after each reload."""

    def __init__(
        self,
        context: MemberContext,
        folder: ValueFolder,
        *,
        writes: ValueWriteQueue,
        make_pulls: PollerFactory,
    ) -> None:
        self._context = context
        self._writes = writes
        self._make_poller = make_pulls
        self._providers = ProviderRegistry()
        self._poll_lock = asyncio.Lock()
        self._poll_until_ms = 0
        self._mode: WatchMode = "off"
        self.folder = folder
        self.poller = make_pulls()
        self.listeners = ValueListeners(context)
        self.wake: Callable[[], None] = lambda: None

    @property
    def name(self) -> str:
        """The name given to `create_discovery`."""
        return self.folder.name

    # Setup

    def reset(self) -> None:
        """Drop all policies with their callbacks, and all providers."""
        self.poller, self._providers = self._make_poller(), ProviderRegistry()

    def add_policy(self, policy: MetricPolicy) -> PolicyPull:
        """Add a policy and return it for subscribing to its results."""
        pull = self.poller.add(policy)
        self.wake()
        return pull

    def add_provider(
        self, name: str, provider: ReplicaProvider, *, priority: int = 0
    ) -> Unsubscribe:
        """Add a provider and return a function that removes it. Higher priorities run first."""
        self._providers.add(name, provider, priority=priority)
        return lambda: self._providers.remove(name)

    # Suggestions

    @property
    def is_ready(self) -> bool:
        """Whether every policy has been polled and the watched values have been read."""
        return self.poller.has_polled_all and (self._mode == "off" or self.listeners.is_synced)

    async def suggestion(self) -> ReplicaSuggestion:
        """Return the replica counts that the policies and providers suggest.

        Coverage depends on the members, so this raises StoreFault if they cannot be read.
        """
        async with self._context.store_deadline(CALL_S_MAX):
            await self._context.wait_for(self._context.synced)
        settings, clocks = self._context.settings, self._context.clocks
        self._poll_until_ms = (
            clocks.monotonic_ms() + KEEP_POLLING_INTERVALS * settings.pull.interval_ms
        )
        await self.pull()
        policies = tuple(pull.policy for pull in self.poller.pulls.values())
        is_truncated = settings.knobs.rounding is Rounding.TRUNCATE
        combined = combine(
            policy_readings(policies, self.poller.revalidate()), is_truncated=is_truncated
        )
        return clamp_scale_down(await self._apply_providers(combined))

    async def pull(self) -> None:
        """Poll the policies that are due. Concurrent calls are serialized."""
        async with self._poll_lock:
            await self.poller.pull_due(is_leader=self._needs_polling)

    def due_ms(self) -> int | None:
        """Return the next poll time, or None if polling is idle."""
        return self.poller.due_ms(is_leader=self._needs_polling)

    # Values

    def set_value(self, text: str, subkey: str = "") -> Write:
        """Queue a write, or a deletion if `text` is empty. Await `durable` for the result."""
        return self._writes.start(ValueKey(self.folder, subkey), text)

    def watch(self, mode: WatchMode = "all") -> None:
        """Watch all values, only the discovery's own, or none."""
        if mode not in get_args(WatchMode):
            raise ValueError(f'"{mode}" is not one of {", ".join(get_args(WatchMode))}.')
        before, self._mode = self._mode, mode
        try:
            self.wake()
        except BaseException:
            self._mode = before
            raise

    def on_changed(
        self,
        subkey: str | None,
        function: Callable[[str, str], Any],
        *,
        is_blocking: bool = False,
    ) -> Unsubscribe:
        """Call `function(subkey, text)` for current values and changes; deletions are empty.

        A `subkey` of None matches all. Registering the same function twice has no effect.
        """
        if self._mode == "off":
            self.watch("all")
        unsubscribe = self.listeners.add(subkey, Callback(function, is_blocking))
        self.wake()
        return unsubscribe

    def on_ready(self, function: Callable[[], Any], *, is_blocking: bool = False) -> Unsubscribe:
        """Call `function` once ready, and again after each reload; poll until then."""
        unsubscribe = self.listeners.add_ready(Callback(function, is_blocking))
        self.wake()
        return unsubscribe

    @property
    def values(self) -> dict[str, str]:
        """The cached values by subkey."""
        return dict(self.listeners.values)

    # Called by the controller

    @property
    def is_watching(self) -> bool:
        return self._mode != "off"

    def on_values(self, values: dict[str, str]) -> None:
        """Replace the cached values."""
        own = {"": values[""]} if "" in values else {}
        self.listeners.set_values(own if self._mode == "own" else values)

    async def notify(self) -> None:
        """Deliver pending value and readiness notifications."""
        await self.listeners.notify()
        if self.is_ready:
            await self.listeners.notify_ready()

    def set_up(self, setup: Callable[[Discovery], None]) -> None:
        """Run the setup, restoring the previous policies and providers if it fails."""
        previous = self.poller, self._providers
        try:
            setup(self)
        except BaseException:
            self.poller, self._providers = previous
            raise
        self.poller.members = previous[0].members
        self.listeners.rearm()

    @property
    def _needs_polling(self) -> bool:
        is_requested = self._context.clocks.monotonic_ms() < self._poll_until_ms
        return is_requested or (self.listeners.awaits_ready and not self.poller.has_polled_all)

    async def _apply_providers(self, suggestion: ReplicaSuggestion) -> ReplicaSuggestion:
        chain, pending = providers.begin(self._providers.refs, suggestion)
        for _ in range(PROVIDERS_MAX):
            if not pending:
                break
            chain, pending = providers.step(chain, await self._providers.call(pending[0]))
        for message in chain.errors:
            await self._context.report(message)
        return chain.suggestion
