"""Expansion options and the expander chain that chooses among them.

Each expander keeps a subset of the options and gives a reason for each. Remaining ties go to the
fewest idle plain or DRA accelerators, then to input order.
"""

from collections.abc import Sequence
from typing import Final, Protocol

import msgspec

from springtide.engine.scaleup.estimator import NodeEstimate
from springtide.engine.scheduler.dra.cards import idle_cards
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.accelerators import plain_accelerators
from springtide.model.node_group import NodeGroup

TIE_PREFIX: Final = "tied with "


class ExpansionOption(msgspec.Struct, frozen=True, kw_only=True):
    """A possible scale-up of one group. `similar` groups would share the new nodes."""

    group: NodeGroup
    template: NodeTemplate
    estimate: NodeEstimate
    size: int
    similar: tuple[str, ...] = ()

    @property
    def node_count(self) -> int:
        """Return the number of nodes to add, which is the maximum for a zero-or-max group."""
        return self.group.max_size if self.group.is_zero_or_max else self.estimate.node_count


class OptionVerdict(msgspec.Struct, frozen=True):
    """Whether an expander keeps an option, and why."""

    option: ExpansionOption
    is_kept: bool
    reason: str


class Expander(Protocol):
    """A strategy for comparing expansion options."""

    @property
    def name(self) -> str:
        """Return the name used in configuration."""
        ...

    def evaluate(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        """Return one verdict per option, in order, keeping at least one if any is usable."""
        ...


class ExpanderChoice(msgspec.Struct, frozen=True):
    """The chosen option, if any, and the reasons for all options.

    `equal` has the tied options, starting with the chosen one.
    """

    option: ExpansionOption | None
    reason: str
    rejected: tuple[tuple[ExpansionOption, str], ...]
    equal: tuple[ExpansionOption, ...] = ()


def choose_option(options: Sequence[ExpansionOption], chain: Sequence[Expander]) -> ExpanderChoice:
    """Narrow the options by each expander in turn and return the best with the reasons."""
    remaining = list(options)
    rejected: list[tuple[ExpansionOption, str]] = []
    reasons: dict[str, str] = {}
    for expander in chain:
        if len(remaining) <= 1:
            break
        verdicts = expander.evaluate(remaining)
        remaining = [verdict.option for verdict in verdicts if verdict.is_kept]
        for verdict in verdicts:
            if verdict.is_kept:
                reasons[verdict.option.group.name] = f"{expander.name}: {verdict.reason}"
            else:
                rejected.append((verdict.option, f"{expander.name}: {verdict.reason}"))
    if not remaining:
        return ExpanderChoice(None, "", tuple(rejected))
    if len(remaining) > 1:
        remaining.sort(key=_idle_accelerators)
    best, *equal = remaining
    rejected += [(option, _tie_reason(option, best)) for option in equal]
    reason = reasons.get(best.group.name, "the only group that helps")
    return ExpanderChoice(best, reason, tuple(rejected), tuple(remaining))


def _tie_reason(option: ExpansionOption, best: ExpansionOption) -> str:
    is_equal = _idle_accelerators(option) == _idle_accelerators(best)
    reason = "is listed first" if is_equal else "leaves fewer accelerators idle"
    return f"{TIE_PREFIX}{best.group.name}, which {reason}"


def _idle_accelerators(option: ExpansionOption) -> float:
    """Return how many plain or DRA accelerators of the new nodes no pod requests."""
    node, registered = option.template.node, dict(option.template.inventories)
    cards = len(idle_cards(node.device_slices)) * option.node_count
    idle = max(0.0, cards - option.estimate.claimed_devices)
    for accelerator, units in plain_accelerators(
        node.capacity, node.labels, hami_families=registered
    ):
        used = sum(
            pod_requests(pod.spec).get(accelerator.resource, 0) for pod in option.estimate.placed
        )
        idle += (units * option.node_count - used) / accelerator.replicas
    return idle
