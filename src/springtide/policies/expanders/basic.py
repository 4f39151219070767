"""The priority, random, most-pods and least-nodes expanders."""

from collections.abc import Sequence

from springtide.base.clock import Rng
from springtide.base.formatting import pluralize
from springtide.engine.scaleup.expander import ExpansionOption, OptionVerdict
from springtide.model.node_group import UNRANKED

MIN_WINNING_PRIORITY = -1


class RandomExpander:
    """Keeps one option, chosen uniformly at random."""

    name = "random"

    def __init__(self, rng: Rng) -> None:
        self._rng = rng

    def evaluate(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        chosen = self._rng.choice_index(len(options))
        return [
            OptionVerdict(
                option, index == chosen, "chosen at random" if index == chosen else "not chosen"
            )
            for index, option in enumerate(options)
        ]


class PriorityExpander:
    """Keeps the options with the highest group priority.

    As in Cluster Autoscaler, a priority below -1 never wins over another group.
    """

    name = "priority"

    def evaluate(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        """Evaluate the options, keeping all if no priority can win."""
        eligible = [
            option.group.priority
            for option in options
            if option.group.priority >= MIN_WINNING_PRIORITY
        ]
        highest = max(eligible, default=None)
        return [
            OptionVerdict(
                option,
                highest is None or option.group.priority == highest,
                _priority_reason(option.group.priority),
            )
            for option in options
        ]


def _priority_reason(priority: int) -> str:
    if priority == UNRANKED:
        return "no priority pattern matches the group"
    return f"priority {priority}" + (
        ", which never wins" if priority < MIN_WINNING_PRIORITY else ""
    )


class MostPodsExpander:
    """Keeps the options that schedule the most pods."""

    name = "most-pods"

    def evaluate(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        counts = [len(option.estimate.placed) for option in options]
        return [
            OptionVerdict(option, count == max(counts), f"schedules {pluralize(count, 'pod')}")
            for option, count in zip(options, counts, strict=True)
        ]


class LeastNodesExpander:
    """Keeps the options that add the fewest nodes."""

    name = "least-nodes"

    def evaluate(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        """Evaluate the options, dropping those that add no nodes."""
        counts = [option.node_count for option in options]
        least = min((count for count in counts if count > 0), default=0)
        return [
            OptionVerdict(option, 0 < count == least, f"adds {pluralize(count, 'node')}")
            for option, count in zip(options, counts, strict=True)
        ]
