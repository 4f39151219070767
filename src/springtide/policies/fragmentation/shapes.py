"""Online histogram of pod request shapes.

The most common shapes are recomputed whenever the pod count has doubled, so they reflect at least
half of all pods and cached scores are rarely invalidated. Counts are halved at `SEEN_MAX`, so old
workloads decay. Pods without device requests are ignored.
"""

from typing import Final

import msgspec

from springtide.base.resource_names import CPU
from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.placement.classes import PodClass

FIRST_PODS: Final = 64
SEEN_MAX: Final = 65_536
KINDS_MAX: Final = 4_096
SHAPES_MAX: Final = 128
COVERED_PCT: Final = 100
"""Rare shapes count too: they include the multi-device pods, which are the hardest to place."""


class RequestShape(msgspec.Struct, frozen=True, kw_only=True):
    """The device and CPU requests of `weight` pods.

    `cpu_milli` is at least 1, because free CPU is divided by it.
    """

    asks: tuple[PodDeviceRequest, ...]
    cpu_milli: int
    weight: int

    def ask_of(self, family: str) -> PodDeviceRequest | None:
        """Return the request for a family, if any."""
        return next((ask for ask in self.asks if ask.family == family), None)


_ShapeKey = tuple[tuple[PodDeviceRequest, ...], int]


class ShapeHistogram:
    """The most common shapes (`picked`), their total `weight` and a `version` counter."""

    def __init__(self) -> None:
        self.version = 0
        self.picked: tuple[RequestShape, ...] = ()
        self.weight = 0
        self._counts: dict[_ShapeKey, int] = {}
        self._kinds: dict[PodClass, _ShapeKey] = {}
        self._seen = 0
        self._since = 0

    def see(self, pod_class: PodClass, count: int = 1) -> None:
        """Record pending or scheduled pods of this class."""
        if not pod_class.asks or count < 1:
            return
        kind = self._kinds.get(pod_class)
        if kind is None:
            kind = self._kinds[pod_class] = _shape_key(pod_class)
        self._counts[kind] = self._counts.get(kind, 0) + count
        self._seen += count
        self._since += count
        if self._since >= max(FIRST_PODS, self._seen - self._since):
            self._pick()
        if self._seen >= SEEN_MAX or len(self._counts) > KINDS_MAX:
            self._forget()

    def _pick(self) -> None:
        self._since = 0
        self.version += 1
        kept: list[RequestShape] = []
        covered = 0
        # The sort is stable, so ties keep insertion order.
        for kind, count in sorted(self._counts.items(), key=lambda item: -item[1]):
            if len(kept) == SHAPES_MAX or covered * 100 >= COVERED_PCT * self._seen:
                break
            covered += count
            requests, cpu_milli = kind
            kept.append(RequestShape(asks=requests, cpu_milli=cpu_milli, weight=count))
        self.picked = tuple(kept)
        self.weight = sum(shape.weight for shape in kept)

    def _forget(self) -> None:
        """Halve all counts, dropping shapes seen only once."""
        self._counts = {kind: count // 2 for kind, count in self._counts.items() if count > 1}
        self._seen = sum(self._counts.values())
        self._since = min(self._since, self._seen)
        self._kinds.clear()


def _shape_key(pod_class: PodClass) -> _ShapeKey:
    return pod_class.asks, max(dict(pod_class.amounts).get(CPU, 0), 1)
