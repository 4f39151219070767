"""The member status table."""

import click
from msgspec.structs import replace

from springtide.cli.replicas.table import status_lines
from springtide.replicas.wire.sidecar_api import InputPage, StatusPage

STATUS = StatusPage(
    name="chat-0",
    at="2026-01-02T03:04:05Z",
    mode="active",
    is_enabled=True,
    is_target=True,
    is_ready=True,
    is_leader=False,
    is_stopping=False,
)


def lines(status: StatusPage, *, width: int | None = None) -> list[str]:
    """Return what is shown, without colours."""
    return [click.unstyle(line) for line in status_lines(status, now_s=0, width=width)]


def test_unreachable_store_is_shown_with_the_error() -> None:
    error = "etcd cannot be reached at http://etcd-0:2379: connection refused."

    healthy = lines(STATUS)
    unreachable = lines(replace(STATUS, store_fault=error))
    narrow = lines(replace(STATUS, store_fault=error), width=60)

    assert not any(line.startswith("Store") for line in healthy)
    assert f"Store     {error}" in unreachable
    store_lines = [line for line in narrow if line.startswith("Store     etcd")]
    assert narrow[narrow.index(store_lines[0]) + 1].startswith(" " * 10)


def test_follower_shows_a_policy_that_never_scales_down() -> None:
    inputs = (InputPage(policy="cpu"), InputPage(policy="queue", never_scales_down=True))

    (line,) = (line for line in lines(replace(STATUS, inputs=inputs)) if line.startswith("Config"))

    assert "The query of queue never allows a scale-down" in line
    assert "coverageQuery" in line
    assert not any(line.startswith("Config") for line in lines(replace(STATUS, inputs=inputs[:1])))
