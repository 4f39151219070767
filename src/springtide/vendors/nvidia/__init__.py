"""NVIDIA GPUs as HAMi shares them: by memory, cores and slots, or as MIG instances.

`request` and `admission` parse pods, and `codec` handles annotations. `fit` places a pod exactly on
one node, `vector` filters many nodes at once, and a test keeps the two consistent.
"""

from typing import Final

from springtide.engine.devices.family import DeviceFamily
from springtide.vendors.nvidia.config import NvidiaConfig, config_from
from springtide.vendors.nvidia.family import Nvidia
from springtide.vendors.nvidia.request import NvidiaPodRequest

FAMILY: Final[DeviceFamily] = Nvidia()
"""The family with HAMi's default resource names and policies."""

__all__ = ["FAMILY", "Nvidia", "NvidiaConfig", "NvidiaPodRequest", "config_from"]
