"""Server size limits, timeouts and client authentication."""

import asyncio
import ssl
from collections.abc import Coroutine
from pathlib import Path
from typing import Any

import pytest
import trustme
from uvicorn._types import ASGIReceiveCallable, ASGISendCallable, Scope

from springtide.edge.serving import (
    BodyBudget,
    BodyBudgetError,
    BodyLimits,
    BodyTimeoutError,
    BodyTooLargeError,
    CertificateError,
    CertificateFiles,
    HttpResponse,
    ListenError,
    ServerCertificates,
    open_listener,
    read,
    send_response,
    server_for,
)
from springtide.edge.serving.protocol import PEER
from tests.support.harness.loopback import call, connected, head, read_response, running_server


def run(work: Coroutine[Any, Any, None]) -> None:
    """Run a test on the real loop: sockets do not wait in virtual time."""
    asyncio.run(asyncio.wait_for(work, 30))


class Echo:
    """Responds with the body size or read error, and the client's identity."""

    def __init__(
        self, *, size_max: int = 1 << 20, time_s_max: float = 10.0, budget_bytes: int = 1 << 30
    ):
        self._limits = BodyLimits(size_max=size_max, time_s_max=time_s_max)
        self._budget = BodyBudget(budget_bytes)

    async def __call__(
        self, scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable
    ) -> None:
        """Answer."""
        assert scope["type"] == "http"
        with self._budget.reservation() as share:
            try:
                body = await read(scope, receive, limits=self._limits, share=share)
                reply = HttpResponse(body=str(len(body)).encode())
            except (BodyTooLargeError, BodyTimeoutError, BodyBudgetError) as error:
                reply = HttpResponse(body=type(error).__name__.encode(), closes=True)
        peer = scope["state"].get(PEER)
        if peer is not None:
            reply = HttpResponse(body=reply.body + b" from " + str(peer["subject"]).encode())
        await send_response(send, reply, receive=receive)


@pytest.mark.parametrize("size", [0, 1, 1 << 20])
def test_a_body_of_any_size_below_the_limit_is_read(size: int) -> None:
    async def work() -> None:
        async with running_server(server_for(Echo(), drain_s=1)) as listener:
            assert (await call(listener, "POST", "/", b"x" * size)).body == str(size).encode()

    run(work())


@pytest.mark.exhaustive
def test_oversized_content_length_is_rejected_without_reading_the_body() -> None:
    async def work() -> None:
        async with (
            running_server(server_for(Echo(), drain_s=1)) as listener,
            connected(listener) as (reader, writer),
        ):
            writer.write(head("POST", "/", length=1 << 40))

            assert (await read_response(reader)).body == b"BodyTooLargeError"
            assert await reader.read() == b""

    run(work())


@pytest.mark.parametrize("budget_bytes", [10, 1 << 30])
def test_oversized_chunked_body_is_too_large_even_if_it_also_exceeds_the_budget(
    budget_bytes: int,
) -> None:
    async def work() -> None:
        echo = Echo(size_max=10, budget_bytes=budget_bytes)
        async with (
            running_server(server_for(echo, drain_s=1)) as listener,
            connected(listener) as (reader, writer),
        ):
            writer.write(head("POST", "/", extra="Transfer-Encoding: chunked\r\n"))
            writer.write(b"b\r\n01234567890\r\n")

            assert (await read_response(reader)).body == b"BodyTooLargeError"
            assert await reader.read() == b""

    run(work())


def test_incomplete_body_times_out() -> None:
    async def work() -> None:
        async with (
            running_server(server_for(Echo(time_s_max=0.05), drain_s=1)) as listener,
            connected(listener) as (reader, writer),
        ):
            writer.write(head("POST", "/", length=10) + b"12")

            assert (await read_response(reader)).body == b"BodyTimeoutError"

    run(work())


def test_bodies_share_one_memory_budget_and_release_it() -> None:
    async def work() -> None:
        async with (
            running_server(server_for(Echo(budget_bytes=15), drain_s=1)) as listener,
            connected(listener) as (reader, writer),
        ):
            writer.write(head("POST", "/", length=10) + b"0123456")
            while (await call(listener, "POST", "/", b"0123456789")).body != b"BodyBudgetError":
                pass
            writer.write(b"789")

            assert (await read_response(reader)).body == b"10"
            assert (await call(listener, "POST", "/", b"0123456789")).body == b"10"

    run(work())


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "data",
    [b"", b"GET / HT", b"GET / HTTP/1.1\r\nHost: x\r\nX-Slow: "],
    ids=["none", "line", "field"],
)
def test_incomplete_request_head_times_out(data: bytes) -> None:
    async def work() -> None:
        async with (
            running_server(server_for(Echo(), drain_s=1, head_s_max=0.05)) as listener,
            connected(listener) as (reader, writer),
        ):
            writer.write(data)

            with pytest.raises((ConnectionResetError, asyncio.IncompleteReadError)):
                await reader.readexactly(1)

    run(work())


def test_endless_header_closes_the_connection() -> None:
    async def endless(writer: asyncio.StreamWriter) -> None:
        while True:
            writer.write(b"x" * 4096)
            await writer.drain()

    async def work() -> None:
        async with (
            running_server(server_for(Echo(), drain_s=1)) as listener,
            connected(listener) as (_, writer),
        ):
            writer.write(b"GET / HTTP/1.1\r\nHost: x\r\nX-Long: ")

            with pytest.raises(ConnectionError):
                await endless(writer)

    run(work())


def test_non_http_data_affects_only_its_connection() -> None:
    async def work() -> None:
        async with (
            running_server(server_for(Echo(), drain_s=1)) as listener,
            connected(listener) as (reader, writer),
        ):
            writer.write(b"\x16\x03\x01 hello\r\n\r\n")

            assert b"400" in await reader.readline()
            assert (await call(listener, "POST", "/", b"x")).body == b"1"

    run(work())


def test_keep_alive_connection_serves_consecutive_requests() -> None:
    async def work() -> None:
        async with (
            running_server(server_for(Echo(), drain_s=1)) as listener,
            connected(listener) as (reader, writer),
        ):
            for size in (1, 70_000, 3):
                writer.write(head("POST", "/", length=size) + b"x" * size)

                assert (await read_response(reader)).body == str(size).encode()

    run(work())


@pytest.mark.parametrize("address", ["8080", "host:", "1.2.3.4:70000", ":x"])
def test_rejects_an_invalid_listen_address(address: str) -> None:
    with pytest.raises(ListenError, match="not a valid listen address"):
        open_listener(address)


def test_reports_an_address_in_use() -> None:
    taken = open_listener("127.0.0.1:0")

    with taken.socket, pytest.raises(ListenError, match="stop the process that uses it"):
        open_listener(f"127.0.0.1:{taken.port}")


class KeyPairFiles:
    """Files of a certificate on disk."""

    def __init__(self, folder: Path) -> None:
        self.certificate, self.key = folder / "tls.crt", folder / "tls.key"
        self.authorities = folder / "ca.crt"

    def write(self, authority: trustme.CA) -> None:
        """Write a new certificate of this authority."""
        issued = authority.issue_cert("localhost")
        self.key.write_bytes(issued.private_key_pem.bytes())
        self.certificate.write_bytes(b"".join(pem.bytes() for pem in issued.cert_chain_pems))

    def files(self, *, clients: str = "") -> CertificateFiles:
        return CertificateFiles(
            certificate=str(self.certificate), key=str(self.key), client_authorities=clients
        )


def trusting(authority: trustme.CA) -> ssl.SSLContext:
    """Return a client that trusts this authority alone."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    authority.configure_trust(context)
    return context


def test_renewed_certificate_is_served_without_a_restart(tmp_path: Path) -> None:
    before, after = trustme.CA(), trustme.CA()
    pair = KeyPairFiles(tmp_path)
    pair.write(before)
    certificates = ServerCertificates(pair.files())

    async def work() -> None:
        server = server_for(Echo(), drain_s=1, tls=certificates.context)
        async with running_server(server) as listener:
            assert (await call(listener, "POST", "/", b"x", tls=trusting(before))).body == b"1"
            assert not certificates.renew()
            pair.write(after)
            assert certificates.renew()

            assert (await call(listener, "POST", "/", b"x", tls=trusting(after))).body == b"1"
            with pytest.raises(ssl.SSLCertVerificationError):
                await call(listener, "POST", "/", b"x", tls=trusting(before))

    run(work())


def test_mismatched_key_pair_keeps_the_previous_certificate(tmp_path: Path) -> None:
    authority = trustme.CA()
    pair = KeyPairFiles(tmp_path)
    pair.write(authority)
    certificates = ServerCertificates(pair.files())
    pair.key.write_bytes(authority.issue_cert("localhost").private_key_pem.bytes())

    with pytest.raises(CertificateError):
        certificates.renew()

    async def work() -> None:
        server = server_for(Echo(), drain_s=1, tls=certificates.context)
        async with running_server(server) as listener:
            assert (await call(listener, "POST", "/", b"x", tls=trusting(authority))).body == b"1"

    run(work())


def test_reports_missing_or_invalid_certificate_files(tmp_path: Path) -> None:
    pair = KeyPairFiles(tmp_path)

    with pytest.raises(CertificateError, match="Check that it is mounted"):
        ServerCertificates(pair.files())

    pair.certificate.write_text("no")
    pair.key.write_text("certificate")
    with pytest.raises(CertificateError, match="Provide a PEM certificate"):
        ServerCertificates(pair.files())


@pytest.mark.exhaustive
def test_client_certificate_identifies_the_peer_and_untrusted_ones_are_rejected(
    tmp_path: Path,
) -> None:
    authority, other_ca = trustme.CA(), trustme.CA()
    pair = KeyPairFiles(tmp_path)
    pair.write(authority)
    authority.cert_pem.write_to_path(pair.authorities)
    certificates = ServerCertificates(pair.files(clients=str(pair.authorities)))
    trusted, untrusted, anonymous = trusting(authority), trusting(authority), trusting(authority)
    authority.issue_cert("caller").configure_cert(trusted)
    other_ca.issue_cert("caller").configure_cert(untrusted)

    async def work() -> None:
        server = server_for(Echo(), drain_s=1, tls=certificates.context)
        async with running_server(server) as listener:
            assert b"from" in (await call(listener, "POST", "/", b"x", tls=trusted)).body
            assert (await call(listener, "POST", "/", b"x", tls=anonymous)).body == b"1"
            with pytest.raises((ssl.SSLError, ConnectionError, asyncio.IncompleteReadError)):
                await call(listener, "POST", "/", b"x", tls=untrusted)

    run(work())


def test_server_exits_without_waiting_for_its_tick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("springtide.edge.serving.server.TICK_S", 3600)

    async def work() -> None:
        listener = open_listener("127.0.0.1:0")
        server = server_for(Echo(), drain_s=1.0)
        serving = asyncio.create_task(server.serve(sockets=[listener.socket]))
        assert (await call(listener, "POST", "/", b"x")).body == b"1"

        server.should_exit = True

        assert await asyncio.wait([serving], timeout=20) == ({serving}, set())

    run(work())
