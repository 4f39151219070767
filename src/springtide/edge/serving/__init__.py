"""An HTTP server with TLS reload and limits on connections, headers and bodies.

`server` runs an `application` over a list of `routes`. Importing this package loads uvicorn, so
only servers do.
"""

from springtide.edge.serving.application import (
    CLIENT_CERT_RESPONSES,
    OVERLOAD_RESPONSES,
    HttpApplication,
    RequestGuard,
    allow_all,
    require_client_cert,
)
from springtide.edge.serving.bodies import (
    BodyBudget,
    BodyBudgetError,
    BodyLimits,
    BodyTimeoutError,
    BodyTooLargeError,
    ClientDisconnectedError,
    read,
)
from springtide.edge.serving.certificates import (
    RENEWAL_S,
    CertificateError,
    CertificateFiles,
    ServerCertificates,
    watch_certificates,
)
from springtide.edge.serving.probes import HealthCheck, probe_response
from springtide.edge.serving.responses import HttpResponse, send_response, text_response
from springtide.edge.serving.routes import HttpRequest, Route
from springtide.edge.serving.server import (
    Listener,
    ListenError,
    open_listener,
    open_unix_listener,
    server_for,
)

__all__ = [
    "CLIENT_CERT_RESPONSES",
    "OVERLOAD_RESPONSES",
    "RENEWAL_S",
    "BodyBudget",
    "BodyBudgetError",
    "BodyLimits",
    "BodyTimeoutError",
    "BodyTooLargeError",
    "CertificateError",
    "CertificateFiles",
    "ClientDisconnectedError",
    "HealthCheck",
    "HttpApplication",
    "HttpRequest",
    "HttpResponse",
    "ListenError",
    "Listener",
    "RequestGuard",
    "Route",
    "ServerCertificates",
    "allow_all",
    "open_listener",
    "open_unix_listener",
    "probe_response",
    "read",
    "require_client_cert",
    "send_response",
    "server_for",
    "text_response",
    "watch_certificates",
]
