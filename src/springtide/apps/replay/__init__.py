"""`springtide replay`: reschedules a cluster's pods under two policies and compares.

`scenario` selects and orders the pods, `policy_run` places them, and `compose` builds the versioned
`report`.
"""

from springtide.apps.replay.report import ReplayReport
from springtide.apps.replay.run import PodLifetime, ReplayRequest, run

__all__ = ["PodLifetime", "ReplayReport", "ReplayRequest", "run"]
