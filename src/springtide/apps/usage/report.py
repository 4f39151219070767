"""The usage report. Its JSON form is public. Prices are per hour, and None unless all are known."""

from enum import StrEnum
from typing import Literal

import msgspec

from springtide.state.reporting.sections import InputReport, ProblemReport


class NodeStatus(StrEnum):
    """`Degraded` nodes are ready, but some of their devices are not. The values are public API."""

    READY = "Ready"
    NOT_READY = "NotReady"
    CORDONED = "Cordoned"
    DEGRADED = "Degraded"


class DeviceUsage(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """A set of devices, of which each is `allocated`, `idle` or `unavailable`.

    `usable` are the first two. Memory counts only the usable devices that report it. `price` is
    that of all devices, and `idle_price` that of the idle ones.
    """

    name: str
    devices: int
    usable: int
    allocated: int
    idle: int
    unavailable: int
    memory_mib: int
    memory_allocated_mib: int
    price: float | None
    idle_price: float | None


class NodeUsage(DeviceUsage, frozen=True, kw_only=True):
    """The devices of a node. `problem` says why its status is not `Ready`."""

    group: str
    models: tuple[str, ...]
    status: NodeStatus
    problem: str
    remedy: str
    pods: int


class ConsumerUsage(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """What the pods of a namespace, workload or queue hold. A shared device counts in part."""

    name: str
    pods: int
    devices: float
    memory_mib: int
    price: float | None
    models: tuple[str, ...]


class UsageReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `springtide usage`. Workloads are named `Kind/namespace/name`.

    With `-n` or `-l`, `total` and `models` are still those of the cluster, and `nodes` are those of
    the selected pods. `currency` is empty if the user has set prices.

    Prices are per hour, and null if one is unknown. `monthly_idle_price` is what the idle devices
    cost in 730 hours, and `price_sources` say where the prices come from.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["Usage"] = "Usage"
    summary: str
    total: DeviceUsage
    models: tuple[DeviceUsage, ...]
    namespaces: tuple[ConsumerUsage, ...]
    workloads: tuple[ConsumerUsage, ...]
    queues: tuple[ConsumerUsage, ...]
    nodes: tuple[NodeUsage, ...]
    problems: tuple[ProblemReport, ...]
    input: InputReport
    monthly_idle_price: float | None = None
    currency: str = ""
    price_sources: tuple[str, ...] = ()
