"""The API server's rules for those fields of a workload that say how it runs its pods."""

from typing import Final

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.fields import Field

_CHOICES: Final = {
    "Job": {
        "completionMode": ("NonIndexed", "Indexed"),
        "podReplacementPolicy": ("TerminatingOrFailed", "Failed"),
    },
    "StatefulSet": {
        "podManagementPolicy": ("OrderedReady", "Parallel"),
        "updateStrategy.type": ("RollingUpdate", "OnDelete"),
    },
}
_ONLY_IF_INDEXED: Final = ("backoffLimitPerIndex", "maxFailedIndexes", "successPolicy")


def check_spec(kind: str, spec: Field) -> None:
    """Raise MalformedObjectError if the API server would not create a workload with this spec."""
    for path, allowed in _CHOICES.get(kind, {}).items():
        if (value := spec[path].text()) not in {"", *allowed}:
            reason = f"{value!r} is not supported; use {' or '.join(allowed)}."
            raise MalformedObjectError(spec[path].path, reason)
    if kind == "Job":
        _check_job(spec)
    elif kind == "StatefulSet":
        check_update_strategy(spec["updateStrategy"], spec["updateStrategy.rollingUpdate"])


def check_update_strategy(strategy: Field, rolling_update: Field) -> None:
    """Raise MalformedObjectError if a StatefulSet's strategy cannot have these settings."""
    if strategy["type"].text() == "OnDelete" and rolling_update.value is not None:
        reason = "OnDelete has no such settings; write `rollingUpdate: null`, which removes them."
        raise MalformedObjectError(strategy["rollingUpdate"].path, reason)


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
