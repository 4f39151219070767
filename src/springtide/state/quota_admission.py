"""The API server's ResourceQuota admission, applied to pods that do not exist yet."""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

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
from springtide.model.quotas import NamespaceQuota, QuotaScope
from springtide.wire.k8s.admission_input import DENIED

_POD_OBJECTS: Final = "count/pods"
# Under a quota on one of these, the API server rejects pods that do not specify it.
_EXCEEDED: Final = "exceeded quota"
_MANDATORY: Final = frozenset(
    f"{prefix}{name}" for prefix in ("", "requests.", "limits.") for name in (CPU, MEMORY)
)


def denied_by_quota(
    quotas: Iterable[NamespaceQuota],
    existing: Iterable[Pod],
    new: Sequence[Pod],
    *,
    probes: Container[str] = (),
) -> dict[str, tuple[Pod, str]]:
    """Admit the new pods in order, and return the denied ones with their reasons, by uid.

    `probes` are the uids of hypothetical pods, which are checked but use no quota.
    """
    accounts = _open_accounts(quotas, existing, {pod.namespace for pod in new})
    denied = {}
    for pod in sorted(new, key=lambda pod: pod.uid not in probes):
        applicable = accounts.get(pod.namespace, ())
        if reason := next(filter(None, (account.denial(pod) for account in applicable)), ""):
            denied[pod.uid] = pod, reason
        elif pod.uid not in probes:
            for account in applicable:
                account.charge(pod)
    return denied


def quota_allowance(
    quotas: Iterable[NamespaceQuota], existing: Iterable[Pod], pod: Pod
) -> tuple[int, str] | None:
    """Return how many pods like this one the quotas admit, and the limit; None if unlimited."""
    accounts = _open_accounts(quotas, existing, {pod.namespace}).get(pod.namespace, ())
    return min(
        (allowance for account in accounts for allowance in account.allowances(pod)), default=None
    )


def waits_for_quota(quotas: Iterable[NamespaceQuota], pod: Pod, denial: str) -> bool:
    """Return whether a quota has denied a pod that it admits once the others have ended."""
    return _EXCEEDED in denial and not any(
        _Account(quota).denial(pod) for quota in quotas if quota.namespace == pod.namespace
    )


def without_usage(quota: NamespaceQuota, pods: Iterable[Pod]) -> NamespaceQuota:
    """Return the quota as it is reported once these pods are gone."""
    freed = _Account(quota)
    for pod in pods:
        if pod.namespace == quota.namespace:
            freed.charge(pod)
    used = tuple(
        (name, Quantity(nano=max(0, amount.nano - freed.used.get(name, 0)), format=amount.format))
        for name, amount in quota.used
    )
    return replace(quota, used=used)


class _Account:
    """The usage of one quota."""

    def __init__(self, quota: NamespaceQuota) -> None:
        self.quota = quota
        self.used: Nanos = {}
        self._mandatory = tuple(name for name, _ in quota.hard if name in _MANDATORY)

    def charge(self, pod: Pod) -> None:
        if self._covers(pod):
            add(self.used, {_POD_OBJECTS: NANO} if pod.is_finished else _usage(pod.spec))

    def denial(self, pod: Pod) -> str:
        """Return why the quota denies the pod, or an empty string."""
        if not self._covers(pod):
            return ""
        if unspecified := _unspecified(pod.spec, self._mandatory):
            return (
                f"{DENIED}: quota {self.quota.key} requires {unspecified}; set that, or add a "
                "LimitRange with defaults to the input"
            )
        usage = _usage(pod.spec)
        for name, hard in self.quota.hard:
            requested, used = usage.get(name, 0), self.used.get(name, 0)
            if requested and used + requested > hard.nano:
                requested_quantity, used_quantity = (
                    Quantity(nano=nano, format=hard.format) for nano in (requested, used)
                )
                return (
                    f"{DENIED}: {_EXCEEDED} {self.quota.key} on {name} "
                    f"(requested {requested_quantity}, used {used_quantity}, limited to {hard}); raise the quota"
                )
        return ""

    def allowances(self, pod: Pod) -> Iterator[tuple[int, str]]:
        """Yield how many such pods each limit still admits."""
        usage = _usage(pod.spec) if self._covers(pod) else {}
        for name, hard in self.quota.hard:
            if requested := usage.get(name, 0):
                count = max(hard.nano - self.used.get(name, 0), 0) // requested
                yield count, f"quota {self.quota.key} on {name}"

    def _covers(self, pod: Pod) -> bool:
        return all(_in_scope(pod, scope) for scope in self.quota.scopes)


def _open_accounts(
    quotas: Iterable[NamespaceQuota], existing: Iterable[Pod], namespaces: Container[str]
) -> dict[str, list[_Account]]:
    """Return the quotas of these namespaces with their current usage."""
    accounts: dict[str, list[_Account]] = defaultdict(list)
    for quota in sorted(quotas, key=lambda quota: quota.key):
        if quota.hard and quota.namespace in namespaces:
            accounts[quota.namespace].append(_Account(quota))
    if not accounts:
        return {}
    for pod in existing:
        for account in accounts.get(pod.namespace, ()):
            account.charge(pod)
    all_accounts = [account for group in accounts.values() for account in group]
    for account in all_accounts:
        # The input may lack some of the namespace's pods.
        raise_to(account.used, nanos(account.quota.used))
    return accounts


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _usage(spec: PodSpec) -> Nanos:
    """Return what one pod counts for, under the names that quotas use. Do not modify it."""
    overhead = nanos(spec.overhead)
    requests = aggregate_containers(spec, lambda container: container.requests) | at_pod_level(
        nanos(spec.requests)
    )
    limits = aggregate_containers(spec, lambda container: container.limits) | at_pod_level(
        nanos(spec.limits)
    )
    add(requests, overhead)
    return {
        **{name: amount for name, amount in requests.items() if "/" not in name},
        **{f"requests.{name}": amount for name, amount in requests.items()},
        **{f"limits.{name}": amount + overhead.get(name, 0) for name, amount in limits.items()},
        "pods": NANO,
        _POD_OBJECTS: NANO,
    }


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _unspecified(spec: PodSpec, mandatory: tuple[str, ...]) -> str:
    """Describe the first container that omits a mandatory value. Pod-level resources exempt all."""
    if spec.requests or spec.limits:
        return ""
    for container in (*spec.containers, *spec.init_containers):
        specified = {f"limits.{name}" for name, _ in container.limits}
        specified.update(
            prefix + name for name, _ in container.requests for prefix in ("", "requests.")
        )
        if names := [name for name in mandatory if name not in specified]:
            return f"{', '.join(names)}, which container {container.name} does not specify"
    return ""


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
            return any(term.namespaces or term.namespace_selector is not None for term in terms)
        case _:
            return False
