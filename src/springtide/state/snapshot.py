"""The cluster as the engine sees it."""

import msgspec

from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scheduler.framework.default_selector import DefaultSelectors
from springtide.engine.scheduler.preemption import EvictablePods
from springtide.model.gang import Gang
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem


class ClusterSnapshot(msgspec.Struct, frozen=True, kw_only=True):
    """The ledger, node groups and unscheduled pods of a cluster.

    - `waiting`: the pending pods to plan for, including those of `gangs`
    - `apart`: pods blocked by something other than capacity, with the reason
    - `denied`: manifests that admission would reject, with the reason
    - `read_keys`: the labels that inter-pod constraints read, or None without any
    - `defaults`: the selectors for default topology spread, if it is configured
    - `evictable`: the running pods
    """

    ledger: Ledger
    groups: tuple[SizedGroup, ...]
    waiting: tuple[Pod, ...]
    gangs: tuple[Gang, ...] = ()
    apart: tuple[tuple[Pod, str], ...]
    denied: tuple[tuple[Pod, str], ...]
    problems: tuple[InputProblem, ...]
    device_notes: tuple[str, ...] = ()
    read_keys: frozenset[str] | None = None
    defaults: DefaultSelectors | None = None
    evictable: EvictablePods
