"""Tells whether a manifest changes a stored object, to which the API server has added defaults."""

from contextlib import suppress
from typing import Any, Final

from springtide.base.quantity import MalformedQuantityError, parse
from springtide.model.pod import PodSpec

_DEFAULTS: Final[dict[str, tuple[object, ...]]] = {
    "apiVersion": ("v1",),
    "defaultMode": (0o644,),
    "divisor": ("0",),
    "dnsPolicy": ("ClusterFirst",),
    "expirationSeconds": (3600,),
    "failureThreshold": (3,),
    "imagePullPolicy": ("Always", "IfNotPresent"),
    "path": ("/",),
    "periodSeconds": (10,),
    "protocol": ("TCP",),
    "restartPolicy": ("Always",),
    "schedulerName": ("default-scheduler",),
    "scheme": ("HTTP",),
    "successThreshold": (1,),
    "terminationGracePeriodSeconds": (30,),
    "terminationMessagePath": ("/dev/termination-log",),
    "terminationMessagePolicy": ("File",),
    "timeoutSeconds": (1,),
    "volumeMode": ("Filesystem",),
}
# What the API server, a controller or `kubectl rollout restart` adds, and `kubectl apply` leaves.
_ADDED: Final = frozenset(
    {"serviceAccount", "serviceAccountName", "pod-template-hash", "controller-uid", "job-name"}
    | {"batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name"}
    | {"kubectl.kubernetes.io/restartedAt"}
)
_AMOUNTS: Final = frozenset({"requests", "limits", "overhead", "sizeLimit"})


def differs(new: Any, old: Any, *, with_removals: bool = True, is_amount: bool = False) -> bool:
    """Return whether `new` sets another value than `old` has, or leaves out one of its own."""
    if isinstance(new, list) and isinstance(old, list):
        return len(new) != len(old) or any(
            differs(*pair, with_removals=with_removals) for pair in zip(new, old, strict=True)
        )
    if isinstance(new or {}, dict) and isinstance(old or {}, dict):
        new, old = new or {}, old or {}
        return any(
            differs(
                new.get(key),
                old.get(key),
                with_removals=with_removals,
                is_amount=is_amount or key in _AMOUNTS,
            )
            for key in new.keys() | old.keys()
            if new.get(key) is not None or (with_removals and not _is_added(key, old.get(key)))
        )
    if is_amount:
        with suppress(MalformedQuantityError):
            return parse(str(new)).nano != parse(str(old)).nano
    return bool(new != old)


def _is_added(key: str, value: object) -> bool:
    return key in _ADDED or value in _DEFAULTS.get(key, ())


def needs_other_room(new: PodSpec, old: PodSpec) -> bool:
    """Return whether a template requests more than a stored pod, or selects other nodes."""
    old_amounts = {c.name: dict(c.limits) | dict(c.requests) for c in old.containers}
    return (
        not set(new.node_selector).issubset(old.node_selector)
        or new.required_node_terms not in (None, old.required_node_terms)
        or any(
            amount.nano > (amounts[name].nano if name in amounts else 0)
            for container in new.containers
            if (amounts := old_amounts.get(container.name)) is not None
            for name, amount in container.requests
        )
    )
