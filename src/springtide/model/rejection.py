"""The result of a failed filter. Rejections are values, not exceptions.

Reasons are in kube-scheduler's and HAMi's words, and some come from a real extender. So the facts
in them are not stored, but read from the text, here and nowhere else.
"""

import re
from collections.abc import Mapping
from typing import Final, TypeAlias

import msgspec

from springtide.base.resource_names import PODS

TOO_MANY_PODS: Final = "Too many pods"
_INSUFFICIENT: Final = "Insufficient "
_COUNTED: Final = re.compile(r"([+-]?[0-9]+)/([+-]?[0-9]+) (\S+)")
_SHARE: Final = re.compile(r"\b[0-9]+/[0-9]+ ")
ReasonCounts: TypeAlias = Mapping[str, int]


class Rejection(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The reasons why a filter plugin or device family (`rule`) rejects a node.

    `reasons` are the strings that other programs match, such as `2/2 CardInsufficientMemory`.
    `detail` adds the numbers for users. `is_unresolvable` means that preemption cannot help.
    `is_error` marks a plugin error, on which kube-scheduler aborts the scheduling attempt.
    """

    rule: str
    reasons: tuple[str, ...]
    is_unresolvable: bool = False
    detail: str = ""
    is_error: bool = False

    @property
    def text(self) -> str:
        """Return the reasons joined as kube-scheduler joins a status message."""
        return ", ".join(self.reasons)

    @property
    def short_resources(self) -> list[str]:
        """Return the resources of which the node has too little, in the order of the reasons."""
        return [
            PODS if reason == TOO_MANY_PODS else reason.removeprefix(_INSUFFICIENT)
            for reason in self.reasons
            if reason == TOO_MANY_PODS or reason.startswith(_INSUFFICIENT)
        ]

    @property
    def device_counts(self) -> dict[str, int]:
        """Return the number of rejected devices by reason."""
        return parse_reasons(self.text)

    @property
    def device_total(self) -> int:
        """Return the number of candidate devices, or 0 if no reason counts them."""
        match = _COUNTED.search(self.text)
        return int(match[2]) if match else 0

    @property
    def uncounted_text(self) -> str:
        """Return `text` without any `k/N`, to follow a number of nodes."""
        return _SHARE.sub("", self.text)

    @property
    def uncounted_reasons(self) -> set[str]:
        """Return the reasons without their `k/N`."""
        return {_SHARE.sub("", reason) for reason in self.reasons}


def with_node_units(message: str) -> str:
    """Reword the `3 2/2 Reason` of a scheduler's message, which counts nodes and then devices."""
    return re.sub(rf"(?<=[0-9] )(?={_SHARE.pattern})", "node(s) with ", message)


def shortage_reason(resource: str) -> str:
    """Return kube-scheduler's reason for a node that has too little of a resource."""
    return TOO_MANY_PODS if resource == PODS else f"{_INSUFFICIENT}{resource}"


def phrases(counts: ReasonCounts, total: int) -> tuple[str, ...]:
    """Format each reason as `k/N Reason`, sorted as strings (`10/16` before `2/16`)."""
    return tuple(sorted(f"{count}/{total} {reason}" for reason, count in counts.items()))


def format_reasons(counts: ReasonCounts, total: int) -> str:
    """Join the formatted reasons with commas."""
    return ", ".join(phrases(counts, total))


def parse_reasons(text: str) -> dict[str, int]:
    """Parse the counts by reason, ignoring entries without a count."""
    matches = (_COUNTED.match(part) for part in text.split(", "))
    return {match[3]: int(match[1]) for match in matches if match is not None}
