"""Tracks the bound device pods that their kubelet has not yet admitted or rejected.

Allocate names no pod: the device plugin serves whichever pod holds the node lock. A free lock
therefore does not prove that its owner was served. After one unexpected call, the owner's own call
is still to come, and would receive the devices of the next lock's owner, and so on down the queue.
So a node is locked again only when its kubelet has no call left to make.
"""

from collections.abc import Iterable
from math import inf
from typing import Final

import msgspec

from springtide.model.pod import Pod

ADMISSION_TIMEOUT_S: Final = 20.0
"""How long binds wait for the kubelet's report on a stray pod, whose call would fail one pod."""
ALLOCATED_TIMEOUT_S: Final = 1200.0
"""The same for a pod with an allocation, once its lock is free. It would run on another's devices."""
FIRST_REPORT_TIMEOUT_S: Final = 5.0
"""The same on a node that has never reported a pod. After that it counts as having no kubelet."""
DELETION_GRACE_S: Final = 10.0
"""How long the kubelet may still call Allocate for a deleted pod. Nothing reports that call's end."""


class _Unadmitted(msgspec.Struct, kw_only=True):
    key: str
    since_s: float
    timeout_s: float
    until_s: float = inf


def is_admitted(pod: Pod) -> bool:
    """Return whether the kubelet has admitted or rejected a bound pod; its first status shows it."""
    return bool(pod.started) or pod.phase != "Pending"


class KubeletAdmissions:
    """The unadmitted pods by node. Followers track them too, so a new leader starts with them."""

    def __init__(self) -> None:
        self._by_node: dict[str, dict[str, _Unadmitted]] = {}
        self._node_by_uid: dict[str, str] = {}
        self._deleted: set[str] = set()
        self._has_kubelet: dict[str, bool] = {}

    def __contains__(self, uid: str) -> bool:
        return uid in self._node_by_uid

    def nodes(self) -> Iterable[str]:
        """Return the nodes that have unadmitted pods."""
        return self._by_node

    def since_s(self, node: str) -> dict[str, float]:
        """Return when each of a node's unadmitted pods was first seen, by pod key."""
        return {entry.key: entry.since_s for entry in self._by_node.get(node, {}).values()}

    def has_kubelet(self, node: str) -> bool:
        """Return whether the node has ever reported a pod."""
        return self._has_kubelet.get(node, False)

    def expect(self, pod: Pod, node: str, *, has_allocation: bool, now_s: float) -> None:
        """Record a pod for which the kubelet will call Allocate."""
        if pod.uid not in self._node_by_uid:
            timeout_s = ALLOCATED_TIMEOUT_S if has_allocation else ADMISSION_TIMEOUT_S
            entry = _Unadmitted(key=pod.key, since_s=now_s, timeout_s=timeout_s)
            self._node_by_uid[pod.uid] = node
            self._by_node.setdefault(node, {})[pod.uid] = entry

    def on_admitted(self, pod: Pod) -> bool:
        """Handle any admitted pod, and return whether it was expected."""
        # The garbage collector also finishes pods, after their node has been forgotten.
        if not pod.is_finished or pod.uid in self:
            self._has_kubelet[pod.node_name] = True
        return self._remove(pod.uid)

    def on_deleted(self, uid: str, *, now_s: float) -> None:
        """Start the grace period of a pod that was deleted before its admission."""
        if uid in self._node_by_uid and uid not in self._deleted:
            self._deleted.add(uid)
            self._entry(uid).until_s = now_s + DELETION_GRACE_S

    def forget_node(self, name: str) -> None:
        self._has_kubelet.pop(name, None)

    def expire(self, *, now_s: float) -> None:
        """Drop the deleted pods whose grace period is over."""
        for uid in [uid for uid in self._deleted if self._entry(uid).until_s <= now_s]:
            self._remove(uid)

    def awaited(self, node: str, now_s: float) -> str:
        """Return a pod that must be admitted before the node is locked, or an empty string.

        The first call starts a pod's timeout, so the time for which it held the lock does not count.
        """
        has_kubelet = self._has_kubelet.get(node)
        if has_kubelet is False:
            return ""
        awaited = ""
        for uid, entry in self._by_node.get(node, {}).items():
            if entry.until_s == inf:
                entry.until_s = now_s + (entry.timeout_s if has_kubelet else FIRST_REPORT_TIMEOUT_S)
            if now_s < entry.until_s:
                awaited = awaited or entry.key
            elif uid not in self._deleted:
                self._has_kubelet.setdefault(node, False)
        return awaited

    def _entry(self, uid: str) -> _Unadmitted:
        return self._by_node[self._node_by_uid[uid]][uid]

    def _remove(self, uid: str) -> bool:
        node = self._node_by_uid.pop(uid, None)
        if node is None:
            return False
        self._deleted.discard(uid)
        del self._by_node[node][uid]
        if not self._by_node[node]:
            del self._by_node[node]
        return True
