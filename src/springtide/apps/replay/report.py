"""The replay report, from which every output format is rendered.

Its JSON form (`springtide.io/v1alpha1`, kind `Replay`) is public.
"""

from typing import Literal

import msgspec

from springtide.apps.headroom.report import LimitReport
from springtide.state.reporting.sections import ApartPod, InputReport, NotEvaluated, ProblemReport


class ReasonPods(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The number of pods with this main rejection reason."""

    reason: str
    pods: int


class FamilyReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The final device usage of one family.

    `free_mib` is the free memory of healthy devices. `unusable_mib` is the part that the replayed
    pods could not use on average, and `fragmentation` the ratio. Both are 0 if no pod requests the
    family.
    """

    family: str
    devices: int
    in_use: int
    memory_mib: int
    memory_used_mib: int
    cores: int
    cores_used: int
    free_mib: int
    unusable_mib: int
    fragmentation: float


class RunReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result under one policy, or of the recorded placement.

    `nodes_in_use` counts the nodes with replayed pods at the end. `emptied` are the nodes that only
    the other policy uses.
    """

    policy: str
    placed: int
    refused: int
    reasons: tuple[ReasonPods, ...]
    nodes_in_use: int
    emptied: tuple[str, ...]
    families: tuple[FamilyReport, ...]


class DevicesOn(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pod's devices of one family, by position in the node's registration."""

    family: str
    positions: tuple[int, ...]


class DecisionReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pod's node and devices under one policy, or why it was rejected.

    `refusals` are the nodes' reasons, as in the headroom report; `reason` is the first.
    """

    policy: str
    node: str = ""
    devices: tuple[DevicesOn, ...] = ()
    reason: str = ""
    refusals: tuple[LimitReport, ...] = ()


class DifferenceReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pod that the two policies place differently.

    `order` is its 1-based arrival position. `decisions` are in the order of the runs.
    """

    pod: str
    order: int
    created: str
    change: Literal["Placed", "Refused", "Node", "Devices"]
    decisions: tuple[DecisionReport, ...]


class ChangesReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The number of differing pods by `DifferenceReport.change`.

    `placed` and `refused` count the pods that only the policy `against` placed or rejected.
    """

    placed: int = 0
    refused: int = 0
    node: int = 0
    devices: int = 0


class ReplayReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The result of `springtide replay`, comparing `policy` with `against`.

    `runs` has both, and the recorded placement. `pods` counts the replayed pods and `apart` lists
    the skipped ones. If `is_same`, no pod differs.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["Replay"] = "Replay"
    summary: str
    is_same: bool
    policy: str
    against: str
    pods: int
    runs: tuple[RunReport, ...]
    changes: ChangesReport
    differences: tuple[DifferenceReport, ...] = ()
    apart: tuple[ApartPod, ...] = ()
    not_evaluated: tuple[NotEvaluated, ...] = ()
    problems: tuple[ProblemReport, ...] = ()
    input: InputReport
