"""ProvisioningRequests and CapacityBuffers, which ask for capacity for pods that do not exist yet."""

from collections.abc import Mapping
from enum import StrEnum
from typing import ClassVar, Final

import msgspec

from springtide.model.pod import Owner, Pod
from springtide.model.resources import AmountList
from springtide.model.storage import VolumeClaim

GROUP: Final = "autoscaling.x-k8s.io"
VIRTUAL_PODS_MAX: Final = 16_384
"""The limit on the pods of one request or buffer. The API allows as many in one pod set."""
ACTIVE_CAPACITY: Final = "buffer.x-k8s.io/active-capacity"
READY_FOR_PROVISIONING: Final = "ReadyForProvisioning"
POD_TEMPLATE: Final = "PodTemplate"
TOPOLOGY_KEY: Final = "topologyKey"
"""The parameter of a request that names a node label in which all its nodes have to agree."""
CONSUME_ANNOTATIONS: Final = (
    f"{GROUP}/consume-provisioning-request",
    "cluster-autoscaler.kubernetes.io/consume-provisioning-request",
)


class RequestState(StrEnum):
    """A `BOOKED` request has its capacity. An `EXPIRED` one had it; a `FAILED` one gets none."""

    PENDING = "Pending"
    BOOKED = "Booked"
    EXPIRED = "Expired"
    FAILED = "Failed"


class Condition(msgspec.Struct, frozen=True, kw_only=True, gc=False, rename="camel"):
    """A status condition, as the API encodes it."""

    type: str = ""
    status: str = ""
    reason: str = ""
    message: str = ""
    last_transition_time: str = ""
    observed_generation: int = 0


class FieldError(msgspec.Struct, frozen=True, gc=False):
    """Why an object cannot be used. `is_missing`: what the field names was not found."""

    field: str
    reason: str
    is_missing: bool = False

    def __str__(self) -> str:
        return f"{self.field}: {self.reason}" if self.field else self.reason


class TemplateRef(msgspec.Struct, frozen=True, gc=False):
    """A PodTemplate, or a workload whose template is meant."""

    kind: str
    name: str


class PodTemplate(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The JSON of the pod template in a PodTemplate, or in a workload of `replicas` pods.

    `claims` are a StatefulSet's claim templates. A manifest has no `uid`.
    """

    namespace: str
    ref: TemplateRef
    data: bytes
    uid: str = ""
    generation: int = 0
    replicas: int = 0
    claims: tuple[VolumeClaim, ...] = ()


class CapacityObject(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """What both kinds have. One with an `error` has only its metadata, and perhaps its status."""

    kind: ClassVar[str]
    api_version: ClassVar[str]

    namespace: str
    name: str
    uid: str = ""
    created: str = ""
    generation: int = 0
    resource_version: str = ""
    is_terminating: bool = False
    owner: Owner | None = None
    conditions: tuple[Condition, ...] = ()
    error: FieldError | None = None

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"

    @property
    def label(self) -> str:
        """Return `Kind/namespace/name`."""
        return f"{self.kind}/{self.key}"

    def condition(self, name: str) -> Condition | None:
        return next((item for item in self.conditions if item.type == name), None)

    def has_condition(self, name: str) -> bool:
        """Return whether the condition of this type is true."""
        return any(item.type == name and item.status == "True" for item in self.conditions)


class RequestedPods(msgspec.Struct, frozen=True, gc=False):
    """A pod set of a request: `count` pods of the PodTemplate named `template`."""

    template: str
    count: int


class ProvisioningRequest(CapacityObject, frozen=True, kw_only=True, gc=False):
    """A request for the capacity of all its pods at once. `details` are set by its controller."""

    kind: ClassVar[str] = "ProvisioningRequest"
    api_version: ClassVar[str] = f"{GROUP}/v1"

    class_name: str = ""
    parameters: Mapping[str, str] = {}
    pod_sets: tuple[RequestedPods, ...] = ()
    details: Mapping[str, str] = {}

    @property
    def state(self) -> RequestState:
        """Return what the conditions say, which Kueue reads in the same order."""
        met = [item.type for item in self.conditions if item.status == "True"]
        if "Failed" in met or "CapacityRevoked" in met:
            return RequestState.FAILED
        if "BookingExpired" in met:
            return RequestState.EXPIRED
        return RequestState.BOOKED if "Provisioned" in met else RequestState.PENDING

    @property
    def only_checks(self) -> bool:
        """Return whether its class asks about the existing nodes, and adds none."""
        return self.class_name.startswith("check-capacity.")

    @property
    def is_open(self) -> bool:
        """Return whether the request waits for capacity or holds some."""
        return not self.is_terminating and self.state in {RequestState.PENDING, RequestState.BOOKED}


class CapacityBuffer(CapacityObject, frozen=True, kw_only=True, gc=False):
    """Spare capacity for pods like `template`. The `status_` fields are set by its controller."""

    kind: ClassVar[str] = "CapacityBuffer"
    api_version: ClassVar[str] = f"{GROUP}/v1beta1"

    template: TemplateRef = TemplateRef(POD_TEMPLATE, "")
    replicas: int | None = None
    percentage: int | None = None
    limits: AmountList | None = None
    strategy: str = ACTIVE_CAPACITY
    status_replicas: int | None = None
    status_template: str = ""

    @property
    def is_open(self) -> bool:
        """Return whether the buffer may ask for any capacity."""
        return not self.is_terminating and (self.replicas != 0 or bool(self.percentage))


def consumed_request(pod: Pod) -> str:
    """Return the name of the request, in its namespace, whose capacity a pod is meant for; or ''."""
    return next(filter(None, map(pod.annotations.get, CONSUME_ANNOTATIONS)), "")


def virtual_owner(pod: Pod) -> str:
    """Return the `label` of the request or buffer that a virtual pod stands for, else ''."""
    # No real name has a colon.
    if ":" not in pod.name or pod.owner is None:
        return ""
    is_virtual = pod.owner.kind in {ProvisioningRequest.kind, CapacityBuffer.kind}
    return f"{pod.owner.kind}/{pod.namespace}/{pod.owner.name}" if is_virtual else ""


def is_requested(pod: Pod) -> bool:
    """Return whether a pod is a virtual one of a ProvisioningRequest."""
    return ":" in pod.name and pod.owner is not None and pod.owner.kind == ProvisioningRequest.kind


def is_projected(pod: Pod) -> bool:
    """Return whether a pod exists only in a cache, so that nothing can be written to it."""
    return ":" in pod.name


def is_spare(pod: Pod) -> bool:
    """Return whether a pod is a virtual one of a buffer, which yields to all others."""
    return ":" in pod.name and pod.owner is not None and pod.owner.kind == CapacityBuffer.kind
