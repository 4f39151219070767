"""The steps between a job's creation and its start, and the record of one that was not taken."""

from enum import Enum

import msgspec

from springtide.base.formatting import format_age


class Step(Enum):
    """Who acts, what they do and have then done, and the minutes that it normally needs."""

    CREATE = "Operator", "create its pods", "created its pods", 2
    ADMIT = "Queue", "admit it", "admitted it", 2
    CHECK = "Queue", "pass it", "passed it", 15
    RESUME = "Queue", "resume it", "resumed it", 2
    LEAVE = "Holder", "stop", "stopped", 15
    CREATE_VOLUME = "Provisioner", "create its volume", "created its volume", 5
    SCHEDULE = "Scheduler", "schedule it", "scheduled it", 2
    # kube-scheduler tries a rejected pod again after five minutes at the latest.
    RETRY = "Scheduler", "schedule it", "scheduled it", 6
    ADD_NODE = "Provisioner", "add a node", "added a node", 5
    # Karpenter and Cluster Autoscaler both give a new node this long.
    JOIN = "Provisioner", "deliver a usable node", "delivered a usable node", 15
    LABEL = "Provisioner", "label a node for it", "labelled a node for it", 2
    START = "Kubelet", "start it", "started it", 5

    def __init__(self, role: str, action: str, done: str, minutes: int) -> None:
        self.role, self.action, self.done, self.normal_s = role, action, done, minutes * 60


class Stall(msgspec.Struct, frozen=True, kw_only=True):
    """A step that is overdue, or that `has_failed`: its `actor` has refused it, or does not run.

    The step has been due for `waited_s` seconds, `since_s`; both are 0 if that is unknown.
    `word` is a clause with what the actor has said, or with the root cause. `remedy` is a sentence.
    """

    step: Step
    actor: str
    since_s: float = 0
    waited_s: float = 0
    word: str = ""
    remedy: str = ""
    has_failed: bool = False

    def describe(self) -> str:
        """Return a clause."""
        missing = f"does not {self.step.action}"
        if self.waited_s >= 1:
            missing = f"has not {self.step.done} in {format_age(self.waited_s)}"
        word = f"; {self.word}" if self.word else ", and has reported nothing"
        return f"{self.actor} {missing}{word}"
