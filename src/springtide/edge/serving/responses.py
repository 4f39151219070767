"""HTTP responses and their transmission."""

from contextlib import suppress
from typing import Final

import msgspec
from uvicorn._types import ASGIReceiveCallable, ASGISendCallable

from springtide.edge.serving.bodies import ClientDisconnectedError
from springtide.edge.timeouts import SharedTimeout
from springtide.wire.openapi import JSON, TEXT

LINGER_S_MAX: Final = 1.0
"""How long to discard an unread body, so the client sees the response and not a reset."""

CHUNK_BYTES: Final = 256 << 10
CHUNK_S_MAX: Final = 60.0
"""Send timeout per chunk, so that a slow client cannot hold the body budget."""


class HttpResponse(msgspec.Struct, frozen=True, kw_only=True):
    """A response. `closes` closes the connection afterwards, as after an unread body."""

    body: bytes = b""
    status: int = 200
    content_type: str = JSON
    headers: tuple[tuple[bytes, bytes], ...] = ()
    closes: bool = False


def text_response(text: str, status: int) -> HttpResponse:
    return HttpResponse(body=f"{text}\n".encode(), status=status, content_type=TEXT)


async def send_response(
    send: ASGISendCallable, reply: HttpResponse, *, receive: ASGIReceiveCallable
) -> None:
    """Send a response. Raises `ClientDisconnectedError` if the client stops reading."""
    headers = [
        (b"content-type", reply.content_type.encode()),
        (b"content-length", str(len(reply.body)).encode()),
        *reply.headers,
    ]
    if reply.closes:
        headers.append((b"connection", b"close"))
    await send(
        {
            "type": "http.response.start",
            "status": reply.status,
            "headers": headers,
            "trailers": False,
        }
    )
    # Send in chunks, so that flow control bounds the buffer for a slow client.
    for start in range(0, max(1, len(reply.body)), CHUNK_BYTES):
        end = start + CHUNK_BYTES
        has_more = reply.closes or end < len(reply.body)
        await _send_chunk(send, reply.body[start:end], has_more=has_more)
    if reply.closes:
        await _linger(receive)
        await send({"type": "http.response.body", "body": b"", "more_body": False})


async def _send_chunk(send: ASGISendCallable, chunk: bytes, *, has_more: bool) -> None:
    try:
        with SharedTimeout(CHUNK_S_MAX):
            await send({"type": "http.response.body", "body": chunk, "more_body": has_more})
    except TimeoutError as error:
        raise ClientDisconnectedError("The client is not reading the response.") from error


async def _linger(receive: ASGIReceiveCallable) -> None:
    with suppress(TimeoutError), SharedTimeout(LINGER_S_MAX):
        while (message := await receive())["type"] == "http.request":
            if not message["more_body"]:
                return
