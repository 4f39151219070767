"""Fuzzes the simulation server from its OpenAPI document, as an authorized client."""

import asyncio
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
import schemathesis
from hypothesis import given, settings
from schemathesis import GenerationMode
from schemathesis.checks import not_a_server_error
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    negative_data_rejection,
    response_headers_conformance,
    response_schema_conformance,
    status_code_conformance,
    unsupported_method,
)

from springtide.apps.simulation.endpoints import CHANGES, ENDPOINTS, EVALUATE, FILTER, GET
from springtide.apps.simulation.settings import AccessPolicy
from springtide.engine.simulation.bounds import SimulationBounds
from springtide.wire.openapi import Endpoint
from tests.support.harness.simulation_server import (
    CLIENT,
    RunningSimulator,
    SimulationPki,
    settings_with,
    simulator,
)
from tests.support.harness.simulation_service import A10, body, fitting_nodes, node, pod

EXAMPLES = 40
SECONDS_MAX = 20.0
CHECKED = [
    not_a_server_error,
    status_code_conformance,
    content_type_conformance,
    response_headers_conformance,
    response_schema_conformance,
    unsupported_method,
]
REJECTED = [*CHECKED, negative_data_rejection]
SETTINGS = settings_with(
    bounds=SimulationBounds(sessions_max=10_000, sessions_per_client_max=10_000),
    access=AccessPolicy(identities=frozenset({CLIENT}), calls_per_s=1e6, burst=1_000_000),
)
SESSION_PATHS = {GET.path, EVALUATE.path, *(endpoint.path for endpoint in CHANGES.values())}


class ServerThread:
    """A server that runs in a thread, and calls to it."""

    def __init__(self, folder: Path) -> None:
        self.pki = SimulationPki(folder)
        certificate, key, authority = self.pki.write_client_cert(CLIENT)
        self.cert, self.verify = (certificate, key), authority
        self._folder = folder
        self._loop = asyncio.new_event_loop()
        self._ready, self._end = threading.Event(), asyncio.Event()
        self._running: RunningSimulator | None = None

    def run(self) -> None:
        """Run the server until `stop` is called."""
        self._loop.run_until_complete(self._run())
        self._loop.close()

    async def _run(self) -> None:
        async with simulator(self._folder, pki=self.pki, settings=SETTINGS) as server:
            self._running = server
            self._ready.set()
            await self._end.wait()

    @property
    def running(self) -> RunningSimulator:
        """Return the running server."""
        assert self._ready.wait(SECONDS_MAX)
        assert self._running is not None
        return self._running

    def stop(self) -> None:
        """Stop the server."""
        self._loop.call_soon_threadsafe(self._end.set)

    def session(self) -> requests.Session:
        """Return connections of a listed client."""
        session = requests.Session()
        session.cert, session.verify = self.cert, self.verify
        # CA bundles from the environment would take precedence.
        session.trust_env = False
        return session

    def is_healthy(self) -> bool:
        """Return whether a pod still gets the node that takes it."""
        with self.session() as session:
            response = session.post(
                f"{self.running.url}/filter-simulation",
                data=body(pod(), node("t", A10)),
                timeout=SECONDS_MAX,
            )
        return fitting_nodes(response.json()) == ["t"]


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    """One server for all calls: what one of them breaks, the next ones show."""
    threaded = ServerThread(tmp_path_factory.mktemp("tls"))
    thread = threading.Thread(target=threaded.run)
    thread.start()
    try:
        assert threaded.running.url
        yield threaded
    finally:
        threaded.stop()
        thread.join(SECONDS_MAX)


def document(server: ServerThread) -> dict[str, Any]:
    """Return the document that is served."""
    with server.session() as session:
        url = f"{server.running.url}/openapi.json"
        spec: dict[str, Any] = session.get(url, timeout=SECONDS_MAX).json()
        return spec


def test_served_openapi_document_lists_every_endpoint(server: ServerThread) -> None:
    paths = document(server)["paths"]

    documented = {(method.upper(), path) for path, methods in paths.items() for method in methods}
    assert documented == {(endpoint.method, endpoint.path) for endpoint in ENDPOINTS}


CASES = [
    pytest.param(endpoint, mode, id=f"{endpoint.method}-{endpoint.path}-{mode.value}")
    for endpoint in ENDPOINTS
    for mode in GenerationMode
    # An endpoint without a body has no negative cases.
    if mode is GenerationMode.POSITIVE or endpoint.body
]


@pytest.mark.parametrize(("endpoint", "mode"), CASES)
@pytest.mark.e2e
def test_endpoint_responses_conform_to_the_openapi_document(
    endpoint: Endpoint, mode: GenerationMode, server: ServerThread
) -> None:
    operation = schemathesis.openapi.from_dict(document(server))[endpoint.path][endpoint.method]
    # An extender client reads nothing but a 200, so that wrong filter calls get one as well.
    checks = CHECKED if endpoint is FILTER or mode is GenerationMode.POSITIVE else REJECTED

    with server.session() as session:
        session_id = session.post(
            f"{server.running.url}/v1/sessions",
            json={"operationId": server.running.operation_id(), "nodes": [node("t", A10)]},
            timeout=SECONDS_MAX,
        ).json()["id"]

        @settings(max_examples=EXAMPLES)
        @given(operation.as_strategy(generation_mode=mode))
        def call(case: schemathesis.Case[Any]) -> None:
            if endpoint.path in SESSION_PATHS:
                case.path_parameters = {"id": session_id}
            response = case.call(
                base_url=server.running.url, session=session, timeout=SECONDS_MAX,
                cert=server.cert, verify=server.verify,
            )  # fmt: skip
            # A very short request timeout legitimately gives 504.
            is_timeout = response.status_code == 504 and "X-Request-Timeout" in (case.headers or {})
            skipped = [not_a_server_error] if is_timeout else []
            case.validate_response(response, checks=[e for e in checks if e not in skipped])

        call()
        session.delete(f"{server.running.url}/v1/sessions/{session_id}", timeout=SECONDS_MAX)

    assert server.is_healthy()
    assert not server.running.log.of("bug")
