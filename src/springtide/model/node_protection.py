"""The annotations that keep an autoscaler from removing a node."""

from collections.abc import Mapping
from typing import Final

from springtide.base.annotations import PROTECTED_WITH

SCALE_DOWN_DISABLED: Final = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
DO_NOT_DISRUPT: Final = "karpenter.sh/do-not-disrupt"
PROTECTIONS: Final = (SCALE_DOWN_DISABLED, DO_NOT_DISRUPT)


def without_protection(annotations: Mapping[str, str]) -> dict[str, str | None]:
    """Return the patch that removes what a companion has added, unless a user has changed it."""
    key = annotations.get(PROTECTED_WITH)
    if key is None:
        return {}
    is_ours = key in PROTECTIONS and annotations.get(key) == "true"
    return dict.fromkeys((key, PROTECTED_WITH) if is_ours else (PROTECTED_WITH,))
