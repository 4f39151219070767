"""Online histogram of pod request shapes.

The most common shapes are recomputed whenever the pod count has doubled, so they reflect at least
half of all pods and cached scores are rarely invalidated. Counts are halved at `POD_COUNT_MAX`, so
old workloads decay. Pods without device requests are ignored.
"""

from typing import Final

import msgspec

from springtide.base.resource_names import CPU
from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.placement.classes import PodClass

FIRST_PODS: Final = 64
POD_COUNT_MAX: Final = 65_536
KINDS_MAX: Final = 4_096
SHAPES_MAX: Final = 128
COVERED_PCT: Final = 100
"""Rare shapes count too: they include the multi-device pods, which are the hardest to place."""


class RequestShape(msgspec.Struct, frozen=True, kw_only=True):
    """The device and CPU requests of `weight` pods.

    `cpu_milli` is at least 1, because free CPU is divided by it.
    """

    requests: tuple[PodDeviceRequest, ...]
    cpu_milli: int
    weight: int

    def request_for(self, family: str) -> PodDeviceRequest | None:
        """Return the request for a family, if any."""
        return next((request for request in self.requests if request.family == family), None)


_ShapeKey = tuple[tuple[PodDeviceRequest, ...], int]


class ShapeHistogram:
    """The most common shapes, their total `weight` and a `version` counter."""

    def __init__(self) -> None:
        self.version = 0
        self.common: tuple[RequestShape, ...] = ()
        self.weight = 0
        self._counts: dict[_ShapeKey, int] = {}
        self._keys: dict[PodClass, _ShapeKey] = {}
        self._pod_count = 0
        self._new_pod_count = 0

    def observe(self, pod_class: PodClass, count: int = 1) -> None:
        """Record pending or scheduled pods of this class."""
        if not pod_class.device_requests or count < 1:
            return
        key = self._keys.get(pod_class)
        if key is None:
            key = self._keys[pod_class] = _shape_key(pod_class)
        self._counts[key] = self._counts.get(key, 0) + count
        self._pod_count += count
        self._new_pod_count += count
        if self._new_pod_count >= max(FIRST_PODS, self._pod_count - self._new_pod_count):
            self._select_common()
        if self._pod_count >= POD_COUNT_MAX or len(self._counts) > KINDS_MAX:
            self._decay()

    def _select_common(self) -> None:
        self._new_pod_count = 0
        self.version += 1
        shapes: list[RequestShape] = []
        covered = 0
        # The sort is stable, so ties keep insertion order.
        for key, count in sorted(self._counts.items(), key=lambda item: -item[1]):
            if len(shapes) == SHAPES_MAX or covered * 100 >= COVERED_PCT * self._pod_count:
                break
            covered += count
            requests, cpu_milli = key
            shapes.append(RequestShape(requests=requests, cpu_milli=cpu_milli, weight=count))
        self.common = tuple(shapes)
        self.weight = sum(shape.weight for shape in shapes)

    def _decay(self) -> None:
        """Halve all counts, dropping shapes seen only once."""
        self._counts = {key: count // 2 for key, count in self._counts.items() if count > 1}
        self._pod_count = sum(self._counts.values())
        self._new_pod_count = min(self._new_pod_count, self._pod_count)
        self._keys.clear()


def _shape_key(pod_class: PodClass) -> _ShapeKey:
    return pod_class.device_requests, max(dict(pod_class.amounts).get(CPU, 0), 1)
