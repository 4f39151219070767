"""Finds the nodes that pending pods could use if they were empty. `emptying` then tries them."""

from collections.abc import Collection, Mapping, Sequence

import msgspec
import numpy as np

from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaledown.drainability import is_workload
from springtide.engine.scaledown.eligibility import EligibilityChecker
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod


class EmptiedNodes(msgspec.Struct, frozen=True, kw_only=True):
    """The pods that leave each node, and their `destinations` by UID.

    `holdings` take the room for their replacements.
    """

    evicted: Mapping[str, Sequence[Pod]] = {}
    destinations: Mapping[str, str] = {}
    holdings: Sequence[Holding] = ()

    def apply(self, overlay: Overlay) -> None:
        """Move the pods."""
        uids = (pod.uid for pods in self.evicted.values() for pod in pods)
        overlay.release_all([uid for uid in uids if uid in overlay.ledger.holdings])
        overlay.hold_all(self.holdings)


def usable_nodes(
    cluster: ScaleDownInput, options: ScaleDownOptions, now_s: float, classes: Collection[PodClass]
) -> dict[PodClass, list[str]]:
    """Return the candidates for removal that each class fits once they are empty, if there are any.

    The cheapest come first, then those with the fewest pods. The ledger is left unchanged.
    """
    tables, ledger = cluster.tables, cluster.tables.ledger
    checker, overlay = EligibilityChecker(cluster, options, now_s), Overlay(ledger)
    is_relevant = np.zeros(ledger.count, np.bool_)
    for pod_class in classes:
        is_relevant[Account(tables, pod_class).usable_rows()] = True
    is_relevant &= ~ledger.unschedulable[: ledger.count]
    pods_on = {
        name: workload(cluster, name, now_s)
        for name, row in ledger.rows.items()
        if is_relevant[row] and not checker.check(name)
    }
    names = sorted(pods_on, key=lambda name: (cluster.price_of(name), len(pods_on[name]), name))
    rows = [ledger.rows[name] for name in names]
    usable = {}
    with overlay.trial():
        EmptiedNodes(evicted=pods_on).apply(overlay)
        for pod_class in classes if names else ():
            fits = np.isin(rows, tables.candidates(pod_class))
            if fits.any():
                usable[pod_class] = [names[index] for index in np.flatnonzero(fits)]
    return usable


def workload(cluster: ScaleDownInput, name: str, now_s: float) -> list[Pod]:
    """Return the pods that have to leave a node for it to be empty."""
    return [pod for pod in cluster.pods_on(name) if is_workload(pod, now_s)]
