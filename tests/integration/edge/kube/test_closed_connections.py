"""A closed connection frees its TLS buffers at once, and not at the next full collection."""

import asyncio
import gc
import ssl
import weakref

import pytest
import trustme

from springtide.edge.kube.http_connection import HttpConnection


@pytest.mark.real_time
@pytest.mark.parametrize("closer", ["client", "server"])
async def test_a_closed_connection_keeps_no_tls_state(closer):
    authority, serving = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("127.0.0.1").configure_cert(serving)
    trust = ssl.create_default_context(cadata=authority.cert_pem.bytes().decode())
    writers, freed = asyncio.Queue(), asyncio.Event()
    server = await asyncio.start_server(
        lambda _, out: writers.put(out), "127.0.0.1", 0, ssl=serving
    )
    connecting = asyncio.get_running_loop().create_connection(
        HttpConnection, *server.sockets[0].getsockname(), ssl=trust
    )
    connection, writer = (await connecting)[1], await writers.get()
    weakref.finalize(connection.transport.get_extra_info("ssl_object"), freed.set)
    gc.disable()
    try:
        (connection.abort if closer == "client" else writer.close)()
        await asyncio.wait_for(freed.wait(), 10)
    finally:
        gc.enable()
        writer.transport.abort()
        server.close()

    connection.abort()
    assert not connection.is_open
