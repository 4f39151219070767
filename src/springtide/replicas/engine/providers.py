"""Passes a suggestion through the application's providers in turn.

The driver makes the calls, so results are replayable events. A failed or invalid result keeps the
scale-up count and makes the scale-down count unknown.
"""

from typing import TypeAlias, TypeGuard, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.suggestions import ReplicaSuggestion


class ProviderRef(msgspec.Struct, frozen=True):
    """Providers run by descending priority, then by name."""

    name: str
    priority: int = 0


class CallProvider(msgspec.Struct, frozen=True):
    name: str
    suggestion: ReplicaSuggestion


class ProviderReturned(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A provider's results, not yet validated."""

    name: str
    up: object
    down: object
    cause: str


class ProviderFailed(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A provider raised an exception or timed out."""

    name: str
    why: str
    cause: str


Event: TypeAlias = ProviderReturned | ProviderFailed


class ProviderChain(msgspec.Struct, frozen=True, kw_only=True):
    """The remaining providers, the suggestion so far, and any errors."""

    remaining: tuple[str, ...]
    suggestion: ReplicaSuggestion
    errors: tuple[str, ...] = ()

    @property
    def is_done(self) -> bool:
        return not self.remaining


def begin(
    providers: tuple[ProviderRef, ...], suggestion: ReplicaSuggestion
) -> tuple[ProviderChain, tuple[CallProvider, ...]]:
    """Return the initial state and the first call."""
    ordered = sorted(providers, key=lambda provider: (-provider.priority, provider.name))
    chain = ProviderChain(
        remaining=tuple(provider.name for provider in ordered), suggestion=suggestion
    )
    return chain, _next(chain)


def step(state: ProviderChain, event: Event) -> tuple[ProviderChain, tuple[CallProvider, ...]]:
    """Apply a result; ignore it unless it is from the awaited provider."""
    if state.is_done or event.name != state.remaining[0]:
        return state, ()
    match event:
        case ProviderReturned(name=name, up=up, down=down):
            suggestion, errors = _validate(state.suggestion, name, up, down)
        case ProviderFailed(name=name, why=why):
            suggestion = ReplicaSuggestion(state.suggestion.up, None)
            errors = (f"Provider {name} failed, so scale-down is blocked: {why}.",)
        case _:
            assert_never(event)
    state = replace(
        state,
        remaining=state.remaining[1:],
        suggestion=suggestion,
        errors=state.errors + errors,
    )
    return state, _next(state)


def _next(state: ProviderChain) -> tuple[CallProvider, ...]:
    return (CallProvider(state.remaining[0], state.suggestion),) if state.remaining else ()


def _validate(
    previous: ReplicaSuggestion, name: str, up: object, down: object
) -> tuple[ReplicaSuggestion, tuple[str, ...]]:
    errors = tuple(
        f"Provider {name} returned {value!r} for {direction}; expected a non-negative integer."
        for direction, value in (("scale-up", up), ("scale-down", down))
        if not _is_valid(value)
    )
    valid_up = up if _is_valid(up) else previous.up
    return ReplicaSuggestion(valid_up, down if _is_valid(down) else None), errors


def _is_valid(value: object) -> TypeGuard[int | None]:
    if value is None:
        return True
    return isinstance(value, int) and not isinstance(value, bool) and value >= 0
