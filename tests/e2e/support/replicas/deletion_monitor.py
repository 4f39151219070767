"""Asserts that no pod is deleted while it holds state."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import PODS

POLL_S: Final = 0.1


class DeletionMonitor:
    """`lost` collects the pods that were deleted while in `stateful_pods`."""

    def __init__(self, plane: ControlPlane, app: str) -> None:
        self.stateful_pods: frozenset[str] = frozenset()
        self.lost: set[str] = set()
        self.stopped = threading.Event()
        self._plane = plane
        self._path = f"{PODS}?labelSelector=app%3D{app}"

    def watch(self) -> None:
        """Poll until stopped."""
        while not self.stopped.wait(POLL_S):
            # Read the set before listing the pods.
            stateful_pods = self.stateful_pods
            self.lost |= stateful_pods - surviving_pods(self._plane, self._path)


def surviving_pods(plane: ControlPlane, path: str) -> frozenset[str]:
    """Return the pods that exist and are not terminating."""
    pods = plane.request("GET", path)["items"]
    return frozenset(
        pod["metadata"]["name"] for pod in pods if "deletionTimestamp" not in pod["metadata"]
    )


@contextmanager
def deletion_monitor(plane: ControlPlane, app: str) -> Iterator[DeletionMonitor]:
    """Monitor an app's pods and assert that none is lost."""
    monitor = DeletionMonitor(plane, app)
    thread = threading.Thread(target=monitor.watch)
    thread.start()
    try:
        yield monitor
        assert thread.is_alive(), "the watch ended early"
    finally:
        monitor.stopped.set()
        thread.join()
    assert monitor.lost == set()
