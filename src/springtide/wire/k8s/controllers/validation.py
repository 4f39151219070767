"""The API server's rules for those fields of a workload that say how it runs its pods."""

from collections.abc import Iterator
from typing import Any, Final

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.fields import Field
from springtide.wire.k8s.controllers.template_changes import differs

_CHOICES: Final[dict[str, dict[str, tuple[str, ...]]]] = {
    "Job": {
        "completionMode": ("NonIndexed", "Indexed"),
        "podReplacementPolicy": ("TerminatingOrFailed", "Failed"),
    },
    "StatefulSet": {
        "podManagementPolicy": ("OrderedReady", "Parallel"),
        "updateStrategy.type": ("RollingUpdate", "OnDelete", "Recreate"),
    },
}
_ONLY_IF_INDEXED: Final = ("backoffLimitPerIndex", "maxFailedIndexes", "successPolicy")
_IMMUTABLE: Final = {
    "DaemonSet": ("selector",),
    "Deployment": ("selector",),
    "ReplicaSet": ("selector",),
    "StatefulSet": ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"),
    "Job": (
        *("selector", "template", "completionMode", "completions", "managedBy"),
        *("podFailurePolicy", "successPolicy", "backoffLimitPerIndex"),
    ),
}
_MUTABLE_IF_SUSPENDED: Final = frozenset(
    {"metadata", "nodeSelector", "nodeAffinity", "tolerations", "schedulingGates", "resources"}
)
_PROGRESS_DEADLINE_S: Final = 600


def check_spec(kind: str, spec: Field) -> None:
    """Raise MalformedObjectError if the API server would not create a workload with this spec."""
    for path, allowed in _CHOICES.get(kind, {}).items():
        if (value := spec[path].text()) not in {"", *allowed}:
            reason = f"{value!r} is not supported; use {' or '.join(allowed)}."
            raise MalformedObjectError(spec[path].path, reason)
    if kind == "Job":
        _check_job(spec)
    elif kind == "Deployment":
        deadline = spec["progressDeadlineSeconds"]
        if deadline.count(_PROGRESS_DEADLINE_S) <= spec["minReadySeconds"].count(0):
            reason = (
                f"this, by default {_PROGRESS_DEADLINE_S}, must exceed minReadySeconds; raise it."
            )
            raise MalformedObjectError(deadline.path, reason)
    strategy, rolling_update = (
        spec["updateStrategy.type"].text(),
        spec["updateStrategy.rollingUpdate"],
    )
    if strategy in {"OnDelete", "Recreate"} and rolling_update.value is not None:
        reason = (
            f"{strategy} has no such settings; write `rollingUpdate: null`, which removes them."
        )
        raise MalformedObjectError(rolling_update.path, reason)


def check_update(kind: str, stored: Field, applied: Field) -> None:
    """Raise MalformedObjectError if the API server would not change the one spec into the other."""
    is_suspended = kind == "Job" and stored["suspend"].value
    for field in _IMMUTABLE.get(kind, ()):
        new, old, remedy = applied[field].value, stored[field].value, "delete it first"
        if field == "template" and is_suspended:
            new, old = (_without(value, _MUTABLE_IF_SUSPENDED) for value in (new, old))
        elif field == "completions":
            # They default to 1 only if the parallelism is left out too.
            old = 1 if old is None and stored["parallelism"].value is None else old
            new = 1 if new is None and applied["parallelism"].value is None else new
            if applied["completionMode"].text() == "Indexed":
                old = new if new == applied["parallelism"].count(1) else old
                remedy = "set parallelism to the same number"
        if differs(new, old, field):
            reason = f"the stored {kind} has another value, which cannot change; {remedy}."
            raise MalformedObjectError(applied[field].path, reason)


def pod_errors(
    kind: str, spec: Field, *, has_failure_policy: bool = False
) -> Iterator[tuple[str, str]]:
    """Yield the paths and reasons of what a workload of this kind may not have in its pod spec."""
    policy = spec["restartPolicy"]
    allowed = ("Never", "OnFailure") if kind == "Job" else ("Always",)
    if (policy.text() or "Always") not in allowed:
        yield policy.path, f"a {kind} needs {' or '.join(allowed)}; set it"
    if has_failure_policy and policy.text() != "Never":
        yield policy.path, "a Job with a podFailurePolicy needs Never; set it"
    if kind != "Job" and (deadline := spec["activeDeadlineSeconds"]).value is not None:
        yield deadline.path, f"a {kind} cannot set this; remove it"


def _without(value: Any, keys: frozenset[str]) -> Any:
    if isinstance(value, list):
        return [_without(item, keys) for item in value]
    if isinstance(value, dict):
        return {key: _without(item, keys) for key, item in value.items() if key not in keys}
    return value


def _check_job(spec: Field) -> None:
    given = {key for key, value in spec.mapping().items() if value is not None}
    if spec["completionMode"].text() != "Indexed":
        if key := next(filter(given.__contains__, _ONLY_IF_INDEXED), ""):
            raise MalformedObjectError(
                spec[key].path, "this needs completionMode: Indexed; set it."
            )
    # The completions default to 1 only if the parallelism is left out too.
    elif "parallelism" in given and "completions" not in given:
        raise MalformedObjectError(spec["completions"].path, "an Indexed Job needs this; set it.")
    if "maxFailedIndexes" in given and "backoffLimitPerIndex" not in given:
        raise MalformedObjectError(
            spec["maxFailedIndexes"].path, "this needs a backoffLimitPerIndex; set it."
        )
    policy = spec["podReplacementPolicy"]
    if "podFailurePolicy" in given and policy.text() not in {"", "Failed"}:
        raise MalformedObjectError(policy.path, "a podFailurePolicy needs Failed here; set it.")
