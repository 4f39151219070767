"""Finds what makes the result for a gang with a topology constraint uncertain."""

from collections.abc import Iterable, Iterator
from functools import cached_property

import numpy as np

from springtide.engine.gang_planning.domain_index import Domain
from springtide.engine.gang_planning.target import ExistingNodes, trial
from springtide.engine.gang_planning.topology import TopologySearch
from springtide.engine.placement.prediction import SchedulerPredictor
from springtide.model.columns import Bool
from springtide.model.gang import Gang, GangApi
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.topology import TopologyBlock
from springtide.state.gangs.hyper_nodes import TierLevel
from springtide.state.prediction import scoring_input
from springtide.state.queues.admission import AdmittedState
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER


class TopologyChecks:
    """Checks each gang once, in isolation on the existing nodes."""

    def __init__(self, decoded: DecodedInput, state: AdmittedState) -> None:
        self._decoded = decoded
        self._state = state
        self._overlay = Overlay(state.tables.ledger)
        self._existing = ExistingNodes(state.tables, self._overlay, state.classifier)
        self._cache: dict[tuple[str, str, str], list[str]] = {}

    def problems(self, pod: Pod) -> list[str]:
        if (gang := self.gangs.get(pod.uid)) is None:
            return []
        if gang.identity not in self._cache:
            self._cache[gang.identity] = self._check(gang)
        return self._cache[gang.identity]

    @cached_property
    def gangs(self) -> dict[str, Gang]:
        """Return the gangs that have a constraint, by the UIDs of their pending pods."""
        gangs = self._state.snapshot.gangs
        return {pod.uid: gang for gang in gangs if gang.topology for pod in gang.pods}

    def _check(self, gang: Gang) -> list[str]:
        assert gang.topology is not None
        if doubt := next(self._alternatives(gang, gang.topology), ""):
            with trial(self._existing):
                search = TopologySearch(gang, self._existing)
                if not search.place() or search.left_out():
                    return [doubt]
        return list(self._order(gang))

    def _alternatives(self, gang: Gang, root: TopologyBlock) -> Iterator[str]:
        """Yield why a gang that does not fit might start all the same."""
        for block in root.walk():
            if isinstance(level := block.level, TierLevel):
                for error in level.tree.errors_up_to(level.tier):
                    yield f"its gang fits no valid HyperNode, and {error}"
        admission = self._state.admissions.get(gang.pods[0].uid)
        for update in admission.updates if admission else ():
            if update.topology and update.has_other_flavors:
                yield (
                    f"its job does not fit the nodes of flavor {', '.join(update.flavors)}, and "
                    "Kueue may try another flavor, which is not evaluated. To check one, select "
                    "its node labels in the pod template."
                )

    def _order(self, gang: Gang) -> Iterator[str]:
        """Yield a problem if kube-scheduler, which never takes a choice back, may miss the packing."""
        state, root = self._state, gang.topology
        is_kubernetes = gang.api == GangApi.WORKLOAD and gang.pods[0].spec.scheduler_name in {
            DEFAULT_SCHEDULER,
            *state.frameworks.by_name,
        }
        if not (is_kubernetes and root and root.level):
            return
        if len({state.classifier.classify(pod) for pod in gang.pods}) == 1:
            return
        ledger, index = self._overlay.ledger, self._existing.domain_index()
        with trial(self._existing):
            TopologySearch(gang, self._existing).place()
            pods = [pod for pod in gang.pods if pod.uid in ledger.holdings]
            rows = [ledger.holdings[pod.uid].row for pod in pods]
        if not pods:
            return
        names, domains = index.shared(root.level, rows), index.split(index.everything, root.level)
        scoring = scoring_input(self._decoded, state)
        predictor = SchedulerPredictor(state.tables, state.classifier, self._overlay, scoring)

        def mask(selected: Iterable[Domain]) -> Bool:
            allowed: Bool = np.zeros(ledger.count, np.bool_)
            for domain in selected:
                allowed[domain.rows] = True
            return allowed

        # The first pods of a gang that may start in part decide its domain.
        is_open = gang.minimum < len(pods) and not gang.scheduled_count
        for domain in domains if is_open else ():
            placed = predictor.place(pods, allowed=mask([domain])).placed
            if max(gang.minimum, 1) <= len(placed) < len(pods):
                yield (
                    f"its gang {gang.key} may start in {domain.name}, which has room for only "
                    f"{len(placed)} of its unequal pods; that depends on their order. Raise its "
                    "minCount, or make the pods equal."
                )
                return
        allowed = mask(domain for domain in domains if domain.name in names)
        if predictor.find_failure(pods, allowed=allowed):
            yield (
                f"its gang {gang.key} fits one {root.level.name} only if kube-scheduler packs its "
                "unequal pods well, which depends on their order. Leave more room, or make the "
                "pods equal."
            )
