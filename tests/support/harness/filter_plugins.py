"""Helpers for running filter plugins on a few nodes."""

from collections.abc import Mapping, Sequence

import numpy as np

from springtide.base import quantity
from springtide.engine.placement.classes import bound_holding
from springtide.engine.scheduler.framework.framework import PASSES, Framework, FrameworkConfig
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.pod_label_index import to_indexed_pod
from springtide.model.rejection import Rejection
from springtide.model.resources import Resources
from springtide.model.storage import StorageObjects

CAPACITY = tuple((name, quantity.parse("1Gi")) for name in ("cpu", "memory", "pods"))


def resource_list(resources: Mapping[str, str | int]) -> Resources:
    """Return a resource list, zeros included."""
    return tuple((name, quantity.parse(str(text))) for name, text in sorted(resources.items()))


def container(resources: Mapping[str, str | int], *, is_sidecar: bool = False) -> Container:
    return Container(name="any", requests=resource_list(resources), is_sidecar=is_sidecar)


def pod(spec: PodSpec | None = None, *, name: str = "pending", on: str = "") -> Pod:
    return Pod(namespace="default", name=name, uid=name, spec=spec or PodSpec(), node_name=on)


def large_node(name: str = "node", labels: Mapping[str, str] | None = None) -> Node:
    return Node(name=name, labels=labels or {}, allocatable=CAPACITY)


Namespaces = Mapping[str, Mapping[str, str]]


def ledger_of(
    nodes: Sequence[Node], running: Sequence[Pod] = (), namespaces: Namespaces | None = None
) -> Ledger:
    """Return a ledger with these nodes and running pods."""
    ledger = Ledger()
    ledger.namespaces = namespaces or {}
    for node in nodes:
        ledger.add_node(node)
    for running_pod in running:
        row = ledger.rows[running_pod.node_name]
        ledger.hold(bound_holding(running_pod, row, indexed_pod=to_indexed_pod(running_pod)))
    return ledger


def filter_nodes(
    pending: Pod,
    nodes: Sequence[Node],
    running: Sequence[Pod] = (),
    config: FrameworkConfig | None = None,
    *,
    storage: StorageObjects | None = None,
    namespaces: Namespaces | None = None,
) -> list[Rejection | None]:
    """Return each node's rejection, or None where the pod fits."""
    ledger = ledger_of(nodes, running, namespaces)
    framework = Framework(config, storage)
    prepared = framework.prepare(build_pod_info(pending, with_identity=True), ledger)
    verdicts = framework.evaluate(prepared, ledger, np.arange(ledger.count))
    rows = zip(
        verdicts.rule.tolist(),
        verdicts.detail.tolist(),
        verdicts.unresolvable.tolist(),
        strict=True,
    )
    return [
        None if code == PASSES else framework.rejection(prepared, code, bits, is_final)
        for code, bits, is_final in rows
    ]


def filter_node(
    spec: PodSpec,
    node: Node,
    running: Sequence[PodSpec] = (),
    config: FrameworkConfig | None = None,
) -> Rejection | None:
    """Filter one node that runs pods with the given specs."""
    others = [
        pod(other, name=f"other-{index}", on=node.name) for index, other in enumerate(running)
    ]
    (rejection,) = filter_nodes(pod(spec), [node], others, config)
    return rejection


def resolvable(rule: str, *reasons: str) -> Rejection:
    """Return a rejection that preemption could resolve."""
    return Rejection(rule=rule, reasons=reasons)


def unresolvable(rule: str, *reasons: str) -> Rejection:
    """Return a rejection that preemption cannot resolve."""
    return Rejection(rule=rule, reasons=reasons, is_unresolvable=True)
