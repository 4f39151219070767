"""Providers: application hooks that adjust the suggested replica count."""

from collections.abc import Awaitable
from typing import Protocol

import msgspec

from springtide.replicas.engine.providers import (
    CallProvider,
    ProviderFailed,
    ProviderRef,
    ProviderReturned,
)
from springtide.replicas.member.callbacks import Callback, Failed


class ReplicaProvider(Protocol):
    """Each method receives the suggestion so far and returns a count, or None if unknown."""

    def up(self, replicas: int | None) -> int | Awaitable[int | None] | None:
        """Return the minimum count that the load requires."""
        ...

    def down(self, replicas: int | None) -> int | Awaitable[int | None] | None:
        """Return the count to which scaling down is safe."""
        ...


class RegisteredProvider(msgspec.Struct, frozen=True, kw_only=True):
    up: Callback
    down: Callback
    priority: int


class ProviderRegistry:
    def __init__(self) -> None:
        self._providers: dict[str, RegisteredProvider] = {}

    def add(self, name: str, provider: ReplicaProvider, *, priority: int) -> None:
        self._providers[name] = RegisteredProvider(
            up=Callback(provider.up), down=Callback(provider.down), priority=priority
        )

    def remove(self, name: str) -> None:
        self._providers.pop(name, None)

    @property
    def refs(self) -> tuple[ProviderRef, ...]:
        return tuple(
            ProviderRef(name, provider.priority) for name, provider in self._providers.items()
        )

    async def call(self, command: CallProvider) -> ProviderReturned | ProviderFailed:
        """Call a provider for both directions."""
        provider = self._providers.get(command.name)
        if provider is None:
            return ProviderFailed(name=command.name, why="it was removed", cause="provider")
        up = await provider.up.call(command.suggestion.up)
        down = await provider.down.call(command.suggestion.down)
        for result in (up, down):
            if isinstance(result, Failed):
                return ProviderFailed(name=command.name, why=result.why, cause="provider")
        return ProviderReturned(name=command.name, up=up, down=down, cause="provider")
