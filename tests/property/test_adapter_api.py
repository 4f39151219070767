"""Fuzzes the adapter from its OpenAPI document, with and without the front proxy."""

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
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    response_schema_conformance,
    status_code_conformance,
    unsupported_method,
)

from springtide.replicas.apps.adapter.endpoints import (
    CUSTOM_ENDPOINTS,
    EXTERNAL_ENDPOINTS,
    openapi,
)
from springtide.runtime.health import HEALTHZ, READYZ
from springtide.wire.openapi import Endpoint
from tests.support.fakes.prometheus_api import FakePrometheus, prometheus
from tests.support.harness.adapter import (
    FRONT,
    E,
    FakeAuthApi,
    RunningAdapter,
    S,
    running_adapter,
    value_path,
)

EXAMPLES = 20
SECONDS_MAX = 10.0
CHECKS = [
    status_code_conformance,
    content_type_conformance,
    response_schema_conformance,
    unsupported_method,
]
"""503 is expected: it makes an HPA hold its replica count."""


class AdapterThread:
    """An adapter that runs in a thread, with the files that its clients need."""

    def __init__(self, folder: Path) -> None:
        self.url = ""
        self.front = folder / "front.pem"
        self.authority_file = folder / "serving-ca.pem"
        self._folder = folder
        self._auth_api = FakeAuthApi()
        self._auth_api.scale("chat", replicas=1, running=1)
        self._loop = asyncio.new_event_loop()
        self._ready, self._end = threading.Event(), asyncio.Event()
        self.running: RunningAdapter | None = None

    def run(self, api: FakePrometheus) -> None:
        self._loop.run_until_complete(self._run(api))
        self._loop.close()

    async def _run(self, api: FakePrometheus) -> None:
        async with running_adapter(
            self._folder, self._auth_api, api, serves_custom_metrics=True
        ) as running:
            pair = self._auth_api.front_ca.issue_cert("front.test", common_name=FRONT)
            pair.private_key_and_cert_chain_pem.write_to_path(str(self.front))
            running.pki.serving_ca.cert_pem.write_to_path(str(self.authority_file))
            self.running, self.url = running, f"https://localhost:{running.calls.port}"
            self._ready.set()
            await self._end.wait()

    def wait(self) -> None:
        """Wait until the adapter is serving."""
        assert self._ready.wait(SECONDS_MAX)

    def stop(self) -> None:
        self._loop.call_soon_threadsafe(self._end.set)

    def session(self, *, is_front: bool) -> requests.Session:
        """Return a front-proxy or anonymous session."""
        session = requests.Session()
        # Authorities and proxies that the environment names are not for this machine.
        session.trust_env = False
        session.verify = str(self.authority_file)
        if is_front:
            session.cert = str(self.front)
            session.headers["X-Remote-User"] = "hpa"
        return session

    def is_responsive(self) -> bool:
        with self.session(is_front=True) as session:
            response = session.get(f"{self.url}{value_path(E)}", timeout=SECONDS_MAX)
            return response.status_code == 200


@pytest.fixture(scope="module")
def adapter(tmp_path_factory: pytest.TempPathFactory) -> Iterator[AdapterThread]:
    """One adapter for all calls: what one of them breaks, the next ones show."""
    server = AdapterThread(tmp_path_factory.mktemp("adapter"))
    with prometheus() as api:
        api.put_member(E, 2, member="chat-0", age_s=-3600)
        api.put_member(S, 1, member="chat-0", age_s=-3600)
        thread = threading.Thread(target=server.run, args=(api,))
        thread.start()
        try:
            server.wait()
            yield server
        finally:
            server.stop()
            thread.join(SECONDS_MAX)


CASES = [
    pytest.param(endpoint, mode, is_front, id=f"{endpoint.path}-{mode.value}-{is_front}")
    for endpoint in (*EXTERNAL_ENDPOINTS, *CUSTOM_ENDPOINTS, HEALTHZ, READYZ)
    for mode in GenerationMode
    # An endpoint without parameters has no invalid requests.
    if mode is GenerationMode.POSITIVE or endpoint.parameters
    for is_front in (True, False)
]


@pytest.mark.parametrize(("endpoint", "mode", "is_front"), CASES)
@pytest.mark.e2e
def test_responses_conform_to_the_openapi_document(
    endpoint: Endpoint, mode: GenerationMode, adapter: AdapterThread, *, is_front: bool
) -> None:
    operation = schemathesis.openapi.from_dict(openapi())[endpoint.path][endpoint.method]

    with adapter.session(is_front=is_front) as session:

        @settings(max_examples=EXAMPLES)
        @given(operation.as_strategy(generation_mode=mode))
        def call(case: schemathesis.Case[Any]) -> None:
            response = case.call(
                base_url=adapter.url,
                session=session,
                timeout=SECONDS_MAX,
                verify=session.verify,
            )
            case.validate_response(response, checks=CHECKS)
            assert is_front or endpoint.is_public or response.status_code in {401, 404, 405}

        call()

    assert adapter.is_responsive()
    assert adapter.running is not None
    assert not adapter.running.log.of("bug")
