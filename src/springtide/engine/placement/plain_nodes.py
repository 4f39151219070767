"""Separates plain nodes from HAMi nodes, for pods whose device model depends on the node."""

import numpy as np

from springtide.engine.placement.classes import PodClass
from springtide.model.columns import Bool, Rows
from springtide.model.ledger import Ledger


def is_plain(ledger: Ledger, family: str, rows: Rows) -> Bool:
    """Return which rows are not HAMi nodes of this family."""
    plain = ~ledger.is_registered(family, rows)
    names = ledger.hami_nodes.get(family)
    if names:
        plain[plain] = [ledger.nodes[row].name not in names for row in rows[plain].tolist()]
    return plain


def has_all_families(pod_class: PodClass, ledger: Ledger, rows: Rows) -> Bool:
    """Return which rows register every device family that the class requests."""
    registered = np.ones(len(rows), np.bool_)
    for request in pod_class.device_requests:
        registered &= ledger.is_registered(request.family, rows)
    return registered
