"""Tokens, credential plugins and proxies behave as in kubectl."""

import asyncio
import json
import ssl
from base64 import b64encode
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from springtide.edge.kube import (
    ClusterUnreachableError,
    ConnectionOptions,
    KubeconfigError,
    connect,
)
from springtide.edge.kube.connection import proxy_from_environment
from tests.support.fakes.list_server import api_server, kubeconfig
from tests.support.fakes.tcp_proxy import tcp_proxy
from tests.support.harness.simulation_server import SimulationPki

VERSION = "client.authentication.k8s.io/v1"
PATH = "/api/v1/pods"


async def get(config: str, **environ: str) -> int:
    async with await connect(ConnectionOptions(kubeconfig=config), environ=environ) as connection:
        return (await connection.get(PATH, ())).status


def credential(**status: str) -> str:
    return json.dumps({"apiVersion": VERSION, "kind": "ExecCredential", "status": status})


def plugin(script: str, **fields: Any) -> dict[str, Any]:
    return {"exec": {"apiVersion": VERSION, "command": "sh", "args": ["-c", script], **fields}}


def server_tls(pki: SimulationPki) -> ssl.SSLContext:
    context = ssl.create_default_context(
        ssl.Purpose.CLIENT_AUTH, cafile=pki.files.client_authorities
    )
    context.load_cert_chain(pki.files.certificate, pki.files.key)
    context.verify_mode = ssl.CERT_OPTIONAL
    return context


def test_a_token_file_is_trimmed(tmp_path: Path) -> None:
    (tmp_path / "token").write_text(" secret\n")
    with api_server() as server:
        asyncio.run(get(kubeconfig(tmp_path / "config", server.url, user={"tokenFile": "token"})))

    assert server.requests[0].headers["authorization"] == "Bearer secret"


@pytest.mark.parametrize(
    ("user", "message"),
    [
        ({"token": "two\nlines"}, "control characters"),
        (plugin("echo nonsense"), "output is invalid"),
        (plugin(f"echo '{credential()}'"), "neither a token nor a certificate"),
        (plugin("", command="no-such-plugin", installHint="Install it"), "Install it"),
    ],
)
def test_unusable_credentials_are_explained(
    tmp_path: Path, user: dict[str, Any], message: str
) -> None:
    with api_server() as server, pytest.raises(KubeconfigError, match=message):
        asyncio.run(get(kubeconfig(tmp_path / "config", server.url, user=user)))


def test_a_plugin_gets_the_cluster_and_its_stderr_is_shown(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "ca").write_text("PEM")
    user = plugin(
        f"printenv KUBERNETES_EXEC_INFO >&2; echo '{credential(token='t')}'",
        provideClusterInfo=True,
        env=None,
    )
    extension = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "a"}}
    cluster = {"certificate-authority": "ca", "extensions": [extension]}
    with api_server() as server:
        asyncio.run(get(kubeconfig(tmp_path / "config", server.url, user=user, cluster=cluster)))

    assert json.loads(capfd.readouterr().err)["spec"]["cluster"] == {
        "server": server.url,
        "certificate-authority-data": b64encode(b"PEM").decode(),
        "config": {"audience": "a"},
    }


@pytest.mark.parametrize("source", ["plugin", "files"])
@pytest.mark.real_time
async def test_a_renewed_client_certificate_is_used(tmp_path: Path, source: str) -> None:
    pki, accepted = SimulationPki(tmp_path), []
    files = {"client-certificate": "crt", "client-key": "key"}
    user = plugin(f"cat '{tmp_path}/output'") if source == "plugin" else files

    def issue(name: str) -> None:
        accepted.append(name)
        crt, key, _ = (Path(path).read_text() for path in pki.write_client_cert(name))
        output = credential(clientCertificateData=crt, clientKeyData=key)
        for file, text in (("crt", crt), ("key", key), ("output", output)):
            (tmp_path / file).write_text(text)

    async def handle(request: web.BaseRequest) -> web.Response:
        names = request.get_extra_info("peercert")["subjectAltName"]
        return web.Response(status=200 if names[0][1] == f"{accepted[-1]}.example" else 401)

    server = RawTestServer(handle)
    await server.start_server(ssl=server_tls(pki))
    cluster = {"certificate-authority": pki.files.client_authorities}
    config = kubeconfig(tmp_path / "config", str(server.make_url("")), user=user, cluster=cluster)
    issue("first")
    async with server, await connect(ConnectionOptions(kubeconfig=config)) as connection:
        assert (await connection.get(PATH, ())).status == 200
        issue("second")
        assert (await connection.get(PATH, ())).status == 200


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


def test_socks5_carries_tls_and_its_failure_names_the_proxy(tmp_path: Path) -> None:
    pki, targets = SimulationPki(tmp_path), []

    async def work(port: int) -> None:
        async def socks(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readexactly((await reader.readexactly(2))[1])
            writer.write(b"\5\0")
            targets.append(await reader.readexactly((await reader.readexactly(5))[4] + 2))
            if len(targets) > 1:
                writer.close()
                return
            writer.write(b"\5\0\0\1" + bytes(6))
            await relay.serve(reader, writer)

        async with (
            tcp_proxy(port) as relay,
            await asyncio.start_server(socks, "127.0.0.1") as proxy,
        ):
            cluster = {
                "proxy-url": f"socks5://127.0.0.1:{proxy.sockets[0].getsockname()[1]}",
                "certificate-authority": pki.files.client_authorities,
            }
            config = kubeconfig(tmp_path / "config", f"https://localhost:{port}", cluster=cluster)
            assert await get(config) == 200
            assert targets == [b"localhost" + port.to_bytes(2)]
            with pytest.raises(ClusterUnreachableError, match="SOCKS5 proxy"):
                await get(config)

    with api_server(tls=server_tls(pki)) as server:
        asyncio.run(work(int(server.url.rpartition(":")[2])))
