"""Decides which pods a companion serves: those with accelerators that the other autoscaler cannot.

The autoscaler and the reports both ask here. If both autoscalers served a pod, each would buy a node.
"""

from functools import cache
from typing import Final

from springtide.base.resource_names import CPU, MEMORY
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates import launch
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.suitability import is_suitable, may_select, unmodelled_division
from springtide.model.accelerators import WHOLE_DEVICE_RESOURCES
from springtide.model.capacity_request import consumed_request
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.node import Node
from springtide.model.node_group import TPU, NodeGroup
from springtide.model.node_labels import ARCH, INSTANCE_TYPE, OS, POOL_LABELS, REGION, ZONE
from springtide.model.pod import Pod, PodSpec
from springtide.state.cluster_state import ClusterState

_DESCRIBED_BY_CLOUDS: Final = frozenset({"nvidia.com/gpu", TPU})
"""The accelerators that Cluster Autoscaler expects in an empty group without tags."""
_CLOUD_LABELS: Final = frozenset({ARCH, OS, INSTANCE_TYPE, REGION, ZONE, *POOL_LABELS})


class CompanionPods:
    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._serves_class = cache(self._is_beyond_other)
        self._is_ordinary = cache(self._takes_only_whole_devices)

    def serves(self, pod: Pod, *, is_hidden: bool = False) -> bool:
        """Return whether Springtide, and not the cluster's autoscaler, must add a node for a pod.

        `is_hidden` means that the cluster's autoscaler cannot see the pod.
        """
        spec = pod.spec
        family_resources = self._state.device_models.device_resources(spec)
        if not launch.needs_accelerator(spec, family_resources):
            return False
        if (_is_together(pod) or is_hidden) and (family_resources or spec.device_claims):
            return True
        return self._serves_class(self._state.classifier.classify(pod))

    def serves_on(self, pod: Pod, node: str) -> bool:
        """Return whether the cluster's autoscaler would misjudge a pod on, or meant for, a node."""
        spec, ledger = pod.spec, self._state.snapshot.ledger
        if self._state.device_models.device_resources(spec):
            row = ledger.rows[node]
            if any(columns.count[row] for columns in ledger.devices.values()):
                return True
        # A whole device without HAMi is counted rightly, even if other groups have HAMi.
        if self._is_ordinary(spec) and not _is_together(pod):
            return False
        from springtide.engine.scaledown.rescheduler import as_pending  # noqa: PLC0415 - a plan does not need it

        return self.serves(as_pending(pod))

    def _takes_only_whole_devices(self, spec: PodSpec) -> bool:
        names = launch.accelerator_names(spec, self._state.device_models.device_resources(spec))
        return not spec.device_claims and set(names) <= set(WHOLE_DEVICE_RESOURCES)

    def _is_beyond_other(self, pod_class: PodClass) -> bool:
        spec = pod_class.info.spec
        names = launch.accelerator_names(spec, self._state.device_models.device_resources(spec))
        is_ordinary = self._is_ordinary(spec)
        groups = [
            (sized, template)
            for sized in self._state.snapshot.groups
            if isinstance(template := sized.template, NodeTemplate)
            and is_suitable(template, spec, unknown_resources=names)
        ]
        # 1. A HAMi node's totals promise room that no card has, also for a whole card.
        if pod_class.device_requests and (
            not is_ordinary or any(template.inventories for _, template in groups)
        ):
            return True
        # 2. One group that the other autoscaler judges rightly is enough, while it can grow.
        seen = [sized for sized, template in groups if _is_seen(sized, template, spec)]
        if any(sized.may_gain_node for sized in seen):
            return False
        # 3. An ordinary pod that no further group may fit is the other's to refuse.
        possible = sum(is_suitable(t, spec) or bool(unmodelled_division(t)) for _, t in groups)
        return possible > len(seen) or not (is_ordinary or seen)


def _is_together(pod: Pod) -> bool:
    """The other autoscaler would buy for a part of a gang, and ignores the pods of a request."""
    is_gang = pod.gang_links or pod.spec.scheduler_name == GANG_SCHEDULER
    return bool(is_gang or consumed_request(pod))


def _is_seen(sized: SizedGroup, template: NodeTemplate, spec: PodSpec) -> bool:
    """Return whether the other autoscaler knows that a new node of a group fits a pod."""
    node = template.node
    if not is_suitable(template, spec) or (spec.device_claims and not node.device_slices):
        return False
    if template.group.node_pool:
        return launch.karpenter_rejection(template, spec) is None
    # Nothing shows whether this Cluster Autoscaler simulates DRA.
    if spec.device_claims or node.device_slices:
        return False
    # It copies a running node. Of an empty group, it knows only what the cloud tells it.
    is_warm = bool(template.origin) and sized.size > sized.absent
    return is_warm or _is_described(sized.group, node, spec)


def _is_described(group: NodeGroup, node: Node, spec: PodSpec) -> bool:
    """Return whether a pod needs only what every cloud tells of an empty group."""
    from springtide.wire import catalog  # noqa: PLC0415 - slow to import

    instance = catalog.instance_type(node.labels.get(INSTANCE_TYPE, ""))
    capacity = instance.capacity() if instance else {}
    for name, amount in pod_requests(spec).items():
        cards = int(capacity.get(name, 0)) if name in _DESCRIBED_BY_CLOUDS else 0
        if name not in {CPU, MEMORY} and amount > cards:
            return False
    # The labels of a file or of a node that has left may be an agent's.
    defined = group.template.labels if group.template and group.is_discovered else {}
    labels = {
        key: value
        for key, value in node.labels.items()
        if key in _CLOUD_LABELS
        or (key in defined and not key.startswith(launch.DISCOVERED_PREFIXES))
    }
    return may_select(spec, labels, lambda _: False)
