"""What scores are asked: a pod as the filters see it, and what it would like beside."""

import msgspec
from msgspec.structs import replace

from springtide.base.selectors import Selector
from springtide.engine.scheduler.framework.pod_info import PodInfo, build_pod_info
from springtide.model.pod import Pod
from springtide.model.preferences import NO_PREFERENCES, Preferences


class ScoringPodInfo(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """One pod as scores see it. `framework` has the pod's namespace and labels."""

    framework: PodInfo
    preferences: Preferences = NO_PREFERENCES


def build_scoring_info(pod: Pod, default_selector: Selector | None = None) -> ScoringPodInfo:
    """Return what scores are asked about the pod; the selector is for spreading by default."""
    asked = build_pod_info(pod, with_identity=True)
    if default_selector is not None:
        asked = replace(asked, default_selector=default_selector)
    return ScoringPodInfo(framework=asked, preferences=pod.preferences)
