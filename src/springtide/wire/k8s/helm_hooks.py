"""The annotations by which Helm creates an object apart from the rest of its release."""

from collections.abc import Mapping
from typing import Final

_HOOK: Final = "helm.sh/hook"
_RECREATE: Final = "before-hook-creation"


def hook_events(annotations: object) -> frozenset[str]:
    """Return the events at which a hook is created, such as `pre-install`. Other objects have none."""
    if isinstance(annotations, dict) and _HOOK in annotations:
        return _words(annotations[_HOOK])
    return frozenset()


def is_recreated(annotations: Mapping[str, str]) -> bool:
    """Return whether Helm first deletes the stored object of this manifest's name."""
    policies = _words(annotations.get(f"{_HOOK}-delete-policy", _RECREATE))
    is_run = any(event.endswith(("install", "upgrade")) for event in hook_events(annotations))
    return is_run and _RECREATE in policies


def _words(text: object) -> frozenset[str]:
    return frozenset(word.strip().lower() for word in str(text).split(","))
