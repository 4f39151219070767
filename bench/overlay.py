"""Cost of an overlay transaction (fork, add a node, add a pod, revert) by cluster size."""

from collections.abc import Iterator

from bench import clusters, fixtures
from bench.figure import Figure, cpu_s
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.state.assemble import assemble
from springtide.state.registry import PlacementPolicies, build_families

ROUNDS = 2_000


def measure() -> Iterator[Figure]:
    small, large = _round_s(100), _round_s(5_000)
    yield Figure("fork, add, hold, revert", large * 1e6, "us", "on 5,000 nodes x 8 cards")
    yield Figure("5,000 nodes vs 100", large / small, "times", "the same round in the same run")


def _round_s(nodes: int) -> float:
    dump = clusters.dump(nodes=nodes, placed=0, pending=0, shape_count=1, groups=20)
    families = build_families(None, PlacementPolicies())
    snapshot = assemble(fixtures.read(dump, groups=20), families)
    overlay = Overlay(snapshot.ledger)
    node = snapshot.ledger.nodes[0]
    inventory = snapshot.ledger.devices["NVIDIA"].inventory_at(0)
    assert inventory is not None

    def rounds() -> None:
        for _ in range(ROUNDS):
            overlay.fork()
            row = overlay.add_node(node, {"NVIDIA": inventory}, name="new")
            overlay.hold(Holding(uid="pod", row=row, amounts=(("cpu", 100), ("pods", 1))))
            overlay.revert()

    return cpu_s(rounds, repeat=3) / ROUNDS
