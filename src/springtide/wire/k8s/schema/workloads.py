"""The fields of what makes pods, and of services that select them."""

from typing import TypeAlias

from msgspec import Raw, field

from springtide.wire.k8s.schema.affinity import LabelSelector
from springtide.wire.k8s.schema.meta import ABSENT, ApiStruct, Condition, Metadata, Present
from springtide.wire.k8s.schema.pods import PodSpec


class PodTemplate(ApiStruct, frozen=True):
    """The pod that a workload makes."""

    metadata: Metadata = Metadata()
    spec: PodSpec = PodSpec()


class ReplicaSpec(ApiStruct, frozen=True):
    """What a workload with a number of replicas wants."""

    replicas: int = 1
    selector: LabelSelector | None = None
    template: PodTemplate = PodTemplate()


class Deployment(ApiStruct, frozen=True, tag="Deployment", tag_field="kind"):
    """A deployment."""

    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ReplicaSpec = ReplicaSpec()


class ReplicaSet(ApiStruct, frozen=True, tag="ReplicaSet", tag_field="kind"):
    """A replica set."""

    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ReplicaSpec = ReplicaSpec()


class StatefulSetSpec(ReplicaSpec, frozen=True):
    """What a stateful set wants."""

    volume_claim_templates: tuple[Present, ...] = ()


class StatefulSet(ApiStruct, frozen=True, tag="StatefulSet", tag_field="kind"):
    """A stateful set."""

    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: StatefulSetSpec = StatefulSetSpec()


class SelectorSpec(ApiStruct, frozen=True):
    """What selects pods by plain labels."""

    selector: dict[str, str] = field(default_factory=dict)


class ReplicationControllerSpec(SelectorSpec, frozen=True):
    """The desired state of a replication controller."""

    replicas: int = 1
    template: PodTemplate = PodTemplate()


class ReplicationController(ApiStruct, frozen=True, tag="ReplicationController", tag_field="kind"):
    """A replication controller."""

    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ReplicationControllerSpec = ReplicationControllerSpec()


class Service(ApiStruct, frozen=True, tag="Service", tag_field="kind"):
    """A service, of which only the selector counts."""

    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: SelectorSpec = SelectorSpec()


class JobSpec(ApiStruct, frozen=True):
    """What a job wants."""

    parallelism: int = 1
    completions: int | None = None
    suspend: bool = False
    template: PodTemplate = PodTemplate()


class JobStatus(ApiStruct, frozen=True):
    """How far a job is."""

    active: int = 0
    succeeded: int = 0
    conditions: tuple[Condition, ...] = ()


class Job(ApiStruct, frozen=True, tag="Job", tag_field="kind"):
    """A job."""

    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: JobSpec = JobSpec()
    status: JobStatus = JobStatus()


class DaemonSetSpec(ApiStruct, frozen=True):
    """What a daemon set wants."""

    template: PodTemplate = PodTemplate()


class DaemonSet(ApiStruct, frozen=True, tag="DaemonSet", tag_field="kind"):
    """A daemon set."""

    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: DaemonSetSpec = DaemonSetSpec()


class CustomResource(ApiStruct, frozen=True):
    """An object whose spec and status are interpreted by `controllers.table`."""

    api_version: str = ""
    kind: str = ""
    metadata: Metadata = Metadata()
    spec: Raw = ABSENT
    status: Raw = ABSENT


Workload: TypeAlias = Deployment | ReplicaSet | StatefulSet | Job | DaemonSet
