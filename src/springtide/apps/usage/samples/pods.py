"""Decides by the cluster's pods whether a pod that a series names holds the device.

The series of a free device often has the labels of the scrape target, which is the exporter's pod.
"""

from collections.abc import Iterable
from math import inf
from typing import Final

from springtide.apps.usage.samples.exporters import is_exporter
from springtide.apps.usage.samples.labels import Series
from springtide.base.timestamps import parse_timestamp
from springtide.model.device_requests import Certainty, pod_requests_devices
from springtide.model.pod import Pod
from springtide.state.checks.pods import has_hidden_request

_SUFFIX_CHARS: Final = 5
"""The random part of the name of a DaemonSet's pod."""


class KnownPods:
    """The pods of the input."""

    def __init__(self, pods: Iterable[Pod]) -> None:
        self._pods = {pod.key: pod for pod in pods}
        self._daemons = {
            key[:-_SUFFIX_CHARS]: pod for key, pod in self._pods.items() if pod.is_daemon
        }
        self._ends_s: dict[str, float] = {}

    def __contains__(self, key: str) -> bool:
        return key in self._pods

    def holder(self, series: Series) -> tuple[str, float]:
        """Return the likeliest holder that a series names, and the time until which it can be one."""
        keys = series.pods
        if len(keys) > 1:
            keys = (max(keys, key=lambda key: (self._end_s(key, series), key in self._pods)),)
        return (keys[0], self._end_s(keys[0], series)) if keys else ("", inf)

    def _end_s(self, key: str, series: Series) -> float:
        if key in self._ends_s:
            return self._ends_s[key]
        if pod := self._pods.get(key):
            return self._ends_s.setdefault(key, _holds_until_s(pod))
        if sibling := self._daemons.get(key[:-_SUFFIX_CHARS]):
            return self._end_s(sibling.key, series)
        name = key.partition("/")[2]
        return 0.0 if name in series.hosts and is_exporter(name) else inf


def _holds_until_s(pod: Pod) -> float:
    may_hold = pod_requests_devices(pod, None) is not Certainty.NO or has_hidden_request(pod)
    if pod.is_daemon:
        # An exporter may claim the devices in order to watch them.
        return inf if may_hold and not is_exporter(pod.name) else 0.0
    # An earlier pod of the same name, such as a notebook, may have held one.
    return inf if may_hold else parse_timestamp(pod.created or pod.started) or 0.0
