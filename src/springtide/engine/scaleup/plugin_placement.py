"""Finds the labels and taints that keep a device plugin's DaemonSet off a node."""

from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.patterns import lazy_pattern
from springtide.base.selectors import any_term_matches
from springtide.base.taints import CONDITION_TAINT_PREFIX, Taint, format_taint
from springtide.engine.scaleup.causes import format_terms, untolerated
from springtide.model.accelerators import is_plugin_name
from springtide.model.node import Node
from springtide.model.pod import PodSpec
from springtide.model.workload import DaemonSet

_DEVICE_LABEL: Final = lazy_pattern(r"gpu|nvidia|accelerator|ascend|/pci-")
_OPERATOR_SELECTOR: Final = "nvidia.com/gpu.deploy.device-plugin"
_PLUGIN_OFF_LABELS: Final = (
    ("nvidia.com/gpu.deploy.device-plugin", "false"),
    ("nvidia.com/gpu.deploy.operands", "false"),
    ("gke-no-default-nvidia-gpu-device-plugin", "true"),
)


class RepelledPlugin(msgspec.Struct, frozen=True):
    """The key of a plugin's DaemonSet, and the taints that keep it off a node.

    `selection` follows the DaemonSet's name if it also needs a label that the node lacks.
    """

    daemon_set: str
    taints: tuple[Taint, ...]
    selection: str = ""

    @property
    def cause(self) -> str:
        return f"DaemonSet {self.daemon_set} does not tolerate {_describe_taints(self.taints)}"

    @property
    def repair(self) -> str:
        return f"let DaemonSet {self.daemon_set} tolerate {_describe_taints(self.taints)}"


def is_plugin(daemon: DaemonSet, family: str) -> bool:
    return "plugin" in daemon.name and is_plugin_name(daemon.key, family)


def disabling_label(node: Node) -> str:
    """Return how a label keeps the plugin off a node, or ''."""
    for key, value in _PLUGIN_OFF_LABELS:
        if node.labels.get(key) == value:
            return f"the label {key}={value} turns the plugin off"
    if (value := node.labels.get(_OPERATOR_SELECTOR, "true")) != "true":
        return f"its DaemonSet selects {_OPERATOR_SELECTOR}=true, which is {value} there"
    return ""


def repelled_plugin(daemon: DaemonSet, node: Node) -> RepelledPlugin | None:
    taints = untolerated(node, daemon.spec.tolerations)
    # A node that is not ready needs a repair, and no toleration.
    if not taints or any(taint.key.startswith(CONDITION_TAINT_PREFIX) for taint in taints):
        return None
    selection = excluding_rule(daemon.spec, replace(node, taints=()))
    if selection and not _awaits_device_label(daemon.spec, node):
        return None
    return RepelledPlugin(daemon.key, tuple(taints), selection)


def _awaits_device_label(spec: PodSpec, node: Node) -> bool:
    """Return whether a node only lacks such a label. Its taints may keep the labeller off too."""
    if disabling_label(node):
        return False
    wanted = dict(spec.node_selector)
    for term in spec.required_node_terms or ():
        for item in term.expressions:
            wanted.setdefault(item.key, min(item.values, default=""))
    labels = {key: value for key, value in wanted.items() if _DEVICE_LABEL.search(key)}
    return not excluding_rule(spec, replace(node, labels={**labels, **node.labels}, taints=()))


def excluding_rule(spec: PodSpec, node: Node) -> str:
    """Return what follows the name of a DaemonSet that does not run on a node, or ''."""
    for key, value in spec.node_selector:
        if node.labels.get(key) != value:
            return f"selects {key}={value}, which the node lacks"
    terms = spec.required_node_terms
    if terms and not any_term_matches(terms, node.labels, name=node.name):
        return f"requires {format_terms(terms)}, which the node lacks"
    taints = tuple(untolerated(node, spec.tolerations))
    return f"does not tolerate {_describe_taints(taints)}" if taints else ""


def _describe_taints(taints: tuple[Taint, ...]) -> str:
    noun = "taint" if len(taints) == 1 else "taints"
    return f"the {noun} {' and '.join(map(format_taint, taints))}"
