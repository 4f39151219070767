from types import SimpleNamespace

import pytest

from springtide.edge.kube.server_clock import ServerClock


def test_the_clock_runs_on_from_the_latest_date():
    local = SimpleNamespace(unix_s=lambda: 900.0)
    clock = ServerClock(local)

    clock.observe("Thu, 01 Jan 1970 00:01:00 GMT")
    local.unix_s = lambda: 905.0

    assert clock.unix_s() == 65


@pytest.mark.parametrize(
    "date", ["", "soon", "Thu, 32 Jan 1970 00:01:00 GMT", f"Thu, 01 Jan {'9' * 30} 00:01:00 GMT"]
)
def test_the_clock_is_the_local_one_without_a_valid_date(date):
    clock = ServerClock(SimpleNamespace(unix_s=lambda: 900.0))

    clock.observe(date)

    assert clock.unix_s() == 900
