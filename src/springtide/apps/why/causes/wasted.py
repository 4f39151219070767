"""Finds the fewest workloads that waste the devices or the quota on which a job would start."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache, cached_property
from itertools import chain, combinations, islice
from typing import Final, NamedTuple

from springtide.apps.why.report import WastedDevices
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.waiting import unscheduled_jobs
from springtide.apps.why.wording.advice import sentence
from springtide.apps.why.wording.demand import format_devices, main_request
from springtide.base.clock import Clock
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.state.evaluation import Evaluation
from springtide.state.pod_owners import workload_name
from springtide.state.reporting.text import join_words, pluralize_is
from springtide.state.usage.holders import Fault, HolderFaults, holds_devices

TRIALS_MAX: Final = 48
"""Each of the two searches, from all workloads down and from single ones up, has this many."""
REBUILT_PODS_MAX: Final = 30_000
NAMED_MAX: Final = 8
"""To get more workloads stopped is no cheap way to start one job."""


class _Waster(NamedTuple):
    """The `pods` of a workload that hold devices in vain. If it `is_partial`, others work."""

    pods: Sequence[Pod]
    faults: Sequence[Fault]
    is_partial: bool


class WastedRoom:
    """Advises stopping the holders that fail, have finished or do not terminate."""

    def __init__(self, evaluation: Evaluation, clock: Clock) -> None:
        self._evaluation = evaluation
        self._clock = clock

    def advice_by_name(self, label: str) -> WastedDevices | None:
        """Return the advice for a workload that has no verdict, because only its pods were asked about."""
        if not self._wasters:
            return None
        evaluation = self._evaluation
        snapshot, admissions = evaluation.state.snapshot, evaluation.state.admissions
        pods = []
        for pod in chain(
            snapshot.pending, (pod for pod, _ in (*snapshot.blocked, *snapshot.denied))
        ):
            # A job that Kueue admits in part never gets its other pods.
            is_surplus = pod.uid in admissions and admissions[pod.uid].is_surplus
            if workload_name(pod) == label and not is_surplus:
                pods.append(pod)
        job = next(iter(unscheduled_jobs(pods)), None)
        wasted = self.advice(job, job.pods) if job else None
        # A job that preempts others starts anyway.
        if wasted and all(pod.uid in evaluation.victims for pod in pods):
            return None
        return wasted

    def advice(self, job: SelectedJob, pending: Sequence[Pod]) -> WastedDevices | None:
        """Return what to stop, if the job's `pending` pods then all start on existing nodes."""
        own = {job.label, *map(workload_name, job.pods)}
        wasters = {
            name: item
            for name, item in self._wasters.items()
            if name not in own and own.isdisjoint(map(workload_name, item.pods))
        }
        if not wasters:
            return None
        from springtide.state.reclaim import Reclaimer  # noqa: PLC0415 - slow to load

        reclaimer = Reclaimer(self._evaluation, rebuilt_pods_max=REBUILT_PODS_MAX)

        def pods_of(names: Sequence[str]) -> list[Pod]:
            return [pod for name in names for pod in wasters[name].pods]

        @cache
        def starting(names: tuple[str, ...]) -> list[str]:
            return reclaimer.starting(pods_of(names))

        with reclaimer.trials():
            names = _fewest(tuple(wasters), starting, set(map(workload_name, pending)))
        if not 0 < len(names) <= NAMED_MAX:
            return None
        if not self._starts(reclaimer.evaluate_without(pods_of(names)), pending):
            return None
        clause = _describe(
            {name: wasters[name] for name in names}, self._evaluation.decoded.device_objects
        )
        return WastedDevices(
            text=sentence(f"{clause}; this job then starts"),
            pods=tuple(pod.key for pod in pods_of(names)),
        )

    def _starts(self, after: Evaluation, pending: Sequence[Pod]) -> bool:
        """Check a result with the plan on which verdicts rest."""
        from springtide.apps.why.causes.job_plan import JobPlanner  # noqa: PLC0415 - slow to load

        keys = {pod.key for pod in pending}
        pods = [pod for pod in after.plannable.snapshot.pending if pod.key in keys]
        if len(pods) < len(keys) or any(map(after.blocker, pods)):
            return False
        plan = JobPlanner(after, self._clock, None).plan_for(pods)
        return keys <= plan.now and not any(item.is_blocking for item in plan.problems_of(pods))

    @cached_property
    def _wasters(self) -> dict[str, _Waster]:
        """Return the workloads that waste devices, those with the fewest first."""
        decoded, ledger = self._evaluation.decoded, self._evaluation.state.snapshot.ledger
        bound = [pod for pod in decoded.pods if pod.node_name and pod.uid in ledger.holdings]
        faults = HolderFaults(decoded).on(bound)
        dra = self._evaluation.decoded.device_objects
        by_name = defaultdict(list)
        for pod in bound if faults else ():
            fault = faults.get(pod.key)
            if fault and not fault.is_starting and holds_devices(pod, ledger, dra):
                by_name[fault.job or workload_name(pod)].append(pod)
        wasted = {pod.uid for pods in by_name.values() for pod in pods}
        others = (pod for pod in bound if wasted and pod.uid not in wasted)
        working = {workload_name(pod) for pod in others if holds_devices(pod, ledger, dra)}
        sizes = {name: sum(main_request(p, dra)[1] for p in pods) for name, pods in by_name.items()}
        return {
            name: _Waster(by_name[name], [faults[p.key] for p in by_name[name]], name in working)
            for name in sorted(by_name, key=lambda name: (name in working, sizes[name], name))
        }


def _fewest(
    names: tuple[str, ...], starting: Callable[[tuple[str, ...]], list[str]], jobs: set[str]
) -> tuple[str, ...]:
    """Return the fewest of these workloads that let the `jobs` start, the earlier ones if tied."""

    def suffices(chosen: tuple[str, ...]) -> bool:
        return jobs.issubset(starting(chosen))

    # 1. If nothing starts without all of them, nothing does without some.
    if not starting(names):
        return ()
    # 2. Leave out what is not needed, in ever smaller pieces.
    best: tuple[str, ...] = ()
    if suffices(names):
        best = names
        for piece in islice(_pieces(names), TRIALS_MAX):
            rest = tuple(name for name in best if name not in piece)
            if rest and len(rest) < len(best) and suffices(rest):
                best = rest
    # 3. Others may do with fewer, or leave no room for a larger job that is served first.
    sizes = range(1, len(best) or 2)
    smaller = chain.from_iterable(combinations(names, size) for size in sizes)
    return next(filter(suffices, islice(smaller, TRIALS_MAX)), best)


def _pieces(names: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
    """Yield the halves, the quarters and so on down to single names, each time the last first."""
    size = len(names)
    while size > 1:
        size = -(-size // 2)
        for start in reversed(range(0, len(names), size)):
            yield names[start : start + size]


def _describe(wasters: Mapping[str, _Waster], dra: DraObjects) -> str:
    """Name all workloads. Those with the same fault share a clause."""
    alike = defaultdict(list)
    for name, waster in wasters.items():
        alike[_action(waster), waster.faults[0].problem].append(name)
    steps = []
    for (action, problem), names in alike.items():
        pods = [pod for name in names for pod in wasters[name].pods]
        count = sum(fault.problem == problem for name in names for fault in wasters[name].faults)
        state = f"{pluralize_is(count, 'pod')} {problem}"
        if count < len(pods):
            state += f", and {len(pods) - count} more without work"
        if devices := format_devices(pods, dra):
            state = f"{devices}: {state}"
        labels = join_words([name.replace("/", " ", 1) for name in names])
        steps.append(f"{action} {labels} ({state})")
    return join_words(steps)


def _action(waster: _Waster) -> str:
    if waster.pods[0].is_terminating:
        return "clear the old pods of"
    if waster.faults[0].job:
        return "delete"
    return "stop the failing pods of" if waster.is_partial else "stop"
