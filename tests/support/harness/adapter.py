"""Runs a metrics adapter over loopback TLS with a fake API server and Prometheus."""

import asyncio
import json
import ssl
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

import trustme

from springtide.edge.kube.transport import ApiRequest, ApiResponse, Query
from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.edge.serving import CertificateFiles, Listener, ServerCertificates, open_listener
from springtide.replicas.apps.adapter import (
    AdapterClocks,
    AdapterServer,
    AdapterSettings,
    AdapterTimeouts,
    ServedMetric,
)
from springtide.replicas.apps.adapter.upstream import UpstreamClient
from springtide.replicas.engine.metrics import MetricDefinition, MetricRole
from springtide.replicas.prometheus import PrometheusClient, PrometheusConfig
from springtide.runtime.service import Listeners
from tests.support.fakes.prometheus_api import FakePrometheus
from tests.support.harness import loopback
from tests.support.harness.extender import until
from tests.support.harness.loopback import CapturedLog, call

E: Final = "hpa_expect_replicas"
S: Final = "hpa_stateful_index"
CHAT: Final = "labelSelector=hpa_target_name%3Dchat"
ROOT: Final = "/apis/external.metrics.k8s.io/v1beta1"
FRONT: Final = "front-proxy-client"
HPA: Final = "X-Remote-User: hpa\r\nX-Remote-Group: system:authenticated\r\n"

EXPECTED: Final = MetricDefinition(name=E, series=(E, f"{E}_count"), role=MetricRole.EXPECTED)
INDEX: Final = MetricDefinition(
    name=S, series=(S, f"{S}_count"), role=MetricRole.INDEX, checks_members=True
)
SERVED: Final = (ServedMetric(metric=EXPECTED), ServedMetric(metric=INDEX))


def value_path(metric: str, namespace: str = "game", query: str = CHAT) -> str:
    """Return the request path of an external metric."""
    return f"{ROOT}/namespaces/{namespace}/{metric}?{query}"


class FakeAuthApi:
    """Fakes the authentication, authorization and scale APIs."""

    def __init__(self) -> None:
        self.front_ca = trustme.CA()
        self.names: tuple[str, ...] = (FRONT,)
        self.tokens: dict[str, str] = {}
        self.denied: set[str] = set()
        self.scales: dict[str, Mapping[str, Any]] = {}
        self.pods: list[Mapping[str, Any]] = []
        self.records: dict[str, Mapping[str, str]] = {}
        self.is_down = False
        self.forbidden: set[str] = set()
        self.requests: list[ApiRequest] = []

    async def send(self, request: ApiRequest) -> ApiResponse:
        self.requests.append(request)
        if self.is_down:
            return ApiResponse(status=500, body=b"{}")
        if request.path.rpartition("/")[2] in self.forbidden:
            return ApiResponse(status=403, body=b"{}")
        document = self._respond(request)
        if document is None:
            return ApiResponse(status=404, body=b"{}")
        return ApiResponse(
            status=201 if request.method == "POST" else 200, body=json.dumps(document).encode()
        )

    def stream(self, path: str, query: Query) -> Any:
        raise AssertionError("the adapter follows nothing")

    def requests_to(self, fragment: str) -> list[ApiRequest]:
        """Return the requests whose path contains `fragment`."""
        return [request for request in self.requests if fragment in request.path]

    def _respond(self, request: ApiRequest) -> Any:
        path = request.path
        if path.endswith("/extension-apiserver-authentication"):
            data = {
                "requestheader-client-ca-file": self.front_ca.cert_pem.bytes().decode(),
                "requestheader-allowed-names": json.dumps(self.names),
            }
            return {"data": data}
        if path.endswith("/tokenreviews"):
            assert request.body is not None
            name = self.tokens.get(request.body["spec"]["token"])
            return {"status": {"authenticated": bool(name), "user": {"username": name or ""}}}
        if path.endswith("/subjectaccessreviews"):
            assert request.body is not None
            return {"status": {"allowed": request.body["spec"]["user"] not in self.denied}}
        if path.endswith("-hpa-records"):
            name = path.rpartition("/")[2]
            records = self.records.get(name.removesuffix("-hpa-records"))
            return None if records is None else {"metadata": {"name": name}, "data": records}
        if path.endswith("/pods"):
            return {"items": self.pods}
        return self.scales.get(path)

    def scale(
        self,
        name: str,
        *,
        replicas: int,
        running: int,
        namespace: str = "game",
        resource: str = "statefulsets",
    ) -> None:
        """Set the scale of a workload."""
        path = f"/apis/apps/v1/namespaces/{namespace}/{resource}/{name}/scale"
        status = {"replicas": running, "selector": f"app={name}"}
        self.scales[path] = {"spec": {"replicas": replicas}, "status": status}


class RunningAdapter:
    def __init__(
        self, server: AdapterServer, endpoints: Listeners, log: CapturedLog, pki: Pki
    ) -> None:
        assert endpoints.pages is not None
        self.server = server
        self.calls: Listener = endpoints.calls
        self.probes: Listener = endpoints.pages
        self.certificates = endpoints.certificates
        self.log = log
        self.pki = pki

    async def get(
        self, path: str, *, headers: str = HPA, tls: ssl.SSLContext | None = None
    ) -> loopback.RawResponse:
        """Send a request as the front proxy, on behalf of a user."""
        return await call(self.calls, "GET", path, extra=headers, tls=tls or self.pki.front_proxy())

    async def value(self, metric: str, *, query: str = CHAT, namespace: str = "game") -> str:
        """Return a metric's value, or the error code and reason."""
        response = await self.get(value_path(metric, namespace, query))
        document = json.loads(response.body)
        if response.status != 200:
            return f"{response.status} {document['message'].partition(':')[0]}"
        (item,) = document["items"]
        return str(item["value"])


class Pki:
    """Server and client certificates."""

    def __init__(self, folder: Path, auth_api: FakeAuthApi) -> None:
        self.folder = folder
        self.serving_ca = trustme.CA()
        self._auth_api = auth_api
        self.files = CertificateFiles(
            certificate=str(folder / "tls.pem"), key=str(folder / "tls.key")
        )
        self.renew()

    def renew(self) -> None:
        """Rotate the serving certificate."""
        pair = self.serving_ca.issue_cert("localhost")
        pair.cert_chain_pems[0].write_to_path(self.files.certificate)
        pair.private_key_pem.write_to_path(self.files.key)

    def front_proxy(self, name: str = FRONT, ca: trustme.CA | None = None) -> ssl.SSLContext:
        """Return a TLS context with a front-proxy client certificate."""
        context = self.anonymous()
        (ca or self._auth_api.front_ca).issue_cert(f"{name}.test", common_name=name).configure_cert(
            context
        )
        return context

    def anonymous(self) -> ssl.SSLContext:
        """Return a TLS context without a client certificate."""
        context = ssl.create_default_context()
        self.serving_ca.configure_trust(context)
        return context


@asynccontextmanager
async def running_adapter(
    folder: Path,
    auth_api: FakeAuthApi,
    prometheus: FakePrometheus,
    *,
    served: Sequence[ServedMetric] = SERVED,
    upstream: UpstreamClient | None = None,
    serves_custom_metrics: bool = False,
) -> AsyncIterator[RunningAdapter]:
    """Run an adapter and assert that it logs no unexpected exception."""
    log, pki, stop = CapturedLog(), Pki(folder, auth_api), asyncio.Event()
    calls, probes = open_listener("127.0.0.1:0"), open_listener("127.0.0.1:0")
    async with PrometheusClient(PrometheusConfig(url=prometheus.url)) as client:
        server = AdapterServer(
            auth_api,
            client,
            settings=AdapterSettings(
                served=tuple(served),
                serves_custom_metrics=serves_custom_metrics,
                deadlines=AdapterTimeouts(drain_s=1.0),
            ),
            clocks=AdapterClocks(MachineClock(), MachineWallClock()),
            log=log,
            upstream=upstream,
        )
        endpoints = Listeners(calls=calls, certificates=ServerCertificates(pki.files), pages=probes)
        task = asyncio.create_task(server.run(endpoints, stop))
        try:
            await _wait_until_serving(log, task)
            yield RunningAdapter(server, endpoints, log, pki)
        finally:
            stop.set()
            try:
                await task
            finally:
                calls.socket.close()
                probes.socket.close()
    assert not log.of("bug"), log.of("bug")


async def _wait_until_serving(log: CapturedLog, task: asyncio.Task[None]) -> None:
    await until(lambda: log.of("serving") or task.done())
    if task.done():
        task.result()
