"""The plan report, from which every output format is rendered.

Its JSON form (`springtide.io/v1alpha1`, kind `Plan`) is public. It contains the explanatory text,
so that all formats use the same wording.
"""

from typing import Literal

import msgspec

from springtide.model.admission import AdmissionState
from springtide.model.topology import ChosenDomain
from springtide.state.reporting.sections import (
    ApartPod,
    ExtenderReport,
    GroupVerdict,
    InputReport,
    NotEvaluated,
    ProblemReport,
)

API_VERSION = "springtide.io/v1alpha1"


class FittingPod(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pending pod that fits an existing node."""

    pod: str
    node: str


class NodeReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A node to add, with a generated name and the pods that would run on it."""

    name: str
    pods: tuple[str, ...]


class ReasonReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A filter's rejection reason, with the number of affected pods and details."""

    rule: str
    reason: str
    count: int
    detail: str = ""


class GroupReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A node group and its size before and after the plan.

    `nodes` are the nodes to add. `why` explains why the group was or was not chosen. `objections`
    counts rejected pods by reason. `price` is the hourly price of one added node, if it is known.
    `upcoming` are the nodes for which pods wait and that are on their way, with a name once they have one.
    """

    name: str
    size_before: int
    size_after: int
    min_size: int
    max_size: int
    why: str
    nodes: tuple[NodeReport, ...] = ()
    objections: tuple[ReasonReport, ...] = ()
    price: float | msgspec.UnsetType = msgspec.UNSET
    upcoming: tuple[NodeReport, ...] | msgspec.UnsetType = msgspec.UNSET


class QuotaReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A namespace quota that is too small for one more pod.

    `limit` is the current value and `enough` the smallest sufficient one. `used` and `asked` are in
    device accounting units.
    """

    namespace: str
    resource: str
    limit: int
    used: int
    asked: int
    enough: int


class StuckReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Equivalent pods that remain unschedulable after the plan.

    `message` is kube-scheduler's message for the existing nodes, and `autoscaler_message` Cluster
    Autoscaler's for the groups, if any. `groups` has every group's reason and `closest` the nearest
    miss. If more nodes would not help, `remedy` replaces `closest`. `quota` lists exhausted
    namespace quotas. `causes` names the taints, selectors and device holders that block existing
    nodes.
    """

    pods: tuple[str, ...]
    message: str
    autoscaler_message: str = ""
    closest: GroupVerdict | None
    groups: tuple[GroupVerdict, ...]
    remedy: str = ""
    quota: tuple[QuotaReport, ...] = ()
    causes: tuple[str, ...] = ()


class TaskReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A task of a gang: how many of its pods must run, and how many would."""

    name: str
    minimum: int
    running: int


class GangReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Pods that start together or not at all.

    If `is_met`, `running` pods run after the plan. Otherwise none of `pods` is planned: `running`
    would fit alongside the rest of the plan, and `short_by` more are needed. `standing` are already
    placed. `message` is kube-scheduler's message for the next pod, and `closest` the group that
    comes nearest to fitting it. If only a limit blocks that group, `nodes_needed` and
    `nodes_allowed` count its new nodes. If more nodes would not help, `remedy` replaces `closest`.
    `domains` are those that the plan chose for a topology constraint.

    `standing` includes succeeded pods. The pods of an unmet gang appear in no other list of the
    report.
    """

    gang: str
    api: str
    minimum: int
    running: int
    standing: int
    is_met: bool
    short_by: int
    why: str
    pods: tuple[str, ...]
    tasks: tuple[TaskReport, ...] = ()
    message: str = ""
    closest: GroupVerdict | None = None
    nodes_needed: int = 0
    nodes_allowed: int = 0
    remedy: str = ""
    domains: tuple[ChosenDomain, ...] | msgspec.UnsetType = msgspec.UNSET


class OptimizationReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `--optimize cost`. Prices are per hour.

    No new nodes that run the same pods cost less than `lower_bound`, and `gap` is the fraction of the
    price above it. `greedy_pods` were placed without optimization. `pending_without_hints` pods would
    not fit the planned nodes if the placement policies alone chose where pods go.
    """

    greedy_price: float
    lower_bound: float
    gap: float
    is_timed_out: bool
    greedy_pods: tuple[str, ...]
    pending_without_hints: int


class SchedulingReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What kube-scheduler makes of the plan, for the `pods` that it places by its own scores.

    Without the plan's `spare_nodes`, the pods `at_risk` can stay pending. If the plan is not
    `is_reliable`, they still can, or the check `is_cut_off` at its limit. `message` gives the remedy.
    The plan worked in `share_held` (0 to 1) of the `orders` of arrival that were replayed. A plan that
    provably holds needs none.
    """

    pods: int
    is_reliable: bool
    is_cut_off: bool
    spare_nodes: int
    at_risk: tuple[str, ...]
    message: str
    orders: int = 0
    share_held: float = 1.0


class AdmissionReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The decision of a queue of Kueue or Volcano on the pods of one job, and their flavors."""

    system: str
    queue: str
    state: AdmissionState
    pods: tuple[str, ...]
    flavors: tuple[str, ...] = ()


class ReusedNode(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A node on which the pending pods in `starting` fit once the `evicted` ones have moved.

    One without any to evict has room for the rest of a gang, and is cordoned so that it keeps it.
    """

    name: str
    evicted: tuple[str, ...]
    starting: tuple[str, ...]


class MovesReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What to do instead of the plan: empty these `nodes`, and add only `added` nodes, by group.

    `price` is the hourly price of the latter, and `monthly_price` that of 730 hours; they are
    absent unless all have a price.
    """

    summary: str
    nodes: tuple[ReusedNode, ...]
    added: dict[str, int]
    price: float | msgspec.UnsetType = msgspec.UNSET
    monthly_price: float | msgspec.UnsetType = msgspec.UNSET


class PlanReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `springtide plan`. If `is_satisfied`, every pending pod can run.

    `price` is the hourly price of the added nodes, and `monthly_price` that of 730 hours; they are
    absent unless all nodes have a price. `price_sources` say where the prices come from.
    `currency` is absent if the user has set prices. `workloads` has the report's pods by
    `Kind/namespace/name`, without those that have no controller or group.
    `moves` is set if moving running pods saves new nodes or starts more pods. All other fields
    describe the plan without them, which is what an autoscaler does.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["Plan"] = "Plan"
    summary: str
    is_satisfied: bool
    pending: int
    fitting: tuple[FittingPod, ...]
    groups: tuple[GroupReport, ...]
    gangs: tuple[GangReport, ...] = ()
    stuck: tuple[StuckReport, ...]
    apart: tuple[ApartPod, ...]
    not_evaluated: tuple[NotEvaluated, ...]
    extenders: tuple[ExtenderReport, ...] = ()
    problems: tuple[ProblemReport, ...]
    input: InputReport
    price: float | msgspec.UnsetType = msgspec.UNSET
    optimization: OptimizationReport | msgspec.UnsetType = msgspec.UNSET
    scheduling: SchedulingReport | msgspec.UnsetType = msgspec.UNSET
    admissions: tuple[AdmissionReport, ...] = ()
    monthly_price: float | msgspec.UnsetType = msgspec.UNSET
    price_sources: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    currency: str | msgspec.UnsetType = msgspec.UNSET
    workloads: dict[str, list[str]] | msgspec.UnsetType = msgspec.UNSET
    moves: MovesReport | msgspec.UnsetType = msgspec.UNSET
