"""The pod placements of a session, with an undo log for nested forks."""

from collections.abc import Iterator, Mapping
from itertools import count

import msgspec


class SessionPod(msgspec.Struct, frozen=True, kw_only=True):
    """A placed pod with its allocation annotations; `order` is its sequence number."""

    uid: str
    namespace: str
    name: str
    node: str
    annotations: Mapping[str, str]
    order: int


class SessionPods:
    def __init__(self) -> None:
        self._placed: dict[str, SessionPod] = {}
        self._undo: list[tuple[str, SessionPod | None]] = []
        self._marks: list[int] = []
        self._order = count()

    def __len__(self) -> int:
        return len(self._placed)

    def __iter__(self) -> Iterator[SessionPod]:
        """Iterate over the pods in the order in which they were placed."""
        return iter(sorted(self._placed.values(), key=lambda pod: pod.order))

    @property
    def fork_depth(self) -> int:
        """Return the number of open forks."""
        return len(self._marks)

    @property
    def changes(self) -> int:
        """Return the number of changes in open forks."""
        return len(self._undo)

    def next_order(self) -> int:
        """Return the next sequence number."""
        return next(self._order)

    def get(self, uid: str) -> SessionPod | None:
        return self._placed.get(uid)

    def add(self, pod: SessionPod) -> None:
        """Add a pod. Requires an open fork."""
        assert pod.uid not in self._placed, pod.uid
        self._placed[pod.uid] = pod
        self._undo.append((pod.uid, None))

    def pop(self, uid: str) -> SessionPod:
        """Remove and return a pod. Requires an open fork."""
        pod = self._placed.pop(uid)
        self._undo.append((uid, pod))
        return pod

    def fork(self) -> None:
        self._marks.append(len(self._undo))

    def commit(self) -> None:
        """Merge the innermost fork into its parent."""
        self._marks.pop()
        if not self._marks:
            self._undo.clear()

    def revert(self) -> None:
        """Undo the innermost fork."""
        mark = self._marks.pop()
        while len(self._undo) > mark:
            uid, before = self._undo.pop()
            if before is None:
                del self._placed[uid]
            else:
                self._placed[uid] = before
