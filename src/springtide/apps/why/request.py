"""The options of a `why` run."""

from typing import TYPE_CHECKING

import msgspec

from springtide.apps.plan.report import ReusedNode
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.state.registry import PlacementPolicies

if TYPE_CHECKING:
    from springtide.apps.plan.run import SolvedPlan


class WhyRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Options of a `why` run. `tells_all_nodes` reports every node separately."""

    names: PodSelection = PodSelection()
    policies: PlacementPolicies = PlacementPolicies()
    tells_all_nodes: bool = False
    knows_jobs: bool = True
    """False for an input without workloads and queues, in which every name is a pod's."""
    jobs: tuple[SelectedJob, ...] = ()
    """More jobs to give a verdict. Their unscheduled pods must be among those that are selected."""
    plan: SolvedPlan | None = None
    """A reliable plan for the same pending pods, which the verdicts then do not compute again."""
    waiting_max: int = 0
    """How many of the cluster's waiting jobs get a verdict, if nothing is selected."""
    is_brief: bool = False
    """Search for changes only where the default output shows them: not for each pod of a job."""
    advises: bool = True
    """False if only the verdicts and causes of jobs are shown."""
    now_s: float = 0.0
    """The Unix time, at which a pod's protection against moves may have expired."""
    reused: tuple[ReusedNode, ...] | None = None
    """The nodes that `plan` empties for the same input, which are then not searched again."""
