"""Decides whether a node's disk has room for images that no pod needs there yet.

By default a kubelet evicts pods once its image disk is 85% full. It does not always remove unused
images first, so those count too. Nodes do not report their free space, so it is estimated.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from springtide.base.resource_names import EPHEMERAL_STORAGE
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.scheduler.scoring.image_locality import has_largest_image, listed_bytes
from springtide.model.columns import Bool
from springtide.model.gang_job import GangConfig
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.resources import amounts

UNPACKED_FACTOR: Final = 4
"""containerd lists an image's compressed size, and stores both that and the unpacked files."""
_FULL_MAX: Final = 0.7
"""The rest up to the kubelet's threshold is for the system, logs and the files that pods write."""


def disk_bytes(node: Node, config: GangConfig) -> int:
    """Return the size of the disk that holds a node's images, or 0 if it is unknown."""
    reported = amounts(node.allocatable) | amounts(node.capacity)
    return config.image_disk_bytes or reported.get(EPHEMERAL_STORAGE, 0)


def stored_bytes(listed_sizes: Iterable[int]) -> int:
    """Return how much of a disk images take, given the sizes with which nodes list them."""
    return UNPACKED_FACTOR * sum(listed_sizes)


class _Disk(msgspec.Struct, kw_only=True):
    """`used_bytes` includes the `coming` images, which the node does not list yet.

    `unknown` is one of those that has no known size, if there is any.
    """

    size_bytes: int
    used_bytes: int
    has_workloads: bool
    coming: set[str] = set()
    unknown: str = ""


class ImageDisks:
    """The disks of a cycle's nodes, with the pulls that have been chosen so far."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._disks: dict[int, _Disk] = {}
        self._listed: dict[str, Bool] = {}

    def missing(self, row: int, images: Iterable[str]) -> list[str]:
        """Return those of the images that a row does not list."""
        missing = []
        for name in dict.fromkeys(images):
            if name not in self._listed:
                self._listed[name] = has_largest_image((name,), self._session.ledger)
            if not self._listed[name][row]:
                missing.append(name)
        return missing

    def reserve(self, row: int, images: Sequence[str]) -> str:
        """Count images on a row's disk and return '', or return why they must not be pulled."""
        if self._session.ledger.nodes[row].conditions.get("DiskPressure") == "True":
            return "the node has DiskPressure"
        if row not in self._disks:
            self._disks[row] = self._read(row)
        disk = self._disks[row]
        sizes = self._new_sizes(row, disk, images)
        if refusal := _refusal(disk, sizes):
            return refusal
        _add(disk, sizes)
        return ""

    def _read(self, row: int) -> _Disk:
        session, node = self._session, self._session.ledger.nodes[row]
        pods = [pod for pod in session.input.node_pods.get(node.name, ()) if not pod.is_finished]
        disk = _Disk(
            size_bytes=disk_bytes(node, session.config),
            used_bytes=stored_bytes(image.size_bytes for image in node.images),
            has_workloads=any(map(_is_workload, pods)),
        )
        if not session.config.image_disk_bytes:
            resources = session.ledger.resources
            disk.used_bytes += resources.used.item(resources.index(EPHEMERAL_STORAGE), row)
        for pod in pods:
            sizes = self._new_sizes(row, disk, pod.preferences.images)
            if pod.phase != "Pending":
                # The pod has its images. A node lists only the largest, so an unknown one is small.
                sizes = {name: size for name, size in sizes.items() if size}
            _add(disk, sizes)
        return disk

    def _new_sizes(self, row: int, disk: _Disk, images: Iterable[str]) -> dict[str, int]:
        """Return the listed size of each image that is not counted yet, or 0 if it is unknown."""
        names = [name for name in self.missing(row, images) if name not in disk.coming]
        return {name: listed_bytes(name, self._session.ledger) for name in names}


def _refusal(disk: _Disk, sizes: dict[str, int]) -> str:
    needed_bytes = disk.used_bytes + stored_bytes(sizes.values())
    if disk.size_bytes and needed_bytes > _FULL_MAX * disk.size_bytes:
        share = needed_bytes / disk.size_bytes
        return f"the disk could become {share:.0%} full, and the limit is {_FULL_MAX:.0%}"
    if not sizes:  # A pod or an earlier pull brings these images anyway.
        return ""
    if disk.unknown:
        return f"{disk.unknown} comes first, and its size is unknown"
    # Without workloads, a full disk costs no work. The first pull there tells the image's size.
    if disk.has_workloads and not disk.size_bytes:
        return "pods run there, and the size of the disk is unknown; set image-disk-size"
    unknown = [name for name, size in sizes.items() if not size]
    if disk.has_workloads and unknown:
        return f"pods run there, and no node lists the size of {unknown[0]}"
    return ""


def _add(disk: _Disk, sizes: dict[str, int]) -> None:
    disk.used_bytes += stored_bytes(sizes.values())
    disk.coming.update(sizes)
    for name, size in sizes.items():
        if not size:
            disk.unknown = name


def _is_workload(pod: Pod) -> bool:
    """Return whether a pod is there by the scheduler's choice, unlike those that every node has."""
    return not (pod.is_daemon or pod.is_mirror)
