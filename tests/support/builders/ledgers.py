"""Hypothesis strategies for ledger contents, and a comparable ledger dump."""

from collections.abc import Mapping, Sequence

from hypothesis import strategies as st

from springtide.base.selectors import label_selector
from springtide.base.taints import Taint
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.model.device import DeviceShare, Inventory, MigPlacement
from springtide.model.device_columns import DeviceColumns
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.pod import HostPort, PodSpec
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints
from springtide.model.pod_label_index import make_indexed_pod
from springtide.model.preferences import Preferences, PreferredPods
from springtide.model.resource_claims import HeldClaim
from springtide.model.volumes import DiskKind, DiskVolume
from tests.support.builders.dra import claim_allocation, share
from tests.support.builders.records import card, cards, mig_card, node

NODES: Sequence[Node] = (
    node("plain", labels={"kubernetes.io/hostname": "plain", "zone": "a"}),
    node("tainted", taints=[Taint(key="gpu")]),
    node("single", others={"nvidia.com/gpu": 10}),
    node("wide", cpu="1500m", labels={"zone": "b"}),
    node("mig", is_unschedulable=True),
    node("rich", others={f"example.com/r{index}": index + 1 for index in range(12)}),
)
_DEVICES: Mapping[int, Mapping[str, Inventory]] = {
    2: {"NVIDIA": Inventory("NVIDIA", (card(),))},
    3: {"NVIDIA": Inventory("NVIDIA", cards(5)), "Other": Inventory("Other", cards(2))},
    4: {"NVIDIA": Inventory("NVIDIA", (mig_card(), card("GPU-1")))},
}
_DISKS = tuple(DiskVolume(kind=DiskKind.GCE, name=name) for name in "de")
_DEVICE_CLAIMS = (
    HeldClaim("", claim_allocation("x")),
    HeldClaim("", share("y", memory="1Gi")),
    HeldClaim("", share("y", cores="5")),
    HeldClaim("default/shared", claim_allocation("z")),
    HeldClaim("default/other", share("y", memory="2Gi")),
)
_CELLS = (
    "memory_total", "memory_used", "cores_total", "cores_used", "slots_total", "slots_used",
    "model", "mode", "numa", "healthy", "cordoned", "opaque",
)  # fmt: skip


TERMS = st.builds(
    AffinityTerm,
    topology_key=st.sampled_from(["zone", "kubernetes.io/hostname", "rack"]),
    selector=st.sampled_from([None, label_selector({}), label_selector({"app": "a"})]),
    namespaces=st.sampled_from([(), ("x",), ("default", "x")]),
    namespace_selector=st.sampled_from([None, None, label_selector({})]),
)
INDEXED_PODS = st.builds(
    lambda namespace, labels, anti_affinity, affinity, is_terminating: make_indexed_pod(
        namespace,
        labels,
        PodSpec(
            neighbours=InterPodConstraints(
                affinity=tuple(affinity), anti_affinity=tuple(anti_affinity)
            )
        ),
        is_terminating=is_terminating,
        preferences=Preferences(away=tuple(PreferredPods(2, term) for term in anti_affinity)),
    ),
    st.sampled_from(["default", "x"]),
    st.sampled_from([(), (("app", "a"),), (("app", "b"),)]),
    st.lists(TERMS, max_size=2),
    st.lists(TERMS, max_size=1),
    st.booleans(),
)


def inventories_of(kind: int) -> Mapping[str, Inventory]:
    """Return the devices of `NODES[kind]`, by family."""
    return _DEVICES.get(kind, {})


def holdings_on(kinds: Sequence[int]) -> st.SearchStrategy[Holding]:
    """Draw a pod's usage on one of these nodes; it may overcommit."""
    return st.integers(0, len(kinds) - 1).flatmap(lambda row: holdings(row, kinds[row]))


@st.composite
def holdings(draw: st.DrawFn, row: int, kind: int) -> Holding:
    """Draw a pod's usage on a row of this node kind."""
    names = st.sampled_from(["pods", "cpu", "memory", "nvidia.com/gpu", "example.com/r11", "x/new"])
    amounts = draw(st.dictionaries(names, st.integers(0, 5000), max_size=3))
    ports = st.builds(
        HostPort, port=st.integers(80, 83), host_ip=st.sampled_from(["0.0.0.0", "::"])
    )
    shares = [
        (family, tuple(draw(st.lists(_shares(len(inventory.devices)), min_size=1, max_size=3))))
        for family, inventory in inventories_of(kind).items()
        if draw(st.booleans())
    ]
    return Holding(
        indexed_pod=draw(st.none() | INDEXED_PODS),
        uid=f"pod-{draw(st.integers(0, 30))}",
        row=row,
        amounts=tuple(sorted(amounts.items())),
        ports=tuple(draw(st.lists(ports, max_size=2))),
        shares=tuple(shares),
        claims=tuple(draw(st.lists(st.sampled_from(["a/x", "a/y"]), max_size=2, unique=True))),
        disks=tuple(draw(st.lists(st.sampled_from(_DISKS), max_size=2))),
        device_claims=tuple(
            draw(st.lists(st.sampled_from(_DEVICE_CLAIMS), max_size=2, unique_by=lambda c: c.key))
        ),
        default_requests=draw(st.none() | st.tuples(st.integers(0, 100), st.integers(0, 100))),
        namespace=draw(st.sampled_from(["a", "b"])),
        charges=draw(st.sampled_from([(), (("x/memory", 5),), (("x/cores", 1), ("x/memory", 0))])),
    )


def _shares(devices: int) -> st.SearchStrategy[DeviceShare]:
    return st.builds(
        DeviceShare,
        position=st.integers(0, devices - 1),
        slots=st.integers(0, 2),
        memory_mib=st.integers(0, 20000),
        cores=st.integers(0, 100),
        occupied=st.lists(st.builds(MigPlacement, st.integers(0, 6), st.just(1)), max_size=2).map(
            tuple
        ),
        is_opaque=st.booleans(),
    )


def content(ledger: Ledger) -> dict[str, object]:
    """Return a ledger's contents, with arrays as bytes and unused columns omitted."""
    count, resources = ledger.count, ledger.resources
    amounts = {
        name: (
            resources.allocatable[index, :count].tobytes(),
            resources.used[index, :count].tobytes(),
        )
        for index, name in enumerate(resources.names.values)
        if resources.allocatable[index, :count].any() or resources.used[index, :count].any()
    }
    return {
        "nodes": (
            list(ledger.nodes),
            list(ledger.names),
            list(ledger.hostnames),
            dict(ledger.rows),
            set(ledger.vacant),
        ),
        "unschedulable": ledger.unschedulable[:count].tobytes(),
        "taints": [ledger.taintsets.values[code] for code in ledger.taintset[:count]],
        "labels": [ledger.labelsets.values[code] for code in ledger.labelset[:count]],
        "amounts": amounts,
        "ports": {row: dict(ports) for row, ports in ledger.ports.items()},
        "claims": {row: dict(claims) for row, claims in ledger.claims.items()},
        "claimed": dict(ledger.claim_users),
        "disks": {row: dict(disks) for row, disks in ledger.disks.items()},
        "devices": {
            name: _devices(columns, count)
            for name, columns in ledger.devices.items()
            if columns.closed or (columns.inventory[:count] >= 0).any()
        },
        "quotas": ledger.quotas.counts(),
        "held claims": ledger.held_claims.counts(),
        "pod index": ledger.pod_index.content(),
        "affinity scores": ledger.pod_index.affinity_scores.content(),
        "default requests": ledger.default_requests[:, :count].tobytes(),
        "holdings": dict(ledger.holdings),
    }


def _devices(columns: DeviceColumns, count: int) -> dict[str, object]:
    def row(name: str, index: int) -> object:
        cells = getattr(columns, name)[index].tolist()
        return cells[: columns.count[index]]

    return {
        "inventories": [columns.inventory_at(index) for index in range(count)],
        "cells": {name: [row(name, index) for index in range(count)] for name in _CELLS},
        "occupied": dict(columns.occupied),
        "closed": {row: dict(reasons) for row, reasons in columns.closed.items()},
    }


def table_content(tables: ClassTables, pod_class: PodClass) -> list[object]:
    """Return a class's candidates, scores, placements and rejections."""
    ledger = tables.ledger
    candidates = tables.candidates(pod_class)
    table = tables.table(pod_class)
    scores = table.score[candidates].tobytes() if pod_class.device_requests else b""
    placements = [tables.place(pod_class, row) for row in range(ledger.count)]
    return [
        candidates.tolist(),
        scores,
        placements,
        tables.histogram(pod_class, below=ledger.count),
    ]
