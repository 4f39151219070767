"""Lets a scale-down go on although some serving members report no load.

As in an HPA, each of them counts as full. That guess only limits the next step. It does not enter
the stabilization window, where a brief gap would otherwise count against the whole of it.
"""

from collections.abc import Iterable, Mapping

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.suggestions import suggest
from springtide.replicas.engine.validity import PolicyValues
from springtide.replicas.model.policy import MetricPolicy


class AcceptedTotals(msgspec.Struct, frozen=True, kw_only=True):
    """The values to decide on, the count that is `kept`, and since when each total is partial."""

    values: dict[str, PolicyValues] = {}
    kept: int = 0
    since_ms: dict[str, int] = {}


def accept_partial_totals(
    policies: Iterable[MetricPolicy],
    values: Mapping[str, PolicyValues],
    since_ms: Mapping[str, int],
    *,
    now_ms: int,
    wait_ms: int,
) -> AcceptedTotals:
    """Accept each total that has been partial for `wait_ms`."""
    accepted, partial_since_ms, kept = dict(values), {}, 0
    for policy in policies:
        value = values.get(policy.name)
        if value is None or value.partial is None or not policy.down_per_replica:
            continue
        partial_since_ms[policy.name] = since_ms.get(policy.name, now_ms)
        if now_ms - partial_since_ms[policy.name] < wait_ms:
            continue
        known = value.partial.known
        accepted[policy.name] = replace(value, down=known)
        needed = suggest(known, policy.down_per_replica) if known else 0
        kept = max(kept, needed + value.partial.missing)
    return AcceptedTotals(values=accepted, kept=kept, since_ms=partial_since_ms)
