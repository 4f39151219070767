"""The input and the result of a loop's simulation."""

from collections.abc import Collection, Mapping, Sequence

import msgspec

from springtide.apps.autoscaler.buffer_planner import BufferRoom, OpenBuffer
from springtide.apps.autoscaler.explanations import (
    Reasons,
)
from springtide.apps.autoscaler.marks import MarkChange
from springtide.apps.autoscaler.request_planner import (
    OpenRequest,
)
from springtide.engine.autoscaler.late_instances import Correction
from springtide.engine.autoscaler.provisioning import Verdict
from springtide.engine.profiles.node_status import unix_s
from springtide.engine.scaledown.results import Unremovable
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.provider import ProviderGroup
from springtide.wire.autoscaler_status import DriftTimers, KeptNode
from springtide.wire.k8s.disruption_rules import PoolRules


class SimulationInput(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that a result depends on. The sets hold node names."""

    cache_version: int
    groups: tuple[SizedGroup, ...]
    provided: Mapping[str, ProviderGroup]
    group_of: Mapping[str, str]
    starting: frozenset[str]
    deleted: frozenset[str]
    draining: frozenset[str]
    failed: frozenset[str] = frozenset()
    requests: tuple[OpenRequest, ...] = ()
    buffers: tuple[OpenBuffer, ...] = ()
    rejoined_s: Mapping[str, float] = {}
    remembered: frozenset[str] = frozenset()
    """The groups that have a stored template."""
    drifted: frozenset[str] = frozenset()
    drift_timers: Mapping[str, DriftTimers] = {}
    terminating_s: Mapping[str, float] = {}
    """When Karpenter began to terminate each node."""
    pool_rules: Mapping[str, PoolRules] = {}
    pool_of: Mapping[str, str] = {}
    """The NodePool or node pool of each of a companion's groups."""

    def joined_s(self, node: Node) -> float:
        """Return when a node entered its group, or 0."""
        return max(unix_s(node.created) or 0.0, self.rejoined_s.get(node.name, 0.0))

    def pool(self, group: str) -> str:
        return self.pool_of.get(group, group)

    @property
    def unusable(self) -> frozenset[str]:
        return self.starting | self.deleted | self.draining


class GroupIncrease(msgspec.Struct, frozen=True, kw_only=True):
    """Nodes to request, and the pods and gangs that need them."""

    group: str
    count: int
    pods: Sequence[Pod]
    gangs: Sequence[str] = ()


class Simulation(msgspec.Struct, frozen=True, kw_only=True):
    """`unneeded` maps nodes to their groups. `protected` is used in companion mode only.

    `stranded` has, for a node that is being drained, a pod that fits on no other node.
    """

    increases: Sequence[GroupIncrease] = ()
    corrections: Sequence[Correction] = ()
    unused: Mapping[str, int] = {}
    """How many upcoming nodes of each group the plan leaves empty."""
    unhelped: Reasons = ()
    awaiting: Reasons = ()
    """The gang scheduler's pods that fit nodes which were requested before. They must not evict."""
    hints: Sequence[tuple[Pod, str | None]] = ()
    unneeded: Mapping[str, str] = {}
    unremovable: Mapping[str, int] = {}
    kept_idle: Mapping[str, Unremovable] = {}
    """What keeps each underutilized device node, the least used first."""
    protected: Collection[str] = ()
    drained_groups: Collection[str] = ()
    """The groups whose nodes a companion drains."""
    replaced: Collection[str] = ()
    """The drifted nodes that get a successor. Their drains wait for no timer."""
    blocked_drifts: Mapping[str, KeptNode] = {}
    drift_timers: Mapping[str, DriftTimers] = {}
    forbidden_drains: Mapping[str, str] = {}
    """The running drains that their NodePools no longer allow, with the reason."""
    stranded: Mapping[str, Pod] = {}
    expires_s: float = 0.0
    groups: Sequence[SizedGroup] = ()
    """The groups that were planned with, after the correction of their templates."""
    waiting_gangs: Collection[str] = ()
    booked_gangs: Collection[str] = ()
    verdicts: Mapping[str, Verdict] = {}
    """The next state of ProvisioningRequests, by UID."""
    rooms: Mapping[str, BufferRoom] = {}
    """What each CapacityBuffer has got, by label."""
    may_evict: bool = True
    """False while a buffer waits for a node. The scheduler would move pods there, as it is empty,
    and the buffer would need another."""
    marks: Sequence[MarkChange] = ()
    avoided: Mapping[str, tuple[str, ...]] = {}
    """The types of card that pending pods should leave to others, by pod key."""
    fitting: Sequence[tuple[Pod, str]] = ()
    """The pods that HAMi has rejected, but that now fit the cards of a node."""
