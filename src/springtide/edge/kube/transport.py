"""The transport protocol for an API server. `KubeConnection` implements it over HTTP."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Any, Final, Protocol

import msgspec

Query = Sequence[tuple[str, str]]

JSON: Final = "application/json"
MERGE_PATCH: Final = "application/merge-patch+json"
APPLY_PATCH: Final = "application/apply-patch+yaml"
START_BYTES: Final = 1024


class ApiResponse(msgspec.Struct, frozen=True, kw_only=True):
    status: int
    body: bytes
    retry_after: str = ""
    date: str = ""


class ApiRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The `start` of a GET gets the first `START_BYTES` of the body, before the rest has arrived."""

    method: str
    path: str
    query: Query = ()
    body: Mapping[str, Any] | bytes | None = None
    content_type: str = JSON
    headers: Mapping[str, str] = {}
    start: asyncio.Future[bytes] | None = None


class ApiGet(Protocol):
    """Sends a GET request; the caller checks the status."""

    async def __call__(self, path: str, query: Query) -> ApiResponse:
        """Return the response. Raises `ClusterError` on a transport failure."""
        ...


class ApiStream(Protocol):
    @property
    def status(self) -> int: ...

    @property
    def retry_after(self) -> str:
        """Return the `Retry-After` header, or an empty string."""
        ...

    async def chunk(self) -> bytes:
        """Return the next chunk, empty at the end. Raises `ClusterUnreachableError`."""
        ...


class ApiTransport(Protocol):
    async def send(self, request: ApiRequest) -> ApiResponse:
        """Return the complete response. Raises `ClusterError` on a transport failure."""
        ...

    def stream(self, path: str, query: Query) -> AbstractAsyncContextManager[ApiStream]:
        """Open a streaming response for the duration of a block."""
        ...
