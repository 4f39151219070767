"""The part of a simulation that finds room for the pods of CapacityBuffers.

They get what all other pods leave. Those that have room hold it against scale-down.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Sequence
from functools import cached_property
from itertools import filterfalse
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.request_planner import problem_finder
from springtide.engine.autoscaler.any_order import node_share
from springtide.engine.autoscaler.nominations import hold_nominated
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.templates.builder import is_node_ready
from springtide.model.capacity_request import is_spare, virtual_owner
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cache import ClusterCache
from springtide.state.capacity.bookings import pack_spare
from springtide.state.cluster_state import ClusterState

SMALL_SHARE: Final = 1 / 8
"""A real pod that takes the room of a pod with at most this part of a node wastes little."""


class OpenBuffer(msgspec.Struct, frozen=True, kw_only=True):
    """A buffer's virtual pods, which are in the cache. One that we only respect gets no nodes."""

    label: str
    pods: tuple[Pod, ...]
    adds_nodes: bool


class BufferRoom(msgspec.Struct, frozen=True, kw_only=True):
    """How many pods of a buffer are `ready` to be replaced by real ones, and what the others lack.

    With an `obstacle`, no node is on its way for some. With a `gap`, the pods cannot be evaluated.
    """

    ready: int = 0
    obstacle: str = ""
    gap: str = ""


class BufferPlanner:
    """Serves one simulation, which calls the methods in their order.

    Buffers avoid the `unusable` nodes, and take the `unneeded` ones last.
    """

    def __init__(
        self,
        buffers: Sequence[OpenBuffer],
        cache: ClusterCache,
        unusable: Container[str],
        unneeded: Container[str],
    ) -> None:
        self.pods: list[Pod] = []
        """The pods for which nodes may be added."""
        self.avoided: set[str] = set()
        """The nodes on which a small pod would spoil the room of a large one."""
        self.awaits_nodes = False
        self._buffers = buffers
        self._cache = cache
        self._unusable = unusable
        self._unneeded = unneeded
        self._respected: list[Pod] = []
        self._planned: list[tuple[Pod, str]] = []
        self._gaps: dict[str, str] = {}
        self._ready: Counter[str] = Counter()

    def withdraw(self, state: ClusterState) -> ClusterState:
        """Return the state without the pods of buffers."""
        if not self._buffers:
            return state
        snapshot, problem_of = state.snapshot, problem_finder(self._cache, state)
        for buffer in self._buffers:
            if gap := problem_of(buffer.pods[0]):
                self._gaps[buffer.label] = gap
            else:
                (self.pods if buffer.adds_nodes else self._respected).extend(buffer.pods)
        pending = tuple(filterfalse(is_spare, snapshot.pending))
        return replace(state, snapshot=replace(snapshot, pending=pending))

    def without_fitting(
        self, state: ClusterState, overlay: Overlay, pending: list[Pod]
    ) -> list[Pod]:
        """Leave out the pods of buffers if all have room.

        A plan packs them otherwise than `hold` does, and could add a node that would go again.
        """
        if not self.pods:
            return pending
        real = list(filterfalse(is_spare, pending))
        with overlay.trial():
            unheld = [pod for pod in real if pod.uid not in overlay.ledger.holdings]
            fill_nodes(unheld, state.tables, overlay, state.classifier)
            packed = pack_spare(self.pods, self._nodes, state.tables, overlay, state.classifier)
        return pending if packed.unplaced else real

    def take(self, plan: ScaleUpPlan) -> ScaleUpPlan:
        """Return the plan without the pods of buffers on existing nodes: no scheduler binds them."""
        if not self.pods:
            return plan
        self._planned = [(pod, node) for pod, node in plan.on_existing if is_spare(pod)]
        new_nodes = (node for step in plan.steps for node in step.nodes)
        self.awaits_nodes = any(is_spare(pod) for node in new_nodes for pod in node.pods)
        real = tuple((pod, node) for pod, node in plan.on_existing if not is_spare(pod))
        return replace(plan, on_existing=real)

    def hold(self, state: ClusterState, overlay: Overlay, inputs: ScaleDownInput) -> ScaleDownInput:
        """Hold the buffers' room, after that of all other pods, and keep its nodes."""
        if not self._buffers:
            return inputs
        tables, classifier = state.tables, state.classifier
        planned = [pair for pair in self._planned if pair[1] not in self._unusable]
        placed = hold_nominated(planned, tables, overlay, classifier)
        rest = [pod for pod in self.pods if pod.uid not in tables.ledger.holdings]
        placed += pack_spare(rest, self._nodes, tables, overlay, classifier).placed
        self.avoided = {
            node
            for pod_class, node in {(classifier.classify(pod), node) for pod, node in placed}
            if node_share(pod_class, tables.ledger, node) > SMALL_SHARE
        }
        placed += pack_spare(self._respected, self._nodes, tables, overlay, classifier).placed
        self._ready.update(virtual_owner(pod) for pod, _ in placed)
        return replace(inputs, kept=frozenset((*inputs.kept, *(node for _, node in placed))))

    def rooms(self, unhelped: Iterable[tuple[Sequence[Pod], str]]) -> dict[str, BufferRoom]:
        """Return the outcome by label, given the pods that got no node with the reasons."""
        obstacles: dict[str, str] = defaultdict(str)
        for pods, message in unhelped if self.pods else ():
            obstacles |= dict.fromkeys(map(virtual_owner, filter(is_spare, pods)), message)
        return {
            item.label: BufferRoom(
                ready=self._ready[item.label],
                obstacle=obstacles[item.label],
                gap=self._gaps.get(item.label, ""),
            )
            for item in self._buffers
        }

    @cached_property
    def _nodes(self) -> list[str]:
        """Return the usable nodes, with those that are least likely to go first."""
        cache = self._cache

        def key(name: str) -> tuple[bool, int, str]:
            count = sum(not (pod.is_daemon or pod.is_mirror) for pod in cache.pods_on(name))
            return name in self._unneeded, -count, name

        ready = (name for name, node in cache.nodes.items() if is_node_ready(node))
        return sorted((name for name in ready if name not in self._unusable), key=key)
