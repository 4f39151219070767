"""What the verdicts on all jobs of one report share."""

from collections.abc import Sequence
from functools import cached_property

from springtide.apps.groups.node_requests import NodeRequests
from springtide.apps.why.causes.deadlocks import Deadlocks
from springtide.apps.why.causes.explainer import PodExplainer
from springtide.apps.why.causes.holders import Holders
from springtide.apps.why.causes.idle_cluster import IdleClusters
from springtide.apps.why.causes.job_plan import JobPlanner
from springtide.apps.why.causes.job_status import JobStatuses
from springtide.apps.why.causes.rollout_trials import RolloutTrials
from springtide.apps.why.selection.capacity import capacity_objects
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.wording.advice import CHECKED_JOBS_MAX
from springtide.apps.why.wording.demand import main_request
from springtide.base.clock import Clock
from springtide.base.resource_names import CPU
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.model.admission import Admission
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation
from springtide.state.gang_policies.gang_fit import GangFitCache
from springtide.state.queues.admission import AdmittedState
from springtide.wire.documents import DecodedInput


class JobCluster:
    """The cluster in which the `jobs` wait beside the other pending pods.

    Unless it `advises`, no change to a pod is searched for. For the rows of a list, which
    `shows_only_causes`, the jobs' places in their queues are not computed either.
    """

    def __init__(
        self,
        evaluation: Evaluation,
        jobs: Sequence[SelectedJob],
        clock: Clock,
        planner: JobPlanner,
        explainer: PodExplainer,
        *,
        advises: bool,
        shows_only_causes: bool = False,
    ) -> None:
        self.evaluation = evaluation
        self.clock = clock
        self.planner = planner
        self.explainer = explainer
        self.advises = advises
        self.shows_only_causes = shows_only_causes
        self.has_few_jobs = len(jobs) <= CHECKED_JOBS_MAX
        self.owners = evaluation.owners
        self.statuses = JobStatuses(evaluation)
        self.node_requests = NodeRequests(evaluation.decoded)
        self.holders = Holders(evaluation, explainer)
        self.capacity_objects = capacity_objects(evaluation.decoded)
        self.jobs = [self.statuses.with_cluster(self.statuses.current(job)) for job in jobs]
        snapshot = evaluation.state.snapshot
        others = (pod for pod, _ in (*snapshot.blocked, *snapshot.denied))
        self.unscheduled = {pod.key: pod for pod in (*snapshot.pending, *others)}
        waiting = [self.kept(job) for job in self.jobs if self.unscheduled_among(job.pods)]
        self.idle = IdleClusters(evaluation, waiting, evaluation.decoded.groups, clock)
        self.idle_at_present_size = IdleClusters(evaluation, waiting, (), clock)
        self.rollouts = RolloutTrials(evaluation, clock)
        self.deadlocks = Deadlocks(evaluation, self.node_requests, clock)

    def kept(self, job: SelectedJob) -> tuple[Pod, ...]:
        """Return the pods other than those that a partial admission leaves out."""
        surplus = set[str]()
        for admission in self.admissions(job.pods):
            if admission.is_surplus:
                surplus.update(admission.pods)
        return tuple(pod for pod in job.pods if pod.uid not in surplus)

    def unscheduled_among(self, pods: Sequence[Pod]) -> tuple[Pod, ...]:
        """Return those without a node, as their queue has left them."""
        return tuple(self.unscheduled[pod.key] for pod in pods if pod.key in self.unscheduled)

    def has_broken_nodes(self, pods: Sequence[Pod]) -> bool:
        """Return whether any node is cordoned or not ready, or lacks devices that these pods want."""
        dra = self.evaluation.decoded.device_objects
        resources = {main_request(pod, dra)[0] for pod in pods} - {CPU}
        return self._has_unavailable_nodes or any(
            map(self.explainer.device_causes.faults, resources)
        )

    @cached_property
    def _has_unavailable_nodes(self) -> bool:
        nodes = self.evaluation.decoded.nodes
        return any(node.is_unschedulable or not node.is_ready for node in nodes)

    def admissions(self, pods: Sequence[Pod]) -> list[Admission]:
        """Return the queues' decisions on these pods, each once."""
        by_uid = self.evaluation.state.admissions
        return list({id(item): item for pod in pods if (item := by_uid.get(pod.uid))}.values())


def explainer_in(decoded: DecodedInput, state: AdmittedState) -> PodExplainer:
    """Return the explainer of a hypothetical cluster."""
    existing = ExistingNodes(state.tables, Overlay(state.snapshot.ledger), state.classifier)
    return PodExplainer(decoded, state, GangFitCache((), existing), shows_all_nodes=False)
