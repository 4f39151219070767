"""Back ends that start and stop members.

`processes` and `systemd` manage members by index. `commands`, `webhook` and `kube_scale` set a
replica count. None of them retries; their errors state whether an action may have taken effect.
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
