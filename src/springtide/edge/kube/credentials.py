"""The address, TLS settings and credentials of a kubeconfig context or of a pod's service account."""

import math
from base64 import b64decode
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import msgspec

from springtide.edge.cluster.errors import KubeconfigError
from springtide.edge.http.errors import HttpConfigError
from springtide.edge.http.tls import client_context
from springtide.edge.kube.dialer import Dialer
from springtide.edge.kube.impersonation import FIELDS, Impersonation, impersonation_headers
from springtide.edge.kube.kubeconfig import Fields, Kubeconfig, load_kubeconfig, single_context
from springtide.edge.kube.urls import (
    Url,
    basic_authorization,
    join_host_port,
    parse_url,
    proxy_from_environment,
)
from springtide.edge.machine import MachineWallClock
from springtide.model.scheduler_config import ExtenderTLSConfig

SERVICE_ACCOUNT: Final = "/var/run/secrets/kubernetes.io/serviceaccount"
TOKEN_FILE_S: Final = 60.0
"""How often a token file is read again, as in client-go, and the certificate files too."""
_NO_CREDENTIALS: Final = ("extensions", *FIELDS)
_TLS_FIELDS: Final = {"caData": "certificate-authority", "certData": "client-certificate"}


class _Cluster(msgspec.Struct, frozen=True, rename="kebab"):
    server: str
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    insecure_skip_tls_verify: bool = False
    tls_server_name: str = ""
    proxy_url: str = ""
    disable_compression: bool = False


class _User(msgspec.Struct, frozen=True, rename="kebab"):
    token: str = ""
    token_file: str = msgspec.field(default="", name="tokenFile")
    username: str = ""
    password: str = ""
    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    exec: Fields | None = None
    auth_provider: Fields | None = None


class Credentials(msgspec.Struct, frozen=True, kw_only=True):
    """How to reach a server and authenticate to it. To be loaded again after `lifetime_s`."""

    context: str
    server: Url
    proxy: Url | None
    tls: ExtenderTLSConfig
    authorization: str
    lifetime_s: float
    accepts_gzip: bool
    impersonation: Mapping[str, tuple[str, ...]]

    def dialer(self) -> Dialer:
        """Raises `KubeconfigError`."""
        if all(url is None or url.scheme != "https" for url in (self.server, self.proxy)):
            return Dialer(proxy=self.proxy)
        try:
            tls = client_context(self.tls)
        except HttpConfigError as error:
            raise KubeconfigError(
                f"The certificates of {self.context} cannot be used: "
                f"{_TLS_FIELDS.get(error.field, 'tls-server-name')}: "
                f"{error.reason.replace('keyData', 'client-key')}"
            ) from error
        return Dialer(tls=tls, server_name=self.tls.server_name, proxy=self.proxy)


def service_account(environ: Mapping[str, str]) -> Kubeconfig:
    """Return the context of the pod that we run in. Raises `KubeconfigError`."""
    host, port = environ.get("KUBERNETES_SERVICE_HOST"), environ.get("KUBERNETES_SERVICE_PORT")
    token = Path(SERVICE_ACCOUNT, "token")
    if not host or not port or not token.is_file():
        raise KubeconfigError(
            "No kubeconfig found, and not running in a cluster; specify a kubeconfig with "
            "--kubeconfig or in KUBECONFIG."
        )
    server = f"https://{join_host_port(host, port)}"
    cluster = {"server": server, "certificate-authority": f"{SERVICE_ACCOUNT}/ca.crt"}
    return single_context("in-cluster", cluster, {"tokenFile": str(token)})


def context_namespace(path: str, context: str, environ: Mapping[str, str]) -> str:
    """Return the namespace that kubectl uses without `-n`, or '' if none is set or can be read."""
    try:
        if (kubeconfig := load_kubeconfig(path, context, environ=environ)) is not None:
            return kubeconfig.namespace
        service_account(environ)
        return (
            environ.get("POD_NAMESPACE") or Path(SERVICE_ACCOUNT, "namespace").read_text().strip()
        )
    except KubeconfigError, OSError:
        return ""  # Connecting reports what matters of this.


async def load_credentials(
    kubeconfig: Kubeconfig, environ: Mapping[str, str], acts_as: Impersonation
) -> Credentials:
    """Read the context's files and run its credential plugin. Raises `KubeconfigError`."""
    try:
        return await _load(kubeconfig, environ, acts_as)
    except (ValueError, OSError, msgspec.DecodeError) as error:
        raise KubeconfigError(
            f'The context "{kubeconfig.context}" of the kubeconfig cannot be used: '
            f"{str(error).rstrip('. ')}. Log in again, correct it, or use another --context."
        ) from error


async def _load(
    kubeconfig: Kubeconfig, environ: Mapping[str, str], acts_as: Impersonation
) -> Credentials:
    cluster = _convert(kubeconfig.cluster, _Cluster)
    server, proxy = _urls(cluster, environ)
    impersonation = impersonation_headers(kubeconfig.user, acts_as)
    user, lifetime_s = _User(), math.inf
    # Credentials never cross a network in clear text.
    if server.scheme == "https" or (server.is_loopback and proxy is None):
        user, lifetime_s = await _log_in(kubeconfig, environ)
    token = (_token_from_file(user) or user.token).strip()
    if not token.isprintable():
        raise ValueError("its token contains control characters")
    has_files = any((cluster.certificate_authority, user.client_certificate, user.client_key))
    # A reload would also run the plugin, so its users read the files again only after a failure.
    if user.token_file or (has_files and user.exec is None and user.auth_provider is None):
        lifetime_s = TOKEN_FILE_S
    return Credentials(
        context=kubeconfig.context,
        server=server,
        proxy=proxy,
        tls=_tls(cluster, user) if server.scheme == "https" else ExtenderTLSConfig(),
        authorization=(token and f"Bearer {token}")
        or basic_authorization(user.username, user.password)
        or basic_authorization(server.username, server.password),
        lifetime_s=lifetime_s,
        accepts_gzip=not cluster.disable_compression,
        impersonation=impersonation,
    )


def _convert[Section: (_Cluster, _User)](fields: Fields, section: type[Section]) -> Section:
    return msgspec.convert({k: v for k, v in fields.items() if v is not None}, section)


def _urls(cluster: _Cluster, environ: Mapping[str, str]) -> tuple[Url, Url | None]:
    which = "server"
    try:
        server = parse_url(cluster.server.partition("?")[0].rstrip("/"))
        which = "proxy"
        proxy = cluster.proxy_url or proxy_from_environment(cluster.server, environ)
        return server, parse_url(proxy, is_proxy=True) if proxy else None
    except ValueError as error:
        raise ValueError(f"the {which} URL {error}") from error


async def _log_in(kubeconfig: Kubeconfig, environ: Mapping[str, str]) -> tuple[_User, float]:
    """Return the user with the credentials of its plugin or provider, and their lifetime."""
    fields = kubeconfig.user
    user = _convert(fields, _User)
    # kubectl ignores unknown fields, but a misspelled one must not make the user anonymous.
    if user == _User() and (
        unknown := [k for k in fields if fields[k] and k not in _NO_CREDENTIALS]
    ):
        raise ValueError(f"its user has no credentials, and the unknown field {unknown[0]}")
    if user.exec is not None and user.auth_provider is not None:
        raise ValueError("its user has both exec and auth-provider")
    # As in client-go, credentials in the file take precedence over the others.
    has_header = any((user.token, user.token_file, user.username))
    has_certificate = bool(user.client_certificate or user.client_certificate_data)
    if user.exec is not None and not has_header and not has_certificate:
        from springtide.edge.kube.exec_plugin import fetch_credentials  # noqa: PLC0415

        issued, expires_s = await fetch_credentials(user.exec, kubeconfig.cluster, environ)
    elif user.auth_provider is not None and not has_header:
        from springtide.edge.kube.auth_providers import fetch_token  # noqa: PLC0415

        token, expires_s = await fetch_token(user.auth_provider, kubeconfig)
        issued = {"token": token}
    else:
        return user, math.inf
    return _convert(fields | issued, _User), expires_s - MachineWallClock().unix_s()


def _token_from_file(user: _User) -> str:
    """Return the file's token, which takes precedence over `token` while it can be read."""
    if not user.token_file:
        return ""
    try:
        token = _content("tokenFile", "", user.token_file)
    except ValueError:
        if not user.token:
            raise
        return ""
    return token.decode()


def _tls(cluster: _Cluster, user: _User) -> ExtenderTLSConfig:
    is_insecure = cluster.insecure_skip_tls_verify
    authority = (cluster.certificate_authority_data, cluster.certificate_authority)
    if is_insecure and any(authority):
        raise ValueError(
            "its cluster has both insecure-skip-tls-verify and a certificate-authority"
        )
    certificate = _content(
        "client-certificate", user.client_certificate_data, user.client_certificate
    )
    return ExtenderTLSConfig(
        insecure=is_insecure,
        server_name=cluster.tls_server_name,
        ca_data=_content("certificate-authority", *authority),
        cert_data=certificate,
        # The certificate's file may hold the key too.
        key_data=_content("client-key", user.client_key_data, user.client_key) or certificate,
    )


def _content(field: str, data: str, path: str) -> bytes:
    """Return the inline data, or else the file's content; empty only if neither is set."""
    if not data and not path:
        return b""
    try:
        content = b64decode(data) if data else Path(path).read_bytes()
    except OSError as error:
        raise ValueError(f"{field} {path} cannot be read: {error.strerror}") from error
    except ValueError as error:
        raise ValueError(f"{field}-data is not valid base64") from error
    if not content.strip():
        raise ValueError(f"{field} is empty")
    return content
