"""Marks the sidecar's pod for `doctor` and `ui`, in both modes. Nothing else depends on the marks."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from springtide.base.backoff import backoff_delay
from springtide.base.clock import WallClock
from springtide.edge.cluster.errors import ClusterError
from springtide.edge.http.errors import HttpError, HttpStatusError, MalformedHttpResponseError
from springtide.edge.json_log import Log
from springtide.replicas.apps.sidecar.requests import RequestCounter, is_refused
from springtide.replicas.member.pod_client import PodClient
from springtide.replicas.wire.pod_marks import (
    DRAINED_AT,
    UNCOUNTED,
    WORK_LEFT,
    Uncounted,
    WorkLeft,
    encode_drained_at,
    encode_uncounted,
    encode_work_left,
)

POLL_S: Final = 3
WORK_LEFT_S: Final = 5
"""The least time between two writes of the work left."""
CHECK_S: Final = 30
RETRY_S: Final = 600
"""Long, because a Role may lack `patch` by design."""
DRAINED_MARK_S_MAX: Final = 2.0
"""The sidecar's exit waits for this write."""


class PodMarker:
    def __init__(
        self, pod: PodClient, requests: RequestCounter | None, *, wall_clock: WallClock, log: Log
    ) -> None:
        self._pod = pod
        self._requests = requests
        self._wall_clock = wall_clock
        self._log = log
        self._was_ready = False
        self._has_failed = False
        self._is_drained = False

    async def mark_until_counted(self) -> None:
        """Say on the pod that its server gives no count, until it gives one."""
        if self._requests is None:
            return
        wait_s = CHECK_S
        while not await _counts_within(self._requests, wait_s):
            try:
                await self._pod.annotate(UNCOUNTED, await self._uncounted_mark(self._requests))
                wait_s = CHECK_S
            except ClusterError as error:
                self._log_once(error)
                wait_s = RETRY_S
        # The mark may also be from before a restart.
        while True:
            with suppress(ClusterError):
                await self._pod.annotate(UNCOUNTED, None)
                return
            await asyncio.sleep(CHECK_S if self._pod.has_annotated else RETRY_S)

    async def mark_work_left(self, is_draining: Callable[[], bool]) -> None:
        """Keep the last count on the pod while it drains, until cancelled."""
        if self._requests is None:
            return
        marked: int | None = None
        failures = 0
        while True:
            await asyncio.sleep(WORK_LEFT_S)
            count = self._requests.in_flight if is_draining() else None
            # A member that is starting or spare is out of service too, but has never had work.
            if count == marked or (count == 0 and marked is None):
                continue
            mark = None
            if count is not None:
                mark = encode_work_left(WorkLeft(count, self._wall_clock.unix_s()))
            try:
                await self._pod.annotate(WORK_LEFT, mark)
                marked, failures = count, 0
            except ClusterError as error:
                self._log_once(error)
                await asyncio.sleep(backoff_delay(failures, CHECK_S, RETRY_S))
                failures += 1

    async def mark_drained(self, *, drains_itself: bool) -> None:
        """Record the end of the hooks. The kubelet reports no exit until all containers have ended."""
        if self._is_drained:
            return
        with suppress(TimeoutError, HttpError):
            async with asyncio.timeout(DRAINED_MARK_S_MAX):
                # Such a server may close its page while it still has work.
                if drains_itself and not await self._shows_no_work():
                    return
                self._is_drained = True
                try:
                    await self._pod.annotate(
                        DRAINED_AT, encode_drained_at(self._wall_clock.unix_s())
                    )
                except ClusterError as error:
                    self._log_once(error)

    async def _shows_no_work(self) -> bool:
        if self._requests is None:
            return False
        count, problem = await self._requests.count()
        return count == 0 and not problem

    async def _uncounted_mark(self, requests: RequestCounter) -> str | None:
        pod = await self._pod.read()
        # The gauges may appear a little after the probe passes, so one check is not enough.
        was_ready, self._was_ready = self._was_ready, pod.is_application_ready
        if not was_ready or not pod.is_application_ready:
            return None
        reason = await _failure_reason(requests)
        if requests.has_counted:
            return None
        return encode_uncounted(Uncounted(reason, pod.is_application_probed))

    def _log_once(self, error: ClusterError) -> None:
        if not self._has_failed:
            self._log("pod_not_marked", message=f"doctor and ui cannot check this sidecar. {error}")
        self._has_failed = True


async def _counts_within(requests: RequestCounter, wait_s: int) -> bool:
    for _ in range(wait_s // POLL_S):
        await asyncio.sleep(POLL_S)
        if requests.has_counted:
            return True
    return False


async def _failure_reason(requests: RequestCounter) -> str:
    """Return a fixed word, because an error's text can quote the URL or the response."""
    try:
        await requests.require_gauges()
    except HttpError as error:
        for cause in (error, error.__cause__):
            if isinstance(cause, HttpStatusError):
                return f"status-{cause.status}"
        if isinstance(error, MalformedHttpResponseError):
            return "no-gauges"
        if is_refused(error):
            return "refused"
    return "no-answer"
