"""Single-threaded work queues for CPU-bound requests.

One request runs at a time per queue, which bounds memory and lets all requests share its caches.
Threads receive bodies of tens of megabytes without a copy, unlike processes, and the event loop
still runs within milliseconds. Add replicas to use more cores.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Final

from springtide.base.errors import SpringtideError

RETRY_S: Final = 1.0
"""`Retry-After` for a full queue."""


class QueueFullError(SpringtideError):
    """The queue has reached its limit."""


class WorkQueue:
    """A worker thread with a bounded queue."""

    def __init__(self, name: str, *, queued_max: int) -> None:
        self._queued_max = queued_max
        self._executor = ThreadPoolExecutor(max_workers=1, thread_name_prefix=name)
        self.name = name
        self.in_flight = 0

    async def run[T](self, work: Callable[[], T], *, is_internal: bool = False) -> T:
        """Run `work` on the thread. Raises `QueueFullError`, unless `is_internal`.

        Work that is cancelled while queued never starts. Work that has started runs to completion
        and keeps its slot until then.
        """
        if self.in_flight > self._queued_max and not is_internal:
            raise QueueFullError(
                f"The queue is full ({self._queued_max} requests). Retry, or use another replica."
            )
        loop = asyncio.get_running_loop()
        self.in_flight += 1
        future = self._executor.submit(work)
        future.add_done_callback(lambda done: self._on_done(loop, done))
        return await asyncio.wrap_future(future)

    def shutdown(self) -> None:
        """Cancel queued work and accept no more."""
        self._executor.shutdown(wait=False, cancel_futures=True)

    def _on_done(self, loop: asyncio.AbstractEventLoop, _future: Future[Any]) -> None:
        if not loop.is_closed():
            loop.call_soon_threadsafe(self._release_slot)

    def _release_slot(self) -> None:
        self.in_flight -= 1
