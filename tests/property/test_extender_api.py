"""Fuzzes the extender with valid and invalid requests from its OpenAPI document."""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
import requests
import schemathesis
from hypothesis import given, settings
from schemathesis import GenerationMode
from schemathesis.checks import not_a_server_error
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    response_headers_conformance,
    response_schema_conformance,
    status_code_conformance,
    unsupported_method,
)

from springtide.apps.extender.endpoints import ENDPOINTS, WHY
from springtide.wire.openapi import Endpoint
from tests.support.harness.extender import (
    FailingCluster,
    FakeCluster,
    RunningExtender,
    running_extender,
)

EXAMPLES = 50
FEW_EXAMPLES = 5
"""For /v1/why, which starts a process for each request."""
SECONDS_MAX = 10.0
CHECKS = [
    not_a_server_error,
    status_code_conformance,
    content_type_conformance,
    response_headers_conformance,
    response_schema_conformance,
    unsupported_method,
]
"""Invalid bodies need not get an error status: kube-scheduler reads only 200 responses."""


class ExtenderThread:
    """An extender that runs in a thread, and calls to it."""

    def __init__(self) -> None:
        self.world = FakeCluster()
        self.world.add_node("a")
        self.url = ""
        self._loop = asyncio.new_event_loop()
        self._ready, self._end = threading.Event(), asyncio.Event()
        self._running: RunningExtender | None = None

    def run(self) -> None:
        self._loop.run_until_complete(self._run())
        self._loop.close()

    async def _run(self) -> None:
        async with running_extender(FailingCluster(self.world.store)) as running:
            self._running = running
            self.url = f"http://{running.calls.host}:{running.calls.port}"
            self._ready.set()
            await self._end.wait()

    def wait(self) -> None:
        """Wait until the extender is serving."""
        assert self._ready.wait(SECONDS_MAX)

    def stop(self) -> None:
        self._loop.call_soon_threadsafe(self._end.set)

    def places_a_pod(self) -> bool:
        """Return whether a pod is placed on the only node, and delete the pod again."""
        placing = asyncio.run_coroutine_threadsafe(self._place(), self._loop)
        return placing.result(SECONDS_MAX)

    async def _place(self) -> bool:
        result = await self.running.filter(self.world.add_pod("train", gpu=1), "a")
        self.world.store.delete(("", "pods"), "team", "train", {})
        self.running.scheduler.ledger.check()
        return bool(result["NodeNames"] == ["a"])

    @property
    def running(self) -> RunningExtender:
        assert self._running is not None
        return self._running


@contextmanager
def extender_thread() -> Iterator[ExtenderThread]:
    extender = ExtenderThread()
    thread = threading.Thread(target=extender.run)
    thread.start()
    try:
        extender.wait()
        yield extender
    finally:
        extender.stop()
        thread.join(SECONDS_MAX)


@pytest.fixture(scope="module")
def extender() -> Iterator[ExtenderThread]:
    """One extender for all calls: what one of them breaks, the next ones show."""
    with extender_thread() as server:
        yield server


def test_served_openapi_document_lists_every_endpoint(extender: ExtenderThread) -> None:
    document = requests.get(f"{extender.url}/openapi.json", timeout=SECONDS_MAX).json()

    documented = {
        (method.upper(), path)
        for path, operations in document["paths"].items()
        for method in operations
    }
    assert documented == {(endpoint.method, endpoint.path) for endpoint in ENDPOINTS}


CASES = [
    pytest.param(endpoint, mode, id=f"{endpoint.path}-{mode.value}")
    for endpoint in ENDPOINTS
    for mode in GenerationMode
    # An endpoint without a body or parameters has no invalid requests.
    if mode is GenerationMode.POSITIVE or endpoint.body or endpoint.parameters
]


@pytest.mark.parametrize(("endpoint", "mode"), CASES)
@pytest.mark.e2e
def test_responses_conform_to_the_openapi_document(
    endpoint: Endpoint, mode: GenerationMode, extender: ExtenderThread
) -> None:
    document = requests.get(f"{extender.url}/openapi.json", timeout=SECONDS_MAX).json()
    operation = schemathesis.openapi.from_dict(document)[endpoint.path][endpoint.method]

    with requests.Session() as session:

        @settings(max_examples=FEW_EXAMPLES if endpoint is WHY else EXAMPLES)
        @given(operation.as_strategy(generation_mode=mode))
        def call(case: schemathesis.Case[Any]) -> None:
            response = case.call(base_url=extender.url, session=session, timeout=SECONDS_MAX)
            case.validate_response(response, checks=CHECKS)

        call()

    assert extender.places_a_pod()
    assert not extender.running.log.of("bug")
