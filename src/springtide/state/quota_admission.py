"""The API server's ResourceQuota admission, applied to pods that do not exist yet."""

from collections import defaultdict
from collections.abc import Container, Iterable, Sequence
from functools import lru_cache
from typing import Final

from springtide.base.quantity import NANO, Quantity
from springtide.base.resource_names import CPU, MEMORY
from springtide.engine.scheduler.framework.requests import SPEC_CACHE_ENTRIES
from springtide.engine.scheduler.framework.resource_sums import (
    Nanos,
    add,
    aggregate_containers,
    at_pod_level,
    nanos,
    raise_to,
)
from springtide.model.pod import Pod, PodSpec
from springtide.model.problem import InputProblem
from springtide.model.quotas import NamespaceQuota, QuotaScope

_POD_OBJECTS: Final = "count/pods"
# Under a quota on one of these, the API server rejects pods that do not specify it.
_MANDATORY: Final = frozenset(
    f"{prefix}{name}" for prefix in ("", "requests.", "limits.") for name in (CPU, MEMORY)
)


def denied_by_quota(
    quotas: Iterable[NamespaceQuota],
    existing: Iterable[Pod],
    new: Sequence[Pod],
    problems: list[InputProblem],
    *,
    probes: Container[str] = (),
) -> dict[str, tuple[Pod, str]]:
    """Admit the new pods in order, and return the denied ones with their reasons, by uid.

    `probes` are the uids of hypothetical pods, which are checked but use no quota.
    """
    accounts = _open_accounts(quotas, existing, {pod.namespace for pod in new})
    denied = {}
    for pod in sorted(new, key=lambda pod: pod.uid not in probes):
        own = accounts.get(pod.namespace, ())
        if reason := next(filter(None, (each.denial(pod) for each in own)), ""):
            denied[pod.uid] = pod, reason
        elif pod.uid not in probes:
            for account in own:
                account.charge(pod)
    problems.extend(
        each.warning for own in accounts.values() for each in own if each.warning is not None
    )
    return denied


class _Account:
    """The usage of one quota."""

    def __init__(self, quota: NamespaceQuota) -> None:
        self.quota = quota
        self.used: Nanos = {}
        self.warning: InputProblem | None = None

    def charge(self, pod: Pod) -> None:
        if self._covers(pod):
            add(self.used, {_POD_OBJECTS: NANO} if pod.is_finished else _usage(pod.spec))

    def denial(self, pod: Pod) -> str:
        """Return why the quota denies the pod, or an empty string."""
        usage = _usage(pod.spec)
        for name, hard in self.quota.hard if self._covers(pod) else ():
            requested, used = usage.get(name, 0), self.used.get(name, 0)
            if requested and used + requested > hard.nano:
                wanted, held = (
                    Quantity(nano=each, format=hard.format) for each in (requested, used)
                )
                return (
                    f"would be denied at admission: exceeded quota {self.quota.key} on {name} "
                    f"(requested {wanted}, used {held}, limited to {hard}); raise the quota"
                )
            if name in _MANDATORY and name not in usage and self.warning is None:
                self.warning = InputProblem(
                    source="",
                    object=f"Pod/{pod.key}",
                    message=f"quota {self.quota.key} limits {name}, which the pod does not specify. "
                    "The API server rejects it unless a LimitRange sets a default; specify it.",
                )
        return ""

    def _covers(self, pod: Pod) -> bool:
        return all(_in_scope(pod, scope) for scope in self.quota.scopes)


def _open_accounts(
    quotas: Iterable[NamespaceQuota], existing: Iterable[Pod], namespaces: Container[str]
) -> dict[str, list[_Account]]:
    """Return the quotas of these namespaces with their current usage."""
    accounts: dict[str, list[_Account]] = defaultdict(list)
    for quota in sorted(quotas, key=lambda each: each.key):
        if quota.hard and quota.namespace in namespaces:
            accounts[quota.namespace].append(_Account(quota))
    if not accounts:
        return {}
    for pod in existing:
        for account in accounts.get(pod.namespace, ()):
            account.charge(pod)
    every = [account for each in accounts.values() for account in each]
    for account in every:
        # The input may lack some of the namespace's pods.
        raise_to(account.used, nanos(account.quota.used))
    return accounts


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _usage(spec: PodSpec) -> Nanos:
    """Return what one pod counts for, under the names that quotas use. Do not modify it."""
    overhead = nanos(spec.overhead)
    requests = aggregate_containers(spec, lambda each: each.requests) | at_pod_level(
        nanos(spec.requests)
    )
    limits = aggregate_containers(spec, lambda each: each.limits) | at_pod_level(nanos(spec.limits))
    add(requests, overhead)
    return {
        **{name: amount for name, amount in requests.items() if "/" not in name},
        **{f"requests.{name}": amount for name, amount in requests.items()},
        **{f"limits.{name}": amount + overhead.get(name, 0) for name, amount in limits.items()},
        "pods": NANO,
        _POD_OBJECTS: NANO,
    }


def _in_scope(pod: Pod, scope: QuotaScope) -> bool:
    match scope.scope_name:
        case "Terminating" | "NotTerminating":
            return pod.has_deadline == (scope.scope_name == "Terminating")
        case "BestEffort" | "NotBestEffort":
            has_resources = any(map(_usage(pod.spec).get, _MANDATORY))
            return has_resources == (scope.scope_name == "NotBestEffort")
        case "PriorityClass" if scope.operator in {"In", "NotIn"}:
            return (pod.priority_class in scope.values) == (scope.operator == "In")
        case "PriorityClass":
            return bool(pod.priority_class) == (scope.operator == "Exists")
        case "CrossNamespacePodAffinity":
            terms = (*pod.spec.neighbours.affinity, *pod.spec.neighbours.anti_affinity)
            return any(each.namespaces or each.namespace_selector is not None for each in terms)
        case _:
            return False
