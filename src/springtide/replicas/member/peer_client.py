"""Asks another pod's sidecar for its load."""

import asyncio
from http import HTTPStatus
from typing import Final

import msgspec

from springtide.edge.http.client_factory import describe_error
from springtide.edge.kube.http_connection import HttpConnection
from springtide.edge.kube.urls import join_host_port
from springtide.replicas.wire.sidecar_api import LOAD_PATH, LoadPage

RESPONSE_BYTES_MAX: Final = 1 << 20
_PAGE: Final = msgspec.json.Decoder(LoadPage)


async def read_peer(port: int, address: str) -> LoadPage | str:
    """Return the page, or why there is none. The caller sets the deadline.

    Pods reach each other directly, so proxy variables do not apply. Each call has its own
    connection, because a kept one could outlive its pod.
    """
    host = _without_port(address)
    request = f"GET {LOAD_PATH} HTTP/1.1\r\nHost: {join_host_port(host, port)}\r\n\r\n"
    try:
        loop = asyncio.get_running_loop()
        transport, connection = await loop.create_connection(HttpConnection, host, port)
        try:
            await connection.request(request.encode(), RESPONSE_BYTES_MAX)
        finally:
            transport.close()
        if connection.status != HTTPStatus.OK:
            return f"code {connection.status}"
        return _PAGE.decode(connection.take())
    except OSError as error:
        return describe_error(error)
    except ValueError:
        return "the response is not a load"


def _without_port(address: str) -> str:
    """`store.kubernetes.port` adds the application's port to an address."""
    if address.startswith("[") or address.count(":") == 1:
        return address.rpartition(":")[0].strip("[]")
    return address
