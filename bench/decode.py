"""Decoding speed for 1,000 and 5,000 nodes with images and conditions."""

import json
from collections.abc import Iterator
from functools import partial

from bench import clusters
from bench.figure import Figure, cpu_s
from springtide.engine.devices.family import DeviceFamily
from springtide.model.ledger import Ledger
from springtide.state.assemble import assemble
from springtide.state.registry import PlacementPolicies, build_families
from springtide.wire.documents import decode
from springtide.wire.k8s.kinds import LIST_DECODER
from springtide.wire.source import InputSource


def measure() -> Iterator[Figure]:
    data = _node_list(5_000)
    size = len(data) / 1e6
    typed = cpu_s(lambda: LIST_DECODER.decode(data), repeat=3)
    decode_s = cpu_s(lambda: decode([InputSource(name="nodes.json", data=data)]), repeat=3)
    plain = cpu_s(lambda: json.loads(data), repeat=2)
    yield Figure("typed pass", size / typed, "MB/s", f"{size:.0f} MB in {typed:.3f} s of CPU")
    yield Figure("to records", size / decode_s, "MB/s", f"{decode_s:.3f} s of CPU for 5,000 nodes")
    yield Figure(
        "speed-up over json.loads", plain / decode_s, "times", "the same bytes in the same run"
    )
    yield from _to_ledgers()


def _to_ledgers() -> Iterator[Figure]:
    families = build_families(None, PlacementPolicies())
    for count in (1_000, 5_000):
        sources = [InputSource(name="nodes.json", data=_node_list(count))]
        took_s = cpu_s(partial(_to_ledger, sources, families), repeat=5)
        yield Figure(f"{count:,} nodes to a ledger", took_s * 1e3, "ms", "with 8 cards each")


def _to_ledger(sources: list[InputSource], families: dict[str, DeviceFamily]) -> Ledger:
    return assemble(decode(sources), families).ledger


def _node_list(count: int) -> bytes:
    items = [clusters.node(index, 20, images=50) for index in range(count)]
    return json.dumps({"apiVersion": "v1", "items": items, "kind": "List"}).encode()
