"""Guard: a validating webhook that blocks manual scale-down of replicas with state.

It reads the floor with the adapter's code, from the same metric that the HPA uses. The decision is
in `replicas.engine.guard`.
"""

from springtide.replicas.apps.guard.server import GuardServer
from springtide.replicas.apps.guard.settings import GuardSettings, GuardTimeouts, guard_settings

__all__ = ["GuardServer", "GuardSettings", "GuardTimeouts", "guard_settings"]
