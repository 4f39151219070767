"""The real HAProxy on loopback."""

import pytest

from tests.e2e.support.local_proxy import local_proxy
from tools import servers


@pytest.fixture
def proxy():
    if servers.find_server("haproxy") is None:
        pytest.skip(servers.missing("haproxy"))
    with local_proxy() as running:
        yield running
