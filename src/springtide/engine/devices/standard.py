"""The base class that implements `DeviceFamily` from a declaration.

A subclass sets the class attributes, with a reader and a codec from `wire.hami`. It overrides a hook
(`mutate`, `parse_request`, `extra_annotations`) or names its own `fit` only where the vendor differs.
"""

from collections.abc import Hashable, Iterator, Mapping, Sequence
from functools import lru_cache, partial
from itertools import chain, zip_longest
from typing import Final, Protocol, Self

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
from springtide.engine.devices.order import SPREAD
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


class InventoryReader(Protocol):
    """Reads the devices that a device plugin registers on a node."""

    def key(self, word: str) -> str:
        """Return the node annotation that lists the devices."""

    def read(self, node: Node, word: str) -> Sequence[Device]:
        """Return the devices, or raise a SpringtideError if the registration is malformed."""


class AllocationCodec(Protocol):
    """Converts between the grants of one chip model and pod annotations."""

    def keys(self, word: str) -> tuple[str, ...]:
        """Return the annotations that `encode` writes; `decode` reads the first."""

    def encode(self, word: str, granted: Sequence[Grants]) -> dict[str, str]:
        """Return the annotations for the grants of each container."""

    def decode(
        self, word: str, pod: Pod, is_requesting: Sequence[bool], *, is_strict: bool
    ) -> tuple[Grants, ...] | None:
        """Return each container's grants, None if they are void, or raise a SpringtideError."""


class StandardFamily:
    """A device family that follows HAMi's common conventions; see `DeviceFamily` for the methods.

    In annotation keys, `{word}` stands for the common word of each chip model.
    """

    name: str
    section: str
    """The family's key in HAMi's device configuration."""
    chips: Sequence[ChipConfig]
    """The chip models: those of HAMi's chart on the class, the configured ones on an instance."""
    reader: InventoryReader
    codec: AllocationCodec
    fit: type[StandardFit] = StandardFit
    default_cores = 0
    handshake = ""
    allows_empty = False
    lock: NodeLockSpec | None = MUTEX_LOCK
    id_keys = ("", "")
    """The pod annotations that list the device IDs to use and to avoid."""
    type_keys = ("", "")
    """The pod annotations that list the device types to use and to avoid."""
    pod_keys: Sequence[str] = ()
    """Further pod annotations that affect admission or placement."""
    node_keys: Sequence[str] = ()
    """Further node annotations that affect the inventory."""
    output_keys: Sequence[str] = ()
    """The pod annotations that `extra_annotations` writes."""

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
        names = ((chip.count_name, chip.memory_name, chip.cores_name) for chip in self.chips)
        self._resource_names = frozenset(filter(None, chain(*names)))
        self._registrations = tuple(map(self._registration, self.chips))
        self._allocated = {self.codec.keys(chip.word)[0]: chip for chip in self.chips}
        self._written = self._expand(self.output_keys).union(
            *(self.codec.keys(chip.word) for chip in self.chips)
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
        chips = cls.read_chips(document.get(cls.section)) if document else None
        return cls(chips, node_policy=node_policy, device_policy=device_policy, is_strict=is_strict)

    # Hooks

    @classmethod
    def read_chips(cls, section: object) -> Sequence[ChipConfig]:
        """Return the chip models in the family's section of the device configuration."""
        if not section:
            return ()
        return (replace(read_section(section, ChipConfig, name=cls.section), word=cls.name),)

    def mutate(self, container: Container, options: Mapping[str, str]) -> Container | Rejection:
        """Return a container as admission stores it; `options` has the pod's `pod_keys`."""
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
        return ChipRequest(chip=chip, count=count, memory_mib=(memory or 0) * unit, cores=cores)

    def extra_annotations(
        self, chip: ChipConfig, granted: Sequence[Grants], at_s: int | None
    ) -> Mapping[str, str]:
        """Return the vendor's own pod annotations for the grants of each container."""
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
        cores = max(request.cores for request in requests)
        cores_total = pod.cores_total or max(device.cores for device in devices)
        use = [name for request in requests for name in request.use_ids or ()]
        avoid = [name for request in requests for name in request.avoid_ids or ()]
        return {
            DeviceReason.NODE_INSUFFICIENT_DEVICE: f"{count}: {types}, {largest.chip.word} requested",
            DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST: count,
            DeviceReason.CARD_INSUFFICIENT_MEMORY: detail.memory(memory_mib, devices),
            DeviceReason.CARD_INSUFFICIENT_CORE: detail.cores(cores, cores_total),
            DeviceReason.CARD_TYPE_MISMATCH: f"the node has {types}",
            DeviceReason.CARD_UUID_MISMATCH: detail.ids(use, avoid, devices),
            DeviceReason.CARD_TIME_SLICING_EXHAUSTED: detail.slots(devices),
            DeviceReason.CARD_NOT_HEALTH: detail.unhealthy(devices),
        }

    def reject(self, reason: str) -> Rejection:
        """Return a rejection that no node can resolve."""
        return Rejection(rule=self.name, reasons=(reason,), is_unresolvable=True)

    # Names and nodes

    def resource_names(self) -> frozenset[str]:
        return self._resource_names

    def relevant_annotations(self) -> frozenset[str]:
        own = self._expand((*self.id_keys, *self.type_keys, *self.pod_keys))
        return own | annotations.POLICY_KEYS

    def written_annotations(self) -> frozenset[str]:
        return self._written

    def registrations(self) -> tuple[DeviceRegistration, ...]:
        return self._registrations

    def inventory(self, node: Node) -> Inventory | Rejection | None:
        devices: list[Device] = []
        for each in self._registrations:
            if each.annotations[0] in node.annotations:
                try:
                    devices += self.reader.read(node, each.word)
                except SpringtideError as error:
                    return malformed_registration(self.name, f"{each.annotations[0]}: {error}")
        return Inventory(self.name, tuple(devices)) if devices else None

    def _registration(self, chip: ChipConfig) -> DeviceRegistration:
        return DeviceRegistration(
            word=chip.word,
            annotations=(self.reader.key(chip.word), *self.node_keys),
            handshake=self.handshake.format(word=chip.word),
            count=chip.count_name,
            allows_empty=self.allows_empty,
            lock=self.lock,
        )

    def _expand(self, keys: Sequence[str]) -> frozenset[str]:
        return frozenset(key.format(word=chip.word) for key in keys if key for chip in self.chips)

    # Admission and requests

    def admit(self, pod: Pod) -> PodSpec | Rejection:
        if self._resource_names.isdisjoint(_named_resources(pod.spec)):
            return pod.spec
        notes = pod.annotations
        return self._admit(pod.spec, **{key: notes[key] for key in self.pod_keys if key in notes})

    def additions(self, pod: Pod) -> AdmissionAdditions:
        limits = (
            lookup(container.limits, chip.count_name)
            for container in _containers(pod.spec)
            for chip in self.chips
        )
        return AdmissionAdditions(is_taken=any(limit is not None for limit in limits))

    def ask(self, pod: Pod) -> StandardPodRequest | Rejection | None:
        if self._resource_names.isdisjoint(_named_resources(pod.spec)):
            return None
        requests: list[ChipRequests | None] = []
        for container in _containers(pod.spec):
            found = self._container_requests(container, pod)
            if isinstance(found, Rejection):
                return found
            requests.append(found or None)
        if not any(requests):
            return None
        notes, key = pod.annotations, annotations.SCORING_WEIGHTS
        weights = read_weights(notes.get(key), key=key, family=self.name)
        if isinstance(weights, Rejection):
            return weights
        return StandardPodRequest(
            family=self.name,
            requests=tuple(requests),
            init_count=len(pod.spec.init_containers),
            sidecars=sidecar_positions(pod, requests, is_strict=self.is_strict),
            node_policy=notes.get(annotations.NODE_POLICY, self._node_policy),
            device_policy=notes.get(annotations.DEVICE_POLICY, self._device_policy),
            weights=weights,
            numa_bind=notes.get(annotations.NUMA_BIND) in annotations.TRUE_VALUES,
            is_strict=self.is_strict,
        )

    def spell(self, portion: DevicePortion) -> PodResources | Rejection:
        chips = self._chips_of(portion.types)
        if len(chips) != 1:
            known = ", ".join(chip.word for chip in self.chips)
            return self.reject(f"a pod must request one kind of {self.name} chip: {known}")
        (chip,) = chips
        amounts = [(chip.count_name, portion.count)]
        if portion.memory_mib:
            amounts.append((chip.memory_name, -(-portion.memory_mib // chip.memory_unit_mib)))
        # The default number of cores would make a share of the memory exclusive.
        if portion.cores or (portion.memory_mib and self.default_cores):
            amounts.append((chip.cores_name, portion.cores))
        if not all(name for name, _ in amounts):
            return self.reject(f"{chip.word} has no resource for such a share")
        key, types = self.type_keys[0], ",".join(portion.types)
        requests = tuple((name, from_int(value)) for name, value in sorted(amounts))
        return PodResources(requests, ((key, types),) if key and types else ())

    def portion(self, ask: Hashable, device: Device) -> DevicePortion | None:
        pod = self._fit(ask).pod
        running = _served_by(device, long_running(pod.requests, pod.init_count, pod.sidecars))
        requests = running or _served_by(device, pod.requests[: pod.init_count])[:1]
        if not requests or not device.is_healthy:
            return None
        return DevicePortion(
            count=sum(each.count for each in requests),
            memory_mib=max(each.memory_on(device) for each in requests),
            # Cores in another unit than the device's cannot be compared with it.
            cores=0 if pod.cores_total else max(each.granted_cores for each in requests),
        )

    def wishes(self, pod: Pod) -> tuple[ReducibleRequest, ...]:
        return find_reducible(pod, chain(*map(self._reducible, self.chips)))

    def _mutate_spec(self, spec: PodSpec, /, **options: str) -> PodSpec | Rejection:
        return admit_containers(spec, partial(self.mutate, options=options))

    def _container_requests(self, container: Container, pod: Pod) -> ChipRequests | Rejection:
        found = []
        named = _named_resources(pod.spec)
        for chip in self.chips:
            if named.isdisjoint((chip.count_name, chip.memory_name, chip.cores_name)):
                continue
            request = self.parse_request(container, chip)
            if isinstance(request, Rejection):
                return request
            if request is not None:
                use, avoid = _listed(pod, self.id_keys, chip)
                request = replace(request, use_ids=use, avoid_ids=avoid)
                use, avoid = _listed(pod, self.type_keys, chip)
                found.append(replace(request, use_types=use, avoid_types=avoid))
        return tuple(found)

    def _chips_of(self, types: Sequence[str]) -> list[ChipConfig]:
        """Return the chip models that these device types name exactly, or else contain."""
        return [chip for chip in self.chips if chip.word in types or not types] or [
            chip for chip in self.chips if any(type_matches(chip.word, name) for name in types)
        ]

    def _reducible(self, chip: ChipConfig) -> Iterator[ReducibleRequest]:
        make = partial(ReducibleRequest, marker=chip.count_name)
        memory, unit = self.default_memory(chip), chip.memory_unit_mib
        yield make(
            kind=ReducibleKind.MEMORY, resource=chip.memory_name, default=memory, factor=unit
        )
        cores = self.default_cores or None
        yield make(kind=ReducibleKind.CORES, resource=chip.cores_name, default=cores, least=0)
        yield make(kind=ReducibleKind.DEVICES, resource=chip.count_name)

    # Placement

    def place(
        self, ask: Hashable, view: DeviceView, *, ranks: tuple[int, ...] = ()
    ) -> Allocation | Rejection:
        return self._fit(ask).place(view, ranks)

    def evaluate(self, ask: Hashable, columns: DeviceColumns, rows: Rows) -> DeviceResults:
        return self._fit(ask).evaluate(columns, rows)

    def fill(self, ask: Hashable, columns: DeviceColumns, rows: Rows) -> DeviceHeadroom:
        return self._fit(ask).fill(columns, rows)

    def screen(self, ask: Hashable) -> FastFilter | None:
        return None

    def refusal(self, ask: Hashable, codes: Codes) -> Rejection:
        return rejection_of_codes(self.name, codes)

    def scores(
        self, ask: Hashable, columns: DeviceColumns, rows: Rows, *, loads: Float32
    ) -> Float32:
        return -loads if self._fit(ask).pod.node_policy == SPREAD else loads

    def shares(self, allocation: Allocation, inventory: Inventory) -> tuple[DeviceShare, ...]:
        return plain_shares(allocation, inventory)

    def detail(self, ask: Hashable, inventory: Inventory, refusal: Rejection) -> str:
        if refusal.detail or not inventory.devices:
            return refusal.detail
        named = detail.reasons_in(refusal)
        texts = self.explain(self._fit(ask).pod, inventory.devices).items()
        return "; ".join(dict.fromkeys(text for reason, text in texts if text and reason in named))

    # Quotas, which HAMi enforces at admission only

    def quota_factors(self) -> Mapping[str, int]:
        return dict(chain(*(_amounts(chip, chip.memory_unit_mib, 1) for chip in self.chips)))

    def charges(self, allocation: Allocation) -> AmountList:
        found: AmountList = ()
        for chip, granted in self._by_chip(allocation):
            held = collapse(granted, allocation.init_count, allocation.sidecars)
            memory_mib = sum(each.memory_mib for each in held)
            found += _amounts(chip, memory_mib, sum(each.cores for each in held))
        return found

    def stated(self, pod: Pod) -> AmountList:
        found: AmountList = ()
        for chip in self.chips:
            totals = [_totals(self.parse_request(each, chip)) for each in _containers(pod.spec)]
            sidecars = sidecar_positions(pod, totals, is_strict=self.is_strict)
            init_count = len(pod.spec.init_containers)
            peaks = [peak(each, init_count, sidecars) for each in zip(*totals, strict=True)]
            if any(peaks):
                found += _amounts(chip, *peaks)
        return found

    def most(self, ask: Hashable, columns: DeviceColumns) -> AmountList:
        return ()

    def within(self, ask: Hashable, left: Mapping[str, int]) -> StandardPodRequest:
        assert isinstance(ask, StandardPodRequest)
        return ask

    # Allocations

    def encode(self, allocation: Allocation, *, at_s: int | None = None) -> dict[str, str]:
        written: dict[str, str] = {}
        for chip, granted in self._by_chip(allocation):
            written |= self.codec.encode(chip.word, granted)
            written |= self.extra_annotations(chip, granted, at_s)
        return written

    def decode(self, pod: Pod) -> Allocation | Rejection | None:
        if self._written.isdisjoint(pod.annotations):
            return None
        by_chip = []
        for key, chip in self._allocated.items():
            if key not in pod.annotations:
                continue
            requests = [
                self.parse_request(each, chip) is not None for each in _containers(pod.spec)
            ]
            try:
                granted = self.codec.decode(chip.word, pod, requests, is_strict=self.is_strict)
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
        words = {grant.type for grants in granted for grant in grants}
        for chip in self.chips:
            if words and len(self.chips) == 1:
                yield chip, granted
            elif chip.word in words:
                yield chip, [tuple(g for g in grants if g.type == chip.word) for grants in granted]


def _containers(spec: PodSpec) -> tuple[Container, ...]:
    return spec.init_containers + spec.containers


@lru_cache(maxsize=_CACHE_ENTRIES)
def _named_resources(spec: PodSpec) -> frozenset[str]:
    return frozenset(name for each in _containers(spec) for name, _ in each.limits + each.requests)


def _listed(pod: Pod, keys: Sequence[str], chip: ChipConfig) -> list[Names]:
    return [names_in(pod.annotations.get(key.format(word=chip.word))) for key in keys]


def _served_by(device: Device, containers: Sequence[ChipRequests | None]) -> list[ChipRequest]:
    return [
        each
        for requests in containers
        for each in requests or ()
        if type_matches(each.chip.word, device.type)
        and type_ok(device.type, use=each.use_types, avoid=each.avoid_types)
    ]


def _totals(request: ChipRequest | Rejection | None) -> tuple[int, int]:
    if not isinstance(request, ChipRequest):
        return 0, 0
    return request.count * request.memory_mib, request.count * request.cores


def _amounts(chip: ChipConfig, memory: int, cores: int) -> AmountList:
    pairs = ((chip.memory_name, memory), (chip.cores_name, cores))
    return tuple((name, value) for name, value in pairs if name)
