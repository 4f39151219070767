"""Pod classes: sets of pods that every filter treats alike.

A class consists of a `PodInfo` and one request per device family, without names or UIDs. Results
are cached per class.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.resource_names import PODS
from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.engine.placement.admission import admit_pod
from springtide.engine.placement.quota import is_limited
from springtide.engine.scheduler.framework.default_selector import DefaultSelectors
from springtide.engine.scheduler.framework.nonzero_requests import nonzero_surplus
from springtide.engine.scheduler.framework.pod_info import PodInfo, build_pod_info
from springtide.engine.scheduler.framework.requests import (
    SPEC_CACHE_ENTRIES,
    held_requests,
    pod_host_ports,
    pod_requests,
)
from springtide.engine.scheduler.framework.volume_claims import held_claims, named_disks
from springtide.model.device import DeviceShare
from springtide.model.device_model import HAMI_MODEL, DeviceModel
from springtide.model.ledger import Holding, ScoringDefaults
from springtide.model.pod import HostPort, Pod, PodSpec
from springtide.model.pod_label_index import IndexedPod, make_indexed_pod
from springtide.model.quotas import QuotaTracker
from springtide.model.rejection import Rejection
from springtide.model.resource_claims import DraObjects
from springtide.model.resources import AmountList
from springtide.model.volumes import DiskVolume

NO_QUOTAS: Final = QuotaTracker()
"""The default: no namespace has a quota."""

PODS_MAX: Final = 262_144
"""Size of the cache of classes by pod UID."""


class PodClass(msgspec.Struct, frozen=True, cache_hash=True, gc=False):
    """The hashable requirements of a set of interchangeable pods.

    - `asks`: one device request per family, in family order.
    - `refusal`: set if a request is invalid, so that no node fits.
    - `amounts`: resource requests, including `pods: 1`.
    - `presence`: what inter-pod constraints see of a placed pod; None if there are none.
    - `unstated`: the non-zero request defaults used for scoring.
    - `appearance`: identifies the pod as sent to scheduler extenders; empty without any.
    - `quota`: the namespace, if it has a quota on the requested devices.
    """

    framework: PodInfo
    asks: tuple[PodDeviceRequest, ...] = ()
    refusal: Rejection | None = None
    amounts: tuple[tuple[str, int], ...] = ()
    ports: tuple[HostPort, ...] = ()
    claims: tuple[str, ...] = ()
    disks: tuple[DiskVolume, ...] = ()
    presence: IndexedPod | None = None
    unstated: ScoringDefaults | None = None
    appearance: str = ""
    quota: str = ""

    @property
    def allows_plain_nodes(self) -> bool:
        """Return whether `asks` apply only on HAMi nodes, while other nodes count resources."""
        return bool(self.framework.device_model.per_node)

    @property
    def names_devices(self) -> bool:
        """Return whether the pods require devices by id, which no future node can have."""
        return any(ask.names_devices for ask in self.asks)


_Key = tuple[PodInfo, tuple[tuple[str, str], ...], str, str]
"""Pod info, device annotations, appearance and quota namespace."""


def without_quota(pod_class: PodClass) -> PodClass:
    return replace(pod_class, quota="")


class PodClassifier:
    """Maps pods to interned classes.

    `keys` are the labels used by inter-pod constraints; with None, namespaces and labels do not
    split classes. `devices` resolves DRA claims. `appearance` identifies a pod for scheduler
    extenders, which are not called without it. `defaults` supplies default spread selectors.
    `device_model` selects each pod's device model; the default is HAMi's.
    """

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        *,
        keys: frozenset[str] | None = None,
        devices: DraObjects | None = None,
        appearance: Callable[[Pod], str] | None = None,
        defaults: DefaultSelectors | None = None,
        quotas: QuotaTracker = NO_QUOTAS,
        device_model: Callable[[Pod], DeviceModel] | None = None,
    ) -> None:
        self._device_model = device_model
        self._families = families
        self._quotas = quotas
        self._devices = devices
        self._keys = keys
        self._appearance = appearance
        self._defaults = defaults
        self._annotations = sorted(
            {name for family in families.values() for name in family.relevant_annotations()}
        )
        self._classes: dict[_Key, PodClass] = {}
        self._equal: dict[PodClass, PodClass] = {}
        self._by_uid: dict[str, tuple[Pod, PodClass]] = {}

    def classify(self, pod: Pod) -> PodClass:
        """Return the pod's class, cached by UID."""
        known = self._by_uid.get(pod.uid)
        if known is not None and known[0] is pod:
            return known[1]
        found = self.found(pod)
        # A plan repeats the same pods, but a long-running process keeps seeing new ones.
        if len(self._by_uid) >= PODS_MAX:
            self._by_uid.clear()
        self._by_uid[pod.uid] = (pod, found)
        return found

    def found(self, pod: Pod) -> PodClass:
        """Return the pod's class without retaining the pod."""
        annotations = pod.annotations
        read = self._read_by_families(annotations) if annotations else ()
        ask = build_pod_info(
            pod,
            with_identity=self.has_rules_between,
            keys=self._keys,
            devices=self._devices,
            default_selector=None if self._defaults is None else self._defaults.of(pod),
            device_model=HAMI_MODEL if self._device_model is None else self._device_model(pod),
        )
        appearance = "" if self._appearance is None else self._appearance(pod)
        quota = pod.namespace if self._quotas.limited(pod.namespace) else ""
        key = (ask, read, appearance, quota)
        found = self._classes.get(key)
        if found is None:
            found = self._build(pod, ask, appearance)
            if self._quotas.limits:
                # Pods that no quota limits share a class across namespaces.
                found = self._equal.setdefault(found, found)
            self._classes[key] = found
        return found

    def _read_by_families(self, annotations: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
        return tuple(
            [(name, annotations[name]) for name in self._annotations if name in annotations]
        )

    @property
    def has_rules_between(self) -> bool:
        """Return whether any pod has inter-pod constraints."""
        return self._keys is not None

    def _build(self, pod: Pod, ask: PodInfo, appearance: str) -> PodClass:
        asks, rejection = self._device_requests(pod, ask.device_model)
        return PodClass(
            framework=ask,
            asks=tuple(asks),
            refusal=rejection,
            amounts=held_amounts(pod.spec),
            ports=pod_host_ports(pod.spec),
            claims=held_claims(pod),
            disks=named_disks(pod.spec.volumes),
            presence=make_indexed_pod(ask.namespace, ask.labels, ask.spec)
            if self.has_rules_between
            else None,
            unstated=nonzero_surplus(pod.spec),
            appearance=appearance,
            quota=self._quota_of(pod, asks),
        )

    def _device_requests(
        self, pod: Pod, model: DeviceModel
    ) -> tuple[list[PodDeviceRequest], Rejection | None]:
        if model.is_plain:
            return [], None
        # The webhook's defaults apply on HAMi nodes only, so they are not in the pod's spec.
        if model.per_node and isinstance(mutated := admit_pod(pod, self._families), Pod):
            pod = mutated
        asks: list[PodDeviceRequest] = []
        rejection: Rejection | None = None
        for family in self._families.values():
            result = family.ask(pod)
            if isinstance(result, Rejection):
                rejection = rejection or result
            elif result is not None:
                asks.append(result)
        return asks, rejection

    def _quota_of(self, pod: Pod, asks: Sequence[PodDeviceRequest]) -> str:
        families = (self._families[ask.family] for ask in asks)
        return pod.namespace if is_limited(families, pod.namespace, quotas=self._quotas) else ""


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def held_amounts(spec: PodSpec) -> tuple[tuple[str, int], ...]:
    """Return a spec's resource requests, including `pods: 1`."""
    return ((PODS, 1), *sorted(pod_requests(spec).items()))


def bound_amounts(pod: Pod) -> tuple[tuple[str, int], ...]:
    """Return a bound pod's requests, taking an in-place resize into account."""
    if pod.resize is None:
        return held_amounts(pod.spec)
    return ((PODS, 1), *sorted(held_requests(pod).items()))


def bound_holding(
    pod: Pod,
    row: int,
    *,
    shares: tuple[tuple[str, tuple[DeviceShare, ...]], ...] = (),
    presence: IndexedPod | None = None,
    charges: AmountList = (),
) -> Holding:
    """Return a bound pod's holding, with the given shares, presence and quota charges."""
    if pod.resize is None and not pod.spec.volumes and not charges:
        return replace(
            _plain_holding(pod.spec), uid=pod.uid, row=row, shares=shares, presence=presence
        )
    return Holding(
        uid=pod.uid,
        row=row,
        amounts=bound_amounts(pod),
        ports=pod_host_ports(pod.spec),
        shares=shares,
        claims=held_claims(pod) if pod.spec.volumes else (),
        disks=named_disks(pod.spec.volumes) if pod.spec.volumes else (),
        presence=presence,
        unstated=nonzero_surplus(pod.spec, pod.resize),
        namespace=pod.namespace if charges else "",
        charges=charges,
    )


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _plain_holding(spec: PodSpec) -> Holding:
    """Return the part of a holding that all pods of a spec share."""
    amounts, ports, unstated = held_amounts(spec), pod_host_ports(spec), nonzero_surplus(spec)
    return Holding(uid="", row=0, amounts=amounts, ports=ports, unstated=unstated)
