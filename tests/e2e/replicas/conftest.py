"""Fixtures of the replica control tests."""

from collections.abc import Iterator

import pytest

from tests.e2e.support.replicas.backends import SharedBackends, shared_backends
from tests.support.fakes.prometheus_api import FakePrometheus, prometheus


@pytest.fixture(scope="module")
def backends(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SharedBackends]:
    """One etcd and one Prometheus for all tests of a module."""
    with shared_backends(tmp_path_factory.mktemp("backends")) as running:
        yield running


@pytest.fixture(scope="module")
def api() -> Iterator[FakePrometheus]:
    with prometheus() as server:
        yield server
