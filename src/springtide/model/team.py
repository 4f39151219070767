"""The teams between which the gang scheduler spreads its evictions."""

from collections.abc import Mapping
from typing import NamedTuple


class Share(NamedTuple):
    """What a queue or a cohort owns of one resource, and its claim on the rest."""

    name: tuple[str, ...]
    quota: float
    weight: float
    priority: int = 0


Team = tuple[Share, ...]
"""The shares from the outermost cohort or parent down to a queue."""


class AdmittedPod(NamedTuple):
    """The priority of a pod's Workload in Kueue, and the `amount` that it costs its team.

    The team is empty if its quota is not known.
    """

    priority: int
    team: Team
    amount: float


class KueuePods(NamedTuple):
    """The pods that Kueue has `admitted`, and the terminating ones that it has `evicted`, by uid."""

    admitted: Mapping[str, AdmittedPod] = {}
    evicted: frozenset[str] = frozenset()
