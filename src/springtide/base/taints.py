"""Taint and toleration matching, as in kube-scheduler 1.38.

The `Lt` and `Gt` operators are behind a feature gate that is off by default; `numeric` enables
them. `tolerationSeconds` does not affect scheduling and is omitted.
"""

import re
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

NO_SCHEDULE: Final = "NoSchedule"
NO_EXECUTE: Final = "NoExecute"
PREFER_NO_SCHEDULE: Final = "PreferNoSchedule"
BLOCKING_EFFECTS: Final = frozenset({NO_SCHEDULE, NO_EXECUTE})
CONDITION_TAINT_PREFIX: Final = "node.kubernetes.io/"
DELETION_TAINT: Final = "ToBeDeletedByClusterAutoscaler"
SHUTDOWN_TAINT: Final = "node.cloudprovider.kubernetes.io/shutdown"
CANDIDATE_TAINT: Final = "DeletionCandidateOfClusterAutoscaler"
SCHEDULER_TAINT: Final = "springtide.io/scheduler"
"""Users set it. Its value names the one scheduler that gives out the node's devices."""


class Taint(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    value: str = ""
    effect: str = NO_SCHEDULE


HELD_TAINT: Final = Taint(key="springtide.io/held", value="v1", effect=PREFER_NO_SCHEDULE)
"""On a node whose room is kept for a request or a buffer."""


def format_taint(taint: Taint) -> str:
    """Return a taint in kubectl's syntax."""
    value = f"={taint.value}" if taint.value else ""
    return f"{taint.key}{value}:{taint.effect}"


class Toleration(Struct, frozen=True, kw_only=True, gc=False):
    """A pod toleration; an empty key or effect matches all."""

    key: str = ""
    operator: str = ""
    value: str = ""
    effect: str = ""


def first_untolerated(
    taints: Sequence[Taint], tolerations: Sequence[Toleration], *, numeric: bool = False
) -> int | None:
    """Return the index of the first untolerated NoSchedule or NoExecute taint."""
    for index, taint in enumerate(taints):
        if taint.effect in BLOCKING_EFFECTS and not any(
            tolerates(toleration, taint, numeric=numeric) for toleration in tolerations
        ):
            return index
    return None


def tolerates(toleration: Toleration, taint: Taint, *, numeric: bool = False) -> bool:
    if toleration.effect and toleration.effect != taint.effect:
        return False
    if toleration.key and toleration.key != taint.key:
        return False
    match toleration.operator:
        case "" | "Equal":
            return toleration.value == taint.value
        case "Exists":
            return True
        case "Lt" | "Gt":
            return numeric and _compares(toleration, taint)
        case _:
            return False


def _compares(toleration: Toleration, taint: Taint) -> bool:
    tainted, tolerated = _canonical_int64(taint.value), _canonical_int64(toleration.value)
    if tainted is None or tolerated is None:
        return False
    return tainted < tolerated if toleration.operator == "Lt" else tainted > tolerated


# API validation rejects plus signs, whitespace and leading zeros.
_CANONICAL: Final = re.compile(r"0|-?[1-9][0-9]{0,18}")


def _canonical_int64(text: str) -> int | None:
    if _CANONICAL.fullmatch(text) is None:
        return None
    number = int(text)
    return number if -(2**63) <= number < 2**63 else None
