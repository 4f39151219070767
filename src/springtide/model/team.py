"""The teams between which the gang scheduler spreads its evictions."""

from collections.abc import Callable, Container, Mapping, Sequence
from typing import NamedTuple

from springtide.base.kueue_keys import MANAGED_LABEL
from springtide.model.pod import Pod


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


def _has_no_queue(pods: Sequence[Pod], _placed: Container[str]) -> bool:
    return not any(MANAGED_LABEL in pod.labels for pod in pods)


class KueuePods(NamedTuple):
    """The pods that Kueue has `admitted`, and the terminating ones that it has `evicted`, by uid.

    `admits_copies` tells whether Kueue would let copies of some pods start at once, and would evict
    no job for them that has one of the placed pods.
    """

    admitted: Mapping[str, AdmittedPod] = {}
    evicted: frozenset[str] = frozenset()
    admits_copies: Callable[[Sequence[Pod], Container[str]], bool] = _has_no_queue
