"""Decodes the pods, nodes and template copies in requests."""

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.simulation.bounds import SimulationBounds
from springtide.engine.simulation.errors import SimulationTooLargeError
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.wire.k8s import DecodeCache
from springtide.wire.simulation import read_node, read_pod
from springtide.wire.simulation.requests import Copies

PODS_READ_MAX: Final = 100_000
"""The intern cache is reset after this many pods, to bound its memory."""


class RequestDecoder:
    """Decodes objects, interning the parts that pods share."""

    def __init__(self, bounds: SimulationBounds) -> None:
        self._bounds = bounds
        self._cache = DecodeCache()
        self._count = 0

    def cache(self, pods: int = 1) -> DecodeCache:
        """Return the intern cache for decoding this many pods."""
        self._count += pods
        if self._count > PODS_READ_MAX:
            self._cache, self._count = DecodeCache(), pods
        return self._cache

    def pods(self, raws: Sequence[msgspec.Raw], path: str = "pods[{}]") -> list[Pod]:
        self.check_batch_size(len(raws), "pods")
        cache = self.cache(len(raws))
        return [read_pod(raw, path.format(index), cache) for index, raw in enumerate(raws)]

    def nodes(self, raws: Sequence[msgspec.Raw], copies: Sequence[Copies]) -> list[Node]:
        """Return the explicit nodes, followed by the template copies."""
        count = len(raws) + sum(entry.count for entry in copies)
        if count > self._bounds.session_nodes_max:
            raise SimulationTooLargeError(
                f"the request has {count} nodes; the limit is {self._bounds.session_nodes_max}"
            )
        nodes = [read_node(raw, f"nodes[{index}]") for index, raw in enumerate(raws)]
        for index, entry in enumerate(copies):
            nodes += _copy_template(entry, f"copies[{index}].template")
        return nodes

    def check_batch_size(self, count: int, noun: str) -> None:
        """Reject a request that exceeds the batch limit."""
        if count > self._bounds.batch_max:
            raise SimulationTooLargeError(
                f"the request has {count} {noun}; the limit is {self._bounds.batch_max}, so split "
                "it"
            )


def _copy_template(copies: Copies, path: str) -> Iterator[Node]:
    template = read_node(copies.template, path)
    prefix = copies.name_prefix or template.name
    for number in range(copies.first_number, copies.first_number + copies.count):
        yield replace(template, name=f"{prefix}-{number}")
