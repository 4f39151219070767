"""`springtide plan`: the offline scale-up planner.

`run` calls the engine on a `ClusterState`, and `compose` builds the versioned `report`.
"""

from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import PlanRequest, run

__all__ = ["PlanReport", "PlanRequest", "run"]
