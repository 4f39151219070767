"""The types of card that a companion adds to a pod's `nouse-gputype`.

That list can only narrow the user's choice, and does no harm if a card has another name than
expected. A mark in the same write lists what was added, so any later process can take it out.
"""

import re
from collections.abc import Mapping, Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.base.annotations import AVOIDED_CARDS
from springtide.model.pod import Pod
from springtide.vendors.nvidia.request import AVOID_TYPES

_MARK: Final = re.compile(r"v1/([0-9]{1,12})/(.+)")


def read_mark(annotations: Mapping[str, str]) -> tuple[float, list[str]]:
    """Return when the added types expire, and those types."""
    mark = _MARK.fullmatch(annotations.get(AVOIDED_CARDS, ""))
    return (int(mark[1]), mark[2].split(",")) if mark else (inf, [])


def annotations_for(
    annotations: Mapping[str, str], types: Sequence[str], expires_s: float
) -> Mapping[str, str | None]:
    """Return the patch that replaces the added types by these."""
    _, ours = read_mark(annotations)
    if AVOIDED_CARDS in annotations and not ours:
        return {}  # Only the release that wrote this mark knows what it has added.
    text = annotations.get(AVOID_TYPES)
    own = [] if text is None else [name for name in text.split(",") if name not in ours]
    added = [name for name in types if name not in own]
    return {
        AVOID_TYPES: ",".join((*own, *added)) if own or added else None,
        AVOIDED_CARDS: f"v1/{int(expires_s)}/{','.join(added)}" if added else None,
    }


def without_avoided_cards(pod: Pod) -> Pod:
    """Return the pod as its owner has written it."""
    if AVOIDED_CARDS not in pod.annotations:
        return pod
    merged = {**pod.annotations, **annotations_for(pod.annotations, (), 0)}
    return replace(pod, annotations={k: v for k, v in merged.items() if v is not None})
