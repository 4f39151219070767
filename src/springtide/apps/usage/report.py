"""The usage report. Its JSON form is public. Prices are per hour, and None unless all are known."""

from enum import StrEnum
from typing import Literal

import msgspec

from springtide.apps.usage.outlook import PoolOutlook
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


class ModelUsage(DeviceUsage, frozen=True, kw_only=True):
    """The devices of one model. Those that are `not_running` are among the `allocated`.

    The known prices leave out the devices that have none.
    """

    not_running: float
    known_price: float
    known_idle_price: float


class NodeUsage(DeviceUsage, frozen=True, kw_only=True):
    """The devices of a node. `problem` says why its status is not `Ready`."""

    group: str
    models: tuple[str, ...]
    status: NodeStatus
    problem: str
    remedy: str
    pods: int


class ConsumerUsage(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """What the pods of a namespace, workload or queue hold. A shared device counts in part.

    `known_price` leaves out the devices that have no price, as does `monthly_waste`.
    """

    name: str
    pods: int
    devices: float
    memory_mib: int
    price: float | None
    models: tuple[str, ...]
    known_price: float
    wasted_devices: float = 0.0
    monthly_waste: float = 0.0


class Cost(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """Devices, and what they cost in 730 hours. With `unpriced_devices`, they cost at least that."""

    devices: float
    unpriced_devices: float
    monthly_price: float


class CardState(StrEnum):
    """What all sources together say of a device. The values are public API."""

    RUNNING = "Running"
    UNREQUESTED = "Unrequested"
    STARTING = "Starting"
    UNKNOWN = "Unknown"
    UNUSED = "Unused"
    NOT_RUNNING = "NotRunning"
    IDLE = "Idle"
    UNAVAILABLE = "Unavailable"


class StateCost(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """The devices in one state."""

    state: CardState
    cost: Cost
    is_waste: bool


class Bill(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """All devices. The `states` add up to `total`, and those that are waste to `wasted`.

    The first four add up to `total` too. `running` includes the states `Unused` and `Unrequested`,
    `idle` includes `Unknown`, and `unavailable` includes `Starting`.
    """

    running: Cost
    not_running: Cost
    idle: Cost
    unavailable: Cost
    wasted: Cost
    total: Cost
    states: tuple[StateCost, ...] = ()


class WasteKind(StrEnum):
    """Why devices do no work. The values are public API."""

    NOT_RUNNING = "NotRunning"
    IDLE = "Idle"
    UNAVAILABLE = "Unavailable"
    UNUSED = "Unused"


class WasteItem(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """Devices that do no work. Their `owner` is a workload, `Node/name` or `NodeGroup/name`.

    Each of the waiting jobs in `would_start` gets its nodes if the owner's wasting pods stop.
    """

    kind: WasteKind
    owner: str
    cost: Cost
    models: tuple[str, ...]
    nodes: tuple[str, ...]
    problem: str
    remedy: str
    would_start: tuple[str, ...] = ()


class DoubtKind(StrEnum):
    """Why devices that may look wasted are not counted as waste. The values are public API."""

    LOW_USE = "LowUse"
    TOO_EARLY = "TooEarly"
    UNREQUESTED = "Unrequested"
    DISPUTED = "Disputed"


class DoubtItem(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """Devices that deserve a look, but that work or may work. The fields are a `WasteItem`'s."""

    kind: DoubtKind
    owner: str
    cost: Cost
    models: tuple[str, ...]
    nodes: tuple[str, ...]
    problem: str
    remedy: str


class MeasuredHours(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """Device-hours for which there are samples. An hour at 25% utilization is 0.25 `used_hours`.

    The costs are at today's prices, and leave out the `unpriced_hours`. The memory is that of the
    devices that are held now, as far as it is measured.
    """

    name: str
    allocated_hours: float
    used_hours: float
    allocated_cost: float = 0.0
    used_cost: float = 0.0
    unpriced_hours: float = 0.0
    memory_used_mib: int = 0
    memory_mib: int = 0


class MeasuredWorkload(MeasuredHours, frozen=True, kw_only=True):
    """The `devices` that a workload's running pods hold, and the hours of its pods in the input.

    `unknown_devices` have too few samples to say whether they are among the `unused_devices`.
    `peak`, from 0 to 1, and `last_work` are those of its devices, and null if there is none.
    Both come from the samples, and a gauge can miss brief work between two samples.
    """

    devices: float
    unused_devices: float
    unknown_devices: float
    peak: float | None = None
    last_work: str | None = None


class MeasuredPeriod(msgspec.Struct, frozen=True, kw_only=True, rename="camel", gc=False):
    """The mean number of devices in a part of the window; null if no pod has a sample in it."""

    start: str
    end: str
    allocated: float | None
    used: float | None


class MeasuredUse(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What the Prometheus at `source` has measured from `start` to `end`.

    `total`, `namespaces`, `labels` and `periods` include pods that have ended. With `-n` or `-l`,
    `total` and `periods` are still those of the cluster. `-l` selects only pods in the input.
    The `unmeasured_nodes` have devices without samples that could show them to be idle.
    """

    source: str
    start: str
    end: str
    summary: str
    total: MeasuredHours
    namespaces: tuple[MeasuredHours, ...]
    workloads: tuple[MeasuredWorkload, ...]
    periods: tuple[MeasuredPeriod, ...]
    labels: tuple[MeasuredHours, ...] = ()
    unmeasured_nodes: tuple[str, ...] = ()


class UsageReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `springtide usage`. Workloads are named `Kind/namespace/name`.

    `waste` and `not_waste` are ranked by cost. `pools` says what can be done about the free devices.
    With `-n` or `-l`, `bill`, `total` and `models` are still those of the
    cluster, and `waste` and `nodes` are those of the selected pods. `currency` is empty if the user
    has set prices.

    Prices outside a `Cost` are per hour, and null if one is unknown. `monthly_idle_price` is what
    the idle devices cost in 730 hours, and `price_sources` say where the prices come from.

    `measured` needs `--prometheus`, and `labels` needs `--by label:KEY`.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["Usage"] = "Usage"
    summary: str
    bill: Bill
    waste: tuple[WasteItem, ...]
    total: DeviceUsage
    models: tuple[ModelUsage, ...]
    namespaces: tuple[ConsumerUsage, ...]
    workloads: tuple[ConsumerUsage, ...]
    queues: tuple[ConsumerUsage, ...]
    nodes: tuple[NodeUsage, ...]
    problems: tuple[ProblemReport, ...]
    input: InputReport
    monthly_idle_price: float | None = None
    currency: str = ""
    price_sources: tuple[str, ...] = ()
    pools: tuple[PoolOutlook, ...] = ()
    not_waste: tuple[DoubtItem, ...] = ()
    labels: tuple[ConsumerUsage, ...] = ()
    measured: MeasuredUse | msgspec.UnsetType = msgspec.UNSET
