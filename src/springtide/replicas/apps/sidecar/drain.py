"""Calls the application's drain URL and waits for its work to end, in both modes."""

import asyncio
from http import HTTPStatus
from typing import Final, Protocol

from springtide.edge.http import HttpError, HttpStatusError
from springtide.edge.http.callback_client import CallbackClient
from springtide.edge.json_log import Log
from springtide.replicas.apps.sidecar.requests import POLL_S
from springtide.replicas.member.problems import ProblemLog
from springtide.replicas.model.limits import DRAIN_S_MAX

_WRONG_METHOD: Final = (HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.NOT_IMPLEMENTED)


class DrainChecks(Protocol):
    async def is_idle_now(self) -> bool:
        """Return whether a reading that begins after this call shows no work."""
        ...

    async def is_gone(self, error: HttpError) -> bool:
        """Return whether the drain URL failed because the application does not run."""
        ...


class ApplicationDrain:
    """Concurrent hooks share one drain. `setting` names the URL in messages."""

    def __init__(
        self,
        url: str,
        client: CallbackClient,
        checks: DrainChecks,
        *,
        setting: str,
        log: Log,
    ) -> None:
        self._url = url
        self._client = client
        self._checks = checks
        self._setting = setting
        self._log = log
        self._task: asyncio.Task[None] | None = None
        self._hooks = 0

    @property
    def is_running(self) -> bool:
        return self._task is not None

    async def run(self, *, wait_s_min: float) -> None:
        """Start or join the drain, and return when the work has ended."""
        if self._task is None:
            self._task = asyncio.create_task(self._drain(wait_s_min))
        task = self._task
        self._hooks += 1
        try:
            await asyncio.shield(task)
        finally:
            self._hooks -= 1
            # A retry after the last hook could reach an application that has restarted to serve.
            if not self._hooks:
                task.cancel()
                self._task = None

    async def wait(self) -> None:
        """Wait until a running drain ends or its hooks give up."""
        if self._task is not None:
            await asyncio.wait([self._task])

    async def _drain(self, wait_s_min: float) -> None:
        self._log("application_draining")
        loop = asyncio.get_running_loop()
        earliest_s = loop.time() + wait_s_min
        problems = ProblemLog(self._log, "drain_not_accepted")
        error = await self._call() if self._url else None
        while True:
            if error is not None and not await self._checks.is_gone(error):
                # A load of 0 means nothing yet: a worker may be between two tasks.
                problems.report(f"{error}. Retrying; if this lasts, correct {self._setting}.")
            elif loop.time() >= earliest_s and await self._checks.is_idle_now():
                self._log("application_drained")
                return
            await asyncio.sleep(POLL_S)
            if error is not None:
                error = await self._call()

    async def _call(self) -> HttpError | None:
        try:
            await self._post_or_get()
        except HttpError as error:
            return error
        return None

    async def _post_or_get(self) -> None:
        """A URL that was made for an `httpGet` hook may take only GET, and block until work ends."""
        try:
            await self._client.post(self._url, b"{}", timeout_s=DRAIN_S_MAX)
        except HttpStatusError as error:
            if error.status not in _WRONG_METHOD:
                raise
            await self._client.get(self._url, timeout_s=DRAIN_S_MAX)
