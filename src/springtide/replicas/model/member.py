"""Members and their protection records."""

from typing import Final

import msgspec

TARGET_LABEL: Final = "hpa_scaling_target"
READY_LABEL: Final = "hpa_scaling_ready"
"""Both labels have the value `1` or `0`."""


class Member(msgspec.Struct, frozen=True, kw_only=True):
    """A member as its peers see it. Members are ordered by ID and name.

    - `boot`: identifies one run of the process, and changes on restart.
    - `index`: the member's own index; if None, its rank is used.
    - `target`: the workload's name.
    - `address`, `labels`: supplied by the application.
    - `is_pod_ready`, `deletion_cost`: known only for pods.
    - `follows_victims`: it drains when the leader names it, and not by its index.
    - `may_hold_state`: such a member has not yet ruled out state from before it started.
    - `is_failing`: its application fails the sidecar's checks or shows no load, and claims no state.
    - `is_server_down`: the kubelet finds a container unready that is not the sidecar.
    """

    id: int
    name: str
    has_ordinal: bool = False
    started_ms: int = 0
    is_stopping: bool = False
    index: int | None = None
    boot: str = ""
    service: str = ""
    target: str = ""
    address: str = ""
    is_target: bool = False
    is_ready: bool = False
    is_alive: bool = True
    is_pod_ready: bool = True
    deletion_cost: int = 0
    labels: dict[str, str] = {}
    follows_victims: bool = False
    may_hold_state: bool = False
    is_failing: bool = False
    is_server_down: bool = False


class ProtectionRecord(msgspec.Struct, frozen=True, kw_only=True):
    """Durable evidence that one boot of a member may hold state."""

    member: str
    boot: str
    at_ms: int
