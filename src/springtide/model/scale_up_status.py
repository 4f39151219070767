"""What a cluster reports about the scale-ups that it has begun."""

import msgspec


class NodeClaim(msgspec.Struct, frozen=True, kw_only=True):
    """Karpenter's request for one node.

    `error` is the cloud's response to a launch that failed. `awaited` is what a launched node still
    lacks; it is empty once the node is initialized. If it `is_given_up`, the node cannot register.
    """

    name: str
    labels: dict[str, str] = {}
    created_s: float = 0.0
    node: str = ""
    provider_id: str = ""
    is_launched: bool = False
    is_terminating: bool = False
    error: str = ""
    awaited: str = ""
    is_given_up: bool = False
    instance_types: tuple[str, ...] = ()
    """Those that it allows, if it names any."""


class ScaleUpStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The scale-ups of one node group.

    - `young`: its nodes that have registered so recently that they may still be starting.
    - `requested`: how many have not registered yet. `claims` names them, if they have names.
    - `is_growing`: its scaling group is being scaled up, perhaps for other node groups.
    - `stalled`: the nodes that their provisioner still waits for after that time, with the cause.
    - `failure`: why its last scale-up failed. It is retried, in `retry_s` seconds if that is known.
    """

    young: tuple[str, ...] = ()
    requested: int = 0
    claims: tuple[str, ...] = ()
    is_growing: bool = False
    stalled: tuple[tuple[str, str], ...] = ()
    failure: str = ""
    retry_s: float | None = None
