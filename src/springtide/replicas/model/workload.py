"""The identity of a scaled workload."""

import msgspec


class WorkloadIdentity(msgspec.Struct, frozen=True, kw_only=True):
    """The names that members use in metrics and store keys; empty means unset."""

    name: str
    kind: str = ""
    api_version: str = ""
    environment: str = ""
    service: str = ""
    service_namespace: str = ""
