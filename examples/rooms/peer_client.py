"""HTTP client for members: one JSON POST per message."""

import asyncio
from typing import Final, Self

import aiohttp
import msgspec

from examples.rooms.dependencies import PeerUnreachableError
from examples.rooms.messages import Message, Response

CONNECTIONS_MAX: Final = 64
_DECODER: Final = msgspec.json.Decoder(Response)


class HttpPeers:
    """Implements `Peers` over HTTP. Use it as an async context manager."""

    async def __aenter__(self) -> Self:
        connector = aiohttp.TCPConnector(limit=CONNECTIONS_MAX)
        self._session = aiohttp.ClientSession(connector=connector)
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    async def request(self, address: str, message: Message, *, timeout_s: float) -> Response:
        body = msgspec.json.encode(message)
        try:
            async with asyncio.timeout(timeout_s):
                async with self._session.post(f"http://{address}/ask", data=body) as response:
                    payload = await response.read()
                if response.status != 200:  # noqa: PLR2004
                    raise PeerUnreachableError(f"HTTP {response.status}")
        except (aiohttp.ClientError, OSError, TimeoutError) as error:
            raise PeerUnreachableError(str(error) or "request timed out") from error
        return _DECODER.decode(payload)
