"""The live scheduler's decisions: reservations, inventory, node locks, binds and admission, all pure.

`Live` owns the ledger. What informers and callers tell it are method calls with the time of the
call; what should be done in the cluster are commands that it returns, whose outcomes are told in turn.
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
