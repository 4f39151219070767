"""The steps between a job's creation and its start, and the records of one that is still open."""

from enum import Enum, auto

import msgspec

from springtide.base.formatting import format_age
from springtide.model.outlook import Outlook
from springtide.model.timeline import Stage


class Step(Enum):
    """Its stage, who acts, what they do and have then done, and the minutes that it normally needs."""

    ADMIT = Stage.QUEUE, "Queue", "admit it", "admitted it", 2
    CHECK = Stage.QUEUE, "Queue", "pass it", "passed it", 15
    RESUME = Stage.QUEUE, "Queue", "resume it", "resumed it", 2
    CREATE = Stage.CREATE, "Operator", "create its pods", "created its pods", 2
    RESTART = Stage.CREATE, "Operator", "restart or fail it", "restarted or failed it", 2
    ROLL_OUT = Stage.CREATE, "Operator", "continue its rollout", "continued its rollout", 2
    LEAVE = Stage.CREATE, "Holder", "stop", "stopped", 15
    ADD_NODE = Stage.NODE, "Provisioner", "add a node", "added a node", 5
    # Karpenter and Cluster Autoscaler both give a new node this long.
    JOIN = Stage.NODE, "Provisioner", "deliver a usable node", "delivered a usable node", 15
    LABEL = Stage.NODE, "Provisioner", "label a node for it", "labelled a node for it", 2
    CREATE_VOLUME = Stage.VOLUME, "Provisioner", "create its volume", "created its volume", 5
    UNGATE = Stage.SCHEDULE, "Operator", "release it", "released it", 15
    SCHEDULE = Stage.SCHEDULE, "Scheduler", "schedule it", "scheduled it", 2
    # kube-scheduler tries a rejected pod again after five minutes at the latest.
    RETRY = Stage.SCHEDULE, "Scheduler", "schedule it", "scheduled it", 6
    # A volume may need six minutes to leave its last node, and a dump may not show a pull.
    START = Stage.START, "Kubelet", "start it", "started it", 15
    RUN = Stage.RUN, "Operator", "run it", "run it", 2

    def __init__(self, stage: Stage, role: str, action: str, done: str, minutes: int) -> None:
        self.stage, self.role, self.action, self.done = stage, role, action, done
        self.normal_s = minutes * 60


class DelayKind(Enum):
    START = auto()
    """A bound pod does not run. The text follows the pod's name."""
    OWN_POD = auto()
    """The job waits for one of its pods. The text follows "It"."""
    LATER_PHASE = auto()
    """The job works, but not yet on its last phase. The text follows "It"."""
    GATE = auto()
    """A scheduling gate holds a pod, perhaps for a good reason. The text follows the pod's name."""
    UNDATED = auto()
    """A step may be overdue, but the input does not show since when. The text is a clause."""


class Delay(msgspec.Struct, frozen=True, kw_only=True):
    """Why a job does not run although nobody is late. It concerns the `pod` of this key, if any.

    Waiting is not known to end one that `is_failing`. `remedy` is a sentence, or ''.
    One that `frees_room` ends when a pod is gone. The `key` stays the same while the cause does,
    whichever pod it concerns and for how long.
    """

    kind: DelayKind
    key: str
    text: str
    pod: str = ""
    remedy: str = ""
    is_failing: bool = False
    frees_room: bool = False
    outlook: Outlook = Outlook.WAITING


class Stall(msgspec.Struct, frozen=True, kw_only=True):
    """A step that is overdue, or that `has_failed`: its `actor` has refused it, or does not run.

    The step has been due for `waited_s` seconds, `since_s`; both are 0 if that is unknown.
    `word` is a clause with what the actor has said, or with the root cause. `remedy` is a sentence.
    `pod` is the key of the bound pod that it concerns, and `reason` that of the last report, if any.

    An autoscaler `needs_companion` if it does not see the cards. Its refusal `is_predicted` until it
    reports one.
    """

    step: Step
    actor: str
    since_s: float = 0
    waited_s: float = 0
    word: str = ""
    remedy: str = ""
    has_failed: bool = False
    pod: str = ""
    needs_companion: bool = False
    is_predicted: bool = False
    reason: str = ""

    @property
    def key(self) -> str:
        """See `Delay`."""
        return f"{self.step.name} {self.reason}".rstrip()

    def describe(self) -> str:
        """Return a clause."""
        missing = f"does not {self.step.action}"
        if self.waited_s >= 1:
            missing = f"has not {self.step.done} in {format_age(self.waited_s)}"
        word = f"; {self.word}" if self.word else ", and has reported nothing"
        return f"{self.actor} {missing}{word}"
