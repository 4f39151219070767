"""The process around the simulation service: a server of what-ifs that can change nothing.

`process` composes it. `access` says who may call and how often, `lanes` who waits for whom, `answering` how
long an answer may take and what is told of it, `surface` what is behind the `endpoints`; `learning` follows
DeviceProfiles, `live_nodes` caches the usage of existing nodes, `figures` are its metrics.
What is answered is decided in `apps.sessions`.
"""

from springtide.apps.simulation.access import ReviewToken, SimulationClocks
from springtide.apps.simulation.dispatch import context_factory
from springtide.apps.simulation.live_nodes import LiveNodeCache
from springtide.apps.simulation.profile_informer import WatchProfiles
from springtide.apps.simulation.server import SimulationServer
from springtide.apps.simulation.settings import (
    AccessPolicy,
    SimulationServerLimits,
    SimulationSettings,
    build_settings,
)

__all__ = [
    "AccessPolicy",
    "LiveNodeCache",
    "ReviewToken",
    "SimulationClocks",
    "SimulationServer",
    "SimulationServerLimits",
    "SimulationSettings",
    "WatchProfiles",
    "build_settings",
    "context_factory",
]
