"""Annotation and label keys shared between schedulers and device plugins.

The `hami.io` keys are read and written by the unmodified device plugins of every vendor.
"""

from typing import Final

NODE: Final = "hami.io/vgpu-node"
"""On a pod: the node that its devices are charged to (also a label)."""

RESERVED_AT: Final = "hami.io/vgpu-time"
"""On a pod: when its devices were reserved, in Unix seconds."""

BIND_PHASE: Final = "hami.io/bind-phase"
BIND_TIME: Final = "hami.io/bind-time"
BIND_ALLOCATING: Final = "allocating"
BIND_SUCCESS: Final = "success"
BIND_FAILED: Final = "failed"

NODE_LOCK: Final = "hami.io/mutex.lock"
"""On a node: the pod that the device plugins allocate next, and when it took the lock."""
HEARTBEATS: Final = ("hami.io/node-handshake", NODE_LOCK)
"""The prefixes of the node annotations that are rewritten all the time."""

RETRY_AT: Final = "springtide.io/retry-at"
"""On a pending pod, or a node that fits one: updated to make kube-scheduler retry, in Unix seconds."""

AVOIDED_CARDS: Final = "springtide.io/avoided-cards"
"""On a pending pod: the types that a companion added to `nouse-gputype`, as `v1/EXPIRY/TYPE,TYPE`."""

STOCK_PLUGIN_ONLY: Final = "springtide.io/stock-plugin-only"
"""On a privileged pod, set at admission: it may run only on a node with a stock device plugin."""

UNTRACKED_LABEL: Final = "springtide.io/untracked"
"""On a Job's pod: the gang scheduler has removed its tracking finalizer, in order to evict it."""
SUSPENDED_LABEL: Final = "springtide.io/suspended"
"""On an operator's job: the gang scheduler has suspended it, until its evicted pods are gone."""
MARK_VERSION: Final = "v1"
"""The value of these three keys."""

REPLICA: Final = "springtide.io/replica"
"""On a pod: its registration as a member of a stateful service."""

SAFE_TO_EVICT: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"

TEMPLATE_LABEL: Final = "cluster-autoscaler.kubernetes.io/template-node"
"""Cluster Autoscaler's label for simulated nodes."""

NODE_POLICY: Final = "hami.io/node-scheduler-policy"
DEVICE_POLICY: Final = "hami.io/gpu-scheduler-policy"
SCORING_WEIGHTS: Final = "hami.io/device-scoring-weights"

NUMA_BIND: Final = "nvidia.com/numa-bind"
"""On a pod: allocate devices from one NUMA node. Applies to all vendors."""

SCHEDULER_ROLE: Final = "hami.io/scheduler-role"
"""The label that says whether a scheduler's pod is the leader."""

POLICY_KEYS: Final = frozenset({NODE_POLICY, DEVICE_POLICY, SCORING_WEIGHTS, NUMA_BIND})

TRUE_VALUES: Final = ("1", "t", "T", "TRUE", "true", "True")
"""The annotation values that Go parses as true."""
PROTECTED_WITH: Final = "springtide.io/protected-with"
"""On a node: the key of the annotation that a companion added. Both are written together."""
BOOKING_LABEL: Final = "springtide.io/booking"
"""On a node: the ProvisioningRequest whose pods are steered to it, as `v1-UID`."""
OWNED_LABEL: Final = "springtide.io/capacity-request"
"""On the placeholder pods and NodeClaims that a companion creates."""
GROUP_ANNOTATION: Final = "springtide.io/node-group"
ANCHOR_LABEL: Final = "springtide.io/anchor-of"
"""On a companion's anchor pod: the UID of its node."""
FILLER_LABEL: Final = "springtide.io/filler-of"
"""On a companion's filler pod: the UID of its anchor."""
