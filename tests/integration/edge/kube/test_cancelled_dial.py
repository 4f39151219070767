"""A refused list cancels the others, which may be at any step of opening their connection."""

import asyncio
import socket
import ssl
from contextlib import suppress

import pytest
import trustme

from springtide.edge.kube import dialer
from springtide.edge.kube.urls import parse_url


@pytest.mark.sampled
@pytest.mark.real_time
@pytest.mark.parametrize("steps", range(1, 9))
async def test_a_cancelled_dial_closes_its_socket(steps, monkeypatch):
    authority, client = trustme.CA(), ssl.create_default_context()
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.configure_trust(client)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        own = socket.create_connection(listener.getsockname())
        peer, _ = listener.accept()
    monkeypatch.setattr(dialer, "_tcp_socket", lambda _: asyncio.sleep(0, own))
    peer.settimeout(0)

    # The server takes part in the handshake, but never answers the end of the session.
    with context.wrap_socket(peer, server_side=True, do_handshake_on_connect=False) as server:
        dial = asyncio.create_task(dialer.Dialer(tls=client).dial(parse_url("https://127.0.0.1")))
        for _ in range(steps + 1):
            await asyncio.sleep(0)
            with suppress(ssl.SSLWantReadError):
                server.do_handshake()
        dial.cancel()
        with suppress(asyncio.CancelledError):
            (await dial).abort()
        for _ in range(5):
            await asyncio.sleep(0)

        assert own.fileno() == -1
