"""Decides which types of card a pending pod leaves to other pods.

HAMi knows nothing of the plan, and would fill a card with small pods that was bought for a large one.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from springtide.base.annotations import AVOIDED_CARDS
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scaleup.plan_types import ScaleUpPlan, SizedGroup
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.capacity_request import is_projected, virtual_owner
from springtide.model.device import Inventory
from springtide.model.pod import Pod
from springtide.state.cache import ClusterCache
from springtide.vendors.nvidia.config import FAMILY_NAME

CLAIM_S_MAX: Final = 60.0
"""A pod that has not taken a started node within this time keeps no other pod off it."""
_VENDOR: Final = re.compile(r"^(NVIDIA[- ])+")


class _Planned(msgspec.Struct, frozen=True, kw_only=True):
    """A pod, its planned node, and the memory that it takes of each card there."""

    pod: Pod
    node: str
    is_new: bool
    types: frozenset[str]
    memory_mib: int


class _Users(msgspec.Struct):
    """The planned `nodes` of one type, and their pods as priority, memory and `is_new`."""

    nodes: set[str] = set()
    pods: set[tuple[int, int, bool]] = set()


class CardPlanner:
    def __init__(self, cache: ClusterCache) -> None:
        self._cache = cache
        self._fitting_s: dict[str, float] = {}

    def avoided(
        self,
        plan: ScaleUpPlan,
        groups: Sequence[SizedGroup],
        classifier: PodClassifier,
        now_s: float,
    ) -> dict[str, tuple[str, ...]]:
        """Return the types to avoid, by pod key."""
        cache = self._cache
        self._fitting_s = {p.uid: self._fitting_s.get(p.uid, now_s) for p, _ in plan.on_existing}
        if not (
            plan.steps or any(AVOIDED_CARDS in pod.annotations for pod in cache.unbound.values())
        ):
            return {}
        planned = [
            item
            for item in _planned(plan, groups, cache, classifier)
            if now_s < self._fitting_s.get(item.pod.uid, now_s) + CLAIM_S_MAX
        ]
        users: dict[str, _Users] = defaultdict(_Users)
        for item in planned:
            for name in item.types:
                users[name].nodes.add(item.node)
                users[name].pods.add((item.pod.spec.priority, item.memory_mib, item.is_new))
        return {
            pod.key: tuple(name for name in sorted(users) if _avoids(item, name, users[name]))
            for item in planned
            if not ((pod := item.pod).gang_links or is_projected(pod))
            # The annotation would keep a pod off the nodes without HAMi too.
            and not classifier.classify(pod).allows_plain_nodes
        }


def _avoids(item: _Planned, name: str, users: _Users) -> bool:
    """A pod never makes way for one of a lower priority."""
    others = [(mib, is_new) for rank, mib, is_new in users.pods if rank >= item.pod.spec.priority]
    if name not in item.types:
        # HAMi matches substrings, so a pod that avoided A10 would also avoid its own A100.
        return bool(others) and not any(name.upper() in own.upper() for own in item.types)
    # The small pods of several nodes would crowd the first to start. So each waits for its own
    # node, and then for the large pods of the nodes that have started.
    large = [is_new for mib, is_new in others if mib >= 2 * item.memory_mib > 0]
    return len(users.nodes) > 1 and any(item.is_new or not is_new for is_new in large)


def _planned(
    plan: ScaleUpPlan, groups: Sequence[SizedGroup], cache: ClusterCache, classifier: PodClassifier
) -> Iterator[_Planned]:
    """Yield the pods that a plan puts on HAMi's NVIDIA cards."""
    templates = {s.group.name: s.template for s in groups if isinstance(s.template, NodeTemplate)}
    new = {
        node.name: dict(templates[step.group.name].inventories)
        for step in plan.steps
        for node in step.nodes
    }
    for pod, node in plan.placements:
        inventory = (new.get(node) or cache.registered.get(node, {})).get(FAMILY_NAME)
        requests = [r for r in classifier.classify(pod).device_requests if r.family == FAMILY_NAME]
        if virtual_owner(pod) or not (requests and isinstance(inventory, Inventory)):
            continue
        names = {_VENDOR.sub("", device.type).strip() for device in inventory.devices}
        types = frozenset(n for n in names if n.upper() not in FAMILY_NAME and "," not in n)
        if types and (
            portion := cache.families[FAMILY_NAME].portion(requests[0], inventory.devices[0])
        ):
            yield _Planned(
                pod=pod, node=node, is_new=node in new, types=types, memory_mib=portion.memory_mib
            )
