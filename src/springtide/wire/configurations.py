"""Detects the configurations of kube-scheduler, Kueue and HAMi's devices, also inside ConfigMaps.

`kubescheduler` and `k8s.kueue` decode the first two. The last is passed unchanged to the device families.
"""

from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from springtide.base import kueue_keys
from springtide.model.own_pods import is_own
from springtide.model.scheduler_config import SchedulerConfiguration
from springtide.wire.origin import Origin

SCHEDULER_GROUP: Final = "kubescheduler.config.k8s.io"
SCHEDULER_KIND: Final = "KubeSchedulerConfiguration"
DEVICE_CONFIG_KEY: Final = "device-config.yaml"
# A HAMi device configuration has at least one of these sections.
_DEVICE_SECTIONS: Final = (
    "nvidia", "vnpus", "amd", "awsneuron", "biren", "cambricon", "enflame", "hcu", "hygon",
    "iluvatars", "kunlun", "metax", "mthreads", "vastai",
)  # fmt: skip


class LoadedSchedulerConfig(msgspec.Struct, frozen=True, kw_only=True):
    """A validated scheduler configuration and its location in the input."""

    configuration: SchedulerConfiguration
    origin: Origin


def is_device_config(value: Mapping[str, object]) -> bool:
    """Return whether a document without a kind is HAMi's device configuration."""
    return "kind" not in value and any(
        isinstance(value.get(section), dict | list) for section in _DEVICE_SECTIONS
    )


def is_own_config_map(config_map: Mapping[str, object]) -> bool:
    """Return whether a ConfigMap is labelled as a part of Springtide."""
    metadata = config_map.get("metadata")
    labels = metadata.get("labels") if isinstance(metadata, dict) else None
    return isinstance(labels, dict) and is_own(labels)


def embedded_configs(config_map: Mapping[str, object]) -> Iterator[tuple[str, str]]:
    """Yield the key and text of each ConfigMap entry that may hold a configuration."""
    data = config_map.get("data")
    for key, text in data.items() if isinstance(data, dict) else ():
        if isinstance(text, str) and (
            key == DEVICE_CONFIG_KEY or SCHEDULER_KIND in text or kueue_keys.CONFIG_GROUP in text
        ):
            yield key, text
