"""The one list of what the servers write on others' objects, and how each mark is undone.

`cleanup`, `doctor`, `consolidate`, the manual and the chart's admission policy use it. A test fails if
a server writes another key.
"""

from collections.abc import Callable, Iterable, Mapping
from enum import StrEnum
from typing import Final, Literal

import msgspec

from springtide.base import annotations as keys
from springtide.base.taints import CANDIDATE_TAINT, DELETION_TAINT, HELD_TAINT
from springtide.engine.gang_scheduler.partial_gangs import (
    BOUND_MINIMUM_ANNOTATION,
    FIRST_BIND_ANNOTATION,
)
from springtide.engine.scaledown.backoff import BACKOFF_ANNOTATION
from springtide.engine.scaledown.drainability import HANDOVER_TAINT
from springtide.model.deletion_costs import COST_ANNOTATION, MANAGED_COST_ANNOTATION, cost_patch
from springtide.model.device_profile import MISMATCH_TAINT
from springtide.model.move import MOVE_ANNOTATION
from springtide.model.node_protection import PROTECTIONS, without_protection
from springtide.model.placement_hint import HINT_ANNOTATION
from springtide.model.workload import HASH_LABEL
from springtide.vendors.nvidia.avoided_cards import annotations_for
from springtide.vendors.nvidia.request import AVOID_TYPES
from springtide.wire.k8s.eviction_terms import SUSPENDED_RESOURCES
from springtide.wire.k8s.gang_links import GANG_MARK
from springtide.wire.k8s.pull_pods import PULL_LABEL
from springtide.wire.providers.cluster_api import DELETE_MACHINE, DELETE_MARK

Field = Literal["annotation", "label", "taint"]
Patch = Mapping[str, str | None]


class Server(StrEnum):
    """The values are the chart's names of its components."""

    EXTENDER = "extender"
    AUTOSCALER = "autoscaler"
    GANG = "gang"

    @property
    def noun(self) -> str:
        return "gang scheduler" if self is Server.GANG else self.value


class Mark(msgspec.Struct, frozen=True):
    """A key that goes with its server. `effect` says what it does if it is left.

    It records the server's share of the keys that it `covers`, which users write too. `undo` returns
    the patch that takes out only that share. One that `is_shared` may be Cluster Autoscaler's.
    """

    server: Server
    kinds: tuple[str, ...]
    field: Field
    key: str
    effect: str = ""
    covers: tuple[str, ...] = ()
    undo: Callable[[Mapping[str, str]], Patch] | None = None
    is_shared: bool = False

    def removal(self, values: Mapping[str, str]) -> Patch:
        """Return the patch that undoes the mark. It is empty if the key is absent or a user's."""
        if self.key not in values:
            return {}
        return self.undo(values) if self.undo else {self.key: None}


class CreatedPods(msgspec.Struct, frozen=True):
    """Pods that a server creates, which have the `label` and may have the `others`."""

    server: Server
    label: str
    effect: str = ""
    others: tuple[str, ...] = ()

    def include(self, name: str, labels: Mapping[str, str]) -> bool:
        return self.label in labels and name.startswith("springtide-")


class LastingKeys(msgspec.Struct, frozen=True):
    """Keys that outlast their `writer` for a `reason`.

    `patterns` are separated by spaces, and a `*` in them stands for any text without a slash.
    """

    writer: str
    kind: str
    patterns: str
    reason: str
    field: Field = "annotation"
    is_set_at_creation: bool = False


_EXTENDER, _AUTOSCALER, _GANG = Server.EXTENDER, Server.AUTOSCALER, Server.GANG
_NODE, _POD = ("Node",), ("Pod",)
_CLAIMED: Final = ("NodeClaim", "Node")
"""Karpenter copies the metadata of a claim to its node."""
_BLOCKS: Final = "keeps new pods away"
_DETERS: Final = "makes new pods prefer other nodes"

MARKS: Final = (
    Mark(
        _EXTENDER, _NODE, "taint", MISMATCH_TAINT, _BLOCKS,
        # One without a value was set by hand.
        undo=lambda taint: {MISMATCH_TAINT: None} if taint[MISMATCH_TAINT] else {},
    ),
    Mark(_EXTENDER, _POD, "annotation", keys.RETRY_AT),
    Mark(
        _AUTOSCALER, _CLAIMED, "annotation", keys.PROTECTED_WITH,
        "keeps the cluster's autoscaler from removing a node",
        covers=PROTECTIONS, undo=without_protection,
    ),
    Mark(_AUTOSCALER, _CLAIMED, "label", keys.OWNED_LABEL),
    Mark(_AUTOSCALER, _CLAIMED, "annotation", keys.GROUP_ANNOTATION),
    Mark(_AUTOSCALER, _NODE, "label", keys.BOOKING_LABEL),
    Mark(_AUTOSCALER, _NODE, "annotation", BACKOFF_ANNOTATION),
    Mark(_AUTOSCALER, _NODE, "annotation", keys.RETRY_AT),
    Mark(_AUTOSCALER, _NODE, "taint", HELD_TAINT.key, _DETERS),
    Mark(_AUTOSCALER, _NODE, "taint", HANDOVER_TAINT, _BLOCKS),
    Mark(_AUTOSCALER, _NODE, "taint", DELETION_TAINT, _BLOCKS, is_shared=True),
    Mark(_AUTOSCALER, _NODE, "taint", CANDIDATE_TAINT, _DETERS, is_shared=True),
    Mark(_AUTOSCALER, _POD, "annotation", HINT_ANNOTATION),
    Mark(
        _AUTOSCALER, _POD, "annotation", keys.AVOIDED_CARDS, "keeps a pod off some cards",
        covers=(AVOID_TYPES,), undo=lambda values: annotations_for(values, (), 0),
    ),
    Mark(
        _AUTOSCALER, ("Machine",), "annotation", DELETE_MACHINE,
        "makes Cluster API delete a Machine first",
        undo=lambda values: {DELETE_MACHINE: None} if values[DELETE_MACHINE] == DELETE_MARK else {},
    ),
    Mark(
        _GANG, _POD, "annotation", MANAGED_COST_ANNOTATION, "decides which pod a scale-in removes",
        covers=(COST_ANNOTATION,), undo=lambda values: cost_patch(values, None),
    ),
    Mark(
        _GANG, _POD, "label", keys.UNTRACKED_LABEL,
        "marks a pod that its Job does not count, so that the Job runs it again",
    ),
    Mark(
        _GANG, tuple(api.kind for api in SUSPENDED_RESOURCES), "label", keys.SUSPENDED_LABEL,
        "marks a job that stays suspended",
    ),
    Mark(_GANG, _POD, "annotation", MOVE_ANNOTATION, "marks an extra pod of a Deployment, which blocks drains"),
    Mark(_GANG, _POD, "annotation", GANG_MARK),
    Mark(_GANG, _POD, "annotation", FIRST_BIND_ANNOTATION),
    Mark(_GANG, _POD, "annotation", BOUND_MINIMUM_ANNOTATION),
)  # fmt: skip

CREATED_PODS: Final = (
    CreatedPods(
        _AUTOSCALER,
        keys.OWNED_LABEL,
        "marks a placeholder, which asks for a node",
        (keys.GROUP_ANNOTATION, keys.ANCHOR_LABEL, keys.FILLER_LABEL),
    ),
    CreatedPods(_GANG, PULL_LABEL),
)

LASTING_KEYS: Final = (
    LastingKeys(
        _EXTENDER,
        "Pod",
        "hami.io/vgpu-node hami.io/vgpu-time hami.io/bind-phase hami.io/bind-time "
        "hami.io/*-allocated hami.io/*-to-allocate hami.io/vgpu-mig-allocations predicate-time "
        "huawei.com/* enflame.com/gcu-* assigned-containers metax-tech.com/*-allocated "
        "metax-tech.com/predicate-time mthreads.com/gpu-index mthreads.com/predicate-* iluvatar.ai/* "
        "aws.amazon.com/predicate-node *NEURON_* BAIDU_COM_DEVICE_IDX CAMBRICON_DSMLU_*",
        "They record which devices a pod has. The device plugins and HAMi's scheduler read them.",
    ),
    LastingKeys(
        _EXTENDER,
        "Pod",
        keys.STOCK_PLUGIN_ONLY,
        "The webhook sets it on a new privileged pod, and other schedulers ignore it.",
        is_set_at_creation=True,
    ),
    LastingKeys(_EXTENDER, "Pod", keys.NODE, "As a label, it records the pod's node.", "label"),
    LastingKeys(
        _EXTENDER, "Pod", keys.SCHEDULER_ROLE, "It is only on the extender's own pods.", "label"
    ),
    LastingKeys(
        _EXTENDER,
        "Node",
        "hami.io/mutex.lock cambricon.com/dsmlu.lock hami.io/node-handshake*",
        "The device plugins write them too, and a lock expires within five minutes.",
    ),
    LastingKeys(
        _AUTOSCALER,
        "Node",
        "springtide.io/kwok-group",
        "It is only on the simulated nodes of the provider `kwok`, which stay like any others.",
        "label",
        is_set_at_creation=True,
    ),
    LastingKeys(
        _GANG,
        "Pod",
        "hccl/rankIndex distributed-job super-pod-* predicate-time reschedule-in-place "
        "huawei.com/Ascend* huawei.com/npu* huawei.com/pod-status "
        "huawei.com/scheduler.softShareDev.* ascend.kubectl.kubernetes.io/*-configuration",
        "They record a pod's rank and chips, for MindCluster's device plugin and operator.",
    ),
    LastingKeys(_GANG, "Pod", HASH_LABEL, "It joins a moved replica to its ReplicaSet.", "label"),
    LastingKeys(
        _GANG,
        "PersistentVolumeClaim",
        "volume.kubernetes.io/selected-node",
        "It binds a volume, as it does for kube-scheduler.",
    ),
    LastingKeys(
        _GANG,
        "PersistentVolume",
        "pv.kubernetes.io/bound-by-controller",
        "It binds a volume, as it does for kube-scheduler.",
    ),
    LastingKeys(
        "replicas sidecar",
        "Pod",
        f"hpa_scaling_* {COST_ANNOTATION} {keys.REPLICA} springtide.io/load-deletion-cost "
        "springtide.io/never-counted springtide.io/drained-at springtide.io/work-left",
        "They are on the pods of its own workload, and removing the sidecar replaces those.",
    ),
)


def removal(marks: Iterable[Mark], field: Field, values: Mapping[str, str]) -> Patch:
    """Return the patch that undoes these marks in an object's labels, its annotations or a taint."""
    patches = (mark.removal(values) for mark in marks if mark.field == field)
    return {key: value for patch in patches for key, value in patch.items()}
