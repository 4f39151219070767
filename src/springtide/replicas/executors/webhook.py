"""Executor that observes and scales members through HTTP calls.

A scale request carries an idempotency key that only its retries share. After a timeout or a server
error the outcome is unknown. Redirects are not followed, so the token cannot leak.
"""

import asyncio
import ssl
import uuid
from collections.abc import Mapping
from http import HTTPStatus
from typing import Final
from urllib.parse import quote

import httpx2
import msgspec

from springtide.edge import http
from springtide.edge.http.bearer import bearer
from springtide.edge.http.client_factory import HttpClientOwner, describe_error, new_client
from springtide.replicas.executors.errors import (
    ActionFailedError,
    ExecutorError,
    ObservationError,
    OutcomeUnknownError,
)
from springtide.replicas.model.execution import MemberObservation, ScaleRequest
from springtide.replicas.wire.observations import read_observation
from springtide.wire.errors import MalformedObjectError

RESPONSE_BYTES_MAX: Final = 1 << 20
CONNECTIONS_MAX: Final = 2
KEY: Final = "Idempotency-Key"
ACCEPTED_MAX: Final = 6
"""A request accepted this many times without effect is sent again with a new key."""
_SUCCESS: Final = range(200, 300)
_REJECTED: Final = range(300, 500)
_AMBIGUOUS: Final = frozenset({HTTPStatus.REQUEST_TIMEOUT})


class WebhookExecutorConfig(msgspec.Struct, frozen=True, kw_only=True):
    """`token_file` is reread for every request."""

    workload: str
    url: str
    observe_url: str
    timeout_s: float = 10.0
    token_file: str = ""
    headers: Mapping[str, str] = {}
    tls: ssl.SSLContext | None = None
    server_name: str = ""


class _Body(msgspec.Struct, frozen=True):
    workload: str
    generation: int
    desired: int
    current: int
    keep: tuple[int, ...]


class _PendingRequest(msgspec.Struct, kw_only=True):
    """A request whose effect is not yet observed; `gap` is the distance to `desired`."""

    key: str
    desired: int
    gap: int
    accepted: int = 0


class WebhookExecutor(HttpClientOwner):
    def __init__(self, config: WebhookExecutorConfig) -> None:
        self._config = config
        self._pending: _PendingRequest | None = None
        self._generation: int | None = None
        self._used_counts: set[int] = set()
        limits = httpx2.Limits(max_connections=CONNECTIONS_MAX, max_keepalive_connections=0)
        headers = {"Accept": "application/json", **config.headers}
        super().__init__(
            new_client(headers, tls=config.tls, limits=limits, server_name=config.server_name)
        )

    async def observe(self) -> MemberObservation:
        url = self._config.observe_url
        try:
            status, body = await self._send("GET", url)
        except ExecutorError as error:
            raise ObservationError(str(error)) from error
        if status not in _SUCCESS:
            raise ObservationError(f"{url} returned HTTP {status}.")
        try:
            observation = read_observation(body)
        except MalformedObjectError as error:
            raise ObservationError(f"The response from {url} cannot be read: {error}") from error
        self._used_counts.add(len(observation.members))
        if (pending := self._pending) is not None:
            before, pending.gap = pending.gap, abs(pending.desired - len(observation.members))
            if not 0 < pending.gap <= before:
                self._pending = None
        return observation

    async def scale(self, order: ScaleRequest) -> None:
        config = self._config
        body = _Body(config.workload, order.generation, order.desired, order.current, order.keep)
        pending = self._pending = self._pending_for(order)
        status, _ = await self._send(
            "POST", config.url, body=msgspec.json.encode(body), key=pending.key
        )
        if status in _SUCCESS:
            pending.accepted += 1
            return
        message = f"{config.url} returned HTTP {status}."
        if status in _REJECTED and status not in _AMBIGUOUS:
            raise ActionFailedError(message)
        raise OutcomeUnknownError(message)

    def _pending_for(self, request: ScaleRequest) -> _PendingRequest:
        """Return the pending request for a retry, or a new one with an unused key."""
        if self._generation not in {None, request.generation}:
            self._pending, self._used_counts = None, set()
        self._generation = request.generation
        pending = self._pending
        if pending and pending.desired == request.desired and pending.accepted < ACCEPTED_MAX:
            return pending
        # The first key is deterministic, so that a retry after a restart shares it.
        key = f"{quote(self._config.workload, safe='')}/{request.generation}/{request.desired}"
        if request.desired in self._used_counts:
            key += f"/{uuid.uuid4().hex}"
        self._used_counts.add(request.desired)
        return _PendingRequest(
            key=key, desired=request.desired, gap=abs(request.desired - request.current)
        )

    async def _send(
        self, method: str, url: str, *, body: bytes | None = None, key: str = ""
    ) -> tuple[int, bytes]:
        try:
            headers = dict(bearer(self._config.token_file))
        except http.HttpConfigError as error:
            raise ActionFailedError(str(error)) from error
        if body is not None:
            headers |= {"Content-Type": "application/json", KEY: key}
        try:
            async with asyncio.timeout(self._config.timeout_s):
                return await self._request(method, url, headers, body)
        except TimeoutError as error:
            timeout = f"{self._config.timeout_s:g} s"
            raise OutcomeUnknownError(f"{url} timed out after {timeout}.") from error
        except (httpx2.ConnectError, httpx2.InvalidURL, httpx2.UnsupportedProtocol) as error:
            raise ActionFailedError(f"{url} cannot be reached: {describe_error(error)}.") from error
        except (httpx2.RequestError, OSError) as error:
            raise OutcomeUnknownError(
                f"The connection to {url} failed: {describe_error(error)}."
            ) from error

    async def _request(
        self, method: str, url: str, headers: Mapping[str, str], body: bytes | None
    ) -> tuple[int, bytes]:
        async with self._client.stream(
            method, url, headers=dict(headers), content=body
        ) as response:
            data = bytearray()
            async for chunk in response.aiter_bytes():
                data += chunk
                if len(data) > RESPONSE_BYTES_MAX:
                    raise OutcomeUnknownError(
                        f"{url} returned more than {RESPONSE_BYTES_MAX >> 20} MiB."
                    )
            return response.status_code, bytes(data)
