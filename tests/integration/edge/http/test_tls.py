"""Client TLS: CA bundles, server names and client certificates."""

import ssl
from pathlib import Path

import pytest
import trustme

from springtide.edge.http import HttpConfigError, HttpError, HttpUnreachableError, client_context
from springtide.edge.http.batch_client import BatchClient, HttpTarget
from springtide.model.scheduler_config import ExtenderTLSConfig
from tests.support.fakes.scripted_server import ScriptedReply, ScriptedServer, scripted_server

LONG_S = 20.0
AUTHORITY = trustme.CA()
OTHER_AUTHORITY = trustme.CA()
CA = AUTHORITY.cert_pem.bytes()
CLIENT = AUTHORITY.issue_cert("client@example.com")
CERTIFICATE = CLIENT.cert_chain_pems[0].bytes()
KEY = CLIENT.private_key_pem.bytes()


def server_context(*names: str, requires_client: bool = False) -> ssl.SSLContext:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    AUTHORITY.issue_cert(*names).configure_cert(context)
    if requires_client:
        AUTHORITY.configure_trust(context)
        context.verify_mode = ssl.CERT_REQUIRED
    return context


def post(
    extender: ScriptedServer, settings: ExtenderTLSConfig, *, url: str = ""
) -> bytes | HttpError:
    server = HttpTarget(
        url=url or extender.url, tls=client_context(settings), name=settings.server_name
    )
    with BatchClient(server) as client:
        return client.post_all([b"{}"], timeout_s=LONG_S)[0]


def ok(*_: object) -> ScriptedReply:
    return ScriptedReply(body=b"{}")


@pytest.mark.parametrize("by_file", [True, False])
def test_a_server_of_the_given_ca_is_trusted(*, by_file: bool, tmp_path: Path) -> None:
    path = tmp_path / "ca.pem"
    path.write_bytes(CA)
    settings = ExtenderTLSConfig(ca_file=str(path)) if by_file else ExtenderTLSConfig(ca_data=CA)

    with scripted_server(ok, tls=server_context("127.0.0.1")) as extender:
        response = post(extender, settings)

    assert response == b"{}"


def test_ca_data_takes_precedence_over_ca_file() -> None:
    settings = ExtenderTLSConfig(ca_file="nowhere.pem", ca_data=CA)

    with scripted_server(ok, tls=server_context("127.0.0.1")) as extender:
        response = post(extender, settings)

    assert response == b"{}"


@pytest.mark.parametrize(
    "settings", [ExtenderTLSConfig(ca_data=OTHER_AUTHORITY.cert_pem.bytes()), ExtenderTLSConfig()]
)
def test_a_server_of_another_ca_is_not_trusted(settings: ExtenderTLSConfig) -> None:
    with scripted_server(ok, tls=server_context("127.0.0.1")) as extender:
        error = post(extender, settings)

    assert isinstance(error, HttpUnreachableError)
    assert "certificate is not valid" in str(error)
    assert not extender.requests


def test_a_server_of_another_name_is_not_trusted() -> None:
    with scripted_server(ok, tls=server_context("extender.example.com")) as extender:
        error = post(extender, ExtenderTLSConfig(ca_data=CA))

    assert isinstance(error, HttpUnreachableError)
    assert not extender.requests


def test_the_server_name_is_the_one_that_is_checked() -> None:
    settings = ExtenderTLSConfig(ca_data=CA, server_name="extender.example.com")

    with scripted_server(ok, tls=server_context("extender.example.com")) as extender:
        response = post(extender, settings)

    assert response == b"{}"


def test_a_server_name_that_the_certificate_lacks_is_a_mismatch() -> None:
    settings = ExtenderTLSConfig(ca_data=CA, server_name="other.example.com")

    with scripted_server(ok, tls=server_context("127.0.0.1")) as extender:
        error = post(extender, settings)

    assert isinstance(error, HttpUnreachableError)
    assert not extender.requests


def test_insecure_client_trusts_any_server() -> None:
    with scripted_server(ok, tls=server_context("elsewhere.example.com")) as extender:
        response = post(extender, ExtenderTLSConfig(insecure=True))

    assert response == b"{}"


@pytest.mark.exhaustive
@pytest.mark.parametrize("by_file", [True, False])
def test_client_presents_its_certificate(*, by_file: bool, tmp_path: Path) -> None:
    settings = ExtenderTLSConfig(ca_data=CA, cert_data=CERTIFICATE, key_data=KEY)
    if by_file:
        for name, data in (("cert.pem", CERTIFICATE), ("key.pem", KEY)):
            (tmp_path / name).write_bytes(data)
        settings = ExtenderTLSConfig(
            ca_data=CA, cert_file=str(tmp_path / "cert.pem"), key_file=str(tmp_path / "key.pem")
        )

    with scripted_server(ok, tls=server_context("127.0.0.1", requires_client=True)) as extender:
        response = post(extender, settings)

    assert response == b"{}"


@pytest.mark.parametrize(
    "settings",
    [ExtenderTLSConfig(ca_data=CA), ExtenderTLSConfig(ca_data=CA, cert_data=CERTIFICATE)],
)
def test_client_presents_no_certificate_without_both_certificate_and_key(
    settings: ExtenderTLSConfig,
) -> None:
    with scripted_server(ok, tls=server_context("127.0.0.1", requires_client=True)) as extender:
        error = post(extender, settings)

    assert isinstance(error, HttpUnreachableError)
    assert not extender.requests


def test_minimum_version_is_tls_1_2() -> None:
    assert client_context(ExtenderTLSConfig()).minimum_version is ssl.TLSVersion.TLSv1_2


@pytest.mark.parametrize(
    ("settings", "field", "message"),
    [
        (
            ExtenderTLSConfig(insecure=True, ca_data=CA),
            "insecure",
            "specifying a root certificates file with the insecure flag is not allowed",
        ),
        (ExtenderTLSConfig(server_name=".x"), "serverName", "must not start with a dot"),
        (ExtenderTLSConfig(ca_file="nowhere.pem"), "caFile", "No such file or directory"),
        (ExtenderTLSConfig(ca_data=b"no PEM"), "caData", "no valid certificate found"),
        (ExtenderTLSConfig(ca_data=b"\xff"), "caData", "no valid certificate found"),
        (
            ExtenderTLSConfig(cert_file="nowhere.pem", key_data=KEY),
            "certFile",
            "No such file or directory",
        ),
        (
            ExtenderTLSConfig(cert_data=CERTIFICATE, key_data=b"no PEM"),
            "certData",
            "not form a valid PEM certificate and key pair",
        ),
        (
            ExtenderTLSConfig(
                cert_data=CERTIFICATE,
                key_data=AUTHORITY.issue_cert("b@example.com").private_key_pem.bytes(),
            ),
            "certData",
            "not form a valid PEM certificate and key pair",
        ),
    ],
)
def test_invalid_settings_name_the_field(
    settings: ExtenderTLSConfig, field: str, message: str
) -> None:
    with pytest.raises(HttpConfigError, match=message) as caught:
        client_context(settings)

    assert caught.value.field == field
