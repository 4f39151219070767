"""Requests through HTTP, HTTPS and SOCKS5 proxies, and over IPv6."""

import asyncio
import ssl
from contextlib import asynccontextmanager, suppress

import pytest
import uvloop

from springtide.edge.kube import ClusterUnreachableError, ConnectionOptions, connect
from springtide.edge.kube.transport import ApiRequest
from springtide.edge.kube.urls import proxy_from_environment
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.simulation_server import SimulationPki

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
LOGIN = b"Proxy-Authorization: Basic bWU6cEBzcw==\r\n"
"""The name `me` and the password `p@ss`."""


def server_tls(pki, name):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    pki.authority.issue_cert(name).configure_cert(context)
    return context


@asynccontextmanager
async def listen(handle, tls=None):
    """Yield the port of a server whose connections end with the block."""
    tasks = []

    async def serve(reader, writer):
        tasks.append(asyncio.current_task())
        try:
            with suppress(asyncio.IncompleteReadError, asyncio.CancelledError, OSError):
                await handle(reader, writer)
        finally:
            writer.transport.abort()

    async with await asyncio.start_server(serve, "127.0.0.1", 0, ssl=tls) as server:
        try:
            yield server.sockets[0].getsockname()[1]
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks)


def api(received):
    async def handle(reader, writer):
        while True:
            received.append(await reader.readuntil(b"\r\n\r\n"))
            writer.write(OK)

    return handle


def proxy(scheme, port, targets):
    """Return a proxy that needs a login, records its target and forwards everything to `port`."""

    async def socks(reader, writer):
        await reader.readexactly((await reader.readexactly(2))[1])
        writer.write(b"\5\2")
        if await reader.readexactly(9) != b"\1\2me\4p@ss":
            writer.write(b"\1\1")
            await reader.read()
            raise ConnectionError
        writer.write(b"\1\0")
        address = await reader.readexactly((await reader.readexactly(5))[4] + 2)
        targets.append(b"%s:%d" % (address[:-2], int.from_bytes(address[-2:])))
        writer.write(b"\5\0\0\1" + bytes(6))
        return b""

    async def http(reader, writer):
        head = await reader.readuntil(b"\r\n\r\n")
        if LOGIN not in head:
            writer.write(b"HTTP/1.1 407 Log in\r\nContent-Length: 0\r\n\r\n")
            await reader.read()
            raise ConnectionError
        targets.append(head.split()[1])
        if not head.startswith(b"CONNECT"):
            return head
        assert b"t0ken" not in head
        writer.write(b"HTTP/1.0 200 Established\r\nContent-Length: 0\r\n\r\n")
        return b""

    async def pump(reader, writer):
        while data := await reader.read(4096):
            writer.write(data)

    async def handle(reader, writer):
        first = await (socks if scheme.startswith("socks") else http)(reader, writer)
        upstream_reader, upstream = await asyncio.open_connection("127.0.0.1", port)
        upstream.write(first)
        try:
            await asyncio.gather(pump(reader, upstream), pump(upstream_reader, writer))
        finally:
            upstream.transport.abort()

    return handle


async def call(config, **environ):
    """Send a read, a write and a watch."""
    async with await connect(ConnectionOptions(kubeconfig=config), environ=environ) as client:
        for method in ("GET", "POST"):
            assert (await client.send(ApiRequest(method=method, path="/api"))).body == b"{}"
        async with client.stream("/api", ()) as stream:
            assert await stream.chunk() == b"{}"


@pytest.mark.sampled
@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
@pytest.mark.parametrize("scheme", ["http", "https", "socks5", "socks5h"])
def test_a_proxy_carries_tls_and_its_refusal_names_it(tmp_path, run, scheme):
    pki, received, targets = SimulationPki(tmp_path), [], []
    proxy_tls = server_tls(pki, "127.0.0.1") if scheme == "https" else None

    def config(login, port):
        cluster = {
            "proxy-url": f"{scheme}://{login}@127.0.0.1:{port}",
            "certificate-authority": pki.files.client_authorities,
            "tls-server-name": "kubernetes.test",
        }
        return kubeconfig(tmp_path / "config", "https://api.test", cluster=cluster)

    async def scenario():
        async with (
            listen(api(received), server_tls(pki, "kubernetes.test")) as api_port,
            listen(proxy(scheme, api_port, targets), proxy_tls) as port,
        ):
            await call(config("me:p%40ss", port))
            with pytest.raises(ClusterUnreachableError, match=f"proxy at 127.0.0.1:{port}: "):
                await call(config("me:pass", port))

    run(scenario())

    assert targets == [b"api.test:443"]
    assert [(b"t0ken" in head, b"Proxy" in head) for head in received] == [(True, False)] * 3


@pytest.mark.parametrize(
    ("scheme", "target"), [("http", b"http://api.test/prefix/api"), ("socks5", b"api.test:80")]
)
def test_the_proxy_of_the_environment_carries_plain_http(tmp_path, scheme, target):
    targets = []

    async def scenario():
        async with listen(api([])) as api_port, listen(proxy(scheme, api_port, targets)) as port:
            config = kubeconfig(tmp_path / "config", "http://api.test/prefix")
            await call(config, HTTP_PROXY=f"{scheme}://me:p%40ss@127.0.0.1:{port}")

    asyncio.run(scenario())

    assert targets == [target]


def test_an_ipv6_service_address_is_bracketed_and_verified(tmp_path, monkeypatch):
    pki, received, targets = SimulationPki(tmp_path), [], []
    pki.authority.cert_pem.write_to_path(tmp_path / "ca.crt")
    (tmp_path / "token").write_text("t0ken")
    monkeypatch.setattr("springtide.edge.kube.credentials.SERVICE_ACCOUNT", str(tmp_path))

    async def scenario():
        # The proxy lets this run on a machine without IPv6.
        async with (
            listen(api(received), server_tls(pki, "2001:db8::1")) as api_port,
            listen(proxy("http", api_port, targets)) as port,
        ):
            await call(
                "",
                HOME=str(tmp_path),
                HTTPS_PROXY=f"me:p%40ss@127.0.0.1:{port}",
                KUBERNETES_SERVICE_HOST="2001:db8::1",
                KUBERNETES_SERVICE_PORT="443",
            )

    asyncio.run(scenario())

    assert targets == [b"[2001:db8::1]:443"]
    assert b"\r\nHost: [2001:db8::1]:443\r\n" in received[0]


@pytest.mark.parametrize(
    ("host", "no_proxy", "expected"),
    [
        ("10.96.0.1", "a.test, 10.96.0.0/12", None),
        ("10.0.0.1", "10.96.0.0/12", "http://proxy:3128"),
        ("[fd00::1]:6443", "fd00::/8", None),
        ("[fd00::1]:6443", "[fd00::1]:6443", None),
        ("api.a.test", "A.test", None),
        ("api.a.test", "*.a.test:443", None),
        ("api.a.test", "a.test:6443", "http://proxy:3128"),
        ("a.test", ".a.test", "http://proxy:3128"),
        ("data.test", "a.test,", "http://proxy:3128"),
        ("a.test", "*", None),
        ("127.0.0.2", "", None),
    ],
)
def test_no_proxy(host: str, no_proxy: str, expected: str | None) -> None:
    environ = {"HTTPS_PROXY": "proxy:3128", "no_proxy": no_proxy}

    assert proxy_from_environment(f"https://{host}", environ) == expected
