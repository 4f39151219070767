"""Finds the running pods that keep a pod off a node by a host port or an anti-affinity."""

from collections.abc import Iterator
from itertools import islice
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.trial import PodTrial
from springtide.engine.scheduler.framework.inter_pod_affinity import (
    ANTI_AFFINITY_MISMATCH,
    EXISTING_ANTI_AFFINITY_MISMATCH,
    scope_of,
)
from springtide.engine.scheduler.framework.node_ports import NodePorts, conflicts
from springtide.engine.scheduler.preemption.pods_by_node import PodsByNode
from springtide.model.affinity_terms import resolve_anti_affinity
from springtide.model.ledger import Ledger
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

ROWS_MAX: Final = 3
"""How many nodes are tried without the anti-affinity of their pods."""


def conflicting_pods(
    pod: Pod, rejection: Rejection, row: int, trial: PodTrial, residents: PodsByNode
) -> Iterator[Pod]:
    """Yield the pods behind a row's rejection; none unless a port or an anti-affinity causes it."""
    ledger, pod_class = trial.tables.ledger, trial.class_of(pod)
    if rejection.rule == NodePorts.name:
        for other in residents.on(row):
            holding = ledger.holdings.get(other.uid)
            if holding and conflicts(pod_class.ports, holding.ports):
                yield other
    elif ANTI_AFFINITY_MISMATCH in rejection.reasons:
        for term in pod.spec.neighbours.anti_affinity:
            scope = scope_of(term, pod_class.info, ledger)
            for other in _in_domain(term.topology_key, row, ledger, residents):
                if scope.contains(other.namespace, other.labels):
                    yield other
    elif EXISTING_ANTI_AFFINITY_MISMATCH in rejection.reasons:
        yield from _avoiding(pod, row, ledger, residents)


def suggest_foreign_relaxation(
    pod: Pod, trial: PodTrial, residents: PodsByNode, overlay: Overlay
) -> Iterator[SuggestedChange]:
    """Yield the pods that would have to drop their anti-affinity for this one to fit."""
    ledger, rows = overlay.ledger, list[int]()
    for rejection, rejected in trial.rejections(pod).items():
        if EXISTING_ANTI_AFFINITY_MISMATCH in rejection.reasons:
            rows += rejected
    for row in islice(rows, ROWS_MAX):
        avoiding = list(_avoiding(pod, row, ledger, residents))
        terms = (term for other in avoiding for term in other.spec.neighbours.anti_affinity)
        if any(term.exclusive_unit for term in terms):
            continue  # An operator has written it, so the job's owner has nothing to drop.
        others = {other.uid: other.key for other in avoiding}
        with overlay.trial():
            for holding in overlay.release_all(list(others)):
                indexed = holding.indexed_pod and replace(holding.indexed_pod, anti_affinity=())
                overlay.hold(replace(holding, indexed_pod=indexed))
            fits = trial.fits_row(pod, row)
        if fits:
            names = join_truncated(sorted(others.values()))
            yield SuggestedChange(
                kind=ChangeKind.DROP_AFFINITY,
                text=f"drop the required pod anti-affinity of {names}",
                subject=f"pod anti-affinity of {names}",
                node=trial.name(row),
            )
            return


def _avoiding(pod: Pod, row: int, ledger: Ledger, residents: PodsByNode) -> Iterator[Pod]:
    """Yield the pods whose anti-affinity keeps a pod off a row."""
    namespace_labels = ledger.namespaces.get(pod.namespace, {})
    keys = {term.topology_key for term in ledger.pod_index.anti_affinity_terms.values}
    for key in sorted(keys):
        for other in _in_domain(key, row, ledger, residents):
            terms = resolve_anti_affinity(other.spec.neighbours.anti_affinity, other.namespace)
            if any(
                term.topology_key == key
                and term.matches(pod.namespace, pod.labels, namespace_labels)
                for term in terms
            ):
                yield other


def _in_domain(key: str, row: int, ledger: Ledger, residents: PodsByNode) -> Iterator[Pod]:
    """Yield the pods on the nodes that share a row's value of a label."""
    value = ledger.nodes[row].labels.get(key)
    if value is None:
        return
    for other_row, node in enumerate(ledger.nodes):
        if node.labels.get(key) == value:
            yield from (pod for pod in residents.on(other_row) if pod.uid in ledger.holdings)
