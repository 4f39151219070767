"""Parametrizes the store contract over all backends."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.contract.apiserver_backend import REAL_KUBERNETES, SHARED
from tests.contract.kubernetes_backend import KUBERNETES
from tests.contract.memory_backend import MEMORY
from tests.support.harness.etcd_backend import ETCD
from tests.support.harness.stores import BackendFactory, ScenarioRunner

BACKENDS = (
    *(pytest.param(factory, id=factory.name) for factory in (MEMORY, KUBERNETES)),
    *(
        pytest.param(factory, id=factory.name, marks=pytest.mark.e2e)
        for factory in (ETCD, REAL_KUBERNETES)
    ),
)


@pytest.fixture(scope="session", autouse=True)
def shared_api_server() -> Iterator[None]:
    """Stop the shared API server."""
    yield
    SHARED.close()


@pytest.fixture(params=BACKENDS)
def run_scenario(request: pytest.FixtureRequest, tmp_path: Path) -> ScenarioRunner:
    """Return a function that runs a scenario on the current backend."""
    factory: BackendFactory = request.param
    if factory.missing:
        pytest.skip(factory.missing)
    return lambda scenario: factory.run_scenario(scenario, tmp_path)
