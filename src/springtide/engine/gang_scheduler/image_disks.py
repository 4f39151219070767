"""Decides whether a node's disk has room for images that no pod needs there yet.

By default a kubelet evicts pods once its image disk is 85% full. It does not always remove unused
images first, so those count too. Nodes do not report their free space, so it is estimated.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cache, partial
from typing import Final

import msgspec

from springtide.base.resource_names import EPHEMERAL_STORAGE
from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.scheduler.scoring.image_locality import (
    has_largest_image,
    largest_listed_bytes,
    listed_bytes,
)
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import PULL_S_MAX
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
    """Return the disk space that images take, given the sizes in the nodes' `status.images`."""
    return UNPACKED_FACTOR * sum(listed_sizes)


class _Disk(msgspec.Struct, kw_only=True):
    """A node's image disk. `used_bytes` includes the `coming` images, which are not listed yet.

    `unknown` names a coming image whose size is not known, if there is any.
    """

    size_bytes: int
    used_bytes: int
    has_workloads: bool
    coming: set[str] = set()
    unknown: str = ""

    def add(self, sizes: Mapping[str, int]) -> None:
        self.used_bytes += stored_bytes(sizes.values())
        self.coming.update(sizes)
        for name, size in sizes.items():
            if not size:
                self.unknown = name


class ImageDisks:
    """The disks of a cycle's nodes, with the pulls that have been chosen so far."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._disks: dict[int, _Disk] = {}
        self._rows_with = cache(lambda name: has_largest_image((name,), session.ledger))
        self._listed_bytes = cache(partial(listed_bytes, ledger=session.ledger))
        self._first_pulls: dict[str, int] = {}
        self._placed: dict[int, list[Pod]] = defaultdict(list)
        for job in session.jobs.values():
            for task in job.pending:
                if (row := session.row_of(task)) is not None:
                    self._placed[row].append(task.pod)

    def missing(self, row: int, images: Iterable[str]) -> list[str]:
        """Return the images that a node does not list in its status."""
        return [name for name in images if not self._rows_with(name)[row]]

    def reserve(self, row: int, images: Iterable[str]) -> str:
        """Count images against a node's disk and return '', or else why they cannot be pulled."""
        if self._session.ledger.nodes[row].conditions.get("DiskPressure") == "True":
            return "the node has DiskPressure"
        if row not in self._disks:
            self._disks[row] = self._read(row)
        disk = self._disks[row]
        sizes = self._new_sizes(row, disk, images)
        if not sizes:  # A pod or an earlier pull brings these images anyway.
            return ""
        unknown = [name for name, size in sizes.items() if not size]
        if refusal := self._too_full(disk, sizes) or self._doubt(row, disk, unknown):
            return refusal
        disk.add(sizes)
        self._first_pulls |= dict.fromkeys(unknown, row)
        return ""

    def _too_full(self, disk: _Disk, sizes: Mapping[str, int]) -> str:
        needed_bytes = disk.used_bytes + stored_bytes(sizes.values())
        if not all(sizes.values()):
            needed_bytes += stored_bytes([largest_listed_bytes(self._session.ledger)])
        if not disk.size_bytes or needed_bytes <= _FULL_MAX * disk.size_bytes:
            return ""
        share = needed_bytes / disk.size_bytes
        return f"the disk could become {share:.0%} full, and the limit is {_FULL_MAX:.0%}"

    def _doubt(self, row: int, disk: _Disk, unknown: Sequence[str]) -> str:
        """Return why an unknown size forbids a pull, or ''. Only an idle node may take a chance."""
        if disk.unknown:
            return f"{disk.unknown} comes first, and its size is unknown"
        if disk.has_workloads and not disk.size_bytes:
            return "pods run there, and the size of the disk is unknown; set image-disk-size"
        for name in unknown:
            if disk.has_workloads:
                return f"pods run there, and no node lists the size of {name}"
            if self._first_pulls.get(name, row) != row:
                return f"another node pulls {name} first, to learn its size"
        return ""

    def _read(self, row: int) -> _Disk:
        session, node = self._session, self._session.ledger.nodes[row]
        pods = [pod for pod in session.input.node_pods.get(node.name, ()) if not pod.is_finished]
        pods += self._placed[row]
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
            if not _may_be_pulling(pod, session.now_s):
                # An image of unknown size never comes, or is too small for the node's list.
                sizes = {name: size for name, size in sizes.items() if size}
            disk.add(sizes)
        return disk

    def _new_sizes(self, row: int, disk: _Disk, images: Iterable[str]) -> dict[str, int]:
        """Return the listed size of each image that is not counted yet, or 0 if it is unknown."""
        names = [name for name in self.missing(row, images) if name not in disk.coming]
        return {name: self._listed_bytes(name) for name in names}


def _is_workload(pod: Pod) -> bool:
    """Return whether a pod is neither a DaemonSet's pod nor a static pod."""
    return not (pod.is_daemon or pod.is_mirror)


def _may_be_pulling(pod: Pod, now_s: float) -> bool:
    started_s = parse_timestamp(pod.started) or now_s
    return pod.phase == "Pending" and now_s < started_s + PULL_S_MAX
