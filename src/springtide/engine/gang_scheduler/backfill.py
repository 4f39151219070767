"""Recognizes the pods that Volcano's action `backfill` places, and cannot take back."""

from springtide.engine.scheduler.framework.requests import requests_nothing
from springtide.model.pod import Pod


def is_backfilled_with_claims(pod: Pod) -> bool:
    """Return whether a pod has ResourceClaims but no requests, so that `backfill` may place it.

    Such a pod must not wait for its gang, or its ResourceClaims would stay reserved for good.
    Volcano 1.15.4 and 1.16.1 allocate it like any other pod, but a call does not show the version.
    """
    return bool(pod.spec.device_claims) and requests_nothing(pod.spec)
