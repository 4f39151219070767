"""Limits a scale-up to one node while it relies on something that only one node has shown.

A label or resource on one node of a group may come from an add-on, so that every new node gets it, or
may have been put there by hand. The next node settles that. It also shows what MIG or time
slicing makes of the GPUs of a group that has never had a node.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from springtide.engine.autoscaler.readiness import extended_resources
from springtide.engine.autoscaler.scale_up_check import CheckInput
from springtide.engine.scaleup.estimation_context import prepare_estimate
from springtide.engine.scaleup.estimator import NewNode
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.suitability import unmodelled_division
from springtide.model.accelerators import accelerator_family
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.pod import Pod


def await_trial_nodes(
    plan: ScaleUpPlan, inputs: CheckInput, existing: Mapping[str, Node]
) -> Iterator[tuple[Sequence[Pod], str]]:
    """Yield the pods to leave out of the plan, with the reason. A gang is never split."""
    planned: dict[str, list[NewNode]] = defaultdict(list)
    for step in plan.steps:
        planned[step.group.name] += step.nodes
    if sum(map(len, planned.values())) <= 1:
        return
    for name, nodes in planned.items():
        sized = inputs.groups[name]
        template, described = sized.template, sized.group.template
        samples = [existing[node] for node in sized.group.node_names if node in existing]
        assert isinstance(template, NodeTemplate)
        if setting := unmodelled_division(template):
            later = [pod for node in nodes[1:] for pod in node.pods if not pod.gang_links]
            if later:
                yield later, f"{setting} divides the GPUs of {name}; one new node is tried first"
        if not (described and (samples or _is_remembered(template, described))):
            continue
        pods = [pod for node in nodes for pod in node.pods if not pod.gang_links]
        classes = [inputs.classifier.classify(pod) for pod in pods]
        certain = replace(template, node=_confirmed(template.node, described, samples))
        estimate = prepare_estimate(certain, inputs.tables, inputs.overlay, dict.fromkeys(classes))
        reliant = [pod for pod, key in zip(pods, classes, strict=True) if estimate.rejections[key]]
        origin = existing.get(template.origin)
        if reliant and origin and any(node.created > origin.created for node in samples):
            yield reliant, f"it needs what only {origin.name} has; newer nodes of {name} lack it"
            continue
        # A node that comes anyway is the trial. Room for a pod that may not fit would add another.
        is_tried = sized.upcoming or len(reliant) < len(pods)
        if waiting := reliant if is_tried else reliant[1:]:
            source = f"{template.origin} has" if template.origin else f"the last node of {name} had"
            yield waiting, f"it needs what only {source}; one new node is tried first"


def _is_remembered(template: NodeTemplate, described: Node) -> bool:
    """Return whether a stored template has added labels or resources to the description."""
    completed = template.group.template
    return (
        not template.origin and completed is not None and bool(_keys(completed) - _keys(described))
    )


def _confirmed(node: Node, described: Node, samples: Sequence[Node]) -> Node:
    """Keep accelerators, and the labels and resources of the description or of several samples."""
    counts = Counter(key for sample in samples for key in _keys(sample))
    known = {HOSTNAME_LABEL, *_keys(described), *(key for key in counts if counts[key] > 1)}
    return replace(
        node,
        labels={key: value for key, value in node.labels.items() if key in known},
        allocatable=tuple(
            (name, amount)
            for name, amount in node.allocatable
            if name in known or "/" not in name or accelerator_family(name)
        ),
    )


def _keys(node: Node) -> set[str]:
    return {*node.labels, *extended_resources(node)}
