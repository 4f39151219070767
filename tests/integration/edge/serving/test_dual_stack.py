"""A wildcard address serves IPv4 and IPv6."""

import socket

import pytest

from springtide.edge.serving import open_listener


@pytest.mark.parametrize("address", [":0", "0.0.0.0:0", "[::]:0"])
@pytest.mark.parametrize("client", ["127.0.0.1", "::1"])
def test_a_wildcard_accepts_both_families(address: str, client: str) -> None:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("not applicable: this machine has no IPv6 loopback")
    listener = open_listener(address)

    with listener.socket, socket.create_connection((client, listener.port)) as connection:
        assert connection.getpeername()[0] == client


def test_without_ipv6_a_wildcard_serves_ipv4(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "has_dualstack_ipv6", lambda: False)

    with open_listener(":0").socket as opened:
        assert opened.family == socket.AF_INET
