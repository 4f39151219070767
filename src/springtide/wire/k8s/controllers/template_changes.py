"""Tells whether an update changes a stored object, to which the API server has added defaults."""

from collections.abc import Container
from contextlib import suppress
from typing import Any, Final

from springtide.base.quantity import MalformedQuantityError, parse
from springtide.model.pod import PodSpec

_DEFAULTS: Final[dict[str, tuple[object, ...]]] = {
    "apiVersion": ("v1",),
    "completionMode": ("NonIndexed",),
    "defaultMode": (0o644,),
    "divisor": ("0",),
    "dnsPolicy": ("ClusterFirst",),
    "expirationSeconds": (3600,),
    "failureThreshold": (3,),
    "imagePullPolicy": ("Always", "IfNotPresent"),
    "kind": ("PersistentVolumeClaim",),
    "path": ("/",),
    "periodSeconds": (10,),
    "phase": ("Pending",),
    "podManagementPolicy": ("OrderedReady",),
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
_AMOUNTS: Final = frozenset({"requests", "limits", "overhead", "sizeLimit"})
# The API server drops these if they are false or 0. In other fields, that value is a setting.
_OMITTED_IF_ZERO: Final = frozenset(
    {"hostIPC", "hostNetwork", "hostPID", "hostPort", "initialDelaySeconds", "readOnly"}
    | {"stdin", "stdinOnce", "tty"}
)


def differs(new: Any, old: Any, field: str = "", *, is_amount: bool = False) -> bool:
    """Return whether the API server would store another value of a `field` than `old`."""
    if isinstance(new, list) and isinstance(old, list):
        return len(new) != len(old) or any(map(differs, new, old, strict=False))
    if all(value is None or isinstance(value, dict) for value in (new, old)):
        new, old = new or {}, old or {}
        return any(
            differs(new.get(key), old.get(key), key, is_amount=is_amount or key in _AMOUNTS)
            for key in new.keys() | old.keys()
        )
    if new is None or old is None:
        return not _is_default(field, old if new is None else new)
    if is_amount:
        with suppress(MalformedQuantityError):
            return parse(str(new)).nano != parse(str(old)).nano
    return bool(new != old)


def is_within(
    part: Any,
    whole: Any,
    ignored: Container[str],
    optional: Container[str],
    path: tuple[str, ...] = ("",),
) -> bool:
    """Return whether `whole` has all that `part` sets. It may lack the `optional` keys."""
    field = path[-1]
    if part is None or field in ignored or (whole is None and field in optional):
        return True
    if isinstance(part, dict) and isinstance(entries := whole or {}, dict):
        return all(is_within(part[k], entries.get(k), ignored, optional, (*path, k)) for k in part)
    if isinstance(part, list) and isinstance(whole, list):
        return all(any(is_within(a, b, ignored, optional) for b in whole) for a in part)
    if whole is None and part:
        return False  # The API server's defaults are not those of a custom kind.
    return not differs(part, whole, field, is_amount=not _AMOUNTS.isdisjoint(path))


def _is_default(field: str, value: object) -> bool:
    is_zero = field in _OMITTED_IF_ZERO and not value
    return is_zero or value in ("", [], *_DEFAULTS.get(field, ()))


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
