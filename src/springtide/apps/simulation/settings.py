"""Settings of the simulation server."""

from typing import Final

import msgspec

from springtide.engine.simulation.bounds import SimulationBounds
from springtide.wire.config.simulation import SimulationEntry, timeout_s
from springtide.wire.origin import Origin

MIB: Final = 1 << 20


class AccessPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """The allowed identities and the rate limit of each.

    `field` is the configuration field that lists the identities, for error messages.
    """

    identities: frozenset[str]
    calls_per_s: float = 100.0
    burst: int = 1000
    field: str = "simulation.identities"


class SimulationServerLimits(msgspec.Struct, frozen=True, kw_only=True):
    """Size limits and timeouts.

    - `bodies_bytes`: all request bodies in flight
    - `waiting`: queued requests per work queue
    - `request_s`, `body_s`: processing a request, and receiving its body
    - `leave_s`: continued service at shutdown, while the failed readiness propagates
    - `drain_s`: finishing in-flight requests after that
    """

    body_bytes: int = 128 * MIB
    bodies_bytes: int = 512 * MIB
    waiting: int = 64
    request_s: float = 10.0
    body_s: float = 60.0
    leave_s: float = 0.0
    drain_s: float = 10.0


class SimulationSettings(msgspec.Struct, frozen=True, kw_only=True):
    access: AccessPolicy
    limits: SimulationServerLimits = SimulationServerLimits()
    bounds: SimulationBounds = SimulationBounds()


def build_settings(
    entry: SimulationEntry, *, origin: Origin, leave_s: float = 0.0
) -> SimulationSettings:
    """Build the settings from the `simulation` section, validating its durations."""
    limits = entry.limits
    request_s = timeout_s(entry, origin=origin)
    return SimulationSettings(
        access=AccessPolicy(
            identities=frozenset(entry.identities),
            calls_per_s=limits.calls_per_second,
            burst=limits.burst,
        ),
        limits=SimulationServerLimits(
            body_bytes=limits.body_mib * MIB,
            bodies_bytes=max(limits.bodies_mib, limits.body_mib) * MIB,
            waiting=limits.waiting,
            request_s=request_s,
            leave_s=leave_s,
        ),
        bounds=SimulationBounds(
            nodes_max=limits.nodes,
            sessions_max=limits.sessions,
            sessions_per_client_max=limits.sessions_per_client,
            estimate_s_max=min(request_s, SimulationBounds().estimate_s_max),
        ),
    )
