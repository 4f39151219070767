"""Finds why Cluster Autoscaler or Karpenter adds no node for a pod that needs part of a card.

Only reports ask this. It is no rule of the planner, which Springtide's own autoscaler shares.
"""

import re
from collections.abc import Mapping, Sequence
from functools import cache, cached_property
from typing import TYPE_CHECKING, Final

from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.estimation_context import prepare_estimates
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.templates.builder import NodeTemplate, group_nodes
from springtide.engine.templates.launch import companion_remedy
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.resources import amounts
from springtide.model.timeline import Mark, Stage, Timeline
from springtide.state.autoscaler_statuses import autoscaler_statuses, has_status
from springtide.state.cluster_state import ClusterState
from springtide.state.companion import Companion, find_companion
from springtide.state.companion_pods import CompanionPods
from springtide.state.reporting.text import join_words
from springtide.state.timeline.actors import Actors
from springtide.state.timeline.events import NO_SCALE_UP
from springtide.state.timeline.names import KARPENTER
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.state.timeline.node_totals import NodeTotals

_REFUSALS: Final = frozenset({NO_SCALE_UP, "FailedScheduling"})


class StockAutoscalers:
    def __init__(self, decoded: DecodedInput, state: ClusterState, actors: Actors) -> None:
        self._decoded = decoded
        self._state = state
        self._actors = actors
        self._templates = {
            item.group.name: item.template
            for item in state.snapshot.groups
            if isinstance(item.template, NodeTemplate)
        }
        self.has_unknown_pool = any(
            item.group.name not in self._templates and item.size < item.group.max_size
            for item in state.snapshot.groups
        )
        self._companion_pods = CompanionPods(state)
        self._fitting = cache(self._groups_that_fit)
        self._missing = cache(self._missing_resources)

    def obstacle(self, pod: Pod, group: str, timeline: Timeline, apparent_room: str | None) -> str:
        """Return why no node is added for a pod that needs one of a group, as a clause; or ''."""
        pod_class = self._class_of(pod)
        if not pod_class.device_requests or group not in self._templates:
            return ""
        # 1. What an autoscaler has done counts for more than what we expect of it.
        if self.has_companion(pod, group) or _has_requested_node(timeline):
            return ""
        missing, fact = self._missing(pod_class, group), timeline.word(Stage.NODE)
        is_confirmed = fact and any(f"Insufficient {name}" in fact.message for name in missing)
        if not (is_confirmed or self._is_stock(group)):
            return ""
        # 2. It may take another group than the plan does.
        if missing and all(self._missing(pod_class, name) for name in self._fitting(pod_class)):
            return (
                f"it sees only a node's totals, and a new node of {group} does not advertise "
                f"{join_words(missing)}"
            )
        # 3. It would add a node, if it saw the need for one.
        if apparent_room is None:
            apparent_room = self._totals.without_plan(self._admitted.get(pod.key, pod))
        status = self._decoded.scale_ups.get(group)
        if not apparent_room or (status and (status.is_growing or status.requested)):
            return ""
        return (
            f"it sees only a node's totals, by which {apparent_room} has room, though no card has"
        )

    def reported_obstacle(self, pod: Pod, refusal: str) -> str:
        """Return that clause for a pod that fits no known group, by the autoscaler's own words."""
        names = [n for n in self._shares(self._class_of(pod)) if f"Insufficient {n}" in refusal]
        if not names or self._may_be_ours or self._companion.is_working:
            return ""
        return f"it sees only a node's totals, and expects too little {join_words(names)} on a new node"

    def remedy(self, actor: str, group: str) -> str:
        if self._companion.is_working:
            return f"Add {group} to the groups of Springtide's autoscaler in companion mode."
        if self._companion.is_shown:
            return (
                "Springtide's autoscaler in companion mode has stopped or paused; "
                "check it with `springtide autoscaler status`."
            )
        clause = companion_remedy(is_karpenter=actor == KARPENTER)
        return f"{clause[0].upper()}{clause[1:]}."

    def apparent_room(self, plan: ScaleUpPlan) -> Mapping[str, str]:
        """Return the nodes whose totals seem to hold the pods of a plan's new nodes, by pod key."""
        templates = (self._templates.get(step.group.name) for step in plan.steps)
        if not any(template and template.inventories for template in templates):
            return {}
        return self._totals.in_plan(plan)

    def has_companion(self, pod: Pod, group: str) -> bool:
        """Return whether our companion scales this group for a pod, or another one that fits it."""
        scaled = self._companion_groups
        if not scaled:
            return False
        if not self._companion_pods.serves(self._admitted.get(pod.key, pod)):
            return False
        return group in scaled or not scaled.isdisjoint(self._fitting(self._class_of(pod)))

    def is_other_refusal(self, reason: str, message: str) -> bool:
        """Return whether an event is the refusal of the autoscaler beside our companion."""
        return reason in _REFUSALS and not self._companion.has_refused(message)

    def _is_stock(self, group: str) -> bool:
        """Return False if the input shows that a group's autoscaler may see the cards."""
        if self._may_be_ours:
            return False
        template = self._templates[group]
        if KARPENTER_POOL not in template.node.labels:
            # Nothing shows who calls the service, but it is installed for a patched autoscaler.
            return not self._actors.pods("springtide-simulation")
        # A file of groups can turn Karpenter's rules off. So does an anonymized snapshot, which has
        # no other trace of a companion.
        pool = template.group.node_pool
        group_has_rules = (pool and not pool.has_companion) or template.group.is_discovered
        return bool(group_has_rules) or self._companion.is_shown

    def _missing_resources(self, pod_class: PodClass, group: str) -> Sequence[str]:
        """Return HAMi's resources that a pod requests, and that a group's autoscaler expects none of."""
        template = self._templates[group]
        expected = {
            **amounts(template.node.allocatable),
            **amounts(template.group.expected_capacity),
        }
        missing = [name for name in self._shares(pod_class) if not expected.get(name)]
        if template.origin:
            return missing
        return [name for name in missing if not self._is_tagged(name)]

    def _shares(self, pod_class: PodClass) -> list[str]:
        """Return the resources by which a pod requests a part of a card."""
        names: set[str] = set()
        for request in pod_class.device_requests:
            family = self._state.families[request.family]
            # Every node advertises the count, even if a template with a device profile omits it.
            names |= family.resource_names() - {kind.count for kind in family.registrations()}
        return sorted(name for name, amount in pod_class.amounts if amount and name in names)

    def _is_tagged(self, resource: str) -> bool:
        """Cluster Autoscaler reads the resources of an empty pool from its tags. Azure's have no slash."""
        tag = f"node-template_resources_{resource}".replace("/", "_")
        for _, value, _ in self._decoded.pool_objects:
            tags = value.get("tags")
            if isinstance(tags, dict) and any(key.replace("/", "_").endswith(tag) for key in tags):
                return True
        return False

    def _groups_that_fit(self, pod_class: PodClass) -> Sequence[str]:
        state, templates = self._state, []
        for item in state.snapshot.groups:
            can_grow = item.size < item.group.max_size and not item.blocked_by
            if can_grow and isinstance(item.template, NodeTemplate):
                templates.append(item.template)
        overlay = Overlay(state.snapshot.ledger)
        contexts = prepare_estimates(templates, state.tables, overlay, [pod_class])
        return [item.template.group.name for item in contexts if not item.rejections[pod_class]]

    def _class_of(self, pod: Pod) -> PodClass:
        return self._state.classifier.classify(self._admitted.get(pod.key, pod))

    @cached_property
    def _admitted(self) -> dict[str, Pod]:
        """These have the requests that HAMi's webhook adds."""
        return {pod.key: pod for pod in self._state.snapshot.pending}

    @cached_property
    def _may_be_ours(self) -> bool:
        from springtide.wire.autoscaler_status import WRITER  # noqa: PLC0415 - rarely needed

        own = sum(status.writer == WRITER for status in autoscaler_statuses(self._decoded))
        if self._companion.is_shown:
            # A former companion may have left its status beside that of our only autoscaler.
            return own > 1
        if has_status(self._decoded):
            return own > 0
        # A dump may lack the ConfigMaps.
        return bool(self._actors.pods("springtide-autoscaler"))

    @cached_property
    def _companion(self) -> Companion:
        return find_companion(self._decoded)

    @cached_property
    def _companion_groups(self) -> set[str]:
        companion, decoded = self._companion, self._decoded
        if not companion.is_working:
            return set()
        return {
            g.name for g in decoded.groups if companion.scales(g, group_nodes(g, decoded.nodes))
        }

    @cached_property
    def _totals(self) -> NodeTotals:
        from springtide.state.timeline.node_totals import NodeTotals  # noqa: PLC0415 - only with HAMi

        return NodeTotals(self._state)


def _has_requested_node(timeline: Timeline) -> bool:
    latest = timeline.word(Stage.NODE)
    if latest and latest.mark is Mark.WARNING and latest.reason in _REFUSALS:
        return False
    # Karpenter also nominates a pod for an existing node whose totals have room.
    return any(not re.search(r"\bnode/", fact.message) for fact in timeline.attempts(Stage.NODE))
