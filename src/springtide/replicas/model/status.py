"""The status that the leader writes and all members follow."""

import msgspec


class LowLoad(msgspec.Struct, frozen=True, gc=False):
    """The load has needed at most `replicas` since this time. Zero is before the window began."""

    since_ms: int
    replicas: int


class ScalingStatus(msgspec.Struct, frozen=True, kw_only=True):
    """A round from `current` to `expect` replicas.

    Times are Unix milliseconds. `generation` increases with every decision. `victims` names the pods
    that a Deployment's scale-down removes. `workload_replicas` is the workload's `spec.replicas`
    as the leader last saw it. `low_loads` is the running scale-down window, oldest first, from which
    the next leader continues.
    """

    current: int
    expect: int
    start_ms: int
    end_ms: int
    scaling_ms: int
    generation: int = 0
    controller_id: int = 0
    controller_name: str = ""
    reason: str = ""
    written_ms: int = 0
    victims: tuple[str, ...] = ()
    workload_replicas: int | None = None
    low_loads: tuple[LowLoad, ...] = ()
