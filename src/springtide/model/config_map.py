"""The ConfigMap record."""

import msgspec


class ConfigMap(msgspec.Struct, frozen=True, kw_only=True):
    """A ConfigMap; `version` is its resourceVersion, empty before it is created."""

    namespace: str
    name: str
    data: dict[str, str] = {}
    uid: str = ""
    version: str = ""
