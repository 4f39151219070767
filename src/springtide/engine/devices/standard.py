"""The base class that implements `DeviceFamily` from a declaration.

A subclass sets the class attributes, with a reader and a codec from `wire.hami`. It overrides a hook
(`mutate`, `parse_request`, `extra_annotations`) or names its own `fit` only where the vendor differs.
"""

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache, partial
from itertools import chain, zip_longest
from typing import Final, Protocol, Self

from msgspec import to_builtins
from msgspec.structs import replace

from springtide.base import annotations
from springtide.base.errors import SpringtideError
from springtide.base.quantity import from_int
from springtide.engine.devices import detail
from springtide.engine.devices.cells import Codes
from springtide.engine.devices.charges import plain_shares
from springtide.engine.devices.checks import rejection_of_codes
from springtide.engine.devices.config import read_section
from springtide.engine.devices.containers import Grants, long_running, sidecar_positions
from springtide.engine.devices.family import (
    MUTEX_LOCK,
    AdmissionAdditions,
    DeviceHeadroom,
    DevicePortion,
    DeviceRegistration,
    DeviceResults,
    NodeLockSpec,
    PodResources,
)
from springtide.engine.devices.fast_filter import FastFilter
from springtide.engine.devices.filters import Names, names_in, type_matches, type_ok
from springtide.engine.devices.peak_usage import collapse, peak
from springtide.engine.devices.reasons import DeviceReason
from springtide.engine.devices.reducible_requests import (
    ReducibleKind,
    ReducibleRequest,
    find_reducible,
)
from springtide.engine.devices.rejections import malformed_registration, unreadable_allocation
from springtide.engine.devices.requests import (
    INT32_MAX,
    admit_containers,
    read_amount,
    read_weights,
)
from springtide.engine.devices.standard_checks import QuotaCheck
from springtide.engine.devices.standard_fit import StandardFit
from springtide.engine.devices.standard_request import (
    ChipConfig,
    ChipRequest,
    ChipRequests,
    StandardPodRequest,
)
from springtide.model.columns import Float32, Rows
from springtide.model.device import Allocation, Device, DeviceShare, DeviceView, Inventory
from springtide.model.device_columns import DeviceColumns
from springtide.model.node import Node
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resources import AmountList, lookup

_CACHE_ENTRIES: Final = 16384
_NO_ADDITIONS: Final = AdmissionAdditions()


class InventoryReader(Protocol):
    """Reads the devices that a device plugin registers on a node."""

    def key(self, common_word: str) -> str:
        """Return the node annotation that lists the devices, or an empty string."""

    def resources(self, chip: ChipConfig) -> tuple[str, ...]:
        """Return the entries of the node's capacity from which the devices are derived."""

    def read(self, node: Node, chip: ChipConfig) -> Sequence[Device]:
        """Return the devices, or raise a SpringtideError if the registration is malformed."""


class AllocationCodec(Protocol):
    """Converts between the grants of one chip model and pod annotations."""

    def keys(self, common_word: str) -> tuple[str, ...]:
        """Return the annotations that `encode` writes; `decode` reads the first."""

    def encode(self, common_word: str, granted: Sequence[Grants]) -> dict[str, str]:
        """Return the annotations for the grants of each container."""

    def decode(
        self, common_word: str, pod: Pod, is_requesting: Sequence[bool], *, is_strict: bool
    ) -> tuple[Grants, ...] | None:
        """Return each container's grants, None if they are void, or raise a SpringtideError."""


class StandardFamily:
    """A device family that follows HAMi's common conventions; see `DeviceFamily` for the methods.

    In annotation keys, `{word}` stands for the common word of each chip model.
    """

    name: str
    title: str
    """The vendor and product, for messages."""
    section: str
    """The family's key in HAMi's device configuration."""
    config_keys: Sequence[str] = ("resourceCountName", "resourceMemoryName", "resourceCoreName")
    """The keys in `section` that rename the count, memory and core resources of `chips`."""
    chips: Sequence[ChipConfig]
    """The chip models: those of HAMi's chart on the class, the configured ones on an instance."""
    reader: InventoryReader
    codec: AllocationCodec
    fit: type[StandardFit] = StandardFit
    request_type: type[ChipRequest] = ChipRequest
    default_cores = 0
    min_cores = 0
    has_stock_plugin = False
    """Whether the vendor's device plugin also serves the count resource without HAMi."""
    handshake = ""
    is_counted = False
    allows_empty = False
    lock: NodeLockSpec | None = MUTEX_LOCK
    id_keys: Sequence[str] = ()
    """The pod annotations that list the device IDs to use and to avoid, in one or more pairs."""
    type_keys = ("", "")
    """The pod annotations that list the device types to use and to avoid."""
    pod_keys: Sequence[str] = ()
    """Further pod annotations that affect admission or placement."""
    ignored_keys: Mapping[str, str] = {}
    """The pod annotations that HAMi defines but ignores, each with a remedy."""
    adds_options = False
    """Whether `extra_additions` sets any of the `pod_keys`."""
    node_keys: Sequence[str] = ()
    """Further node annotations that affect the inventory."""
    node_labels: tuple[str, ...] = ()
    output_keys: Sequence[str] = ()
    """The pod annotations that `extra_annotations` writes."""
    hints: Mapping[str, str] = {
        DeviceReason.CARD_NOT_FOUND_CUSTOM_FILTER_RULE: "all containers must use one device"
    }
    """Explanations of the family's own rejection reasons."""

    def __init__(
        self,
        chips: Sequence[ChipConfig] | None = None,
        *,
        node_policy: str = "binpack",
        device_policy: str = "spread",
        is_strict: bool = False,
    ) -> None:
        if chips is not None:
            self.chips = chips
        self.is_strict = is_strict
        self._node_policy = node_policy
        self._device_policy = device_policy
        names = (chip.resource_names for chip in self.chips)
        self._resource_names = frozenset(filter(None, chain(*names)))
        self._registrations = tuple(map(self._registration, self.chips))
        self._sources = tuple(zip(self._registrations, self.chips, strict=True))
        self._allocated = {self.codec.keys(chip.common_word)[0]: chip for chip in self.chips}
        own = self._expand((*self.id_keys, *self.type_keys, *self.pod_keys))
        self._relevant = own | annotations.POLICY_KEYS
        self._written = self._expand(self.output_keys).union(
            *(self.codec.keys(chip.common_word) for chip in self.chips)
        )
        self._fit = lru_cache(maxsize=_CACHE_ENTRIES)(self.fit)
        self._admit = lru_cache(maxsize=_CACHE_ENTRIES)(self._mutate_spec)

    @classmethod
    def from_config(
        cls,
        document: Mapping[str, object],
        *,
        node_policy: str,
        device_policy: str,
        is_strict: bool,
    ) -> Self:
        """Return the family as HAMi's device configuration defines it; an empty one means defaults."""
        chips = None
        if document:
            section = cls.find_section(document)
            chips = cls.read_chips(section) if section else ()
        return cls(chips, node_policy=node_policy, device_policy=device_policy, is_strict=is_strict)

    # Hooks

    @classmethod
    def find_section(cls, document: Mapping[str, object]) -> object:
        """Return the family's part of the device configuration, if it has one."""
        return document.get(cls.section)

    @classmethod
    def read_chips(cls, section: object) -> Sequence[ChipConfig]:
        """Return the chip models in the family's section of the device configuration."""
        values = read_section(section, dict[str, object], name=cls.section)
        (chip,) = cls.chips
        names = {
            field: read_section(values.get(key) or "", str, name=f"{cls.section}.{key}")
            for field, key in cls._name_fields()
        }
        return (replace(chip, **names),) if any(names.values()) else ()

    @classmethod
    def default_section(cls) -> object:
        """Return the section of the device configuration that describes the default `chips`."""
        if len(cls.chips) > 1:
            return to_builtins(list(cls.chips))
        return {key: getattr(cls.chips[0], field) for field, key in cls._name_fields()}

    @classmethod
    def _name_fields(cls) -> list[tuple[str, str]]:
        pairs = zip(("count_name", "memory_name", "cores_name"), cls.config_keys, strict=False)
        return [(field, key) for field, key in pairs if getattr(cls.chips[0], field)]

    def read_devices(self, node: Node, chip: ChipConfig) -> Sequence[Device]:
        """Return a node's devices of one chip model, or raise a SpringtideError."""
        return self.reader.read(node, chip)

    def options(self, pod: Pod) -> dict[str, str]:
        """Return the pod's values of `pod_keys`, for `mutate` and the fit."""
        return {key: pod.annotations[key] for key in self.pod_keys if key in pod.annotations}

    def claims(self, container: Container, chip: ChipConfig) -> bool:
        """Return whether admission assigns the container's pod to this scheduler."""
        return lookup(container.limits, chip.count_name) is not None

    def extra_additions(self, pod: Pod, claimed: Sequence[Container]) -> AdmissionAdditions:
        """Return the environment variables and annotations that admission adds to a claimed pod."""
        return _NO_ADDITIONS

    def mutate(
        self, container: Container, chip: ChipConfig, options: Mapping[str, str]
    ) -> Container | Rejection:
        """Return a claimed container as admission stores it; `options` has the pod's `pod_keys`."""
        return container

    def parse_request(
        self, container: Container, chip: ChipConfig
    ) -> ChipRequest | Rejection | None:
        """Return a container's request for one chip model, None if it has none, or why it is invalid."""
        count = read_amount(container, chip.count_name, family=self.name)
        if isinstance(count, Rejection) or not count:
            return count or None
        unit = chip.memory_unit_mib
        memory = read_amount(
            container, chip.memory_name, family=self.name, maximum=INT32_MAX // unit
        )
        if isinstance(memory, Rejection):
            return memory
        cores = read_amount(container, chip.cores_name, family=self.name)
        if isinstance(cores, Rejection):
            return cores
        cores = self.default_cores if cores is None else cores
        return self.request_type(
            chip=chip, count=count, memory_mib=(memory or 0) * unit, cores=cores
        )

    def extra_annotations(
        self, chip: ChipConfig, allocation: Allocation, at_s: int | None
    ) -> Mapping[str, str]:
        """Return the vendor's own pod annotations for one chip model. Empty values are dropped."""
        return {}

    def default_memory(self, chip: ChipConfig) -> int | None:
        """Return the amount of the memory resource that a whole device has, if it is fixed."""
        return None

    def explain(self, pod: StandardPodRequest, devices: tuple[Device, ...]) -> dict[str, str]:
        """Return the numbers behind each rejection reason."""
        requests = pod.all_requests()
        largest = max(requests, key=lambda request: request.count)
        count, types = detail.count(largest.count, devices), detail.types_of(devices)
        memory_mib = max(request.memory_on(device) for request in requests for device in devices)
        cores = max(
            item.cores if item.is_uniform else max(map(item.cores_on, devices)) for item in requests
        )
        cores_total = pod.cores_total or max(device.cores for device in devices)
        use = [name for request in requests for name in request.use_ids or ()]
        avoid = [name for request in requests for name in request.avoid_ids or ()]
        return {
            DeviceReason.NODE_INSUFFICIENT_DEVICE: f"{count}: {types}, {largest.chip.common_word} requested",
            DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST: count,
            DeviceReason.CARD_INSUFFICIENT_MEMORY: detail.memory(memory_mib, devices),
            DeviceReason.CARD_INSUFFICIENT_CORE: detail.cores(cores, cores_total),
            DeviceReason.CARD_TYPE_MISMATCH: f"the node has {types}",
            DeviceReason.CARD_UUID_MISMATCH: detail.ids(use, avoid, devices),
            DeviceReason.CARD_TIME_SLICING_EXHAUSTED: detail.slots(devices),
            DeviceReason.CARD_NOT_HEALTH: detail.unhealthy(devices),
            DeviceReason.CARD_UNHEALTHY: detail.unhealthy(devices),
            DeviceReason.CARD_CORDONED: detail.cordoned(devices),
            **self.hints,
        }

    def reject(self, reason: str) -> Rejection:
        """Return a rejection that no node can resolve."""
        return Rejection(rule=self.name, reasons=(reason,), is_unresolvable=True)

    # Names and nodes

    def resource_names(self) -> frozenset[str]:
        return self._resource_names

    def relevant_annotations(self) -> frozenset[str]:
        return self._relevant

    def written_annotations(self) -> frozenset[str]:
        return self._written

    def registrations(self) -> tuple[DeviceRegistration, ...]:
        return self._registrations

    def inventory(self, node: Node) -> Inventory | Rejection | None:
        devices: list[Device] = []
        for registration, chip in self._sources:
            if registration.is_on(node):
                try:
                    devices += self.read_devices(node, chip)
                except SpringtideError as error:
                    return malformed_registration(self.name, f"{registration.source}: {error}")
        return Inventory(self.name, tuple(devices)) if devices else None

    def _registration(self, chip: ChipConfig) -> DeviceRegistration:
        return DeviceRegistration(
            common_word=chip.common_word,
            annotations=tuple(filter(None, (self.reader.key(chip.common_word), *self.node_keys))),
            capacity=self.reader.resources(chip),
            labels=self.node_labels,
            is_counted=self.is_counted,
            handshake=self.handshake.format(word=chip.common_word),
            count=chip.count_name,
            allows_empty=self.allows_empty,
            lock=self.lock,
            has_stock_plugin=self.has_stock_plugin and not self.reader.resources(chip),
        )

    def _expand(self, keys: Sequence[str]) -> frozenset[str]:
        return frozenset(
            key.format(word=chip.common_word) for key in keys if key for chip in self.chips
        )

    # Admission and requests

    def admit(self, pod: Pod) -> PodSpec | Rejection:
        if self._resource_names.isdisjoint(_named_resources(pod.spec)):
            return pod.spec
        return self._admit(pod.spec, **self.options(pod))

    def additions(self, pod: Pod) -> AdmissionAdditions:
        if self._resource_names.isdisjoint(_named_resources(pod.spec)):
            return _NO_ADDITIONS
        claimed = [
            container
            for container in _containers(pod.spec)
            if any(self.claims(container, chip) for chip in self.chips)
        ]
        return (
            replace(self.extra_additions(pod, claimed), is_claimed=True)
            if claimed
            else _NO_ADDITIONS
        )

    def parse_pod_request(self, pod: Pod) -> StandardPodRequest | Rejection | None:
        if self._resource_names.isdisjoint(_named_resources(pod.spec)):
            return None
        requests: list[ChipRequests | None] = []
        for container in _containers(pod.spec):
            parsed = self._container_requests(container, pod)
            if isinstance(parsed, Rejection):
                return parsed
            requests.append(parsed or None)
        if not any(requests):
            return None
        values, key = pod.annotations, annotations.SCORING_WEIGHTS
        weights = read_weights(values.get(key), key=key, family=self.name)
        if isinstance(weights, Rejection):
            return weights
        return StandardPodRequest(
            family=self.name,
            requests=tuple(requests),
            init_count=len(pod.spec.init_containers),
            sidecars=sidecar_positions(pod, requests, is_strict=self.is_strict),
            node_policy=values.get(annotations.NODE_POLICY, self._node_policy),
            device_policy=values.get(annotations.DEVICE_POLICY, self._device_policy),
            weights=weights,
            numa_bind=values.get(annotations.NUMA_BIND) in annotations.TRUE_VALUES,
            is_strict=self.is_strict,
            options=tuple(self.options(pod).items()),
        )

    def to_resources(self, portion: DevicePortion) -> PodResources | Rejection:
        chips = self._chips_of(portion.types)
        if len(chips) != 1:
            known = ", ".join(chip.common_word for chip in self.chips)
            return self.reject(f"a pod must request one kind of {self.name} chip: {known}")
        (chip,) = chips
        amounts = [(chip.count_name, portion.count)]
        if portion.memory_mib:
            amounts.append((chip.memory_name, -(-portion.memory_mib // chip.memory_unit_mib)))
        # The default number of cores would make a share of the memory exclusive.
        if portion.cores or (portion.memory_mib and self.default_cores):
            amounts.append((chip.cores_name, max(portion.cores, self.min_cores)))
        if not all(name for name, _ in amounts):
            return self.reject(f"{chip.common_word} has no resource for such a share")
        key, types = self.type_keys[0], ",".join(portion.types)
        requests = tuple((name, from_int(value)) for name, value in sorted(amounts))
        return PodResources(requests, ((key, types),) if key and types else ())

    def portion(self, ask: Hashable, device: Device) -> DevicePortion | None:
        pod = self._fit(ask).pod
        running = _served_by(device, long_running(pod.requests, pod.init_count, pod.sidecars))
        requests = running or _served_by(device, pod.requests[: pod.init_count])[:1]
        if not requests or not device.is_healthy or device.is_cordoned:
            return None
        return DevicePortion(
            count=sum(item.count for item in requests),
            memory_mib=max(item.memory_on(device) for item in requests),
            # Cores in another unit than the device's cannot be compared with it.
            cores=0 if pod.cores_total else max(item.cores_on(device) for item in requests),
        )

    def reducible_requests(self, pod: Pod) -> tuple[ReducibleRequest, ...]:
        return find_reducible(pod, chain(*map(self._reducible, self.chips)))

    def amounts_on(self, ask: Hashable, device: Device) -> tuple[ReducibleRequest, ...]:
        """Return the pod's largest requests in the units of this device, for messages."""
        requests = self._fit(ask).pod.all_requests()
        sizes = (
            item.memory_mib if item.is_uniform else item.memory_on(device) for item in requests
        )
        make = partial(ReducibleRequest, resource="", marker="")
        return (
            make(kind=ReducibleKind.DEVICES, requested=max(item.count for item in requests)),
            make(kind=ReducibleKind.MEMORY, requested=max(sizes)),
            make(
                kind=ReducibleKind.CORES, requested=max(item.cores_on(device) for item in requests)
            ),
        )

    def _mutate_spec(self, spec: PodSpec, /, **options: str) -> PodSpec | Rejection:
        def mutate(container: Container) -> Container | Rejection:
            for chip in self.chips:
                if self.claims(container, chip):
                    result = self.mutate(container, chip, options)
                    if isinstance(result, Rejection):
                        return result
                    container = result
            return container

        return admit_containers(spec, mutate)

    def _container_requests(self, container: Container, pod: Pod) -> ChipRequests | Rejection:
        requests = []
        resources = _named_resources(pod.spec)
        for chip in self.chips:
            if resources.isdisjoint(chip.resource_names):
                continue
            request = self.parse_request(container, chip)
            if isinstance(request, Rejection):
                return request
            if request is not None:
                use, avoid = _listed(pod, self.id_keys, chip)
                request = replace(request, use_ids=use, avoid_ids=avoid)
                use, avoid = _listed(pod, self.type_keys, chip)
                requests.append(replace(request, use_types=use, avoid_types=avoid))
        return tuple(requests)

    def _chips_of(self, types: Sequence[str]) -> list[ChipConfig]:
        """Return the chip models that these device types name exactly, or else contain."""
        return [chip for chip in self.chips if chip.common_word in types or not types] or [
            chip
            for chip in self.chips
            if any(type_matches(chip.common_word, name) for name in types)
        ]

    def _reducible(self, chip: ChipConfig) -> Iterator[ReducibleRequest]:
        make = partial(ReducibleRequest, marker=chip.count_name)
        memory, unit = self.default_memory(chip), chip.memory_unit_mib
        yield make(
            kind=ReducibleKind.MEMORY, resource=chip.memory_name, default=memory, factor=unit
        )
        cores = self.default_cores or None
        yield make(
            kind=ReducibleKind.CORES,
            resource=chip.cores_name,
            default=cores,
            minimum=self.min_cores,
        )
        yield make(kind=ReducibleKind.DEVICES, resource=chip.count_name)

    # Placement

    def place(
        self, ask: Hashable, view: DeviceView, *, ranks: tuple[int, ...] = ()
    ) -> Allocation | Rejection:
        return self._fit(ask).place(view, ranks)

    def evaluate(self, ask: Hashable, columns: DeviceColumns, rows: Rows) -> DeviceResults:
        return self._fit(ask).evaluate(columns, rows)

    def headroom(self, ask: Hashable, columns: DeviceColumns, rows: Rows) -> DeviceHeadroom:
        return self._fit(ask).headroom(columns, rows)

    def fast_filter(self, ask: Hashable) -> FastFilter | None:
        return None

    def rejection(self, ask: Hashable, codes: Codes) -> Rejection:
        return rejection_of_codes(self.name, codes)

    def scores(
        self, ask: Hashable, columns: DeviceColumns, rows: Rows, *, loads: Float32
    ) -> Float32:
        return self._fit(ask).scores(columns, rows, loads)

    def shares(self, allocation: Allocation, inventory: Inventory) -> tuple[DeviceShare, ...]:
        return plain_shares(allocation, inventory)

    def detail(self, ask: Hashable, inventory: Inventory, refusal: Rejection) -> str:
        if refusal.detail or not inventory.devices:
            return refusal.detail
        reasons = detail.reasons_in(refusal)
        texts = self.explain(self._fit(ask).pod, inventory.devices).items()
        return "; ".join(
            dict.fromkeys(text for reason, text in texts if text and reason in reasons)
        )

    # Quotas, which HAMi enforces at admission, and during placement only with `QuotaCheck`

    def quota_factors(self) -> Mapping[str, int]:
        return dict(chain(*(_amounts(chip, chip.memory_unit_mib, 1) for chip in self.chips)))

    def charges(self, allocation: Allocation) -> AmountList:
        amounts: AmountList = ()
        for chip, granted in self._by_chip(allocation):
            charges = collapse(granted, allocation.init_count, allocation.sidecars)
            memory_mib = sum(charge.memory_mib for charge in charges)
            amounts += _amounts(chip, memory_mib, sum(charge.cores for charge in charges))
        return amounts

    def declared_charges(self, pod: Pod) -> AmountList:
        amounts: AmountList = ()
        if self._resource_names.isdisjoint(_named_resources(pod.spec)):
            return amounts
        for chip in self.chips:
            totals = [
                _totals(self.parse_request(container, chip)) for container in _containers(pod.spec)
            ]
            sidecars = sidecar_positions(pod, totals, is_strict=self.is_strict)
            init_count = len(pod.spec.init_containers)
            peaks = [peak(column, init_count, sidecars) for column in zip(*totals, strict=True)]
            if any(peaks):
                amounts += _amounts(chip, *peaks)
        return amounts

    def max_charges(self, ask: Hashable, columns: DeviceColumns) -> AmountList:
        if QuotaCheck not in self.fit.device_checks:
            return ()
        (chip,) = self.chips
        requests = self._fit(ask).pod.all_requests()
        memory_mib = sum(item.count * (item.memory_mib or columns.largest_mib) for item in requests)
        return _amounts(chip, memory_mib, sum(item.count * item.granted_cores for item in requests))

    def with_quota(self, ask: Hashable, left: Mapping[str, int]) -> StandardPodRequest:
        assert isinstance(ask, StandardPodRequest)
        if QuotaCheck not in self.fit.device_checks:
            return ask
        return replace(ask, quota_left=tuple(sorted(left.items())))

    # Allocations

    def encode(self, allocation: Allocation, *, at_s: int | None = None) -> dict[str, str]:
        written: dict[str, str] = {}
        for chip, granted in self._by_chip(allocation):
            written |= self.codec.encode(chip.common_word, granted)
            written |= self.extra_annotations(
                chip, replace(allocation, containers=tuple(granted)), at_s
            )
        return {key: value for key, value in written.items() if value}

    def decode(self, pod: Pod) -> Allocation | Rejection | None:
        if self._written.isdisjoint(pod.annotations):
            return None
        by_chip = []
        for key, chip in self._allocated.items():
            if key not in pod.annotations:
                continue
            requests = [
                self.parse_request(container, chip) is not None
                for container in _containers(pod.spec)
            ]
            try:
                granted = self.codec.decode(
                    chip.common_word, pod, requests, is_strict=self.is_strict
                )
            except SpringtideError as error:
                return unreadable_allocation(self.name, pod, f"{key}: {error}")
            if granted is not None:
                by_chip.append(granted)
        if not by_chip:
            return None
        merged = by_chip[0]
        for granted in by_chip[1:]:
            merged = tuple(a + b for a, b in zip_longest(merged, granted, fillvalue=()))
        return Allocation(
            family=self.name,
            containers=merged,
            init_count=len(pod.spec.init_containers),
            sidecars=sidecar_positions(pod, merged, is_strict=self.is_strict),
        )

    def _by_chip(self, allocation: Allocation) -> Iterator[tuple[ChipConfig, Sequence[Grants]]]:
        granted = allocation.containers
        types = {grant.type for grants in granted for grant in grants}
        for chip in self.chips:
            if types and len(self.chips) == 1:
                yield chip, granted
            elif chip.common_word in types:
                yield (
                    chip,
                    [tuple(g for g in grants if g.type == chip.common_word) for grants in granted],
                )


def ignored_annotations(families: Iterable[object]) -> dict[str, str]:
    """Return the `ignored_keys` of all families."""
    standard = (family for family in families if isinstance(family, StandardFamily))
    return {key: remedy for family in standard for key, remedy in family.ignored_keys.items()}


def _containers(spec: PodSpec) -> tuple[Container, ...]:
    return spec.init_containers + spec.containers


@lru_cache(maxsize=_CACHE_ENTRIES)
def _named_resources(spec: PodSpec) -> frozenset[str]:
    return frozenset(
        name for entry in _containers(spec) for name, _ in entry.limits + entry.requests
    )


def _listed(pod: Pod, keys: Sequence[str], chip: ChipConfig) -> tuple[Names, Names]:
    """Return the names that all "use" annotations allow, and those that any other excludes."""
    lists = [names_in(pod.annotations.get(key.format(word=chip.common_word))) for key in keys]
    use = [names for names in lists[::2] if names]
    allowed = tuple(name for name in use[0] if all(name in names for names in use)) if use else None
    return allowed, tuple(chain(*filter(None, lists[1::2]))) or None


def _served_by(device: Device, containers: Sequence[ChipRequests | None]) -> list[ChipRequest]:
    return [
        request
        for requests in containers
        for request in requests or ()
        if type_matches(request.chip.common_word, device.type)
        and type_ok(device.type, use=request.use_types, avoid=request.avoid_types)
    ]


def _totals(request: ChipRequest | Rejection | None) -> tuple[int, int]:
    if not isinstance(request, ChipRequest):
        return 0, 0
    return request.count * request.memory_mib, request.count * request.cores


def _amounts(chip: ChipConfig, memory: int, cores: int) -> AmountList:
    pairs = ((chip.memory_name, memory), (chip.cores_name, cores))
    return tuple((name, value) for name, value in pairs if name)
