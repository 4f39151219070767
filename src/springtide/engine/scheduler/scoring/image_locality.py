"""ImageLocality: prefers nodes that already have the pod's images.

Each image's size is scaled by the fraction of nodes that have it, so that a rare large image does
not attract all its pods to a few nodes.
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Final

import numpy as np

from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.engine.scheduler.scoring.interface import SCORE_MAX, ScoreResult, unnormalized
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.columns import Bool, Int64, Interner
from springtide.model.ledger import Ledger
from springtide.model.node import NodeImage

MIB: Final = 2**20
BYTES_MIN: Final = 23 * MIB
"""Totals up to this size score 0."""
BYTES_MAX: Final = 1000 * MIB
"""The size per container at which the score reaches its maximum."""
LEDGERS_MAX: Final = 8

_REGISTRIES: Final = ("", "docker.io/", "docker.io/library/")
"""The container runtime reports short names with the default registry."""
_NO_SETS: Final = (np.zeros(0, np.int64), np.zeros(0, np.int64))

ImageSets = Interner[tuple[NodeImage, ...]]


class ImageLocality:
    name = "ImageLocality"

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        scores = image_scores(info.preferences.images, ledger, ledger.count)
        return unnormalized(scores.take(ledger.imageset[selected.cells]))


def image_scores(images: Sequence[str], ledger: Ledger, node_count: int | Int64) -> Int64:
    """Return the score of each distinct image set in a cluster of this size, or of a column of sizes."""
    totals: Int64 = np.zeros((*np.shape(node_count)[:1], len(ledger.imagesets)), np.int64)
    index = _image_index(ledger.imagesets)
    nodes = np.bincount(ledger.imageset[: ledger.count], minlength=len(ledger.imagesets))
    for name in images:
        sets, sizes = index.lookup(_full_name(name))
        if len(sets):
            spread = int(nodes[sets].sum()) / node_count
            totals[..., sets] += (sizes * spread).astype(np.int64)
    highest = BYTES_MAX * max(len(images), 1)
    scores: Int64 = SCORE_MAX * (np.clip(totals, BYTES_MIN, highest) - BYTES_MIN)
    return scores // (highest - BYTES_MIN)


def has_largest_image(images: Iterable[str], ledger: Ledger) -> Bool:
    """Return which rows have the largest of those images that any node has."""
    index = _image_index(ledger.imagesets)
    names = [name for image in images for name in _listed_names(image)]
    if (largest := index.largest(names)) is None:
        return np.zeros(ledger.count, np.bool_)
    has_image = np.zeros(len(ledger.imagesets), np.bool_)
    has_image[index.lookup(largest)[0]] = True
    return has_image.take(ledger.imageset[: ledger.count])


def has_all_images(images: Iterable[str], ledger: Ledger) -> Bool:
    """Return which rows list every one of the images."""
    has_all = np.ones(ledger.count, np.bool_)
    for name in images:
        has_all &= has_largest_image((name,), ledger)
    return has_all


def listed_bytes(image: str, ledger: Ledger) -> int:
    """Return the size with which nodes list an image, or 0 if none does."""
    index = _image_index(ledger.imagesets)
    return max(int(index.lookup(name)[1].max(initial=0)) for name in _listed_names(image))


def largest_listed_bytes(ledger: Ledger) -> int:
    """Return the size of the largest image that any node lists."""
    return _image_index(ledger.imagesets).largest_bytes()


def missing_bytes(images: Iterable[str], ledger: Ledger) -> Int64:
    """Return what each row has to pull of those images that any node lists."""
    missing = np.zeros(ledger.count, np.int64)
    for name in set(images):
        missing[~has_largest_image((name,), ledger)] += listed_bytes(name, ledger)
    return missing


class _ImageIndex:
    """Maps an image name to the image sets that contain it, with its size in each."""

    def __init__(self, imagesets: ImageSets) -> None:
        self._imagesets = imagesets
        self._indexed_count = 0
        self._sizes: dict[str, dict[int, int]] = {}
        self._bytes_max: dict[str, int] = {}
        self._largest_bytes = 0
        self._columns: dict[str, tuple[Int64, Int64]] = {}

    def lookup(self, name: str) -> tuple[Int64, Int64]:
        """Return the codes of the sets that hold the image, and its sizes there."""
        self._refresh()
        sizes = self._sizes.get(name)
        if sizes is None:
            return _NO_SETS
        columns = self._columns.get(name)
        if columns is None:
            columns = self._columns[name] = _column(sizes.keys()), _column(sizes.values())
        return columns

    def largest(self, names: Iterable[str]) -> str | None:
        """Return the largest of those images that a set holds."""
        self._refresh()
        known = [name for name in names if name in self._bytes_max]
        return max(known, key=self._bytes_max.__getitem__) if known else None

    def largest_bytes(self) -> int:
        """Return the size of the largest image that a set holds."""
        self._refresh()
        return self._largest_bytes

    def _refresh(self) -> None:
        added = self._imagesets.values[self._indexed_count :]
        if not added:
            return
        for code, images in enumerate(added, self._indexed_count):
            for image in images:
                self._largest_bytes = max(self._largest_bytes, image.size_bytes)
                for name in image.names:
                    self._sizes.setdefault(name, {}).setdefault(code, image.size_bytes)
                    self._bytes_max[name] = max(self._bytes_max.get(name, 0), image.size_bytes)
        self._indexed_count = len(self._imagesets)
        self._columns.clear()


@lru_cache(maxsize=LEDGERS_MAX)
def _image_index(imagesets: ImageSets) -> _ImageIndex:
    return _ImageIndex(imagesets)


def _column(values: Iterable[int]) -> Int64:
    return np.array(list(values), np.int64)


def _listed_names(image: str) -> list[str]:
    """Return the names under which a node may list an image. Runtimes drop a digest's tag."""
    names = [_full_name(image)]
    tagged, _, digest = image.partition("@")
    if digest and ":" in tagged.rpartition("/")[2]:
        names.append(f"{tagged.rpartition(':')[0]}@{digest}")
    return [prefix + name for name in names for prefix in _REGISTRIES]


def _full_name(name: str) -> str:
    """Append `:latest` if the name has no tag."""
    return name if ":" in name.rpartition("/")[2] else f"{name}:latest"
