"""Starts and stops members outside Kubernetes, or tells somebody how many there are to be.

`port` says what every executor does. By index: `processes` of this machine, and units of `systemd`. By number:
`commands`, a `webhook`, and the scale of a workload in a cluster (`kube_scale`). `errors` lists what can go
wrong: above all, whether an order may have had its effect. None of them tries anything twice by itself.
"""

from springtide.replicas.executors.commands import CommandExecutor, CommandExecutorConfig
from springtide.replicas.executors.errors import (
    ActionFailedError,
    ObservationError,
    OutcomeUnknownError,
)
from springtide.replicas.executors.kube_scale import KubeScaleExecutor, ScaleTargetRef
from springtide.replicas.executors.port import CountExecutor, Executor, IndexExecutor
from springtide.replicas.executors.processes import ProcessExecutor, ProcessExecutorConfig
from springtide.replicas.executors.state_lock import StateDirectoryError, lock_state_directory
from springtide.replicas.executors.systemd import SystemdExecutor, SystemdExecutorConfig
from springtide.replicas.executors.webhook import WebhookExecutor, WebhookExecutorConfig

__all__ = [
    "ActionFailedError",
    "CommandExecutor",
    "CommandExecutorConfig",
    "CountExecutor",
    "Executor",
    "IndexExecutor",
    "KubeScaleExecutor",
    "ObservationError",
    "OutcomeUnknownError",
    "ProcessExecutor",
    "ProcessExecutorConfig",
    "ScaleTargetRef",
    "StateDirectoryError",
    "SystemdExecutor",
    "SystemdExecutorConfig",
    "WebhookExecutor",
    "WebhookExecutorConfig",
    "lock_state_directory",
]
