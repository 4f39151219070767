"""Compares the loads of single members, from the metrics that the policies add up."""

from collections.abc import Iterable, Set

from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.query_result import QueryResult, QuerySucceeded


def member_loads(
    results: Iterable[tuple[MetricPolicy, QueryResult]], names: Set[str]
) -> dict[str, float]:
    """Return each member's highest share of a threshold. An unknown load is left out.

    A policy that tells no member's load is ignored, since it favours none.
    """
    known = []
    for policy, result in results:
        shares = _shares(policy, result, names)
        if shares:
            known.append(shares)
    if not known:
        return {}
    return {
        name: max(shares[name] for shares in known)
        for name in names
        if all(name in shares for shares in known)
    }


def _shares(policy: MetricPolicy, result: QueryResult, names: Set[str]) -> dict[str, float]:
    if not isinstance(result, QuerySucceeded):
        return {}
    threshold = policy.up_per_replica or policy.down_per_replica
    shares: dict[str, float] = {}
    invalid = set()
    for series in result.series:
        value = series.samples[-1].value
        for name in names & set(series.labels.values()):
            if value.is_finite() and value >= 0:
                shares[name] = shares.get(name, 0) + float(value) / threshold
            else:
                invalid.add(name)
    if shares and (policy.validity.is_sparse or policy.validity.is_empty_zero):
        shares = dict.fromkeys(names, 0.0) | shares
    return {name: share for name, share in shares.items() if name not in invalid}
