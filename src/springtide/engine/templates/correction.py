"""Compares a real node with the template that stood for it, and corrects the template."""

from collections.abc import Container, Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from springtide.base.quantity import Quantity
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.consensus import share_labels
from springtide.engine.templates.sanitize import sanitize_node
from springtide.model.accelerators import accelerator_family
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.template_mismatch import TemplateCorrection

_NANO_PER_MILLI: Final = 10**6


def compare_node(
    template: NodeTemplate, node: Node, counted: Container[str] = ()
) -> TemplateCorrection:
    """Return what the template promised and the node does not keep.

    The scheduler is known to count the `counted` resources, so a node that omits one has none.
    """
    expected = template.node
    actual = sanitize_node(node, expected.name, ignored_taints=template.group.ignored_taints)
    amounts = {name: amount.nano for name, amount in actual.allocatable}
    return TemplateCorrection(
        labels={
            key: actual.labels.get(key)
            for key, value in expected.labels.items()
            if actual.labels.get(key) != value
        },
        taints=tuple(taint for taint in actual.taints if taint not in expected.taints),
        allocatable_milli={
            name: amounts.get(name, 0) // _NANO_PER_MILLI
            for name, amount in expected.allocatable
            # A template may list the memory and cores of shared devices, which no kubelet does.
            if (name in amounts or name in counted or accelerator_family(name))
            and amounts.get(name, 0) < amount.nano
        },
    )


def correct_template(template: NodeTemplate, correction: TemplateCorrection) -> NodeTemplate:
    """Return a template that promises no more than the real node had."""
    node = template.node
    labels = {**node.labels, **correction.labels}
    limits = {name: _quantity(milli) for name, milli in correction.allocatable_milli.items()}
    corrected = replace(
        node,
        taints=tuple(dict.fromkeys((*node.taints, *correction.taints))),
        allocatable=tuple(
            (name, limits[name] if name in limits and limits[name].nano < amount.nano else amount)
            for name, amount in node.allocatable
        ),
    )
    return share_labels(
        replace(template, node=corrected),
        {key: value for key, value in labels.items() if value is not None},
    )


def describe_differences(
    template: NodeTemplate, correction: TemplateCorrection, pods: Iterable[Pod]
) -> Iterator[str]:
    """Yield a phrase for each difference. `pods` are those on the real node."""
    expected, amounts = template.node.labels, dict(template.node.allocatable)
    for taint in correction.taints:
        yield f"it has the taint {taint.key}"
    for key, value in correction.labels.items():
        if value is None:
            yield f"it lacks the label {key}={expected[key]}"
        else:
            yield f"its label {key} is {value}, not {expected[key]}"
    for name, milli in correction.allocatable_milli.items():
        yield f"it has {_quantity(milli)} {name}, not {amounts[name]}"
    known = {pod.owner.name for pod in template.pods if pod.owner}
    for pod in pods:
        if pod.is_daemon and pod.owner and pod.owner.name not in known and template.origin:
            yield f"it also runs the DaemonSet {pod.owner.name}"


def _quantity(milli: int) -> Quantity:
    return Quantity(nano=milli * _NANO_PER_MILLI, scale=None)
