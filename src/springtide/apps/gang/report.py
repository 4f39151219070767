"""The results of `springtide gang plan` and `springtide gang simulate`. They are public API."""

from typing import Final, Literal

import msgspec

from springtide.model.gang_job import EvictionReason, MissReason, WaitReason
from springtide.state.reporting.sections import InputReport, ProblemReport

NEVER_STARTED: Final = "never started: "
"""Begins the problem of a simulated job of which no pod has run."""


class RankReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Where a pod goes. One without accelerators has no rank.

    `chips` are NPU ids, with a vNPU template if any, or HAMi device ids. `block` is the logical
    super pod. `miss` is why the rank does not return to its `previous_node`.
    """

    pod: str
    rank: int | None
    node: str
    chips: tuple[str, ...]
    block: int | None
    previous_node: str
    miss: MissReason | None


class JobReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A job with pending pods. `ranks` includes places that become free through evictions."""

    job: str
    policy: str
    pending: int
    ranks: tuple[RankReport, ...]
    reason: WaitReason | None
    message: str


class EvictionReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A pod that the scheduler would remove."""

    pod: str
    node: str
    reason: EvictionReason
    message: str


class GangPlanReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The decisions of one scheduling cycle. If `fits`, every pending pod has a place."""

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["GangPlan"] = "GangPlan"
    fits: bool
    jobs: tuple[JobReport, ...]
    evictions: tuple[EvictionReport, ...]
    problems: tuple[ProblemReport, ...]
    input: InputReport


class RunTotals(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Counts of pods. A pod is rescheduled if its rank ran before.

    `time_to_run_seconds` sums, over all pods, the time from eviction or submission to running. Of
    that, they spent `image_wait_seconds` on a node, until their gang's last pod had its images.
    `pulls` and `pull_seconds` are those of rescheduled pods. `hit_rate` is 1 if there are none.
    `occupied` counts the misses whose node was running a pod of the same or a higher priority.
    `node_free` counts the rescheduled pods whose previous node had enough free accelerators.
    `starts` includes first starts, except those at the very beginning, and `warm_starts` needed no pull.
    `pre_pulls` are the images that were pulled in advance. That cannot help the
    `cold_starts_without_wait`, whose pods found room at once and had to pull.
    `work_seconds` sums the time that pods ran, including the work that evictions then lost.
    `moves` are the replicas that `--move-replicas` moved, and `undone_moves` those that it began to move.

    The remaining fields count training jobs only. `gangs_evicted` are the evictions that stopped a
    job, and `most_evictions` those of the job that had the most. They lost the
    `lost_accelerator_seconds` since a checkpoint or start, which `net_accelerator_seconds` leaves out.
    Of the `gang_restarts`, the `warm_gang_restarts` needed no pull on any node.
    `longest_wait_seconds` is from eviction or submission to running, or to now if the job still waits.
    """

    time_to_run_seconds: int = 0
    image_wait_seconds: int = 0
    hit_rate: float
    rescheduled: int
    returned: int
    occupied: int
    evictions: int
    pulls: int
    pull_seconds: int
    pending_pod_hours: int
    starts: int = 0
    warm_starts: int = 0
    pre_pulls: int = 0
    cold_starts_without_wait: int = 0
    node_free: int = 0
    work_seconds: int = 0
    lost_accelerator_seconds: int = 0
    net_accelerator_seconds: int = 0
    gangs_evicted: int = 0
    most_evictions: int = 0
    gang_restarts: int = 0
    warm_gang_restarts: int = 0
    longest_wait_seconds: int = 0
    moves: int = 0
    undone_moves: int = 0


class RunComparison(msgspec.Struct, frozen=True, kw_only=True):
    """The same demand with the preference for previous nodes, and with image locality alone."""

    preferred: RunTotals
    baseline: RunTotals


class GangSimulationReport(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A simulation. `timeline` has the totals up to the end of each hour.

    `workloads` has `training`, `inference` and `background`. Background pods have no policy.
    """

    api_version: Literal["springtide.io/v1alpha1"] = "springtide.io/v1alpha1"
    kind: Literal["GangSimulation"] = "GangSimulation"
    hit_rate: float
    baseline_hit_rate: float
    churn: float
    seed: int
    total: RunComparison
    policies: dict[str, RunComparison]
    timeline: tuple[RunComparison, ...]
    problems: tuple[ProblemReport, ...]
    input: InputReport
    workloads: dict[str, RunComparison] = {}
