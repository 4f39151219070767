"""Measures how a busy pod leaves under pooled clients."""

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from typing import Final

import msgspec

from tests.e2e.support.serving.pooled import Client, Pool, PooledClients, http_pool, pooled
from tests.e2e.support.serving.workload import ServingWorkload
from tests.support.harness.polling import eventually

MARGIN_S: Final = 20
_STREAM_MIN_S: Final = 2


class Departure(msgspec.Struct, frozen=True, kw_only=True):
    """The times run from when the pod left its Service. It is idle once it has no connection.

    `finished` counts the streams that it was answering then, and that ended whole.
    The failures are those of all pods.
    """

    finished: int
    idle_s: float
    gone_s: float
    cut: list[str]
    errors: list[str]

    def __str__(self) -> str:
        return (
            f"idle after {self.idle_s:.0f} s, gone after {self.gone_s:.0f} s, "
            f"{self.finished} finished, {len(self.cut)} cut, {len(self.errors)} errors"
        )


@contextmanager
def on_each(
    workload: ServingWorkload,
    pods: Iterable[str],
    clients: Sequence[Client],
    pool: Pool = http_pool,
) -> Iterator[dict[str, PooledClients]]:
    """Give each pod the same clients, so that it does not matter which one is chosen to go."""
    with ExitStack() as stack:
        by_pod = {}
        for pod in pods:
            by_pod[pod] = stack.enter_context(pooled(workload, clients, pool, pod=pod))
            assert set(by_pod[pod].service.opened) == {pod}
        yield by_pod


def failures(groups: Iterable[PooledClients]) -> list[str]:
    """Return the cut streams and the errors, once each client has shown that it is still served."""
    found = []
    for clients in groups:
        clients.wait_for_replies()
        found += clients.cut + clients.errors
    return found


def wait_until_connections_are_kept(
    workload: ServingWorkload, pod: str, client: Client, pool: Pool = http_pool
) -> None:
    """In the full mode, a pod that has just joined its Service may still close connections.

    Streams that began then would make its drain look shorter than it is.
    """

    def reuses_a_connection() -> bool:
        with pooled(workload, [client], pool, pod=pod) as clients:
            eventually(lambda: len(clients.whole), lambda count: count >= 3)
            assert failures([clients]) == []
            opened = clients.service.opened
            return set(opened) == {pod} and opened[pod] < len(clients.whole)

    eventually(reuses_a_connection, bool, timeout_s=10)


def wait_for_departure(
    workload: ServingWorkload, by_pod: Mapping[str, PooledClients], *, timeout_s: float
) -> Departure:
    """Wait until one of these pods is gone."""
    (pod,) = eventually(lambda: set(by_pod) - workload.endpoints.ready(), bool, timeout_s=timeout_s)
    left_s = workload.endpoints.left_s(pod)
    eventually(lambda: set(workload.pods()), lambda pods: pod not in pods, timeout_s=timeout_s)
    gone_s = time.monotonic()
    cut, errors = [], []
    for clients in by_pod.values():
        clients.wait_for_replies()
        cut += clients.cut
        errors += clients.errors
    streams = [
        (start_s, end_s) for start_s, end_s in by_pod[pod].whole if end_s - start_s >= _STREAM_MIN_S
    ]
    return Departure(
        finished=sum(start_s < left_s < end_s for start_s, end_s in streams),
        idle_s=by_pod[pod].service.last_closed_s[pod] - left_s,
        gone_s=gone_s - left_s,
        cut=cut,
        errors=errors,
    )


def assert_drained(departure: Departure, streams_s: Sequence[float]) -> None:
    assert (departure.cut, departure.errors) == ([], []), repr(departure)
    # A client may just have been between two streams.
    assert departure.finished >= len(streams_s) - 1, f"the pod was not busy: {departure}"
    # A response that had begun cannot announce the close, so one more can follow on its connection.
    assert departure.gone_s <= 2 * max(streams_s) + MARGIN_S, str(departure)
