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
    *(pytest.param(each, id=each.name) for each in (MEMORY, KUBERNETES)),
    *(pytest.param(each, id=each.name, marks=pytest.mark.e2e) for each in (ETCD, REAL_KUBERNETES)),
)


@pytest.fixture(scope="session", autouse=True)
def shared() -> Iterator[None]:
    """Stop the shared API server."""
    yield
    SHARED.close()


@pytest.fixture(params=BACKENDS)
def play(request: pytest.FixtureRequest, tmp_path: Path) -> ScenarioRunner:
    """Return a function that runs a scenario on the current backend."""
    world: BackendFactory = request.param
    if world.missing:
        pytest.skip(world.missing)
    return lambda scene: world.play(scene, tmp_path)
