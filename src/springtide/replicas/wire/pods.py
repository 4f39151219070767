"""Converts between pods and members.

A member writes two labels and an annotation on its pod. The annotation includes the restart count,
so data from before a container restart is ignored.
"""

import re
import zlib
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.annotations import REPLICA
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL, Member
from springtide.replicas.model.ordinals import ORDINAL_LABEL, pod_index, pod_ordinal
from springtide.replicas.model.pod import PodStage, WorkloadPod
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.decode_cache import decode_typed

ANNOTATION: Final = REPLICA
COST: Final = "controller.kubernetes.io/pod-deletion-cost"
_COST_TEXT: Final = re.compile(r"[-+]?[0-9]{1,10}")
_REVISION_LABEL: Final = "pod-template-hash"
_LAST_RANKS: Final = 1 << 32
"""Added to the stored ID of a member that follows victims.

Members without coordination rank all pods by ID, and leave service if their own rank is above the
count. This keeps the pods that replace them from pushing them out.
"""
_RUNNING: Final = "Running"
_PENDING: Final = "Pending"
_TERMINAL: Final = frozenset({"Succeeded", "Failed"})

StringMap = dict[str, str]


class PodIndexing(msgspec.Struct, frozen=True, kw_only=True):
    """How to derive indexes and addresses for the pods of the workload `target`."""

    target: str
    ordinals_start: int = 0
    has_ordinal_names: bool = True
    port: int = 0


class MemberAnnotation(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True
):
    """`restarts` identifies the run that wrote it; `has_left` marks a deregistration."""

    restarts: int
    boot: str
    id: int = 0
    has_ordinal: bool = False
    index: int | None = None
    started_ms: int = 0
    is_stopping: bool = False
    service: str = ""
    target: str = ""
    address: str = ""
    labels: StringMap = {}
    has_left: bool = False
    follows_victims: bool = False
    may_hold_state: bool = False
    is_failing: bool = False


class ReplicaPod(msgspec.Struct, frozen=True, kw_only=True):
    """The relevant fields of a pod; `is_running` is the reported container state.

    `workload` names the Deployment or StatefulSet that owns it. It is empty for a Job's pod, and None
    if the owner is of another kind, or there is none.
    """

    name: str
    uid: str
    phase: str
    ip: str = ""
    ordinal_label: str = ""
    restarts: int = 0
    is_running: bool = True
    is_terminating: bool = False
    is_ready: bool = False
    deletion_cost: int = 0
    labels: StringMap = {}
    annotation: str = ""
    revision: str = ""
    is_scheduled: bool = False
    workload: str | None = None
    is_server_down: bool = False

    @property
    def is_active(self) -> bool:
        """Whether its ReplicaSet counts it, as `IsPodActive` does."""
        return self.phase not in _TERMINAL and not self.is_terminating

    @property
    def member_annotation(self) -> MemberAnnotation | None:
        """The decoded annotation, or None if it is missing or invalid."""
        try:
            return _ANNOTATION_DECODER.decode(self.annotation) if self.annotation else None
        except msgspec.DecodeError, ValueError:
            return None

    def address_at(self, port: int) -> str:
        """Return the pod's address, or an empty string if it has no IP yet."""
        if not (self.ip and port):
            return self.ip
        return f"[{self.ip}]:{port}" if ":" in self.ip else f"{self.ip}:{port}"


class _Owner(msgspec.Struct, frozen=True):
    kind: str = ""
    name: str = ""


class _Metadata(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    uid: str = ""
    deletion_timestamp: str = ""
    labels: StringMap = {}
    annotations: StringMap = {}
    owner_references: tuple[_Owner, ...] = ()


class _State(msgspec.Struct, frozen=True):
    running: dict[str, Any] | None = None


class _Container(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    restart_count: int = 0
    ready: bool = False
    state: _State = _State()


class _Condition(msgspec.Struct, frozen=True):
    type: str = ""
    status: str = ""


class _Status(msgspec.Struct, frozen=True):
    phase: str = ""
    conditions: tuple[_Condition, ...] = ()
    pod_ip: str = msgspec.field(default="", name="podIP")
    containers: tuple[_Container, ...] = msgspec.field(default=(), name="containerStatuses")
    init_containers: tuple[_Container, ...] = msgspec.field(
        default=(), name="initContainerStatuses"
    )


class _Spec(msgspec.Struct, frozen=True, rename="camel"):
    node_name: str = ""


class _Pod(msgspec.Struct, frozen=True):
    metadata: _Metadata = _Metadata()
    spec: _Spec = _Spec()
    status: _Status = _Status()


_READY: Final = _Condition("Ready", "True")
_POD: Final = msgspec.json.Decoder(_Pod)
_ANNOTATION_DECODER: Final = msgspec.json.Decoder(MemberAnnotation)


def decode_replica_pod(data: bytes | msgspec.Raw, *, container: str = "") -> ReplicaPod:
    """Decode a pod, using the status of `container` or by default of all containers."""
    decoded = decode_typed(data, _POD)
    metadata, status = decoded.metadata, decoded.status
    if not metadata.name:
        raise MalformedObjectError("metadata.name", "the pod has no name; give it one.")
    containers = [c for c in status.containers if container in ("", c.name)]
    containers += [c for c in status.init_containers if c.name == container]
    is_running = not containers or any(c.state.running is not None for c in containers)
    # Where no container is named, the member runs in the server.
    others = [c for c in status.containers if c.name != container]
    is_server_down = not all(c.ready for c in others) if container else not is_running
    labels = {key: metadata.labels.get(key, "") for key in (TARGET_LABEL, READY_LABEL)}
    return ReplicaPod(
        name=metadata.name,
        uid=metadata.uid,
        phase=status.phase,
        ip=status.pod_ip,
        ordinal_label=metadata.labels.get(ORDINAL_LABEL, ""),
        restarts=sum(c.restart_count for c in containers),
        is_running=is_running,
        is_terminating=bool(metadata.deletion_timestamp),
        is_ready=any(condition == _READY for condition in status.conditions),
        deletion_cost=_cost(metadata.annotations.get(COST, "")),
        labels=labels,
        annotation=metadata.annotations.get(ANNOTATION, ""),
        revision=metadata.labels.get(_REVISION_LABEL, ""),
        is_scheduled=bool(decoded.spec.node_name),
        workload=_owning_workload(metadata),
        is_server_down=is_server_down,
    )


def _owning_workload(metadata: _Metadata) -> str | None:
    for owner in metadata.owner_references:
        match owner.kind:
            case "Job":
                return ""
            case "StatefulSet":
                return owner.name
            case "ReplicaSet" if _REVISION_LABEL in metadata.labels:
                # A Deployment appends the template's hash to its own name.
                return owner.name.rpartition("-")[0]
    return None


def _has_other_owner(pod: ReplicaPod, indexing: PodIndexing) -> bool:
    return pod.workload is not None and pod.workload != indexing.target


def workload_pod(pod: ReplicaPod, indexing: PodIndexing) -> WorkloadPod | None:
    """Return the pod if the workload's controller counts it."""
    # The selector may also match the pods of other workloads, such as a canary or a chart's Jobs.
    is_foreign = _has_other_owner(pod, indexing)
    if annotation := pod.member_annotation:
        is_foreign = annotation.target != indexing.target
    if not pod.is_active or is_foreign:
        return None
    if pod.is_ready:
        stage = PodStage.READY
    elif pod.phase == _PENDING:
        stage = PodStage.PENDING if pod.is_scheduled else PodStage.UNSCHEDULED
    else:
        stage = PodStage.RUNNING
    return WorkloadPod(
        name=pod.name, stage=stage, revision=pod.revision, deletion_cost=pod.deletion_cost
    )


def member_of(pod: ReplicaPod, indexing: PodIndexing) -> Member | None:
    """Return the pod's member, or None if it has not started or has left."""
    annotation = pod.member_annotation
    is_of_this_run = annotation is not None and annotation.restarts == pod.restarts
    if pod.phase in _TERMINAL or (
        annotation is not None and annotation.has_left and is_of_this_run
    ):
        return None
    if annotation is None and (pod.phase != _RUNNING or _has_other_owner(pod, indexing)):
        return None
    # The annotation proves that the process runs, even if the pod phase lags.
    is_started = pod.phase == _RUNNING or (pod.phase == _PENDING and is_of_this_run)
    member = (
        _annotated_member(pod, annotation)
        if annotation and is_of_this_run
        else unannotated_member(pod, indexing)
    )
    # Labels from before a restart are stale.
    has_current_labels = annotation is None or is_of_this_run
    return replace(
        member,
        is_target=has_current_labels and pod.labels[TARGET_LABEL] == "1",
        is_ready=has_current_labels and pod.labels[READY_LABEL] == "1",
        is_stopping=member.is_stopping or pod.is_terminating,
        is_pod_ready=pod.is_ready,
        is_server_down=pod.is_server_down,
        deletion_cost=pod.deletion_cost,
        is_alive=is_started and pod.is_running and not pod.is_terminating,
        address=member.address or pod.address_at(indexing.port),
    )


def _annotated_member(pod: ReplicaPod, annotation: MemberAnnotation) -> Member:
    return Member(
        id=annotation.id - _LAST_RANKS if annotation.follows_victims else annotation.id,
        name=pod.name,
        has_ordinal=annotation.has_ordinal,
        started_ms=annotation.started_ms,
        is_stopping=annotation.is_stopping,
        index=annotation.index,
        boot=annotation.boot,
        service=annotation.service,
        target=annotation.target,
        address=annotation.address,
        labels=annotation.labels,
        follows_victims=annotation.follows_victims,
        may_hold_state=annotation.may_hold_state,
        is_failing=annotation.is_failing,
    )


def unannotated_member(pod: ReplicaPod, indexing: PodIndexing) -> Member:
    """Build a member from a pod that has no current annotation."""
    name = pod.name if indexing.has_ordinal_names else ""
    ordinal = pod_ordinal(name, pod_index_label=pod.ordinal_label)
    start = indexing.ordinals_start
    return Member(
        id=member_id(pod.name, ordinal),
        name=pod.name,
        has_ordinal=ordinal is not None,
        index=pod_index(name, ordinals_start=start, pod_index_label=pod.ordinal_label),
        boot=f"{pod.uid}/{pod.restarts}",
        target=indexing.target,
        address=pod.address_at(indexing.port),
    )


def _cost(text: str) -> int:
    """Parse a deletion cost; like the ReplicaSet controller, treat invalid text as 0."""
    return int(text) if _COST_TEXT.fullmatch(text) else 0


def member_id(name: str, ordinal: int | None) -> int:
    """Return the ordinal, or else a stable hash of the name."""
    return zlib.crc32(name.encode()) if ordinal is None else ordinal


def metadata_changes(
    pod: ReplicaPod, member: Member, *, has_left: bool = False
) -> tuple[StringMap, StringMap]:
    """Return the labels and annotations to patch so that the pod matches the member."""
    is_target, is_ready = (not has_left and flag for flag in (member.is_target, member.is_ready))
    labels = {TARGET_LABEL: "1" if is_target else "0", READY_LABEL: "1" if is_ready else "0"}
    annotation = _annotation(pod, member, has_left=has_left)
    changed = {key: value for key, value in labels.items() if pod.labels[key] != value}
    return changed, {ANNOTATION: annotation} if pod.annotation != annotation else {}


def _annotation(pod: ReplicaPod, member: Member, *, has_left: bool) -> str:
    annotation = MemberAnnotation(
        restarts=pod.restarts,
        boot=member.boot,
        id=member.id + _LAST_RANKS if member.follows_victims else member.id,
        has_ordinal=member.has_ordinal,
        index=member.index,
        started_ms=member.started_ms,
        is_stopping=member.is_stopping,
        service=member.service,
        target=member.target,
        address=member.address,
        labels=member.labels,
        has_left=has_left,
        follows_victims=member.follows_victims,
        may_hold_state=member.may_hold_state,
        is_failing=member.is_failing,
    )
    return msgspec.json.encode(annotation, order="deterministic").decode()
