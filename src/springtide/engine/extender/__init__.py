"""The extender's decisions: inventory, reservations, node locks, binds and admission.

`DeviceScheduler` owns the ledger and performs no I/O. Informer events and requests arrive as method
calls with the current time. It returns commands for the API server, and the caller reports their
results.
"""

from springtide.engine.extender.commands import (
    AnswerBind,
    Command,
    CommandFailed,
    CommandResult,
    Commands,
    CommandSucceeded,
    CreateBinding,
    EvictPod,
    FailureKind,
    NodeRead,
    PatchNode,
    PatchPod,
    PodRead,
    ReadNode,
    ReadPod,
)
from springtide.engine.extender.effective_state import effective_node, effective_pods
from springtide.engine.extender.results import AdmissionDecision, FilterDecision, SubmittedPod
from springtide.engine.extender.scheduler import DeviceScheduler
from springtide.engine.extender.settings import DeviceSchedulerSettings

__all__ = [
    "AdmissionDecision",
    "AnswerBind",
    "Command",
    "CommandFailed",
    "CommandResult",
    "CommandSucceeded",
    "Commands",
    "CreateBinding",
    "DeviceScheduler",
    "DeviceSchedulerSettings",
    "EvictPod",
    "FailureKind",
    "FilterDecision",
    "NodeRead",
    "PatchNode",
    "PatchPod",
    "PodRead",
    "ReadNode",
    "ReadPod",
    "SubmittedPod",
    "effective_node",
    "effective_pods",
]
