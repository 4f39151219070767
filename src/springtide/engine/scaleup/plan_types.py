"""Input and result types of the scale-up planner."""

from collections.abc import Mapping, Sequence
from enum import Enum, auto

import msgspec

from springtide.base.clock import Clock
from springtide.base.progress import NullProgress, ProgressReporter
from springtide.engine.gang_planning.tally import GangTally
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.estimator import NewNode
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.engine.scheduler.preemption import EvictablePods, PodsByNode
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.gang import Gang
from springtide.model.node_group import NodeGroup
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.topology import ChosenDomain
from springtide.model.workload import DaemonSet


class SizedGroup(msgspec.Struct, frozen=True, kw_only=True):
    """A group, its current size, and its template or the reason why it has none.

    `size` includes the `absent` nodes, which are requested but not in the ledger and count against
    all limits. `upcoming` of them are expected to arrive, and are filled before any group scales up.
    `blocked_by` is why the group may not scale up now.
    """

    group: NodeGroup
    size: int
    template: NodeTemplate | Rejection
    absent: int = 0
    upcoming: int = 0
    blocked_by: Rejection | None = None
    upcoming_names: tuple[str, ...] = ()
    """For reports: those of the upcoming nodes that have a name already."""

    @property
    def may_gain_node(self) -> bool:
        """Return whether a node is on its way, or may be requested."""
        return bool(self.upcoming) or (self.size < self.group.max_size and not self.blocked_by)


class PodAssignment(msgspec.Struct, frozen=True):
    """A pod, and the positions of the devices that it should get on its node."""

    pod: Pod
    devices: tuple[int, ...] = ()


NodeLayout = Mapping[str, Sequence[Sequence[PodAssignment]]]
"""By group name, new nodes with their pods."""


class PlanInput(msgspec.Struct, frozen=True, kw_only=True):
    """The input of a plan. `pending` includes the pods of `gangs`.

    The plan never relies on preemption; `evictable` and `daemon_sets` are used only for messages. It
    starts by adding the nodes of `layout`. Pods with a UID in `reserved_uids` already have capacity
    reserved.
    """

    tables: ClassTables
    classifier: PodClassifier
    pending: Sequence[Pod]
    gangs: Sequence[Gang] = ()
    groups: Sequence[SizedGroup]
    clock: Clock
    bounds: ScaleUpLimits = ScaleUpLimits()
    options: ScaleUpOptions = ScaleUpOptions()
    evictable: EvictablePods = EvictablePods(residents=PodsByNode())
    progress: ProgressReporter = NullProgress()
    layout: NodeLayout = {}
    reserved_uids: frozenset[str] = frozenset()
    daemon_sets: Sequence[DaemonSet] = ()
    is_steered: bool = False
    """Small pods will be kept off the cards that the plan has for large ones."""
    explains: bool = True
    """Whether anyone reads why pods are left out, or how often the plan holds. Both take long."""


class PlanStep(msgspec.Struct, frozen=True, kw_only=True):
    """One scale-up, with its placements and the reason for choosing the group.

    `is_min_size` marks a step that only enforces the minimum size, and `is_spare` one that only
    kube-scheduler's choices make necessary, for the pods with the keys in `spare_for`.
    `is_balanced` marks a step of a plan with equal zones, which replaces a packing that can fail.
    """

    group: NodeGroup
    size_before: int
    size_after: int
    nodes: tuple[NewNode, ...]
    reason: str
    rejected: tuple[tuple[str, str], ...] = ()
    is_min_size: bool = False
    is_spare: bool = False
    spare_for: frozenset[str] = frozenset()
    is_balanced: bool = False


class ConstraintKind(Enum):
    """What a gang lacks. The text of `DOMAIN` is a clause that follows "it"."""

    DOMAIN = auto()
    POLICY_TOPOLOGY = auto()
    MIN_RESOURCES = auto()
    OTHER = auto()


class GangResult(msgspec.Struct, frozen=True, kw_only=True):
    """The plan's result for one gang.

    If `is_met`, `tally` counts the pods that will run. Otherwise no pod is placed, `tally` counts
    those that would fit, and `obstacle` explains the next required pod (None if the gang has too
    few pods). If only a limit blocks the closest group, `nodes_allowed` of `nodes_needed` new nodes
    are possible; otherwise both are 0. `constraint` is why a gang policy or a topology constraint
    rejects the gang, and `domains` are those that the plan chose for such a constraint.
    """

    gang: Gang
    tally: GangTally
    is_met: bool
    obstacle: UnschedulablePods | None = None
    nodes_needed: int = 0
    nodes_allowed: int = 0
    constraint: str = ""
    domains: tuple[ChosenDomain, ...] = ()
    scale_up_obstacle: str = ""
    """The end of such a `constraint`: why new nodes do not help."""
    constraint_kind: ConstraintKind = ConstraintKind.OTHER


class ScaleUpPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The result of planning.

    `group_rejections` counts each group's rejected pods by reason. `unschedulable` omits the pods
    of unmet gangs, which are in `gangs`. `below_min` has the groups that could not reach their
    minimum size, with the reason. `assigned` has the devices of the pods that were placed as the
    input's layout says, by UID.
    """

    on_existing: tuple[tuple[Pod, str], ...]
    steps: tuple[PlanStep, ...]
    unschedulable: tuple[UnschedulablePods, ...]
    group_rejections: tuple[tuple[str, tuple[tuple[Rejection, int], ...]], ...]
    sizes: tuple[tuple[str, int, int], ...]
    below_min: tuple[tuple[str, Rejection], ...] = ()
    gangs: tuple[GangResult, ...] = ()
    assigned: Mapping[str, tuple[int, ...]] = {}

    @property
    def price(self) -> float | None:
        """Return the hourly price of the added nodes, or None if one of them has no price."""
        prices = {step.group.name: step.group.price for step in self.steps}
        added = [(prices[name], after - size) for name, size, after in self.sizes if after > size]
        costs = [price * count for price, count in added if price is not None]
        return round(sum(costs, 0.0), 6) if len(costs) == len(added) else None

    @property
    def placements(self) -> tuple[tuple[Pod, str], ...]:
        """Return the pods on existing nodes and then those on new ones, with their node names."""
        nodes = (node for step in self.steps for node in step.nodes)
        return (*self.on_existing, *((pod, node.name) for node in nodes for pod in node.pods))

    @property
    def spare_nodes(self) -> int:
        return sum(step.size_after - step.size_before for step in self.steps if step.is_spare)

    @property
    def obstacles(self) -> tuple[UnschedulablePods, ...]:
        """Return the unschedulable pods, followed by the obstacles of unmet gangs."""
        return (
            *self.unschedulable,
            *(result.obstacle for result in self.gangs if result.obstacle is not None),
        )


class VerifiedPlan(msgspec.Struct, frozen=True, kw_only=True):
    """A plan, and what kube-scheduler makes of its `pods`.

    `at_risk` can stay pending on the nodes of the `packed` plan. If `is_reliable`, `plan` has spare
    nodes that prevent this; otherwise it is the packed plan. `is_cut_off` means that the check
    reached its limit. Each component was replayed in at least `orders` orders, or none needed it.
    `plan` held in `share_held` of them, and left at most `pending_max` pods pending in the others.
    If it is reliable all the same, `left_out` has the UIDs of all such pods. Otherwise `unsure`
    has them, or all of a component whose check was cut off. With `has_few_orders`, the cost of a
    replay kept the orders too few to find a failure that is rare.
    """

    plan: ScaleUpPlan
    packed: ScaleUpPlan
    pods: Sequence[Pod] = ()
    at_risk: Sequence[Pod] = ()
    is_reliable: bool = True
    is_cut_off: bool = False
    orders: int = 0
    share_held: float = 1.0
    pending_max: int = 0
    left_out: frozenset[str] = frozenset()
    unsure: frozenset[str] = frozenset()
    has_few_orders: bool = False
