"""Calls application callbacks with a timeout.

A check that raises, times out or returns a non-boolean fails safe: the ready check counts as false
and the stateful check as unknown.
"""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from typing import Any, Final, TypeAlias

import msgspec

from springtide.base.errors import SpringtideError
from springtide.replicas.engine.label_messages import CheckResult

CALLBACK_S_MAX: Final = 5.0
READY_CHECK_FAILED: Final = "The ready check {why}. This member is not Ready until it returns true."
STATEFUL_CHECK_FAILED: Final = (
    "The stateful check {why}. This member stays Ready until it returns false."
)

CheckFunction: TypeAlias = Callable[[], bool | Awaitable[bool]]


class Failed(msgspec.Struct, frozen=True):
    """A callback raised an exception or timed out."""

    why: str


class Callback(msgspec.Struct, frozen=True):
    """A plain or coroutine function. With `is_blocking` it runs in a thread."""

    function: Callable[..., Any]
    is_blocking: bool = False
    timeout_s: float = CALLBACK_S_MAX

    async def call(self, *arguments: object) -> object:
        """Return the function's result, or `Failed` on an exception or timeout."""
        try:
            async with asyncio.timeout(self.timeout_s):
                if self.is_blocking:
                    result = await asyncio.to_thread(self.function, *arguments)
                else:
                    result = self.function(*arguments)
                return await result if inspect.isawaitable(result) else result
        except TimeoutError:
            return Failed(f"timed out after {self.timeout_s:g} s")
        except Exception as error:  # noqa: BLE001 - any error of the application means no result
            return Failed(str(error) if isinstance(error, SpringtideError) else repr(error))


class ApplicationChecks:
    """The ready and stateful checks, and their failures that are not yet reported."""

    def __init__(self) -> None:
        self._ready: Callback | None = None
        self._stateful: Callback | None = None
        self._failing: set[str] = set()
        self.unreported: list[str] = []

    @property
    def has_ready(self) -> bool:
        return self._ready is not None

    @property
    def has_stateful(self) -> bool:
        return self._stateful is not None

    def set_ready(self, callback: Callback | None) -> None:
        self._ready = callback

    def set_stateful(self, callback: Callback | None) -> None:
        self._stateful = callback

    async def ready(self) -> CheckResult:
        """Run the ready check; a failure counts as NO."""
        result = await self._run_check(self._ready, READY_CHECK_FAILED)
        return CheckResult.NO if result is CheckResult.UNKNOWN else result

    async def stateful(self) -> CheckResult:
        return await self._run_check(self._stateful, STATEFUL_CHECK_FAILED)

    async def _run_check(self, callback: Callback | None, template: str) -> CheckResult:
        if callback is None:
            return CheckResult.ABSENT
        result = await callback.call()
        if isinstance(result, bool):
            self._failing.discard(template)
            return CheckResult.YES if result else CheckResult.NO
        if template not in self._failing:
            self._failing.add(template)
            self.unreported.append(template.format(why=_describe_failure(result)))
        return CheckResult.UNKNOWN


def _describe_failure(result: object) -> str:
    if isinstance(result, Failed):
        return f"failed: {result.why}"
    return f"returned {result!r:.100} instead of a boolean"
