"""The API server's ResourceQuota admission, applied to pods and claims that do not exist yet."""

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
from springtide.model.kubernetes_version import V1_38
from springtide.model.pod import Pod, PodSpec
from springtide.model.quotas import NamespaceQuota, QuotaScope
from springtide.state.claim_charges import ClaimCharges
from springtide.wire.k8s.admission_input import DENIED

_POD_OBJECTS: Final = "count/pods"
_EXCEEDED: Final = "exceeded quota"
# Under a quota on one of these, the API server rejects pods that do not specify it.
_MANDATORY: Final = frozenset(
    f"{prefix}{name}" for prefix in ("", "requests.", "limits.") for name in (CPU, MEMORY)
)


class QuotaAdmission:
    """Admits pods and claims in turn, beside the `existing` pods and the stored claims.

    `probes` are the uids of hypothetical pods, which are checked but use no quota. The results are:

    - `denied`: by uid, the pods that are refused or whose claim is, with the reason
    - `undecided`: likewise, the pods whose claim is refused, and which need none on some nodes
    - `refused_claims`: by key, why the manifest of a ResourceClaim is refused
    """

    def __init__(
        self,
        quotas: Iterable[NamespaceQuota],
        claims: ClaimCharges,
        existing: Iterable[Pod],
        new: Sequence[Pod] = (),
        *,
        probes: Container[str] = (),
    ) -> None:
        self.denied: dict[str, tuple[Pod, str]] = {}
        self.undecided: dict[str, tuple[Pod, str]] = {}
        self.refused_claims: dict[str, str] = {}
        self._claims, self._probes = claims, probes
        self._accounts: dict[str, list[_Account]] = defaultdict(list)
        quotas = sorted(quotas, key=lambda quota: quota.key)
        for quota in quotas:
            if quota.hard:
                self._accounts[quota.namespace].append(_Account(quota, claims))
        self._limited = claims.limited_namespaces(quotas)
        # 1. Count what exists.
        claiming = self._charge_existing(existing, new) if self._accounts else []
        # 2. The claims among the manifests come before the pods that name them.
        for namespace in sorted(self._limited):
            self._admit_manifests(namespace)
        # 3. Stored pods ask for their claims before new pods do. One behind a scheduling gate does
        # not reach the scheduler, which creates the claim for an extended resource, so it is last.
        gated = []
        for pod in filter(_awaits_claims, claiming):
            if pod.spec.scheduling_gates and not pod.spec.device_claims:
                gated.append(pod)
            else:
                self._admit_claims(pod, is_new=False)
        for pod in sorted(new, key=lambda pod: pod.uid not in probes):
            self._admit_pod(pod)
        for pod in gated:
            self._admit_claims(pod, is_new=False)

    def remaining(
        self, pending: Iterable[Pod], blocked: Iterable[tuple[Pod, str]]
    ) -> tuple[list[Pod], list[tuple[Pod, str]]]:
        """Return the pending and the blocked pods without the denied ones. An undecided one is blocked."""
        still_blocked = [entry for entry in blocked if entry[0].uid not in self.denied]
        still_pending = []
        for pod in pending:
            if pod.uid in self.undecided:
                still_blocked.append((pod, self.undecided[pod.uid][1]))
            elif pod.uid not in self.denied:
                still_pending.append(pod)
        return still_pending, still_blocked

    def allowance(self, pod: Pod) -> tuple[int, str] | None:
        """Return how many more pods like this one are admitted, and the limit; None if unlimited."""
        of_claims: Nanos = {}
        if pod.namespace in self._limited:
            for claim in self._claims.awaited_by(pod, is_new=True):
                add(of_claims, claim.usage)
        allowances: list[tuple[int, str]] = []
        for account in self._accounts.get(pod.namespace, ()):
            allowances += account.allowances(pod, of_claims)
        return min(allowances, default=None)

    def _charge_existing(self, existing: Iterable[Pod], new: Sequence[Pod]) -> list[Pod]:
        """Charge the stored pods and claims. Return the pods whose claims a quota may refuse."""
        claiming = {}
        for pod in existing:
            for account in self._accounts.get(pod.namespace, ()):
                account.charge(pod)
            if pod.namespace in self._limited and self._claims.has_claims(pod):
                claiming[pod.uid] = pod
        # A stored pod that is admitted again stands for its replacement, which gets new claims.
        replaced = {pod.uid for pod in new} if self._limited else set()
        for namespace in self._limited:
            self._charge_claim(
                namespace, self._claims.stored(namespace, claiming, without=replaced)
            )
        for accounts in self._accounts.values():
            for account in accounts:
                # The input may lack some of the namespace's pods and claims.
                raise_to(account.used, nanos(account.quota.used))
        return list(claiming.values())

    def _admit_manifests(self, namespace: str) -> None:
        for claim in self._claims.manifests(namespace):
            usage = self._claims.of_claim(claim)
            if excess := self._claim_excess(namespace, usage):
                self.refused_claims[claim.key] = excess
            else:
                self._charge_claim(namespace, usage)

    def _admit_pod(self, pod: Pod) -> None:
        accounts = self._accounts.get(pod.namespace, ())
        if reason := next(filter(None, (account.denial(pod) for account in accounts)), ""):
            self.denied[pod.uid] = pod, reason
            return
        if pod.uid not in self._probes:
            for account in accounts:
                account.charge(pod)
        if pod.namespace in self._limited:
            self._admit_claims(pod, is_new=True)

    def _admit_claims(self, pod: Pod, *, is_new: bool) -> None:
        """A pod keeps its own quota, and the claims that it has got, while it waits for the next."""
        for reference in pod.spec.device_claims:
            if excess := self.refused_claims.get(f"{pod.namespace}/{reference.claim}"):
                self.denied[pod.uid] = pod, f"cannot get ResourceClaim {reference.claim}: {excess}"
                return
        granted: Nanos = {}
        for claim in self._claims.awaited_by(pod, is_new=is_new):
            excess = self._claim_excess(pod.namespace, claim.usage, granted)
            if not excess:
                add(granted, claim.usage)
                continue
            if claim.is_certain:
                self.denied[pod.uid] = pod, f"cannot get {claim.description}: {excess}"
            else:
                reason = f"cannot get {claim.description} on a node without a device plugin"
                self.undecided[pod.uid] = pod, f"{reason}: {excess}"
            break
        if pod.uid not in self._probes:
            self._charge_claim(pod.namespace, granted)

    def _claim_excess(self, namespace: str, usage: Nanos, granted: Nanos | None = None) -> str:
        for account in self._accounts[namespace]:
            if account.covers_claims and (excess := account.excess(usage, granted)):
                return excess
        return ""

    def _charge_claim(self, namespace: str, usage: Nanos) -> None:
        for account in self._accounts[namespace]:
            if account.covers_claims:
                add(account.used, usage)


def denied_by_quota(
    quotas: Iterable[NamespaceQuota],
    claims: ClaimCharges,
    existing: Iterable[Pod],
    new: Sequence[Pod],
) -> dict[str, tuple[Pod, str]]:
    """Admit the new pods in order, and return by uid those that may be denied, with the reasons."""
    namespaces = {pod.namespace for pod in new}
    own = [quota for quota in quotas if quota.namespace in namespaces]
    admission = QuotaAdmission(own, claims, existing, new)
    refused = admission.denied | admission.undecided
    return {pod.uid: refused[pod.uid] for pod in new if pod.uid in refused}


def waits_for_quota(
    quotas: Iterable[NamespaceQuota], claims: ClaimCharges, pod: Pod, denial: str
) -> bool:
    """Return whether a quota has denied a pod that it admits once the others have ended."""
    if _EXCEEDED not in denial:
        return False
    unused = [replace(quota, used=()) for quota in quotas]
    return not denied_by_quota(unused, claims.only_for(pod), (), [pod])


def without_usage(
    quota: NamespaceQuota, claims: ClaimCharges, pods: Iterable[Pod]
) -> NamespaceQuota:
    """Return the quota as it is reported once these pods are gone, with the claims that they own."""
    freed = _Account(quota, claims)
    for pod in pods:
        if pod.namespace != quota.namespace:
            continue
        freed.charge(pod)
        if freed.covers_claims:
            for claim in claims.owned_by(pod):
                add(freed.used, claims.of_claim(claim, pod))
    used = tuple(
        (name, Quantity(nano=max(0, amount.nano - freed.used.get(name, 0)), format=amount.format))
        for name, amount in quota.used
    )
    return replace(quota, used=used)


def _awaits_claims(pod: Pod) -> bool:
    return not (pod.node_name or pod.is_finished or pod.is_terminating)


def lacks_mandatory(pod: Pod, quota: NamespaceQuota, kubernetes_minor: int) -> bool:
    """Return whether a quota denies a pod because it sets no request or limit of some resource."""
    mandatory = tuple(name for name, _ in quota.hard if name in _MANDATORY)
    is_covered = quota.namespace == pod.namespace and all(_in_scope(pod, s) for s in quota.scopes)
    return is_covered and bool(_unspecified(pod.spec, mandatory, kubernetes_minor))


class _Account:
    """The usage of one quota."""

    def __init__(self, quota: NamespaceQuota, cluster: ClaimCharges) -> None:
        self.quota = quota
        self._cluster = cluster
        self.used: Nanos = {}
        # No scope matches a claim.
        self.covers_claims = not quota.scopes
        self._mandatory = tuple(name for name, _ in quota.hard if name in _MANDATORY)

    def charge(self, pod: Pod) -> None:
        if self._covers(pod):
            add(self.used, {_POD_OBJECTS: NANO} if pod.is_finished else _usage(pod.spec))

    def denial(self, pod: Pod) -> str:
        """Return why the quota denies the pod, or an empty string."""
        if not self._covers(pod):
            return ""
        if unspecified := _unspecified(pod.spec, self._mandatory, self._cluster.kubernetes_minor):
            return (
                f"{DENIED}: quota {self.quota.key} requires {unspecified}; set that, or add a "
                "LimitRange with defaults to the input"
            )
        excess = self.excess(_usage(pod.spec))
        return f"{DENIED}: {excess}" if excess else ""

    def excess(self, usage: Nanos, granted: Nanos | None = None) -> str:
        """Describe the first limit that `usage` exceeds, on top of what is `granted` but not charged."""
        for name, hard in self.quota.hard:
            requested, used = usage.get(name, 0), self.used.get(name, 0)
            if granted:
                used += granted.get(name, 0)
            if requested and used + requested > hard.nano:
                requested_quantity, used_quantity = (
                    Quantity(nano=nano, format=hard.format) for nano in (requested, used)
                )
                return (
                    f"{_EXCEEDED} {self.quota.key} on {name} "
                    f"(requested {requested_quantity}, used {used_quantity}, limited to {hard}); raise the quota"
                )
        return ""

    def allowances(self, pod: Pod, of_claims: Nanos) -> Iterator[tuple[int, str]]:
        """Yield how many such pods, each with claims of this usage, each limit still admits."""
        usage = dict(_usage(pod.spec)) if self._covers(pod) else {}
        if self.covers_claims:
            add(usage, of_claims)
        for name, hard in self.quota.hard:
            if requested := usage.get(name, 0):
                count = max(hard.nano - self.used.get(name, 0), 0) // requested
                yield count, f"quota {self.quota.key} on {name}"

    def _covers(self, pod: Pod) -> bool:
        return all(_in_scope(pod, scope) for scope in self.quota.scopes)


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
def _unspecified(spec: PodSpec, mandatory: tuple[str, ...], kubernetes_minor: int) -> str:
    """Describe the first container that omits a mandatory value, which the pod does not set either.

    Before 1.38, any pod-level resource exempted the pod from all.
    """
    if (spec.requests or spec.limits) and kubernetes_minor < V1_38:
        return ""
    for container in (*spec.containers, *spec.init_containers):
        specified = {f"limits.{name}" for name, _ in (*container.limits, *spec.limits)}
        for name, _ in (*container.requests, *spec.requests):
            specified.update((name, f"requests.{name}"))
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
