"""The Lease record used for leader election."""

import msgspec


class Lease(msgspec.Struct, frozen=True, kw_only=True):
    """A Lease; `version` is its resourceVersion, empty before it is created.

    Timestamps come from the writer's clock. They are checked only for changes, never compared with
    local time.
    """

    namespace: str
    name: str
    holder: str = ""
    duration_s: int = 0
    acquired: str = ""
    renewed: str = ""
    transitions: int = 0
    version: str = ""
