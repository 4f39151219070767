"""Predicts for each pod of a report whether it gets a node, and what would help if it does not."""

from collections.abc import Container, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from springtide.apps.groups.node_requests import NodeRequests
from springtide.apps.why.question import EVALUATED_STATES, Question
from springtide.apps.why.report import JobWhy, PodWhy, State, WastedDevices
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.apps.why.selection.waiting import whole_jobs
from springtide.apps.why.wording.advice import CHECKED_JOBS_MAX
from springtide.apps.why.wording.pod_status import (
    describe_status,
    fit_caveat,
    with_blocker,
    with_coming_node,
    with_events,
    with_hold,
    with_jobs_cause,
    with_karpenter_refusal,
)
from springtide.engine.explain.changes import ChangeKind
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.checks.pods import has_hidden_request
from springtide.state.partial_groups import partial_groups
from springtide.state.pod_owners import workload_name
from springtide.state.reporting.reporter import Reporter

if TYPE_CHECKING:
    from springtide.apps.why.causes.gang_forecast import ForecastAnswers
    from springtide.apps.why.causes.job_plan import JobPlan


class PodPredictions:
    """The `entries` of a question's pods by their keys, and the `problems` of those that wait."""

    def __init__(self, question: Question, reporter: Reporter) -> None:
        self._question = question
        self._evaluation = question.evaluation
        self._node_requests = NodeRequests(question.evaluation.decoded)

        # 1. Gather the facts: how each pod fits on its own, and what the other pods change of that.
        alone = self._explain_alone(reporter)
        lacking = self._named_without_room(alone)
        self._wasted = self._wasted_devices(lacking)
        self._circular = self._circular_waits(lacking)
        self._plans = self._plans_by_pod()
        self._forecast = self._gang_forecast()

        # 2. Write each entry.
        self.entries = {
            item.pod.key: self._entry(item, alone[item.pod.key]) for item in question.pods
        }
        self.problems = list(self.check(question.unscheduled, question.job_pods))

    def check(
        self, pods: Sequence[Pod], judged: Container[str], overdue: Container[str] = ()
    ) -> Iterator[InputProblem]:
        """Yield what these entries rest on without knowing it. The `judged` pods have a verdict."""
        evaluation = self._evaluation
        fitting, unplaced, scaled_up = [], [], set[str]()
        for pod in pods:
            if evaluation.state.holds(pod):
                continue
            entry = self.entries[pod.key]
            if entry.fits:
                fitting.append(pod)
            # More pools help no pod that is blocked, and a verdict knows best whether they matter.
            is_decided = pod.key in judged or evaluation.blocker(pod)
            if has_hidden_request(pod) or (is_unplaced(entry) and not is_decided):
                unplaced.append(pod)
            scaled_up.update(c.subject for c in entry.changes if c.kind is ChangeKind.ADD_NODE)
        return evaluation.check(
            pods,
            fitting=fitting,
            unplaced=unplaced,
            scaled_up=scaled_up,
            with_certain=False,
            overdue=overdue,
        )

    def placement_problems(self) -> Iterator[InputProblem]:
        """Yield what may keep the new pods without a verdict from starting as planned."""
        for pod in self._lone_new_pods():
            yield from self._question.planner.plan_for([pod]).problems_of([pod])

    def _entry(self, selected: SelectedPod, alone: PodWhy) -> PodWhy:
        """Each fact overrules those before it."""
        pod, entry = selected.pod, self._with_plans_moves(alone)
        if pod.key in self._wasted:
            entry = replace(entry, wasted=self._wasted[pod.key])
        if pod.key in self._circular:
            entry = with_jobs_cause(entry, self._circular[pod.key])
        if pod.key in self._plans:
            entry = self._plans[pod.key].beside_others(pod, entry)
        is_evaluated = selected.state in EVALUATED_STATES
        if self._forecast and is_evaluated and not self._evaluation.blocker(pod):
            entry = self._forecast.entry_of(pod, entry)
        return entry

    def _explain_alone(self, reporter: Reporter) -> dict[str, PodWhy]:
        question, state = self._question, self._evaluation.state
        # A brief output shows only the verdict on a pod's job, so no change is searched for the pod.
        jobs = (*question.jobs, *question.waiting) if question.request.is_brief else ()
        covered = {pod.key for job in jobs for pod in job.pods}
        question.explainer.prepare(
            pod for pod in question.unscheduled if not (pod.key in covered and state.holds(pod))
        )
        entries = {}
        for number, item in enumerate(question.pods, start=1):
            reporter.progress.begin(f"Explaining pod {number:,} of {len(question.pods):,}")
            entries[item.pod.key] = self._alone(item, is_covered=item.pod.key in covered)
        return entries

    def _alone(self, selected: SelectedPod, *, is_covered: bool) -> PodWhy:
        evaluation, pod = self._evaluation, selected.pod
        state = evaluation.state
        if selected.state not in EVALUATED_STATES:
            return describe_status(selected, state, evaluation.steps)
        if is_covered and state.holds(pod):
            # The verdict says all about a pod that its queue holds back.
            entry = PodWhy(pods=(pod.key,), state=selected.state, fits=False, answer="", chain="")
            return with_hold(entry, state.admissions[pod.uid])
        caveat, blocker = fit_caveat(pod, evaluation.owners), evaluation.blocker(pod)
        entry = self._question.explainer.explain(selected, caveat, searches=not is_covered)
        entry = with_blocker(entry, blocker)
        if state.holds(pod):
            return with_hold(entry, state.admissions[pod.uid])
        entry = with_events(with_karpenter_refusal(entry), evaluation.steps.news(pod))
        if entry.obstacle and self._node_requests.uncounted([pod]) and not blocker:
            return with_coming_node(entry)
        return entry

    def _with_plans_moves(self, entry: PodWhy) -> PodWhy:
        """Consult the planner, which is slow to load, only for a single pod that moves would help."""
        question, request = self._question, self._question.request
        if len(question.pods) > 1 or question.jobs or question.waiting or not request.knows_jobs:
            return entry
        if entry.gang or not any(change.moves for change in entry.changes):
            return entry
        from springtide.apps.why.causes.reused_nodes import with_moves_first  # noqa: PLC0415

        return with_moves_first(entry, self._evaluation, question.clock, request.now_s)

    def _named_without_room(self, alone: Mapping[str, PodWhy]) -> dict[str, list[Pod]]:
        """Return by their job the named pods that lack room and a verdict, if those jobs are few."""
        question = self._question
        if not (question.request.knows_jobs and question.names_anything):
            return {}
        by_job: dict[str, list[Pod]] = {}
        for pod in (item.pod for item in question.pods if item.pod.key not in question.job_pods):
            entry = alone[pod.key]
            lacks_room = entry.state is State.WAITING and entry.obstacle is not None
            if lacks_room or self._evaluation.state.holds(pod):
                by_job.setdefault(workload_name(pod), []).append(pod)
        return by_job if len(question.jobs) + len(by_job) <= CHECKED_JOBS_MAX else {}

    def _wasted_devices(self, by_job: Mapping[str, Sequence[Pod]]) -> dict[str, WastedDevices]:
        """Return by pod key the wasted devices on which the pod's job would start."""
        if not by_job:
            return {}
        from springtide.apps.why.causes.wasted import WastedRoom  # noqa: PLC0415 - slow to load

        room = WastedRoom(self._evaluation, self._question.clock)
        wasted: dict[str, WastedDevices] = {}
        for label, pods in by_job.items():
            if advice := room.advice_by_name(label):
                wasted |= {pod.key: advice for pod in pods}
        return wasted

    def _circular_waits(self, by_job: Mapping[str, Sequence[Pod]]) -> dict[str, JobWhy]:
        """Return by pod key the verdict on the pod's job, if pods that wait for it hold its room."""
        if not by_job:
            return {}
        evaluation = self._evaluation
        jobs = whole_jobs(evaluation.decoded, by_job)
        has_groups = bool(partial_groups(evaluation.decoded))
        jobs = [job for job in jobs if has_groups or evaluation.has_old_pods(job.label, job.pods)]
        if not jobs:
            return {}
        from springtide.apps.why.pod_jobs import circular_waits  # noqa: PLC0415 - slow to load

        verdicts = circular_waits(self._question, jobs)
        return {pod.key: verdict for verdict in verdicts for pod in by_job[verdict.job]}

    def _plans_by_pod(self) -> dict[str, JobPlan]:
        """A pod that fits alone may not fit beside the others. A plan says which do."""
        together = [job.pods for job in self._question.jobs]
        together += ((pod,) for pod in self._lone_new_pods())
        if not together:
            return {}
        pending = {pod.key for pod in self._evaluation.plannable.snapshot.pending}
        plans: dict[str, JobPlan] = {}
        for members in together:
            if pods := [pod for pod in members if pod.key in pending]:
                plan = self._question.planner.plan_for(pods)
                plans |= {pod.key: plan for pod in pods}
        return plans

    def _lone_new_pods(self) -> list[Pod]:
        """Return the new pods of no job. A single one competes with no other."""
        question = self._question
        if len(question.new_pods) <= 1:
            return []
        return [pod for pod in question.new_pods if pod.key not in question.job_pods]

    def _gang_forecast(self) -> ForecastAnswers | None:
        forecast = self._evaluation.gang_forecast
        if not (forecast.pods or forecast.evicted_for or forecast.evictions):
            return None
        from springtide.apps.why.causes.gang_forecast import ForecastAnswers  # noqa: PLC0415 - slow to load

        return ForecastAnswers(forecast, self._evaluation.decoded)


def is_unplaced(entry: PodWhy) -> bool:
    """Return whether the pods fit neither an existing node nor a new one."""
    return entry.obstacle is not None and all(
        change.kind is not ChangeKind.ADD_NODE for change in entry.changes
    )
