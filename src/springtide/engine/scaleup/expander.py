"""Options: groups that would help, compared by expanders.

An expander keeps some of the options and says of each, in a sentence part, what it looked at. A
chain of expanders narrows the options until one is left; what is still equal then is decided by
the fewest idle plain accelerators, then by the order of the groups in the input.
"""

from collections.abc import Sequence
from typing import Protocol

import msgspec

from springtide.engine.scaleup.estimator import NodeEstimate
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.accelerators import plain_accelerators
from springtide.model.node_group import NodeGroup


class ExpansionOption(msgspec.Struct, frozen=True, kw_only=True):
    """One group that would let pods run: with how many further nodes, and which pods.

    `similar` names the groups that would share the new nodes.
    """

    group: NodeGroup
    template: NodeTemplate
    estimate: NodeEstimate
    size: int
    similar: tuple[str, ...] = ()

    @property
    def node_count(self) -> int:
        """Return how many nodes are paid for: a group of all or none counts as a whole."""
        return self.group.max_size if self.group.is_zero_or_max else self.estimate.node_count


class OptionVerdict(msgspec.Struct, frozen=True):
    """What an expander says of one option: kept or not, and why."""

    option: ExpansionOption
    is_kept: bool
    why: str


class Expander(Protocol):
    """One criterion by which options are compared."""

    @property
    def name(self) -> str:
        """Return the name under which the criterion is chosen."""
        ...

    def judge(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        """Return a judgement for every option, in order; at least one is kept unless none can be."""
        ...


class ExpanderChoice(msgspec.Struct, frozen=True):
    """The outcome of a chain: the option taken (None if none can be) and why each fared as it did.

    `equal` are all options that are as good, the one taken first.
    """

    option: ExpansionOption | None
    why: str
    rejected: tuple[tuple[ExpansionOption, str], ...]
    equal: tuple[ExpansionOption, ...] = ()


def choose_option(options: Sequence[ExpansionOption], chain: Sequence[Expander]) -> ExpanderChoice:
    """Narrow the options by each expander in turn and return the best with the reasons."""
    left = list(options)
    rejected: list[tuple[ExpansionOption, str]] = []
    whys: dict[str, str] = {}
    for expander in chain:
        if len(left) <= 1:
            break
        judgements = expander.judge(left)
        left = [judgement.option for judgement in judgements if judgement.is_kept]
        for judgement in judgements:
            if judgement.is_kept:
                whys[judgement.option.group.name] = f"{expander.name}: {judgement.why}"
            else:
                rejected.append((judgement.option, f"{expander.name}: {judgement.why}"))
    if not left:
        return ExpanderChoice(None, "", tuple(rejected))
    if len(left) > 1:
        left.sort(key=_idle_accelerators)
    best, *equal = left
    rejected += [(option, _tie_reason(option, best)) for option in equal]
    why = whys.get(best.group.name, "the only group that helps")
    return ExpanderChoice(best, why, tuple(rejected), tuple(left))


def _tie_reason(option: ExpansionOption, best: ExpansionOption) -> str:
    is_equal = _idle_accelerators(option) == _idle_accelerators(best)
    reason = "is named first" if is_equal else "leaves fewer accelerators idle"
    return f"as good as {best.group.name}, which {reason}"


def _idle_accelerators(option: ExpansionOption) -> float:
    """Return how many plain accelerators of the new nodes no pod requests."""
    node, registered = option.template.node, dict(option.template.inventories)
    idle = 0.0
    for each, units in plain_accelerators(node.capacity, node.labels, hami_families=registered):
        used = sum(pod_requests(pod.spec).get(each.resource, 0) for pod in option.estimate.placed)
        idle += (units * option.node_count - used) / each.replicas
    return idle
