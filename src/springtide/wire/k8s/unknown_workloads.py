"""Detects objects that must not be ignored silently: misspelt kinds and unsupported workloads."""

from difflib import SequenceMatcher
from functools import lru_cache
from typing import Final

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.kinds import supported_kinds
from springtide.wire.k8s.pool_kinds import POOL_KINDS

_SIMILAR: Final = 0.85
_TYPOS_MAX: Final = 2
# Kinds with these endings describe or check pods without running them.
_PASSIVE: Final = ("Template", "Policy", "Runtime", "Config", "Definition", "Revision")
# Kinds that run pods although they need no list of containers, or have a passive ending.
_RUN_PODS: Final = frozenset({"SparkApplication", "LLMInferenceService", "DeploymentConfig"})


@lru_cache(maxsize=1024)
def misspelling(group: str, kind: str) -> MalformedObjectError | None:
    """Return the error if this is nearly a supported kind, or one in the wrong built-in group."""
    lower = kind.lower()
    for known_group, known in sorted(
        supported_kinds() | POOL_KINDS, key=lambda each: (each[0] != group, each)
    ):
        if ("." in group and group != known_group) or abs(len(kind) - len(known)) > _TYPOS_MAX:
            continue
        if kind == known:
            prefix = f"{known_group}/VERSION" if known_group else "v1"
            return MalformedObjectError("apiVersion", f"this API has no {kind}; write {prefix}.")
        is_transposed = sorted(lower) == sorted(known.lower())
        if is_transposed or SequenceMatcher(None, lower, known.lower()).ratio() >= _SIMILAR:
            return MalformedObjectError("kind", f'"{kind}" is not a known kind; write "{known}".')
    return None


def may_run_pods(kind: str, data: bytes) -> bool:
    """Return whether an object is worth decoding for `runs_pods`."""
    return kind in _RUN_PODS or b'"container' in data


def runs_pods(kind: str, spec: object) -> bool:
    """Return whether an object of an unsupported kind carries a pod template that it would run."""
    if kind in _RUN_PODS or kind.endswith(_PASSIVE):
        return kind in _RUN_PODS
    stack = [("", spec)]
    while stack:
        key, value = stack.pop()
        if isinstance(value, list):
            stack.extend((key, each) for each in value)
        elif isinstance(value, dict):
            if key in {"containers", "container"} and value.keys() & {"image", "resources"}:
                return True
            stack.extend(value.items())
    return False
