"""Pod classes: sets of pods that every filter treats alike.

A class consists of a `PodInfo` and one request per device family, without names or UIDs. Results
are cached per class.

Fields that only scores read do not split classes.
"""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import groupby
from operator import attrgetter
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.resource_names import CPU, PODS, is_extended_resource
from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.engine.devices.rejections import NEEDS_HAMI
from springtide.engine.placement.admission import admit_pod
from springtide.engine.placement.kubelet import kubelet_amounts, kubelet_resources
from springtide.engine.placement.quota import is_limited
from springtide.engine.scheduler.dra.pod_claims import NO_CLAIMS, ClaimedDevices
from springtide.engine.scheduler.framework.default_selector import DefaultSelectors
from springtide.engine.scheduler.framework.nonzero_requests import nonzero_surplus
from springtide.engine.scheduler.framework.pod_info import ConstraintScope, PodInfo, build_pod_info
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
from springtide.model.resource_claims import DraObjects, HeldClaim
from springtide.model.resources import AmountList
from springtide.model.volumes import DiskVolume

NO_QUOTAS: Final = QuotaTracker()
"""The default: no namespace has a quota."""

PODS_MAX: Final = 262_144
"""Size of the cache of classes by pod UID."""
_REPLICA_FIELDS: Final = "spec", "namespace", "owner", "labels", "annotations", "scheduled_message"
"""With the node's name, all that a class depends on, except through claims and extenders."""
_COPY_KEY: Final = attrgetter(*_REPLICA_FIELDS)
_REPLICA_KEY: Final = attrgetter(*_REPLICA_FIELDS, "node_name")


class PodClass(msgspec.Struct, frozen=True, cache_hash=True, gc=False):
    """The hashable requirements of a set of interchangeable pods.

    - `device_requests`: one per family, in family order.
    - `rejection`: set if a request is invalid, so that no node fits.
    - `amounts`: resource requests, including `pods: 1`.
    - `indexed_pod`: what inter-pod constraints see of a placed pod; None if there are none.
    - `default_requests`: the non-zero defaults used for scoring.
    - `extender_key`: identifies the pod as sent to scheduler extenders; empty without any.
    - `quota_namespace`: set if the namespace has a quota on the requested devices.
    - `kubelet_amounts`: the device requests that only the kubelet checks against allocatable.
    """

    info: PodInfo
    device_requests: tuple[PodDeviceRequest, ...] = ()
    rejection: Rejection | None = None
    amounts: tuple[tuple[str, int], ...] = ()
    ports: tuple[HostPort, ...] = ()
    claims: tuple[str, ...] = ()
    disks: tuple[DiskVolume, ...] = ()
    indexed_pod: IndexedPod | None = None
    default_requests: ScoringDefaults | None = None
    extender_key: str = ""
    quota_namespace: str = ""
    kubelet_amounts: AmountList = ()

    @property
    def allows_plain_nodes(self) -> bool:
        """Return whether device requests apply only on HAMi nodes; other nodes count resources."""
        return bool(self.info.device_model.per_node)

    @property
    def claimed_devices(self) -> tuple[ClaimedDevices, ...]:
        return (self.info.resolved_claims or NO_CLAIMS).devices

    @property
    def names_devices(self) -> bool:
        """Return whether the pods require devices by id, which no future node can have."""
        return any(request.names_devices for request in self.device_requests)


PodRun = tuple[PodClass, list[Pod]]
"""Consecutive pods of one class."""

_Key = tuple[PodInfo, tuple[tuple[str, str], ...], str, str]
"""Pod info, device annotations, extender key and quota namespace."""


def main_resource(pod_class: PodClass) -> str:
    """Return the first extended resource that the pods request, or else CPU."""
    return next((name for name, _ in pod_class.amounts if is_extended_resource(name)), CPU)


def without_quota(pod_class: PodClass) -> PodClass:
    return replace(pod_class, quota_namespace="")


def without_constraints(pod_class: PodClass, *names: str) -> PodClass:
    """Return the class without default spreading and the named inter-pod constraints, or all."""
    info = pod_class.info
    if not info.has_pod_constraints:
        return pod_class
    dropped = dict.fromkeys(names or ("spread", "affinity", "anti_affinity"), ())
    spec = replace(info.spec, neighbours=replace(info.spec.neighbours, **dropped))
    return replace(pod_class, info=replace(info, spec=spec, default_selector=None))


class PodClassifier:
    """Maps pods to interned classes.

    `keys` are the labels used by inter-pod constraints; with None, namespaces and labels do not
    split classes. With a `scope`, they split only the classes of the pods in it. `devices` resolves
    DRA claims. Without `extender_key`, scheduler extenders are not called. `defaults` supplies
    default spread selectors. `device_model` selects each pod's device model; the default is HAMi's.
    `checks_kubelet` is for ledgers that hold the requests of all bound pods.
    """

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        *,
        keys: frozenset[str] | None = None,
        scope: ConstraintScope | None = None,
        devices: DraObjects | None = None,
        extender_key: Callable[[Pod], str] | None = None,
        defaults: DefaultSelectors | None = None,
        quotas: QuotaTracker = NO_QUOTAS,
        device_model: Callable[[Pod], DeviceModel] | None = None,
        checks_kubelet: bool = False,
    ) -> None:
        self._checks_kubelet = checks_kubelet
        self._device_model = device_model
        self._families = families
        self._quotas = quotas
        self._devices = devices
        self._keys = keys
        # A default selector is known only once its pod is classified, so no scope has it.
        self._scope = scope if defaults is None else None
        self._extender_key = extender_key
        self._defaults = defaults
        self._annotations = sorted(
            {name for family in families.values() for name in family.relevant_annotations()}
        )
        self._classes: dict[_Key, PodClass] = {}
        self._interned: dict[PodClass, PodClass] = {}
        self._by_uid: dict[str, tuple[Pod, PodClass]] = {}
        self._last_runs: tuple[tuple[Pod, ...], tuple[PodRun, ...]] = (), ()

    def classify(self, pod: Pod) -> PodClass:
        """Return the pod's class, cached by UID."""
        cached = self._by_uid.get(pod.uid)
        if cached is not None and cached[0] is pod:
            return cached[1]
        pod_class = self.class_of(pod)
        # A plan repeats the same pods, but a long-running process keeps seeing new ones.
        if len(self._by_uid) >= PODS_MAX:
            self._by_uid.clear()
        self._by_uid[pod.uid] = (pod, pod_class)
        return pod_class

    def class_of(self, pod: Pod) -> PodClass:
        """Return the pod's class without retaining the pod."""
        annotations = pod.annotations
        relevant = self._relevant_annotations(annotations) if annotations else ()
        info = build_pod_info(
            pod,
            with_identity=self._needs_identity(pod),
            keys=self._keys,
            devices=self._devices,
            default_selector=None if self._defaults is None else self._defaults.of(pod),
            device_model=HAMI_MODEL if self._device_model is None else self._device_model(pod),
        )
        extender_key = "" if self._extender_key is None else self._extender_key(pod)
        quota = pod.namespace if self._quotas.limits_of(pod.namespace) else ""
        key = (info, relevant, extender_key, quota)
        pod_class = self._classes.get(key)
        if pod_class is None:
            pod_class = self._build(pod, info, extender_key)
            if self._quotas.limits:
                # Pods that no quota limits share a class across namespaces.
                pod_class = self._interned.setdefault(pod_class, pod_class)
            self._classes[key] = pod_class
        return pod_class

    def classify_runs(self, pods: Iterable[Pod]) -> Sequence[PodRun]:
        """Return the pods in order, with their class. Consecutive replicas are classified once."""
        asked, (previous, runs) = tuple(pods), self._last_runs
        # The steps of a plan pass the same pods on, unless they place some.
        if asked != previous:
            runs = tuple(_runs(asked, _REPLICA_KEY, self.classify))
            self._last_runs = asked, runs
        return runs

    def classify_copies(self, pods: Iterable[Pod], copy: Callable[[Pod], Pod]) -> Iterator[PodRun]:
        """Yield the pods in order, with the class of their copies, which must have no node."""
        return _runs(pods, _COPY_KEY, lambda pod: self.class_of(copy(pod)))

    def with_plain_devices(self, classes: Container[PodClass]) -> PodClassifier:
        """Return a classifier for which the pods of these classes request ordinary resources."""

        def device_model(pod: Pod) -> DeviceModel:
            pod_class = self.classify(pod)
            model = pod_class.info.device_model
            return (
                DeviceModel(is_plain=True, counted=model.counted) if pod_class in classes else model
            )

        return PodClassifier(
            self._families,
            keys=self._keys,
            scope=self._scope,
            devices=self._devices,
            extender_key=self._extender_key,
            defaults=self._defaults,
            quotas=self._quotas,
            device_model=device_model,
            checks_kubelet=self._checks_kubelet,
        )

    def _needs_identity(self, pod: Pod) -> bool:
        return self.has_inter_pod_rules and (self._scope is None or self._scope.includes(pod))

    def _relevant_annotations(self, annotations: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
        return tuple(
            [(name, annotations[name]) for name in self._annotations if name in annotations]
        )

    @property
    def has_inter_pod_rules(self) -> bool:
        """Return whether any pod has inter-pod constraints."""
        return self._keys is not None

    def _build(self, pod: Pod, info: PodInfo, extender_key: str) -> PodClass:
        requests, rejection = self._device_requests(pod, info.device_model)
        checked = [self._families[item.family] for item in requests if self._checks_kubelet]
        return PodClass(
            info=info,
            device_requests=tuple(requests),
            rejection=rejection,
            amounts=held_amounts(pod.spec),
            ports=pod_host_ports(pod.spec),
            claims=held_claims(pod),
            disks=named_disks(pod.spec.volumes),
            indexed_pod=make_indexed_pod(info.namespace, info.labels, info.spec)
            if self.has_inter_pod_rules
            else None,
            default_requests=nonzero_surplus(pod.spec),
            extender_key=extender_key,
            quota_namespace=self._quota_of(pod, requests),
            kubelet_amounts=kubelet_amounts(pod.spec, kubelet_resources(*checked)),
        )

    def _device_requests(
        self, pod: Pod, model: DeviceModel
    ) -> tuple[list[PodDeviceRequest], Rejection | None]:
        if model.is_plain:
            return [], NEEDS_HAMI if model.lacks_hami else None
        # The webhook's defaults apply on HAMi nodes only, so they are not in the pod's spec.
        if model.per_node and isinstance(mutated := admit_pod(pod, self._families), Pod):
            pod = mutated
        requests: list[PodDeviceRequest] = []
        rejection: Rejection | None = None
        for family in self._families.values():
            result = family.parse_pod_request(pod)
            if isinstance(result, Rejection):
                rejection = rejection or result
            elif result is not None:
                requests.append(result)
        return requests, rejection

    def _quota_of(self, pod: Pod, requests: Sequence[PodDeviceRequest]) -> str:
        families = (self._families[request.family] for request in requests)
        return pod.namespace if is_limited(families, pod.namespace, quotas=self._quotas) else ""


def _runs(
    pods: Iterable[Pod], key: Callable[[Pod], object], classify: Callable[[Pod], PodClass]
) -> Iterator[PodRun]:
    for _, replicas in groupby(pods, key):
        run = list(replicas)
        pod_class = classify(run[0])
        spec = pod_class.info.spec
        if len(run) > 1 and (spec.volumes or spec.device_claims or pod_class.extender_key):
            # Claims and extenders may tell replicas apart.
            yield from ((classify(pod), [pod]) for pod in run)
        else:
            yield pod_class, run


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
    indexed_pod: IndexedPod | None = None,
    charges: AmountList = (),
    device_claims: tuple[HeldClaim, ...] = (),
) -> Holding:
    """Return a bound pod's holding, with the given devices, index entry and quota charges."""
    if pod.resize is None and not (pod.spec.volumes or charges or device_claims):
        return replace(
            _plain_holding(pod.spec), uid=pod.uid, row=row, shares=shares, indexed_pod=indexed_pod
        )
    return Holding(
        uid=pod.uid,
        row=row,
        amounts=bound_amounts(pod),
        ports=pod_host_ports(pod.spec),
        shares=shares,
        claims=held_claims(pod) if pod.spec.volumes else (),
        disks=named_disks(pod.spec.volumes) if pod.spec.volumes else (),
        indexed_pod=indexed_pod,
        device_claims=device_claims,
        default_requests=nonzero_surplus(pod.spec, pod.resize),
        namespace=pod.namespace if charges else "",
        charges=charges,
    )


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _plain_holding(spec: PodSpec) -> Holding:
    """Return the part of a holding that all pods of a spec share."""
    amounts, ports, default_requests = (
        held_amounts(spec),
        pod_host_ports(spec),
        nonzero_surplus(spec),
    )
    return Holding(uid="", row=0, amounts=amounts, ports=ports, default_requests=default_requests)
