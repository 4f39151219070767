"""The services of a simulation, which follow a daily profile, and what all workloads share."""

import math
import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.clock import Rng
from springtide.base.timestamps import format_timestamp
from springtide.engine.gang_scheduler.services import is_replica
from springtide.model.deletion_costs import deletion_cost
from springtide.model.gang_job import Job
from springtide.model.pod import Pod
from springtide.state.inputs import InvalidInputError
from springtide.wire.ascend.keys import RANK_ANNOTATION
from springtide.wire.k8s.controllers.table import LEADER_WORKER_SET
from springtide.wire.values import is_integer

PROFILE_ANNOTATION: Final = "springtide.io/daily-replicas"
HOUR_S: Final = 3600
STEP_S: Final = 300
DAY_HOURS: Final = 24
START_S: Final = 4_102_444_800
"""The year 2100, so that simulated pods are younger than those of the input."""
_SHIFT_HOURS_MAX: Final = 5
SEEDS: Final = 1 << 62
_DRAWS: Final = 1_000_000
_SET_LABEL: Final = LEADER_WORKER_SET.name_labels[0]
_WORKER_LABEL: Final = LEADER_WORKER_SET.role_labels[0]
_ALLOCATION: Final = re.compile(r"huawei\.com/(Ascend|npu).*|hami\.io/.*(allocated?|-node|-phase)")


class Service:
    """A service with `hourly` counts: of its pods, or of the `replicas` of a LeaderWorkerSet."""

    kind = "inference"
    generation = 0

    def __init__(self, job: Job, hourly: Sequence[int], replicas: Sequence[str]) -> None:
        self.job = job
        self.group = job.group
        self.pods = [unbound(task.pod) for task in job.tasks]
        self._index = replicas.index(job.key) if replicas else None
        self._replicas = hourly

    def next_event_s(self, now_s: int) -> int:
        """Return when demand changes within this hour, or else the next full hour."""
        at_s, count = now_s - now_s % STEP_S + STEP_S, self._count(now_s)
        while at_s % HOUR_S and self._count(at_s) == count:
            at_s += STEP_S
        return at_s

    def demand(
        self, now_s: int, live: Mapping[str, Pod], running_s: Mapping[str, float]
    ) -> list[Pod]:
        """Return the pods that should exist. `running_s` is when each bound pod runs, by uid."""
        count, pods = self._count(now_s), self.pods
        if self._index is not None:
            return pods if self._index < count else []
        if is_replica(pods[0]):
            existing = [live[pod.key] for pod in pods if pod.key in live]
            if count < len(existing):
                existing = scale_in_order(existing, running_s, now_s)[::-1]
            by_key = {pod.key: pod for pod in pods}
            pods = [*(by_key.pop(pod.key) for pod in existing), *by_key.values()]
        return pods[:count]

    def _count(self, now_s: int) -> int:
        """Return the replica count. It rises at the full hour, and falls evenly over the hour."""
        hour, offset_s = divmod(now_s - now_s % STEP_S - START_S, HOUR_S)
        before, after = self._replicas[max(hour - 1, 0)], self._replicas[hour]
        if after >= before:
            return after
        return before - math.ceil((before - after) * (offset_s + STEP_S) / HOUR_S)


def hourly_replicas(job: Job, peak: int, *, days: int, variation: float, rng: Rng) -> list[int]:
    """Return a job's profile, each day up to `variation` higher or lower, and shifted."""
    profile = _profile(job, peak)
    day = [profile[hour * len(profile) // DAY_HOURS] for hour in range(DAY_HOURS)]
    hourly = []
    for _ in range(days):
        factor = 1 + variation * uniform(rng, -1, 1) * (len(profile) > 1)
        shift = round(variation * _SHIFT_HOURS_MAX * uniform(rng, -1, 1))
        hourly += [
            min(max(round(count * factor), min(count, 1)), peak)
            for count in day[shift:] + day[:shift]
        ]
    return hourly


def replica_jobs(jobs: Sequence[Job]) -> dict[str, list[str]]:
    """Map each replica of a LeaderWorkerSet with a profile to the keys of all, in their order."""
    sets = defaultdict(list)
    for job in jobs:
        pod = job.tasks[0].pod
        if name := pod.labels.get(_SET_LABEL):
            sets[f"{pod.namespace}/{name}"].append(job)
    replicas: dict[str, list[str]] = {}
    for name, members in sets.items():
        if not any(PROFILE_ANNOTATION in job.annotations for job in members):
            continue
        leaders = [
            sum(task.pod.labels.get(_WORKER_LABEL) == "0" for task in job.tasks) for job in members
        ]
        if set(leaders) == {1}:
            keys = sorted((job.key for job in members), key=lambda key: (len(key), key))
            replicas |= dict.fromkeys(keys, keys)
        elif leaders != [len(members[0].tasks)]:  # Replicas of one pod each scale as pods do.
            raise InvalidInputError(
                f"{LEADER_WORKER_SET.kind}/{name} can follow {PROFILE_ANNOTATION} only if each replica is "
                "a gang. Set its schedulerName to springtide-gang."
            )
    return replicas


def scale_in_order(pods: Sequence[Pod], ready_s: Mapping[str, float], now_s: float) -> list[Pod]:
    """Return the pods in the order in which a ReplicaSet deletes them (`ActivePodsWithRanks`).

    `ready_s` is when each bound pod becomes ready, by uid. Ages count in powers of two.
    """
    on_node = Counter(pod.node_name for pod in pods)

    def key(pod: Pod) -> tuple[bool, bool, int, int, int, str]:
        age_ns = int((now_s - ready_s.get(pod.uid, now_s)) * 1e9)
        return (
            bool(pod.node_name),
            age_ns > 0,
            deletion_cost(pod.annotations),
            -on_node[pod.node_name],
            max(age_ns, 0).bit_length(),
            pod.uid,
        )

    return sorted(pods, key=key)


def unbound(pod: Pod) -> Pod:
    """Return a pod as its controller would create it."""
    annotations = {
        key: text
        for key, text in pod.annotations.items()
        if not (_ALLOCATION.fullmatch(key) or (key == RANK_ANNOTATION and is_replica(pod)))
    }
    return replace(
        pod,
        node_name="",
        nominated_node="",
        phase="Pending",
        created=pod.created or format_timestamp(START_S),
        started="",
        bound="",
        ready="",
        made_claims=(),
        annotations=annotations,
    )


def uniform(rng: Rng, low: float, high: float) -> float:
    return low + (high - low) * rng.choice_index(_DRAWS) / _DRAWS


def _profile(job: Job, size: int) -> list[int]:
    counts = [
        count.strip() for count in job.annotations.get(PROFILE_ANNOTATION, str(size)).split(",")
    ]
    if len(counts) > DAY_HOURS or not all(
        is_integer(count) and int(count) <= size for count in counts
    ):
        raise InvalidInputError(
            f"{job.key}: {PROFILE_ANNOTATION} must be up to {DAY_HOURS} comma-separated counts from "
            f"0 to {size}. For a higher peak, raise the workload's replicas."
        )
    return [int(count) for count in counts]
