"""Recognizes the pods and Deployments of Springtide's chart."""

from collections.abc import Mapping
from typing import Final

NAME_LABEL: Final = "app.kubernetes.io/name"
PART_OF_LABEL: Final = "app.kubernetes.io/part-of"


def is_own(labels: Mapping[str, str]) -> bool:
    return labels.get(PART_OF_LABEL) == "springtide"


def component_of(labels: Mapping[str, str]) -> str:
    """Return the Springtide component, or ''. HAMi's scheduler counts as the extender."""
    if labels.get("app.kubernetes.io/component") == "hami-scheduler":
        return "extender"
    name = labels.get(NAME_LABEL, "").partition("springtide-")[2]
    # Each workload has an executor of its own.
    return "replicas-executor" if name.startswith("replicas-executor-") else name
