"""When a pod becomes old enough to cause a scale-up."""

from contextlib import suppress
from typing import Final

from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.base.timestamps import parse_timestamp
from springtide.model.pod import Pod

DELAY_ANNOTATION: Final = "cluster-autoscaler.kubernetes.io/pod-scale-up-delay"


def scale_up_due_s(pod: Pod, delay_s: float = 0) -> float:
    """Return the end of the longer of the autoscaler's delay and the pod's own, or 0 without any."""
    if text := pod.annotations.get(DELAY_ANNOTATION):
        with suppress(MalformedDurationError):  # Cluster Autoscaler ignores it too.
            delay_s = max(delay_s, parse_duration_ns(text) / SECOND_NS)
    return parse_timestamp(pod.created) + delay_s if delay_s else 0.0
