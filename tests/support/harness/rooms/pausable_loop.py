"""A virtual-time loop that can pause one owner's tasks, like SIGSTOP.

The clock keeps running, and deferred callbacks all fire on resume.
"""

import asyncio
import contextvars
import weakref
from collections.abc import Callable, Coroutine
from typing import Any, Final

import msgspec

from springtide.runtime.virtual_time import VirtualLoop

OWNER: Final = contextvars.ContextVar("owner", default="")
"""The simulated process of the current context; empty for shared work."""


class DeferredCall(msgspec.Struct):
    """A deferred callback; its owner can cancel it through `handle`."""

    callback: Callable[..., Any]
    arguments: tuple[Any, ...]
    context: contextvars.Context
    handle: asyncio.Handle | None = None


class PausableLoop(VirtualLoop):
    def __init__(self) -> None:
        super().__init__()
        self._frozen: dict[str, list[DeferredCall]] = {}
        self._tasks: dict[str, weakref.WeakValueDictionary[int, asyncio.Task[Any]]] = {}
        self._task_count = 0
        self.set_task_factory(self._make_task)  # type: ignore[arg-type]

    def freeze(self, owner: str) -> None:
        self._frozen.setdefault(owner, [])

    def thaw(self, owner: str) -> None:
        for call in self._frozen.pop(owner, []):
            super().call_soon(self._gate, owner, call, context=call.context)

    async def kill(self, owner: str) -> None:
        """Cancel an owner's tasks. Disconnect its I/O first, so that cleanup has no effect."""
        self.thaw(owner)
        owned = self._tasks.pop(owner, weakref.WeakValueDictionary())
        tasks = [task for _, task in sorted(owned.items()) if not task.done()]
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)

    def call_soon(  # type: ignore[override]
        self,
        callback: Callable[..., Any],
        *args: Any,
        context: contextvars.Context | None = None,
    ) -> asyncio.Handle:
        resolved = contextvars.copy_context() if context is None else context
        owner = resolved.get(OWNER, "")
        if not owner:
            return super().call_soon(callback, *args, context=resolved)
        call = DeferredCall(callback, args, resolved)
        call.handle = super().call_soon(self._gate, owner, call, context=resolved)
        return call.handle

    def call_at(  # type: ignore[override]
        self,
        when: float,
        callback: Callable[..., Any],
        *args: Any,
        context: contextvars.Context | None = None,
    ) -> asyncio.TimerHandle:
        resolved = contextvars.copy_context() if context is None else context
        owner = resolved.get(OWNER, "")
        if not owner:
            return super().call_at(when, callback, *args, context=resolved)
        call = DeferredCall(callback, args, resolved)
        handle = super().call_at(when, self._gate, owner, call, context=resolved)
        call.handle = handle
        return handle

    def _gate(self, owner: str, call: DeferredCall) -> None:
        deferred = self._frozen.get(owner)
        if deferred is not None:
            deferred.append(call)
        elif call.handle is None or not call.handle.cancelled():
            call.callback(*call.arguments)

    def _make_task(
        self,
        _loop: asyncio.AbstractEventLoop,
        work: Coroutine[Any, Any, Any],
        context: contextvars.Context | None = None,
        **options: Any,
    ) -> asyncio.Task[Any]:
        task = asyncio.Task(work, loop=self, context=context, **options)
        owner = OWNER.get() if context is None else context.get(OWNER, "")
        if owner:
            self._task_count += 1
            self._tasks.setdefault(owner, weakref.WeakValueDictionary())[self._task_count] = task
        return task


def pausable_loop() -> PausableLoop:
    loop = asyncio.get_running_loop()
    assert isinstance(loop, PausableLoop)
    return loop


def run_pausable[T](work: Coroutine[Any, Any, T]) -> T:
    with asyncio.Runner(loop_factory=PausableLoop) as runner:
        return runner.run(work)
