"""The image caches of a simulation's nodes, and the time that pulls take."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.engine.gang_scheduler.image_disks import stored_bytes
from springtide.model.node import Node, NodeImage
from springtide.model.pod import Pod

GC_LOW: Final = 0.8
_GC_HIGH: Final = 0.85
"""The kubelet's default `imageGCLowThresholdPercent` and `imageGCHighThresholdPercent`."""
_BUILD: Final = "\0"

_Images = tuple[str, ...]


def with_new_build(pod: Pod, build: str) -> Pod:
    """Return a pod with other images of the same size."""
    images = tuple(f"{_original(name)}{_BUILD}{build}" for name in pod.preferences.images)
    return replace(pod, preferences=replace(pod.preferences, images=images))


class ImageCaches:
    """The images on each node's disk, whose size is in `disks`. `image_bytes` has the listed sizes.

    Like a default kubelet, a node pulls for one pod at a time, and finishes even if the pod goes.
    """

    def __init__(
        self,
        nodes: Iterable[Node],
        disks: Mapping[str, int],
        image_bytes: Mapping[str, int],
        bytes_per_s: int,
    ) -> None:
        self.nodes = {node.name: replace(node, images=()) for node in nodes}
        self._disks = disks
        self._image_bytes = image_bytes
        self._bytes_per_s = bytes_per_s
        self._cached: dict[str, list[_Images]] = defaultdict(list)
        self._due_s: dict[tuple[str, _Images], int] = {}

    def is_requested(self, node: str, pod: Pod) -> bool:
        """Return whether a node has a pod's images or is pulling them."""
        images = pod.preferences.images
        return images in self._cached[node] or (node, images) in self._due_s

    def request(self, node: str, pod: Pod, now_s: int) -> int:
        """Return when a node has a pod's images, which it pulls if it must."""
        images, cached = pod.preferences.images, self._cached[node]
        if images in cached:
            cached.remove(images)
            cached.append(images)
            return now_s
        if (node, images) not in self._due_s:
            queued = {key[1]: at_s for key, at_s in self._due_s.items() if key[0] == node}
            missing = set(images).difference(*cached, *queued)
            size = sum(self._image_bytes[_original(name)] for name in missing)
            begin_s = max([now_s, *queued.values()])
            self._due_s[node, images] = begin_s + round(size / self._bytes_per_s)
        return self._due_s[node, images]

    def next_event_s(self) -> float:
        """Return when the next pull ends."""
        return min(self._due_s.values(), default=inf)

    def finish(self, until_s: float, pods: Iterable[Pod]) -> bool:
        """Store the images whose pulls have ended, and return whether there were any.

        The images that `pods` use stay.
        """
        done = [key for key, at_s in self._due_s.items() if at_s <= until_s]
        in_use = {(pod.node_name, pod.preferences.images) for pod in pods} if done else set()
        for node, images in done:
            del self._due_s[node, images]
            cached = self._cached[node]
            cached.append(images)
            self._collect_garbage(node, [entry for entry in cached if (node, entry) not in in_use])
            listed = tuple(
                NodeImage((name, f"{name}:latest"), self._image_bytes[_original(name)])
                for name in sorted(set[str]().union(*cached))
            )
            self.nodes[node] = replace(self.nodes[node], images=listed)
        return bool(done)

    def _collect_garbage(self, node: str, idle: Iterable[_Images]) -> None:
        """Remove unused images from a full disk, the least recently used first."""
        if self._share_used(node) < _GC_HIGH:
            return
        for images in idle:
            if self._share_used(node) <= GC_LOW:
                return
            self._cached[node].remove(images)

    def _share_used(self, node: str) -> float:
        names = set[str]().union(*self._cached[node])
        used_bytes = stored_bytes(self._image_bytes[_original(name)] for name in names)
        return used_bytes / self._disks[node]


def _original(name: str) -> str:
    return name.partition(_BUILD)[0]
