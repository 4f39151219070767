"""Computes a plan, optimizes its cost if requested, and verifies it for kube-scheduler's pods.

The modules for the last two steps load only when they are needed, to keep start-up fast.
"""

from collections.abc import Callable, Mapping, Sequence

from msgspec import UNSET, UnsetType

from springtide.apps.plan.report import OptimizationReport, SchedulingReport
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.plain_devices import with_plain_devices
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan, VerifiedPlan
from springtide.engine.scaleup.planner import plan
from springtide.engine.scaleup.spare_room import only_count_is_open
from springtide.state.cluster_state import ClusterState
from springtide.state.reporting.prices import PriceList
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER


class PlanSolver:
    """`optimization`, `scheduling`, `notes` and the UIDs of the `scored` pods describe the last plan.

    Unless it `verifies`, the plan is the packing alone, which takes far less time. Unless it
    `counts_nodes`, the same holds for a packing of which only the number of new nodes is open.
    """

    def __init__(
        self,
        decoded: DecodedInput,
        state: ClusterState,
        chain: Sequence[Expander],
        optimize_s: float | None,
        *,
        verifies: bool = True,
        counts_nodes: bool = True,
    ) -> None:
        self._verifies = verifies
        self._counts_nodes = counts_nodes
        self._decoded = decoded
        self._state = state
        self._chain = chain
        self._optimize_s = optimize_s
        self.optimization: OptimizationReport | UnsetType = UNSET
        self.scheduling: SchedulingReport | UnsetType = UNSET
        self.scored: frozenset[str] = frozenset()
        self.packed: ScaleUpPlan | None = None
        """The expanders' packing, before its check."""
        self.notes: tuple[str, ...] = ()
        self.left_out: Mapping[str, str] = {}
        """The share that held, for the UID of each pod that a tolerated order left pending."""
        self.unsure: frozenset[str] = frozenset()
        """The UIDs of the pods that a plan which is not reliable may leave pending."""
        self.few_orders = ""
        """A sentence on the number of orders, if it is low."""

    def solve(self, inputs: PlanInput) -> ScaleUpPlan:
        if self._optimize_s is None:
            return self._verified(inputs)
        from springtide.apps.plan.cost import among_priced_groups  # noqa: PLC0415

        prices = PriceList.of(self._decoded)
        result, self.notes = among_priced_groups(inputs, self._chain, prices, self._verified)
        return result

    def _verified(self, inputs: PlanInput) -> ScaleUpPlan:
        replayed = with_plain_devices(inputs) if self._verifies else inputs
        self.scored = self._scored_pods(replayed) if self._verifies else frozenset()
        if not self.scored:
            return self._best(inputs, lambda packed: VerifiedPlan(plan=packed, packed=packed)).plan
        packed = None if self._counts_nodes else plan(inputs, self._chain)
        if packed and only_count_is_open(inputs, packed):
            return packed
        from springtide.apps.plan.scheduling import (  # noqa: PLC0415
            describe_few_orders,
            describe_share,
            scheduling_report,
        )
        from springtide.engine.scaleup.verification import PlanVerifier  # noqa: PLC0415
        from springtide.state.prediction import scoring_input  # noqa: PLC0415

        scoring = scoring_input(self._decoded, self._state)
        verifier = PlanVerifier(replayed, self._chain, scoring, self.scored)
        verified = verifier.verify(packed) if packed else self._best(inputs, verifier.verify)
        if verified.pods and inputs.explains:
            self.scheduling = scheduling_report(verified, verifier)
        self.left_out = dict.fromkeys(verified.left_out, describe_share(verified))
        self.unsure = verified.unsure
        self.few_orders = describe_few_orders(verified)
        return verified.plan

    def _best(
        self, inputs: PlanInput, verify: Callable[[ScaleUpPlan], VerifiedPlan]
    ) -> VerifiedPlan:
        if self._optimize_s is None:
            self.packed = plan(inputs, self._chain)
            return verify(self.packed)
        from springtide.apps.plan.cost import optimize  # noqa: PLC0415

        verified, self.optimization = optimize(inputs, self._chain, self._optimize_s, verify)
        return verified

    def _scored_pods(self, inputs: PlanInput) -> frozenset[str]:
        """Return the UIDs of the pods that kube-scheduler places without a device extender."""
        state = self._state
        schedulers = {
            DEFAULT_SCHEDULER,
            state.device_models.hami_scheduler,
            *state.frameworks.by_name,
        }
        # A gang that must stay together is placed as a whole, which no replay of single pods shows.
        colocated = {
            pod.uid
            for gang in inputs.gangs
            if gang.topology or any(pod.spec.neighbours.affinity for pod in gang.pods)
            for pod in gang.pods
        }
        return frozenset(
            pod.uid
            for pod in inputs.pending
            if pod.spec.scheduler_name in schedulers
            and not inputs.classifier.classify(pod).device_requests
        ).difference(colocated)
