"""Asserts that no pod is deleted while it holds state."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.objects import PODS

POLL_S: Final = 0.1


class DeletionMonitor:
    """`holding` are the pods with state; `lost` are those deleted despite it."""

    def __init__(self, plane: ControlPlane, app: str) -> None:
        self.holding: frozenset[str] = frozenset()
        self.lost: set[str] = set()
        self.ended = threading.Event()
        self._plane = plane
        self._path = f"{PODS}?labelSelector=app%3D{app}"

    def watch(self) -> None:
        """Poll until stopped."""
        while not self.ended.wait(POLL_S):
            # Read the set before listing the pods.
            holding = self.holding
            self.lost |= holding - surviving_pods(self._plane, self._path)


def surviving_pods(plane: ControlPlane, path: str) -> frozenset[str]:
    """Return the pods that exist and are not terminating."""
    listed = plane.ask("GET", path)["items"]
    return frozenset(
        each["metadata"]["name"] for each in listed if "deletionTimestamp" not in each["metadata"]
    )


@contextmanager
def deletion_monitor(plane: ControlPlane, app: str) -> Iterator[DeletionMonitor]:
    """Monitor an app's pods and assert that none is lost."""
    found = DeletionMonitor(plane, app)
    thread = threading.Thread(target=found.watch)
    thread.start()
    try:
        yield found
        assert thread.is_alive(), "nobody has watched"
    finally:
        found.ended.set()
        thread.join()
    assert found.lost == set()
