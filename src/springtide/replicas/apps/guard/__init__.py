"""The guard: a validating webhook that keeps replicas that hold state from being scaled away by hand.

`process` composes it and `surface` answers reviews by the table of `endpoints`. `watching` knows which
workloads are guarded, `floors` how many replicas must stay: from the metric by which autoscalers are kept away
from them, too, and by the code of the adapter. What is decided is in `engine.guard`.
"""

from springtide.replicas.apps.guard.server import GuardServer
from springtide.replicas.apps.guard.settings import GuardSettings, GuardTimeouts, guard_settings

__all__ = ["GuardServer", "GuardSettings", "GuardTimeouts", "guard_settings"]
