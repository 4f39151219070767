"""Formats kube-scheduler's FitError message.

A node counts once per reason, so counts may exceed the number of nodes. As upstream, entries are
sorted as strings, not by number.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from springtide.model.rejection import Rejection

NO_NODES: Final = "no nodes available to schedule pods"
EVENT_BYTES: Final = 1024
_ELLIPSIS: Final = b" ..."


def fit_error(
    total: int,
    rejections: Iterable[tuple[Rejection, int]],
    prefilter_message: str = "",
    *,
    postfilter_message: str = "",
) -> str:
    """Return `0/N nodes are available: …` for (rejection, node count) pairs.

    A `prefilter_message` replaces the counts.
    """
    summary = prefilter_message or _histogram(rejections)
    parts = [f"0/{total} nodes are available:"]
    if summary:
        parts.append(f"{summary}.")
    if postfilter_message:
        parts.append(postfilter_message)
    return " ".join(parts)


def truncate_event(text: str) -> str:
    encoded = text.encode()
    if len(encoded) <= EVENT_BYTES:
        return text
    return (encoded[: EVENT_BYTES - len(_ELLIPSIS)] + _ELLIPSIS).decode(errors="ignore")


def _histogram(rejections: Iterable[tuple[Rejection, int]]) -> str:
    counts: Counter[str] = Counter()
    for rejection, nodes in rejections:
        for reason in rejection.reasons:
            counts[reason] += nodes
    return ", ".join(sorted(f"{nodes} {reason}" for reason, nodes in counts.items()))
