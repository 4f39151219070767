"""Names of annotations and labels by which schedulers and device plugins hand a pod to each other.

They are HAMi's, and what unmodified device plugins read and write, whatever the maker of the device.
"""

from typing import Final

NODE: Final = "hami.io/vgpu-node"
"""On a pod: the node that its devices are charged to (also a label)."""

RESERVED_AT: Final = "hami.io/vgpu-time"
"""On a pod: when its devices were chosen, in Unix seconds."""

BIND_PHASE: Final = "hami.io/bind-phase"
BIND_TIME: Final = "hami.io/bind-time"
BIND_ALLOCATING: Final = "allocating"
BIND_FAILED: Final = "failed"

NODE_LOCK: Final = "hami.io/mutex.lock"
"""On a node: which pod's devices its plugins are to allocate next, and since when."""

RETRY_AT: Final = "springtide.io/retry-at"
"""Springtide's own, on a pending pod: changed to make kube-scheduler retry it, in Unix seconds."""

TEMPLATE_LABEL: Final = "cluster-autoscaler.kubernetes.io/template-node"
"""Cluster Autoscaler's label for simulated nodes."""

NODE_POLICY: Final = "hami.io/node-scheduler-policy"
DEVICE_POLICY: Final = "hami.io/gpu-scheduler-policy"
SCORING_WEIGHTS: Final = "hami.io/device-scoring-weights"

NUMA_BIND: Final = "nvidia.com/numa-bind"
"""On a pod: devices of one NUMA node are tried together, whatever the maker."""

POLICY_KEYS: Final = frozenset({NODE_POLICY, DEVICE_POLICY, SCORING_WEIGHTS, NUMA_BIND})

TRUE_VALUES: Final = ("1", "t", "T", "TRUE", "true", "True")
"""The annotation values that Go parses as true."""
