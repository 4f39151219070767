"""Turns ProvisioningRequests and CapacityBuffers into virtual pods, for reports and the autoscaler.

A template has passed no admission plugin and no webhook, so it goes the way of a manifest. One pod
of each template does, and is copied only once the number of pods is known to be within the limit.
Pods that get volume claims of their own differ, so all of those do.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import chain, filterfalse
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base import kueue_keys
from springtide.base.formatting import pluralize
from springtide.base.labels import label_key_errors
from springtide.engine.scheduler.framework.requests import SPEC_CACHE_ENTRIES, pod_requests
from springtide.engine.scheduler.framework.volume_claims import held_claims
from springtide.model.capacity_request import (
    ACTIVE_CAPACITY,
    POD_TEMPLATE,
    READY_FOR_PROVISIONING,
    TOPOLOGY_KEY,
    VIRTUAL_PODS_MAX,
    CapacityBuffer,
    FieldError,
    PodTemplate,
    ProvisioningRequest,
    TemplateRef,
    is_spare,
    virtual_owner,
)
from springtide.model.gang import Gang, GangApi
from springtide.model.pod import GangLink, Owner, Pod, PodSpec
from springtide.model.storage import StorageObjects
from springtide.state.claim_charges import ClaimCharges
from springtide.state.devices.models import DeviceModelSelector
from springtide.state.gangs.definition import collect_gangs
from springtide.state.pods import admit_new_pods
from springtide.state.quota_admission import denied_by_quota
from springtide.wire.documents import DecodedInput, admit
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.admission_input import ApiAdmission, ManifestTemplate
from springtide.wire.k8s.capacity_requests import SCALABLE_GROUPS, check_pod_count
from springtide.wire.k8s.decode_cache import DecodeCache, decode_typed
from springtide.wire.k8s.pod_admission.templates import pod_template
from springtide.wire.k8s.pod_affinity import merge_label_keys
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.unevaluated import CLAIM_VOLUMES

CLAIMING_PODS_MAX: Final = 256
"""A pod with claims of its own is a class of its own, which makes a plan much slower."""
_PRIORITY_MIN: Final = -(2**31)
_TEMPLATE: Final = msgspec.json.Decoder(schema.PodTemplate)
_WATCHED_KINDS: Final = frozenset(
    {"PriorityClass", "RuntimeClass", "PersistentVolumeClaim", "PersistentVolume", "StorageClass"}
)
# What ties a pod to a queue, or to a domain that Kueue has assigned to another pod.
_KUEUE_KEYS: Final = frozenset(
    {
        kueue_keys.QUEUE_LABEL,
        kueue_keys.POD_GROUP_LABEL,
        kueue_keys.PREBUILT_LABEL,
        kueue_keys.WORKLOAD_ANNOTATION,
    }
)


class PodShape(msgspec.Struct, frozen=True, kw_only=True):
    """`count` pods like `pod`, whose name lacks their number.

    The object's `field` names `ref`, and `data` is the JSON of that template.
    """

    pod: Pod
    count: int
    template: ManifestTemplate
    data: bytes
    ref: TemplateRef
    field: str

    @property
    def has_own_claims(self) -> bool:
        return bool(self.template.claims) or CLAIM_VOLUMES in self.template.spec.fields

    def copies(self) -> Iterator[Pod]:
        pod = self.pod
        for index in range(self.count):
            yield replace(pod, name=f"{pod.name}-{index}", uid=f"{pod.uid}-{index}")


class VirtualPods(msgspec.Struct, frozen=True):
    """The pods of a request or buffer, or why it has none. Only those of a request are a `gang`.

    `storage` has the claims and volumes that would be created with a pod, by its key.
    """

    pods: tuple[Pod, ...] = ()
    gang: Gang | None = None
    error: FieldError | None = None
    storage: Mapping[str, StorageObjects] = {}


class UnusableObjectError(Exception):
    """A request or buffer has no pods because of its `error`."""

    def __init__(self, error: FieldError) -> None:
        super().__init__(str(error))
        self.error = error


class PodProjector:
    """Makes the virtual pods of one state of a cluster. `templates` add to those that it has."""

    def __init__(self, cluster: DecodedInput, templates: Iterable[PodTemplate] = ()) -> None:
        self._cluster = cluster
        self._cache = DecodeCache()
        self._templates = {(t.namespace, t.ref): t for t in (*cluster.pod_templates, *templates)}

    def project(
        self,
        item: ProvisioningRequest | CapacityBuffer,
        selector: DeviceModelSelector,
        *,
        pods_max: int = VIRTUAL_PODS_MAX,
    ) -> VirtualPods:
        """Return an object's pods as its scheduler would see them. Quotas are not applied."""
        try:
            shapes = self.shapes(item)
            if sum(shape.count for shape in shapes) > pods_max:
                reason = (
                    f"older objects leave room for {pods_max:,} more virtual pods; ask for fewer."
                )
                return VirtualPods(error=FieldError("spec", reason))
            pods, storage = self._admit(shapes, selector)
        except UnusableObjectError as unusable:
            return VirtualPods(error=unusable.error)
        gang = next(iter(collect_gangs(pods, (), placed=(), pending=pods).gangs), None)
        if gang and gang.error:
            return VirtualPods(error=FieldError("spec.podSets", gang.error))
        created = {pod.key: _new_storage(pod, storage) for pod in pods if storage.new_claims}
        return VirtualPods(pods, gang, storage=created)

    def shapes(self, item: ProvisioningRequest | CapacityBuffer) -> list[PodShape]:
        """Return an object's pods before admission, or raise UnusableObjectError."""
        if item.error:
            raise UnusableObjectError(item.error)
        if isinstance(item, CapacityBuffer):
            return [self._buffer_shape(item)]
        total, shapes = sum(pod_set.count for pod_set in item.pod_sets), []
        for index, pod_set in enumerate(item.pod_sets):
            task = f"set{index}" if item.pod_sets[1:] else ""
            field = f"spec.podSets[{index}].podTemplateRef"
            template = self._find(item, TemplateRef(POD_TEMPLATE, pod_set.template), field)
            shape = self._shape(item, template, field, f"request-{task}".rstrip("-"))
            name = f"{item.name}:request"
            link = GangLink(api=GangApi.ANNOTATION, name=name, task=task, minimum=str(total))
            pod = replace(shape.pod, gang_links=(link,))
            shapes.append(replace(shape, pod=pod, count=pod_set.count))
        return shapes

    def admitted(self, pods: Sequence[tuple[Pod, ManifestTemplate]]) -> DecodedInput:
        """Return the cluster with these pods, after the API server's plugins, as its manifests."""
        cluster = self._cluster
        if cluster.has_all_kinds:
            cluster = replace(cluster, listed_kinds=cluster.listed_kinds | _WATCHED_KINDS)
        submitted = replace(
            cluster,
            manifests=tuple(pod for pod, _ in pods),
            admission=ApiAdmission(
                objects=cluster.admission.objects,
                templates={pod.key: template for pod, template in pods},
            ),
        )
        return admit(submitted)

    def template(self, namespace: str, ref: TemplateRef) -> PodTemplate | None:
        return self._templates.get((namespace, ref))

    def as_reported(self, buffer: CapacityBuffer) -> CapacityBuffer:
        """Return a buffer as its controller has sized it, where the spec leaves that open.

        Cluster Autoscaler rounds a percentage down and caps it by `replicas`, unlike Karpenter.
        The template in its status has passed the webhooks; only a manifest is newer.
        """
        ready = buffer.condition(READY_FOR_PROVISIONING)
        is_current = ready and ready.observed_generation in {0, buffer.generation}
        if not (ready and ready.status == "True" and is_current) or buffer.status_replicas is None:
            return buffer
        ref = TemplateRef(POD_TEMPLATE, buffer.status_template)
        own, reported = (self.template(buffer.namespace, r) for r in (buffer.template, ref))
        if ref.name and (own is None or (own.uid and reported and reported is not own)):
            buffer = replace(buffer, template=ref)
        elif buffer.percentage is None:
            return buffer
        return replace(buffer, replicas=buffer.status_replicas, percentage=None, limits=None)

    def _admit(
        self, shapes: Sequence[PodShape], selector: DeviceModelSelector
    ) -> tuple[tuple[Pod, ...], StorageObjects]:
        """Return all pods of these shapes after admission, and the storage with their claims."""
        claiming = [shape for shape in shapes if shape.has_own_claims]
        if sum(shape.count for shape in claiming) > CLAIMING_PODS_MAX:
            reason = (
                f"at most {CLAIMING_PODS_MAX} pods may have volume claims of their own; "
                "ask for fewer, or use a claim that exists."
            )
            raise _template_error(claiming[0], reason)
        submitted = [
            (shape, pod)
            for shape in shapes
            for pod in (shape.copies() if shape.has_own_claims else (shape.pod,))
        ]
        cluster = self.admitted([(pod, shape.template) for shape, pod in submitted])
        admitted, denied = admit_new_pods(cluster, selector, [])
        denials = {pod.key: reason for pod, reason in denied}
        for shape, pod in submitted:
            if denial := denials.get(pod.key):
                raise _template_error(shape, f"its pods {denial}.")
        pods: list[Pod] = []
        for (shape, _), pod in zip(submitted, map(as_spare, admitted), strict=True):
            pods += (pod,) if shape.has_own_claims else replace(shape, pod=pod).copies()
        return tuple(pods), cluster.storage

    def _buffer_shape(self, buffer: CapacityBuffer) -> PodShape:
        if buffer.strategy != ACTIVE_CAPACITY:
            reason = f"{buffer.strategy} is not a known strategy; use {ACTIVE_CAPACITY}."
            raise UnusableObjectError(FieldError("spec.provisioningStrategy", reason))
        ref = buffer.template
        field = "spec.podTemplateRef" if ref.kind == POD_TEMPLATE else "spec.scalableRef"
        if ref.kind not in {POD_TEMPLATE, *SCALABLE_GROUPS}:
            reason = f"{ref.kind} is not one of {', '.join(SCALABLE_GROUPS)}; use a podTemplateRef."
            raise UnusableObjectError(FieldError(field, reason))
        template = self._find(buffer, ref, field)
        shape = self._shape(buffer, template, field, "buffer")
        # The limits count the requests that a LimitRange or a RuntimeClass adds.
        [pod] = self.admitted([(shape.pod, shape.template)]).manifests
        try:
            return replace(shape, count=_buffer_size(buffer, pod, template.replicas))
        except MalformedObjectError as error:
            raise UnusableObjectError(FieldError(error.field, error.reason)) from error

    def _find(
        self, item: ProvisioningRequest | CapacityBuffer, ref: TemplateRef, field: str
    ) -> PodTemplate:
        if template := self.template(item.namespace, ref):
            return template
        cluster, name = self._cluster, f"{ref.kind} {item.namespace}/{ref.name}"
        reason = f"{name} does not exist; create it, or correct the name."
        if not (cluster.has_all_kinds or ref.kind in cluster.listed_kinds):
            command = f"kubectl get {ref.kind.lower()}s -n {item.namespace} -o json"
            reason = f"{name} is not in the input. Add the output of `{command}`."
        raise UnusableObjectError(FieldError(field, reason, is_missing=True))

    def _shape(
        self, item: ProvisioningRequest | CapacityBuffer, source: PodTemplate, field: str, role: str
    ) -> PodShape:
        path = "template" if source.ref.kind == POD_TEMPLATE else "spec.template"
        try:
            template = decode_typed(source.data, _TEMPLATE, path=path)
            if not template.spec.containers:
                reason = "there is no container; add one."
                raise MalformedObjectError(f"{path}.spec.containers", reason)  # noqa: TRY301
            spec = to_spec(template.spec, self._cache, path=f"{path}.spec", is_manifest=True)
        except MalformedObjectError as error:
            reason = f"{source.ref.kind} {source.ref.name} is invalid: {error}"
            raise UnusableObjectError(FieldError(field, reason)) from error
        metadata, name = template.metadata, f"{item.name}:{role}"
        annotations = _without(metadata.annotations, _KUEUE_KEYS)
        if isinstance(item, ProvisioningRequest) and TOPOLOGY_KEY in item.parameters:
            annotations |= _one_domain(item.parameters[TOPOLOGY_KEY], annotations)
        pod = Pod(
            namespace=item.namespace,
            name=name,
            uid=f"{item.uid or item.namespace}/{name}",
            # The capacity is for the time when the gates are gone.
            spec=replace(merge_label_keys(spec, metadata.labels), scheduling_gates=()),
            labels=_without(metadata.labels, _KUEUE_KEYS),
            annotations=annotations,
            owner=Owner(kind=item.kind, name=item.name, uid=item.uid or item.label),
            created=item.created,
            priority_class=template.spec.priority_class_name,
            has_deadline=template.spec.active_deadline_seconds is not None,
        )
        submitted = pod_template(pod, msgspec.Raw(source.data))
        submitted = replace(
            submitted, path=path, error="", is_stored=bool(item.uid), claims=source.claims
        )
        return PodShape(
            pod=pod, count=0, template=submitted, data=source.data, ref=source.ref, field=field
        )


def as_spare(pod: Pod) -> Pod:
    """Return a pod of a buffer with a priority that yields to all others, and any other as it is."""
    return replace(pod, spec=_lowest_priority(pod.spec)) if is_spare(pod) else pod


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _lowest_priority(spec: PodSpec) -> PodSpec:
    """Cached, so that the pods of a buffer keep sharing one spec."""
    return replace(spec, priority=_PRIORITY_MIN, may_preempt=False)


def within_quotas(cluster: DecodedInput, pods: Sequence[Pod]) -> tuple[list[Pod], dict[str, str]]:
    """Leave out the pods of buffers that a ResourceQuota would deny, and say so by buffer."""
    spare = list(filter(is_spare, pods)) if cluster.quotas else []
    others = chain(cluster.pods, cluster.manifests, filterfalse(is_spare, pods))
    claims = ClaimCharges(cluster.device_objects, cluster.nodes)
    denied = denied_by_quota(cluster.quotas, claims, others, spare) if spare else {}
    counts = Counter(virtual_owner(pod) for pod, _ in denied.values())
    reasons = {
        (
            label := virtual_owner(pod)
        ): f"it is smaller by {pluralize(counts[label], 'pod')}, which {reason}."
        for pod, reason in denied.values()
    }
    return [pod for pod in pods if pod.uid not in denied], reasons


def _buffer_size(buffer: CapacityBuffer, pod: Pod, workload_replicas: int) -> int:
    """Return the larger of `replicas` and `percentage`, within `limits`."""
    sizes = {}
    if buffer.replicas is not None:
        sizes["spec.replicas"] = buffer.replicas
    if buffer.percentage is not None:
        sizes["spec.percentage"] = -(-max(0, workload_replicas) * buffer.percentage // 100)
    size = max(((count, field) for field, count in sizes.items()), default=None)
    if buffer.limits:
        requests = pod_requests(pod.spec)
        fitting = [limit // requests[name] for name, limit in buffer.limits if requests.get(name)]
        if not fitting:
            reason = "its pods request none of these resources; limit one that they do request."
            raise MalformedObjectError("spec.limits", reason)
        size = min(filter(None, (size, (min(fitting), "spec.limits"))))
    assert size is not None, "decoding rejects a buffer without a size"
    check_pod_count(*size)
    return size[0]


def _one_domain(label: str, annotations: Mapping[str, str]) -> dict[str, str]:
    """Return Kueue's annotations for a pod set that shares one domain with all the others."""
    field, own = f"spec.parameters.{TOPOLOGY_KEY}", annotations.get(kueue_keys.REQUIRED, label)
    if label_key_errors(label):
        reason = "use the key of a node label, such as topology.kubernetes.io/zone."
        raise UnusableObjectError(FieldError(field, reason))
    if own != label:
        reason = f"a pod set has its own required topology, {own}; remove one of the two."
        raise UnusableObjectError(FieldError(field, reason))
    return {kueue_keys.REQUIRED: label, kueue_keys.GROUP_NAME: "request"}


def _new_storage(pod: Pod, storage: StorageObjects) -> StorageObjects:
    claims = {key: storage.claims[key] for key in held_claims(pod) if key in storage.new_claims}
    volumes = {c.volume: storage.volumes[c.volume] for c in claims.values() if c.is_bound}
    return StorageObjects(claims=claims, volumes=volumes, new_claims=frozenset(claims))


def _template_error(shape: PodShape, reason: str) -> UnusableObjectError:
    return UnusableObjectError(
        FieldError(shape.field, f"{shape.ref.kind} {shape.ref.name}: {reason}")
    )


def _without(entries: Mapping[str, str], keys: Iterable[str]) -> dict[str, str]:
    return {key: value for key, value in entries.items() if key not in keys}
