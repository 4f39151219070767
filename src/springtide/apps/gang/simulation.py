"""Runs the gang scheduler against changing demand, with and without return to previous nodes."""

import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from springtide.apps.gang.demand import background_demand
from springtide.apps.gang.images import GC_LOW, ImageCaches
from springtide.apps.gang.report import NEVER_STARTED, GangSimulationReport, RunComparison
from springtide.apps.gang.simulated_cluster import BACKGROUND, SEEDS, Restart, SimulatedCluster
from springtide.apps.gang.workloads import (
    DAY_HOURS,
    HOUR_S,
    PROFILE_ANNOTATION,
    START_S,
    STEP_S,
    replica_jobs,
    workload_of,
)
from springtide.base.progress import ProgressReporter
from springtide.edge.machine import SeededRng
from springtide.engine.gang_scheduler.image_disks import disk_bytes, stored_bytes
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.scheduler.scoring.image_locality import listed_bytes
from springtide.model.gang_job import GangConfig, GangInput, Job
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.problem import InputProblem
from springtide.policies.gang.registry import policy_for, policy_name
from springtide.state.checks.completeness import denied_pods, unplanned_pods
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.inputs import InvalidInputError, input_report
from springtide.state.reporting.sections import InputReport, problem_reports
from springtide.state.workload_demand import with_workload_demand
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema

_KINDS: Final = ("training", "inference", BACKGROUND)
_POD_HOURS_MAX: Final = 1_000_000
_CACHED_IMAGES: Final = 3


class SimulationOptions(msgspec.Struct, frozen=True, kw_only=True):
    """A node pulls a workload's images in `pull_s` if no node lists their size.

    `cached_images` overrides the size of the disks, and `pull_bytes_per_s` the scheduler's setting.
    Demand differs between days by up to `variation`. A training job runs for `job_s` on average.
    """

    days: int
    churn: float
    seed: int
    cached_images: int | None
    pull_s: float
    variation: float = 0.2
    job_s: float = 48 * HOUR_S
    pre_pulls_max: int = 0
    pull_bytes_per_s: int | None = None


def simulate(
    decoded: DecodedInput,
    options: SimulationOptions,
    progress: ProgressReporter,
    on_restart: Callable[[Restart], None] | None = None,
) -> GangSimulationReport:
    """Return the comparison, or raise `InvalidInputError`. Every accelerator job starts pending."""
    _check_peaks(decoded)
    decoded = with_workload_demand(decoded, None)
    state = build_cluster_state(decoded, with_preferences=True)
    gang_input = build_gang_input(decoded, state)
    hours = options.days * DAY_HOURS
    jobs = _simulated_jobs(gang_input, hours)
    background = background_demand(
        jobs, decoded.nodes, hours, churn=options.churn, rng=SeededRng(options.seed)
    )
    policies = {task.pod.key: policy_name(job) for job in jobs for task in job.tasks}
    bound = [pod for pod in decoded.pods if pod.node_name and not pod.is_terminating]
    fixed = replace(decoded, manifests=(), pods=tuple(p for p in bound if p.key not in policies))
    bytes_per_s = options.pull_bytes_per_s or gang_input.config.pull_bytes_per_s
    sizes = _image_bytes(jobs, state.snapshot.ledger, options.pull_s * bytes_per_s)
    config = replace(gang_input.config, tracks_free_chips=True, pre_pulls_max=options.pre_pulls_max)
    config, disks = _with_disks(config, fixed.nodes, jobs, sizes, options.cached_images)
    runs = [
        _cluster(
            fixed,
            replace(config, prefer_previous_node=prefers),
            jobs,
            ImageCaches(fixed.nodes, disks, sizes, bytes_per_s),
            options,
            on_restart=on_restart,
        )
        for prefers in (True, False)
    ]
    names = sorted(set(policies.values()))

    def compare(kinds: Sequence[str], policy: str = "") -> RunComparison:
        preferred, baseline = (run.totals(kinds, policy) for run in runs)
        return RunComparison(preferred=preferred, baseline=baseline)

    timeline = []
    for hour in range(hours):
        progress.begin(f"Simulating hour {hour + 1} of {hours}")
        for offset_s in range(0, HOUR_S, STEP_S):
            for run in runs:
                run.advance(START_S + hour * HOUR_S + offset_s, background[hour])
        timeline.append(compare(_KINDS))
    unplanned = (*unplanned_pods(state.snapshot.blocked), *denied_pods(state.snapshot.denied))
    problems = (*state.problems, *gang_input.problems, *unplanned, *_unmet_demand(runs[0], jobs))
    return GangSimulationReport(
        hit_rate=timeline[-1].preferred.hit_rate,
        baseline_hit_rate=timeline[-1].baseline.hit_rate,
        churn=options.churn,
        seed=options.seed,
        total=timeline[-1],
        policies={name: compare(_KINDS, name) for name in names},
        timeline=tuple(timeline),
        problems=problem_reports(replace(p, message=_for_simulate(p.message)) for p in problems),
        input=_input_report(decoded, policies.keys()),
        workloads={kind: compare([kind]) for kind in _KINDS},
    )


def _unmet_demand(run: SimulatedCluster, jobs: Sequence[Job]) -> Iterator[InputProblem]:
    """Yield the jobs that never started, and warn of the services that missed their profile."""
    stuck, shortfalls = run.never_started(), run.shortfalls()
    for key, reason in stuck.items():
        yield InputProblem(source="", object=key, message=NEVER_STARTED + reason, is_blocking=True)
    for job in jobs:
        if job.key in shortfalls and job.key not in stuck:
            seconds, reason = shortfalls[job.key]
            message = f"the service lacked pods for {seconds / HOUR_S:,.1f} hours"
            if not all(task.pod.spec.may_preempt for task in job.tasks):
                message += ", and its preemptionPolicy is Never"
            yield InputProblem(
                source="", object=job.key, message=f"{message}: {reason}", is_blocking=False
            )


def _input_report(decoded: DecodedInput, subjects: Collection[str]) -> InputReport:
    report = input_report(decoded, (), subjects=subjects)
    used = UNSET if report.used_notes is UNSET else tuple(map(_for_simulate, report.used_notes))
    return replace(report, notes=tuple(map(_for_simulate, report.notes)), used_notes=used)


def _for_simulate(advice: str) -> str:
    """Name the command that has the dry run, which a simulation lacks."""
    return advice.replace("--server-dry-run", "'gang plan --server-dry-run'")


def _cluster(
    fixed: DecodedInput,
    config: GangConfig,
    jobs: Sequence[Job],
    images: ImageCaches,
    options: SimulationOptions,
    *,
    on_restart: Callable[[Restart], None] | None,
) -> SimulatedCluster:
    rng = SeededRng(~options.seed)
    # Each workload draws on its own, so that both runs get the same days and the same jobs.
    seeds = {job.key: rng.choice_index(SEEDS) for job in jobs}
    replicas = replica_jobs(jobs)
    seeds |= {key: seeds[keys[0]] for key, keys in replicas.items()}
    workloads = [
        workload_of(
            job,
            days=options.days,
            variation=options.variation,
            run_s=options.job_s,
            rng=SeededRng(seeds[job.key]),
            replicas=replicas.get(job.key, ()),
        )
        for job in jobs
    ]
    return SimulatedCluster(fixed, config, workloads, images, rng, on_restart=on_restart)


def _check_peaks(decoded: DecodedInput) -> None:
    """Reject a service that has a profile, but no pod to which it could apply."""
    for key, entry in decoded.workloads.items():
        if isinstance(entry.workload, schema.Deployment | schema.StatefulSet):
            spec = entry.workload.spec
            if spec.replicas == 0 and PROFILE_ANNOTATION in spec.template.metadata.annotations:
                raise InvalidInputError(
                    f"{key.label} has 0 replicas, so it cannot follow {PROFILE_ANNOTATION}. "
                    "Set its replicas to the peak."
                )


def _simulated_jobs(gang_input: GangInput, hours: int) -> list[Job]:
    jobs = [job for job in gang_input.jobs if any(task.count for task in job.tasks)]
    for job in jobs:
        try:
            policy_for(job, gang_input.config)
        except InvalidJobError as error:
            raise InvalidInputError(f"{job.key}: {error}") from error
    if not any(PROFILE_ANNOTATION in job.annotations for job in jobs):
        raise InvalidInputError(
            "Demand never changes. Annotate the pod template of a GPU or NPU workload with its "
            f'replicas over a day, such as {PROFILE_ANNOTATION}: "1,4,8,2".'
        )
    if (pods := sum(len(job.tasks) for job in jobs)) * hours > _POD_HOURS_MAX:
        raise InvalidInputError(
            f"{pods:,} pods for {hours} hours exceed the limit of {_POD_HOURS_MAX:,} pod hours. "
            "Lower --days or simulate part of the cluster."
        )
    return jobs


def _with_disks(
    config: GangConfig,
    nodes: Sequence[Node],
    jobs: Sequence[Job],
    sizes: Mapping[str, int],
    cached_images: int | None,
) -> tuple[GangConfig, dict[str, int]]:
    """Return the scheduler's settings and the size of each node's disk.

    Where the input has no size, the disk holds so many of the largest workload's images.
    """
    workloads = {frozenset(task.pod.preferences.images) for job in jobs for task in job.tasks}
    largest = max(stored_bytes(sizes[name] for name in images) for images in workloads)
    count = min(cached_images or _CACHED_IMAGES, _POD_HOURS_MAX)  # No run has more images.
    assumed = math.ceil(max(largest, 1) * count / GC_LOW)
    if cached_images or not any(disk_bytes(node, config) for node in nodes):
        config = replace(config, image_disk_bytes=assumed)
    return config, {node.name: disk_bytes(node, config) or assumed for node in nodes}


def _image_bytes(jobs: Sequence[Job], ledger: Ledger, default_bytes: float) -> dict[str, int]:
    """Return each image's size. Those of a pod that no node lists have `default_bytes` together."""
    sizes = {}
    for images in dict.fromkeys(task.pod.preferences.images for job in jobs for task in job.tasks):
        for name in images:
            sizes[name] = listed_bytes(name, ledger) or round(default_bytes / len(set(images)))
    return sizes
