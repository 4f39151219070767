"""Credentials and certificates behave as in kubectl."""

import asyncio
import json
import os
import ssl
from base64 import b64encode, encodebytes, urlsafe_b64encode
from contextlib import nullcontext, suppress
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
import trustme
import uvloop
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from springtide.edge.cluster import ClusterTimeoutError
from springtide.edge.kube import (
    ClusterUnreachableError,
    ConnectionOptions,
    KubeconfigError,
    connect,
)
from springtide.edge.kube.kubeconfig import load_kubeconfig
from tests.support.fakes.list_server import api_server, kubeconfig, status
from tests.support.harness.simulation_server import SimulationPki

VERSION = "client.authentication.k8s.io/v1"
PATH = "/api/v1/pods"
PAST, FUTURE = "2001-01-01T00:00:00Z", "2101-01-01T00:00:00Z"


async def get(config: str, **environ: str) -> int:
    async with await connect(ConnectionOptions(kubeconfig=config), environ=environ) as connection:
        return (await connection.get(PATH, ())).status


def credential(**fields: str) -> str:
    return json.dumps({"apiVersion": VERSION, "kind": "ExecCredential", "status": fields})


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
        ({"tokenFile": "missing"}, "tokenFile .*missing cannot be read"),
        ({"tokenfile": "token"}, "no credentials, and the unknown field tokenfile"),
        ({"token": ["t"]}, "Expected `str`.*token"),
        ({"auth-provider": {"name": "azure"}}, '"azure" is not supported'),
        ({"auth-provider": {"name": "oidc"}}, "no valid token, and no refresh-token"),
        ({"auth-provider": {"name": "oidc", "config": {"id-token": "a"}}}, "not a valid JWT"),
        ({"auth-provider": {"name": "oidc"}, **plugin("")}, "both exec and auth-provider"),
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


@pytest.mark.exhaustive
@pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_child_of_a_plugin_is_not_waited_for(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], run: Any, *, is_cancelled: bool
) -> None:
    gate = tmp_path / "gate"
    os.mkfifo(gate)
    ending = "echo >&2; wait" if is_cancelled else f"echo '{credential(token='t')}'"
    user = plugin(f"exec 3<'{gate}'; cat <&3 >/dev/null & {ending}")

    async def work(config: str) -> bool:
        task = asyncio.create_task(get(config))
        if is_cancelled:
            while not capfd.readouterr().err:  # noqa: ASYNC110
                await asyncio.sleep(0.01)
            task.cancel()
        await asyncio.wait([task], timeout=10)
        is_done = task.done()
        holder.close()
        return is_done and (task.cancelled() if is_cancelled else task.result() == 200)

    # The child lives until the gate is closed.
    with api_server() as server, gate.open("r+b", buffering=0) as holder:
        assert run(work(kubeconfig(tmp_path / "config", server.url, user=user)))


@pytest.mark.exhaustive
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


def authorization(tmp_path: Path, user: dict[str, Any], userinfo: str = "") -> str:
    """Return the header that the server receives from this user."""
    with api_server() as server:
        url = server.url.replace("//", f"//{userinfo}")
        asyncio.run(get(kubeconfig(tmp_path / "config", url, user=user)))
    return server.requests[0].headers.get("authorization", "")


def gcp(**config: str) -> dict[str, Any]:
    output = json.dumps({"credential": {"access_token": "new", "token_expiry": FUTURE}})
    command = {"cmd-path": "echo", "cmd-args": f"'{output}'"}
    return {"auth-provider": {"name": "gcp", "config": {**command, **config}}}


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("user", "expected"),
    [
        ({"username": "a", "password": "ü:"}, "Basic YTrDvDo="),
        ({"token": "inline", "tokenFile": "token"}, "Bearer from-file"),
        ({"token": "inline", "tokenFile": "missing"}, "Bearer inline"),
        ({"token": "inline", **plugin(f"echo '{credential(token='t')}'")}, "Bearer inline"),
        ({"token": "inline", "exec": None, "as-user-extra": {}, "newer": 1}, "Bearer inline"),
        ({"token": None, "extensions": [{"name": "a"}]}, ""),
        (gcp(), "Bearer new"),
        (gcp(**{"access-token": "old", "expiry": PAST}), "Bearer new"),
        (gcp(**{"access-token": "old", "expiry": FUTURE}), "Bearer old"),
    ],
)
def test_authorization_header(tmp_path: Path, user: dict[str, Any], expected: str) -> None:
    (tmp_path / "token").write_text("from-file")

    assert authorization(tmp_path, user) == expected


def test_credentials_in_the_server_url_are_basic_authentication(tmp_path: Path) -> None:
    assert authorization(tmp_path, {"token": ""}, "a:b%40@") == "Basic YTpiQA=="


@pytest.mark.parametrize(
    ("cluster", "message"),
    [
        ({"server": "localhost:1"}, "server URL must start with http:// or https://"),
        ({"server": "https://me:secret@localhost:port"}, "server URL has an invalid host or port"),
        ({"proxy-url": "socks4://me:secret@localhost"}, "proxy URL must start with"),
        ({"certificate-authority": "missing"}, "certificate-authority .*missing cannot be read"),
        ({"certificate-authority": "/dev/null"}, "certificate-authority is empty"),
        ({"certificate-authority-data": "a"}, "certificate-authority-data is not valid base64"),
        ({"insecure-skip-tls-verify": "false"}, "Expected `bool`.*insecure-skip-tls-verify"),
    ],
)
def test_an_unusable_cluster_is_explained(
    tmp_path: Path, cluster: dict[str, Any], message: str
) -> None:
    with pytest.raises(KubeconfigError, match=message) as caught:
        asyncio.run(get(kubeconfig(tmp_path / "config", "https://localhost:1", cluster=cluster)))

    assert "secret" not in str(caught.value)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("expiry", "runs"), [(PAST, 3), (FUTURE, 1), ("0001-01-01T00:00:00Z", 1)])
def test_a_plugin_runs_again_when_its_token_expires(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, expiry: str, runs: int
) -> None:
    monkeypatch.setattr("springtide.edge.kube.connection.RENEWAL_S_MIN", 0)
    output = credential(token="t", expirationTimestamp=expiry)
    user = plugin(f"echo >> '{tmp_path}/runs'; echo '{output}'")

    async def work(config: str) -> None:
        async with await connect(ConnectionOptions(kubeconfig=config)) as connection:
            for _ in range(2):
                await connection.get(PATH, ())

    with api_server() as server:
        asyncio.run(work(kubeconfig(tmp_path / "config", server.url, user=user)))

    assert (tmp_path / "runs").read_text() == "\n" * runs


def test_a_service_account_token_is_reloaded_and_kept_while_it_is_unreadable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pki, token = SimulationPki(tmp_path), tmp_path / "token"
    pki.authority.cert_pem.write_to_path(tmp_path / "ca.crt")
    token.write_text("first")
    monkeypatch.setattr("springtide.edge.kube.credentials.SERVICE_ACCOUNT", str(tmp_path))
    monkeypatch.setattr("springtide.edge.kube.credentials.TOKEN_FILE_S", 0)
    monkeypatch.setattr("springtide.edge.kube.connection.RENEWAL_S_MIN", 0)

    async def work(port: str) -> None:
        environ = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": port}
        async with await connect(ConnectionOptions(is_in_cluster=True), environ=environ) as client:
            for text in ("first", "second", ""):
                token.write_text(text)
                await client.get(PATH, ())

    with api_server(tls=server_tls(pki)) as server:
        asyncio.run(work(server.url.rpartition(":")[2]))

    tokens = [request.headers["authorization"] for request in server.requests]
    assert tokens == ["Bearer first", "Bearer second", "Bearer second"]


@pytest.mark.exhaustive
@pytest.mark.real_time
async def test_a_login_outlasts_the_requests_that_wait_for_it(tmp_path: Path) -> None:
    runs, output = tmp_path / "runs", tmp_path / "output"
    output.write_text(credential(token="first"))
    user = plugin(f"echo >> '{runs}'; until cat '{output}' 2>/dev/null; do sleep 0.02; done")
    with api_server() as server:
        config = kubeconfig(tmp_path / "config", server.url, user=user)
        async with await connect(ConnectionOptions(kubeconfig=config, timeout_s=2)) as connection:
            output.unlink()
            server.scripted[PATH] = [status(401, "expired")] * 3
            for _ in range(2):
                with pytest.raises(ClusterTimeoutError, match="Complete its login"):
                    await connection.get(PATH, ())
            (tmp_path / "new").write_text(credential(token="second"))
            (tmp_path / "new").rename(output)
            while server.requests[-1].headers["authorization"] != "Bearer second":
                server.scripted[PATH] = [status(401, "expired")]
                with suppress(ClusterTimeoutError):
                    await connection.get(PATH, ())

    assert runs.read_text() == "\n" * 2


@pytest.mark.real_time
async def test_a_login_that_never_ends_is_stopped(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("springtide.edge.kube.connection.RENEWAL_S_MAX", 0.05)
    with api_server() as server:
        config = kubeconfig(tmp_path / "config", server.url)
        async with await connect(ConnectionOptions(kubeconfig=config)) as connection:
            kubeconfig(tmp_path / "config", server.url, user=plugin("exec sleep 600"))
            server.scripted[PATH] = [status(401, "expired")]
            with pytest.raises(KubeconfigError, match=r"did not finish within 0\.05 s"):
                await connection.get(PATH, ())


@pytest.mark.exhaustive
@pytest.mark.parametrize("user", [{"token": "t"}, plugin(f"echo '{credential(token='t')}'")])
@pytest.mark.real_time
async def test_a_rotated_authority_is_read_after_a_tls_failure(
    tmp_path: Path, user: dict[str, Any]
) -> None:
    pki, authority = SimulationPki(tmp_path), tmp_path / "rotated.crt"
    trustme.CA().cert_pem.write_to_path(authority)
    with api_server(tls=server_tls(pki)) as server:
        cluster = {"certificate-authority": str(authority)}
        config = kubeconfig(tmp_path / "config", server.url, user=user, cluster=cluster)
        async with await connect(ConnectionOptions(kubeconfig=config)) as connection:
            pki.authority.cert_pem.write_to_path(authority)
            with pytest.raises(ClusterUnreachableError):
                await connection.get(PATH, ())

            assert (await connection.get(PATH, ())).status == 200


@pytest.mark.real_time
async def test_a_rotated_client_certificate_is_read_without_a_failure_or_a_kubeconfig(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("springtide.edge.kube.credentials.TOKEN_FILE_S", 0)
    monkeypatch.setattr("springtide.edge.kube.connection.RENEWAL_S_MIN", 0)
    pki = SimulationPki(tmp_path)

    def issue(name: str) -> None:
        for path, file in zip(pki.write_client_cert(name), ("crt", "key"), strict=False):
            Path(path).replace(tmp_path / file)

    async def handle(request: web.BaseRequest) -> web.Response:
        return web.Response(text=request.get_extra_info("peercert")["subjectAltName"][0][1])

    server = RawTestServer(handle)
    await server.start_server(ssl=server_tls(pki))
    issue("first")
    user = {"client-certificate": "crt", "client-key": "key"}
    cluster = {"certificate-authority": pki.files.client_authorities}
    config = kubeconfig(tmp_path / "config", str(server.make_url("")), user=user, cluster=cluster)
    async with server, await connect(ConnectionOptions(kubeconfig=config)) as connection:
        (tmp_path / "config").unlink()
        issue("second")

        assert (await connection.get(PATH, ())).body == b"second.example"


def test_a_watch_is_retried_with_a_changed_token(tmp_path: Path) -> None:
    async def work() -> int:
        config = kubeconfig(tmp_path / "config", server.url)
        async with await connect(ConnectionOptions(kubeconfig=config)) as connection:
            kubeconfig(tmp_path / "config", server.url, user={"token": "new"})
            async with connection.stream(PATH, ()) as stream:
                return stream.status

    with api_server() as server:
        server.scripted[PATH] = [status(401)]
        assert asyncio.run(work()) == 200

    assert server.requests[1].headers["authorization"] == "Bearer new"


def test_another_servers_credentials_are_not_adopted(tmp_path: Path) -> None:
    async def work() -> None:
        config = kubeconfig(tmp_path / "config", server.url)
        async with await connect(ConnectionOptions(kubeconfig=config)) as connection:
            kubeconfig(tmp_path / "config", f"{server.url}/other", user={"token": "other"})
            await connection.get(PATH, ())

    with api_server() as server:
        server.scripted[PATH] = [status(401)]
        with pytest.raises(KubeconfigError, match="now names"):
            asyncio.run(work())

    assert len(server.requests) == 1


@pytest.mark.exhaustive
@pytest.mark.parametrize("has_memory_files", [True, False])
def test_inline_certificates_are_used_and_leave_no_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, has_memory_files: bool
) -> None:
    pki, scratch = SimulationPki(tmp_path), tmp_path / "scratch"
    scratch.mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(scratch))
    if not has_memory_files:
        monkeypatch.delattr("os.memfd_create", raising=False)
    crt, key, ca = (
        encodebytes("# Zürich\n".encode() + Path(path).read_bytes()).decode()
        for path in pki.write_client_cert("me")
    )
    user = {"client-certificate-data": crt, "client-key-data": key}
    tls = server_tls(pki)
    tls.verify_mode = ssl.CERT_REQUIRED

    with api_server(tls=tls) as server:
        cluster = {"certificate-authority-data": ca}
        config = kubeconfig(tmp_path / "config", server.url, user=user, cluster=cluster)
        assert asyncio.run(get(config)) == 200

    assert list(scratch.iterdir()) == []


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("cluster", "system_ca", "is_accepted"),
    [
        ({"certificate-authority": "ca", "tls-server-name": "api.test"}, "other", True),
        ({"certificate-authority": "bundle", "tls-server-name": "api.test"}, "other", True),
        ({"certificate-authority": "ca"}, "other", False),
        ({"tls-server-name": "api.test"}, "ca", True),
        ({"tls-server-name": "api.test"}, "other", False),
        ({"certificate-authority": "other", "tls-server-name": "api.test"}, "ca", False),
        ({"insecure-skip-tls-verify": True}, "other", True),
    ],
)
def test_server_verification(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    cluster: dict[str, Any],
    system_ca: str,
    *,
    is_accepted: bool,
) -> None:
    authority, tls = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("api.test").configure_cert(tls)
    authority.cert_pem.write_to_path(tmp_path / "ca")
    trustme.CA().cert_pem.write_to_path(tmp_path / "other")
    damaged = f"{ssl.PEM_HEADER}\nAAAA\n{ssl.PEM_FOOTER}\n".encode()
    (tmp_path / "bundle").write_bytes(damaged + authority.cert_pem.bytes())
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / system_ca))
    refusal = pytest.raises(ClusterUnreachableError, match="certificate verify failed")

    with api_server(tls=tls) as server, nullcontext() if is_accepted else refusal:
        assert asyncio.run(get(kubeconfig(tmp_path / "config", server.url, cluster=cluster))) == 200


def test_a_ca_without_the_extensions_of_strict_x509_is_trusted(tmp_path: Path) -> None:
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.fromisoformat
    name = x509.Name.from_rfc4514_string("CN=kubernetes")
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, now(PAST), now(FUTURE))
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=False)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .sign(key, hashes.SHA256())
        .public_bytes(Encoding.PEM)
    )
    (tmp_path / "ca").write_bytes(certificate)
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    trustme.CA.from_pem(certificate, private).issue_cert("127.0.0.1").configure_cert(tls)

    with api_server(tls=tls) as server:
        cluster = {"certificate-authority": "ca"}
        assert asyncio.run(get(kubeconfig(tmp_path / "config", server.url, cluster=cluster))) == 200


def test_a_weak_client_certificate_is_called_weak(tmp_path: Path) -> None:
    key, now = rsa.generate_private_key(65537, 1024), datetime.fromisoformat
    name = x509.Name.from_rfc4514_string("CN=me")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now(PAST), now(FUTURE))
    (tmp_path / "pair").write_bytes(
        builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM)
        + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    )
    user = {"client-certificate": "pair", "client-key": "pair"}

    with pytest.raises(KubeconfigError, match=r"too weak.*2048 bits"):
        asyncio.run(get(kubeconfig(tmp_path / "config", "https://localhost:1", user=user)))


def jwt(expiry: str) -> str:
    claims = json.dumps({"name": "???>>>", "exp": datetime.fromisoformat(expiry).timestamp()})
    return f"e30.{urlsafe_b64encode(claims.encode()).decode().rstrip('=')}.c2ln"


def test_a_valid_oidc_token_is_used_without_its_issuer(tmp_path: Path) -> None:
    user = {"auth-provider": {"name": "oidc", "config": {"id-token": jwt(FUTURE)}}}

    assert authorization(tmp_path, user) == f"Bearer {jwt(FUTURE)}"


@pytest.mark.exhaustive
@pytest.mark.parametrize("client_in", ["header", "form"])
@pytest.mark.real_time
async def test_an_expired_oidc_token_is_refreshed_and_a_new_refresh_token_is_saved(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], client_in: str
) -> None:
    pki, valid = SimulationPki(tmp_path), ["first"]

    async def handle(request: web.BaseRequest) -> web.Response:
        if request.path == "/.well-known/openid-configuration":
            return web.json_response({"token_endpoint": str(server.make_url("/token"))})
        header = request.headers.get("Authorization")
        if request.path == PATH:
            return web.Response(status=200 if header == f"Bearer {jwt(FUTURE)}" else 401)
        form = await request.post()
        is_known = {"header": header == "Basic YTpi", "form": form.get("client_secret") == "b"}
        if not is_known[client_in] or form["refresh_token"] not in valid:
            return web.Response(status=400)
        valid[:] = ["second"]
        return web.json_response({"id_token": jwt(FUTURE), "refresh_token": "second"})

    server = RawTestServer(handle)
    await server.start_server(ssl=server_tls(pki))
    url, ca = str(server.make_url("")), pki.files.client_authorities
    settings = {"idp-issuer-url": url, "client-id": "a", "client-secret": "b"}
    settings |= {"id-token": jwt(PAST), "refresh-token": "first"}

    def write(**more: str) -> str:
        user = {"auth-provider": {"name": "oidc", "config": settings | more}}
        return kubeconfig(
            tmp_path / "config", url, user=user, cluster={"certificate-authority": ca}
        )

    async with server:
        with pytest.raises(KubeconfigError, match="certificate is not valid"):
            await get(write())
        settings["idp-certificate-authority"] = ca
        config = write()
        assert [await get(config), await get(config)] == [200, 200]
        saved = load_kubeconfig(config, "", environ={}).user["auth-provider"]["config"]
        assert saved == settings | {"id-token": jwt(FUTURE), "refresh-token": "second"}
        with pytest.raises(KubeconfigError, match="did not refresh the OIDC token: code 400"):
            await get(write())
        (tmp_path / "config.lock").touch()
        assert await get(write(**{"refresh-token": "second"})) == 200
        assert capsys.readouterr().err == ""
        valid.append("first")
        assert await get(write()) == 200
        assert "refresh token cannot be saved" in capsys.readouterr().err
