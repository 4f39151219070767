"""Requests the next page of a list while the present one is still arriving.

The API server writes the continue token of a built-in kind before the items. Waiting for the whole
page would leave the line idle for a round trip after each.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

from springtide.base.patterns import lazy_pattern
from springtide.edge.kube.transport import ApiGet, ApiRequest, ApiResponse, Query

_TOKEN: Final = lazy_pattern(rb'\{[^{}]*"metadata":\{[^{}]*"continue":"([\w=+/-]+)"')

_Send = Callable[[ApiRequest], Awaitable[ApiResponse]]


class _Fetch(NamedTuple):
    start: asyncio.Future[bytes]
    response: asyncio.Future[ApiResponse]


@asynccontextmanager
async def reading_ahead(send: _Send) -> AsyncIterator[ApiGet]:
    """Yield a `get` for the pages of one list. A page that is not asked for in the end is dropped."""
    fetches: dict[tuple[str, tuple[tuple[str, str], ...]], _Fetch] = {}

    def fetch(path: str, query: Query) -> _Fetch:
        key = path, tuple(query)
        if key not in fetches:
            start = asyncio.get_running_loop().create_future()
            request = ApiRequest(method="GET", path=path, query=query, start=start)
            fetches[key] = _Fetch(start, asyncio.ensure_future(send(request)))
        return fetches[key]

    async def get(path: str, query: Query) -> ApiResponse:
        # The size of the second page is not known until the first is complete.
        if "continue" not in dict(query):
            return await send(ApiRequest(method="GET", path=path, query=query))
        page = fetch(path, query)
        await asyncio.wait(page, return_when=asyncio.FIRST_COMPLETED)
        if page.start.done() and (token := _TOKEN.match(page.start.result())):
            fetch(path, list((dict(query) | {"continue": token[1].decode()}).items()))
        try:
            return await page.response
        finally:
            del fetches[path, tuple(query)]

    try:
        yield get
    finally:
        responses = [page.response for page in fetches.values()]
        for response in responses:
            response.cancel()
        await asyncio.gather(*responses, return_exceptions=True)
