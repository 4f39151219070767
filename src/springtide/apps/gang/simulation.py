"""Runs the gang scheduler against changing demand, with and without return to previous nodes."""

import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from springtide.apps.gang.controllers import ControllerRules, PodController, rules_of
from springtide.apps.gang.demand import background_demand
from springtide.apps.gang.images import GC_LOW, ImageCaches
from springtide.apps.gang.moves import Successors
from springtide.apps.gang.report import (
    NEVER_STARTED,
    GangSimulationReport,
    RunComparison,
    RunTotals,
)
from springtide.apps.gang.simulated_cluster import Restart, SimulatedCluster
from springtide.apps.gang.tenants import (
    BACKGROUND,
    BackgroundTenant,
    ServiceTenant,
    Tenant,
    TrainingTenant,
)
from springtide.apps.gang.training import (
    Submission,
    Training,
    drawn_submissions,
    with_checkpoint_annotation,
)
from springtide.apps.gang.workloads import (
    DAY_HOURS,
    HOUR_S,
    PROFILE_ANNOTATION,
    SEEDS,
    START_S,
    Service,
    hourly_replicas,
    replica_jobs,
)
from springtide.base.progress import ProgressReporter
from springtide.base.timestamps import format_timestamp
from springtide.edge.machine import SeededRng
from springtide.engine.gang_scheduler.image_disks import disk_bytes, stored_bytes
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.services import is_service
from springtide.engine.scheduler.scoring.image_locality import listed_bytes
from springtide.model.gang import GangApi
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import GangInput, Job
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.problem import InputProblem
from springtide.policies.gang.registry import policy_for, policy_name
from springtide.state.checks.completeness import denied_pods, unplanned_pods
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.gang_policies.gang_settings import reject_invalid_settings
from springtide.state.inputs import InvalidInputError, input_report
from springtide.state.reporting.sections import InputReport, problem_reports
from springtide.state.workload_demand import with_workload_demand, without_pods
from springtide.wire.documents import DecodedInput
from springtide.wire.gang_config import with_flags
from springtide.wire.k8s import schema

_KINDS: Final = ("training", "inference", BACKGROUND)
_POD_HOURS_MAX: Final = 1_000_000
_CACHED_IMAGES: Final = 3


class SimulationOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The options of a simulation. A pull takes `pull_s` if no node lists the images' size.

    `cached_images` overrides the size of the disks, and `settings` those of the input, by key.
    Demand differs between days by up to `variation`. A training job runs for `job_s` on average.
    With `states_checkpoints`, every job acts as if its pods had the annotation for that.
    A replay gives `hourly_replicas` and `submissions` by job, in place of the drawn ones.
    """

    days: int
    churn: float
    seed: int
    cached_images: int | None
    pull_s: float
    variation: float = 0.2
    job_s: float = 48 * HOUR_S
    settings: Mapping[str, str] = {}
    states_checkpoints: bool = False
    hourly_replicas: Mapping[str, Sequence[int]] = {}
    submissions: Mapping[str, Sequence[Submission]] = {}


def simulate(
    decoded: DecodedInput, options: SimulationOptions, progress: ProgressReporter
) -> GangSimulationReport:
    """Return the comparison, or raise `InvalidInputError`. Every accelerator job starts pending."""
    scenario = _Scenario(decoded, options)
    jobs, hours = scenario.jobs, scenario.hours
    runs = [scenario.cluster(prefers=prefers, on_restart=None) for prefers in (True, False)]
    policies = {task.pod.key: policy_name(job) for job in jobs for task in job.tasks}
    names = sorted(set(policies.values()))

    def compare(kinds: Sequence[str], policy: str = "") -> RunComparison:
        preferred, baseline = (run.totals(kinds, policy) for run in runs)
        return RunComparison(preferred=preferred, baseline=baseline)

    timeline = []
    for hour in range(hours):
        progress.begin(f"Simulating hour {hour + 1} of {hours}")
        for run in runs:
            run.advance_hour()
        timeline.append(compare(_KINDS))
    problems = (*scenario.problems, *_unmet_demand(runs[0], jobs))
    return GangSimulationReport(
        hit_rate=timeline[-1].preferred.hit_rate,
        baseline_hit_rate=timeline[-1].baseline.hit_rate,
        churn=options.churn,
        seed=options.seed,
        total=timeline[-1],
        policies={name: compare(_KINDS, name) for name in names},
        timeline=tuple(timeline),
        problems=problem_reports(replace(p, message=_for_simulate(p.message)) for p in problems),
        input=_input_report(scenario.decoded, policies.keys()),
        workloads={kind: compare([kind]) for kind in _KINDS},
    )


def simulate_once(
    decoded: DecodedInput,
    options: SimulationOptions,
    *,
    prefers: bool = True,
    on_restart: Callable[[Restart], None] | None = None,
) -> dict[str, RunTotals]:
    """Return the totals of only the preferred run or only the baseline, by kind of workload."""
    scenario = _Scenario(decoded, options)
    run = scenario.cluster(prefers=prefers, on_restart=on_restart)
    for _ in range(scenario.hours):
        run.advance_hour()
    return {kind: run.totals([kind]) for kind in _KINDS}


class _Scenario:
    """The checked input, from which each run gets a cluster with the same demand."""

    def __init__(self, decoded: DecodedInput, options: SimulationOptions) -> None:
        _check_peaks(decoded)
        self.decoded = decoded = with_workload_demand(decoded, None)
        state = build_cluster_state(decoded, with_preferences=True)
        gang_input, snapshot = build_gang_input(decoded, state), state.snapshot
        reject_invalid_settings(gang_input.problems)
        self.hours = options.days * DAY_HOURS
        self.jobs = _simulated_jobs(gang_input, self.hours)
        unplanned = (*unplanned_pods(snapshot.blocked), *denied_pods(snapshot.denied))
        self.problems = (*state.problems, *gang_input.problems, *unplanned)
        self._options = options
        config = replace(with_flags(gang_input.config, options.settings), tracks_free_chips=True)
        default_bytes = options.pull_s * config.pull_bytes_per_s
        self._sizes = _image_bytes(self.jobs, snapshot.ledger, default_bytes)
        self._config, self._disks = _with_disks(
            config, decoded.nodes, self.jobs, self._sizes, options.cached_images
        )

    def cluster(
        self, *, prefers: bool, on_restart: Callable[[Restart], None] | None
    ) -> SimulatedCluster:
        decoded, groups = self.decoded, [job.group for job in self.jobs]
        kept = tuple(group for group in decoded.pod_groups if group not in groups)
        simulated = {task.pod.uid for job in self.jobs for task in job.tasks}
        leaving = [pod for pod in decoded.pods if pod.uid in simulated or pod.is_terminating]
        devices = without_pods(decoded, leaving).device_objects
        tenants = list(self._tenants())
        if prefers and self._config.moves_replicas:
            tenants.append(Successors(PodController(ControllerRules(), SeededRng(0)), tenants))
        return SimulatedCluster(
            replace(
                decoded, nodes=(), pods=(), manifests=(), pod_groups=kept, device_objects=devices
            ),
            replace(self._config, prefer_previous_node=prefers),
            tenants,
            ImageCaches(decoded.nodes, self._disks, self._sizes, self._config.pull_bytes_per_s),
            on_restart=on_restart,
        )

    def _tenants(self) -> Iterator[Tenant]:
        decoded, jobs, options = self.decoded, self.jobs, self._options
        rng = SeededRng(~options.seed)
        # Each workload draws on its own, so that both runs get the same days and the same jobs.
        seeds = {job.key: rng.choice_index(SEEDS) for job in jobs}
        replicas = replica_jobs(jobs)
        seeds |= {key: seeds[keys[0]] for key, keys in replicas.items()}
        fixed = PodController(ControllerRules(), rng)
        simulated = {task.pod.key for job in jobs for task in job.tasks}
        for pod in decoded.pods:
            if pod.node_name and not pod.is_terminating and pod.key not in simulated:
                fixed.pods[pod.key] = pod
        yield Tenant(fixed)
        for given in jobs:
            rules = rules_of(given.tasks[0].pod, decoded.workloads)
            job, controller = self._as_stored(given, rules), PodController(rules, rng)
            seed = seeds[job.key]
            if PROFILE_ANNOTATION in job.annotations or is_service(job.tasks[0].pod):
                yield ServiceTenant(controller, self._service(job, seed, replicas.get(job.key, ())))
            else:
                yield TrainingTenant(controller, self._training(job, seed))
        background = background_demand(
            jobs, decoded, self.hours, churn=options.churn, rng=SeededRng(options.seed)
        )
        yield BackgroundTenant(PodController(ControllerRules(), rng), background)

    def _as_stored(self, job: Job, rules: ControllerRules) -> Job:
        """Return a job with the pod group that a cluster would store, which keeps the job's age."""
        # A group that annotations imply is no object: it comes and goes with its pods.
        if job.group is None or job.group not in self.decoded.pod_groups:
            return replace(job, group=None)
        # Nor is one that is derived from a workload. Without a time, the job is as old as its pods.
        if job.group.api == GangApi.ANNOTATION and not rules.creates_pod_group:
            return job
        created = job.created or format_timestamp(START_S)
        return replace(job, group=replace(job.group, created=created))

    def _service(self, job: Job, seed: int, replicas: Sequence[str]) -> Service:
        options, peak = self._options, len(replicas or job.tasks)
        hourly = options.hourly_replicas.get(job.key) or hourly_replicas(
            job, peak, days=options.days, variation=options.variation, rng=SeededRng(seed)
        )
        return Service(job, hourly, replicas)

    def _training(self, job: Job, seed: int) -> Training:
        if self._options.states_checkpoints:
            job = with_checkpoint_annotation(job)
        given = self._options.submissions.get(job.key)
        submissions = given or drawn_submissions(self._options.job_s, SeededRng(seed))
        return Training(job, iter(submissions), SeededRng(seed + SEEDS))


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
    """Return advice that points to `gang plan` for a dry run, since a simulation has none."""
    return advice.replace("--server-dry-run", "'gang plan --server-dry-run'")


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
