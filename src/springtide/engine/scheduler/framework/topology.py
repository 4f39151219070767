"""Topology domains of a node label, as one code per row."""

import numpy as np
import numpy.typing as npt

from springtide.engine.scheduler.framework.label_columns import columns_of
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL

Codes = npt.NDArray[np.intp]


def topology_domains(ledger: Ledger, key: str) -> tuple[Codes, int]:
    """Return each row's domain code (0 without the label) and the number of codes."""
    if key == HOSTNAME_LABEL:
        codes = ledger.hostname[: ledger.count].astype(np.intp)
        return codes, len(ledger.known_hostnames)
    by_labelset, count = columns_of(ledger.labelsets).codes(key)
    return by_labelset[ledger.labelset[: ledger.count]], count
