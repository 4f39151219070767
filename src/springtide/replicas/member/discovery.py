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
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.metric_poller import MetricPoller, PolicyPull
from springtide.replicas.member.provider_registry import ProviderRegistry, ReplicaProvider
from springtide.replicas.member.write_queue import ValueWriteQueue, Write
from springtide.replicas.model.behavior import Rounding
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.values import ValueFolder, ValueKey

Unsubscribe: TypeAlias = Callable[[], None]

WANTED_INTERVALS: Final = 2
"""Polling continues for this many intervals after a call of `suggestion`."""
PROVIDERS_MAX: Final = 256

WatchMode: TypeAlias = Literal["off", "own", "all"]
PollerFactory: TypeAlias = Callable[[], MetricPoller]


class _Listener:
    def __init__(self, subkey: str | None, callback: Callback) -> None:
        self.subkey = subkey
        self.callback = callback
        self.told: dict[str, str] = {}
        self.is_told = False

    def is_same(self, subkey: str | None, callback: Callback) -> bool:
        return self.subkey == subkey and self.callback == callback

    def note(self, subkey: str, text: str) -> None:
        """Record a delivered value."""
        if text:
            self.told[subkey] = text
        else:
            self.told.pop(subkey, None)

    def news(self, values: dict[str, str]) -> dict[str, str]:
        """Return the undelivered changes, with an empty string for deletions."""
        wanted = {each for each in {**self.told, **values} if self.subkey in (None, each)}
        return {
            each: values.get(each, "")
            for each in sorted(wanted)
            if self.told.get(each, "") != values.get(each, "")
        }


class ValueListeners:
    """Delivers only differences, so an outage or a path change repeats no notification."""

    def __init__(self, context: MemberContext) -> None:
        self._context = context
        self._listeners: list[_Listener] = []
        self._ready: list[_Listener] = []
        self.values: dict[str, str] = {}
        self.are_told = False

    def add(self, subkey: str | None, callback: Callback) -> Unsubscribe:
        return _add_listener(self._listeners, subkey, callback)

    def add_ready(self, callback: Callback) -> Unsubscribe:
        return _add_listener(self._ready, None, callback)

    @property
    def awaits_ready(self) -> bool:
        return any(not each.is_told for each in self._ready)

    def see(self, values: dict[str, str]) -> None:
        """Replace the cached values."""
        self.values, self.are_told = values, True

    def unready(self) -> None:
        """Re-arm the readiness listeners."""
        for each in self._ready:
            each.is_told = False

    async def tell(self) -> None:
        """Deliver pending changes."""
        for each in list(self._listeners):
            for subkey, text in each.news(self.values).items():
                each.note(subkey, text)
                if each in self._listeners:
                    await self._call(each, subkey, text)

    async def tell_ready(self) -> None:
        """Notify the pending readiness listeners."""
        for each in [each for each in self._ready if not each.is_told]:
            each.is_told = True
            await self._call(each)

    async def _call(self, listener: _Listener, *arguments: str) -> None:
        result = await listener.callback.call(*arguments)
        if isinstance(result, Failed):
            self._context.log("listener_failed", is_fault=True, kind="discovery", why=result.why)


def _add_listener(
    listeners: list[_Listener], subkey: str | None, callback: Callback
) -> Unsubscribe:
    one = next((each for each in listeners if each.is_same(subkey, callback)), None)
    if one is None:
        one = _Listener(subkey, callback)
        listeners.append(one)
    added = one

    def end() -> None:
        if added in listeners:
            listeners.remove(added)

    return end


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
        self._make_pulls = make_pulls
        self._providers = ProviderRegistry()
        self._pulling = asyncio.Lock()
        self._wanted_until_ms = 0
        self._mode: WatchMode = "off"
        self.folder = folder
        self.pulls = make_pulls()
        self.listeners = ValueListeners(context)
        self.woken: Callable[[], None] = lambda: None

    @property
    def name(self) -> str:
        return self.folder.name

    # Setup

    def reset(self) -> None:
        """Drop all policies with their callbacks, and all providers."""
        self.pulls, self._providers = self._make_pulls(), ProviderRegistry()

    def add_policy(self, policy: MetricPolicy) -> PolicyPull:
        """Add a policy and return it for subscribing to its results."""
        pull = self.pulls.add(policy)
        self.woken()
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
        return self.pulls.is_whole and (self._mode == "off" or self.listeners.are_told)

    async def suggestion(self) -> ReplicaSuggestion:
        """Return the replica counts that the policies and providers suggest."""
        settings, times = self._context.settings, self._context.times
        self._wanted_until_ms = times.steady_ms() + WANTED_INTERVALS * settings.pull.interval_ms
        await self.pull()
        policies = tuple(each.policy for each in self.pulls.pulls.values())
        is_truncated = settings.knobs.rounding is Rounding.TRUNCATE
        pending = combine(policy_readings(policies, self.pulls.judged()), is_truncated=is_truncated)
        return clamp_scale_down(await self._folded(pending))

    async def pull(self) -> None:
        """Poll the policies that are due. Concurrent calls are serialized."""
        async with self._pulling:
            await self.pulls.pull_due(is_leader=self._is_wanted)

    def due_ms(self) -> int | None:
        """Return the next poll time, or None if polling is idle."""
        return self.pulls.due_ms(is_leader=self._is_wanted)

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
            self.woken()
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
        end = self.listeners.add(subkey, Callback(function, is_blocking))
        self.woken()
        return end

    def on_ready(self, function: Callable[[], Any], *, is_blocking: bool = False) -> Unsubscribe:
        """Call `function` once ready, and again after each reload; poll until then."""
        end = self.listeners.add_ready(Callback(function, is_blocking))
        self.woken()
        return end

    @property
    def values(self) -> dict[str, str]:
        """The cached values by subkey."""
        return dict(self.listeners.values)

    # Called by the controller

    @property
    def is_watching(self) -> bool:
        return self._mode != "off"

    def see(self, values: dict[str, str]) -> None:
        """Replace the cached values."""
        own = {"": values[""]} if "" in values else {}
        self.listeners.see(own if self._mode == "own" else values)

    async def tell(self) -> None:
        """Deliver pending value and readiness notifications."""
        await self.listeners.tell()
        if self.is_ready:
            await self.listeners.tell_ready()

    def set_up(self, setup: Callable[["Discovery"], None]) -> None:
        """Run the setup, restoring the previous policies and providers if it fails."""
        previous = self.pulls, self._providers
        try:
            setup(self)
        except BaseException:
            self.pulls, self._providers = previous
            raise
        self.pulls.members = previous[0].members
        self.listeners.unready()

    @property
    def _is_wanted(self) -> bool:
        is_requested = self._context.times.steady_ms() < self._wanted_until_ms
        return is_requested or (self.listeners.awaits_ready and not self.pulls.is_whole)

    async def _folded(self, suggestion: ReplicaSuggestion) -> ReplicaSuggestion:
        chain, pending = providers.begin(self._providers.listed, suggestion)
        for _ in range(PROVIDERS_MAX):
            if not pending:
                break
            chain, pending = providers.step(chain, await self._providers.ask(pending[0]))
        for message in chain.complaints:
            await self._context.complain(message)
        return chain.suggestion
