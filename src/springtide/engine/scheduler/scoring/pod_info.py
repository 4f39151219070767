"""The part of a pod that score plugins read."""

import msgspec
from msgspec.structs import replace

from springtide.base.selectors import Selector
from springtide.engine.scheduler.framework.pod_info import PodInfo, build_pod_info
from springtide.model.pod import Pod
from springtide.model.preferences import NO_PREFERENCES, Preferences


class ScoringPodInfo(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """A `PodInfo`, including namespace and labels, and the pod's soft preferences."""

    base: PodInfo
    preferences: Preferences = NO_PREFERENCES


def build_scoring_info(pod: Pod, default_selector: Selector | None = None) -> ScoringPodInfo:
    """Build the scoring input; the selector is for default topology spread."""
    info = build_pod_info(pod, with_identity=True)
    if default_selector is not None:
        info = replace(info, default_selector=default_selector)
    return ScoringPodInfo(base=info, preferences=pod.preferences)
