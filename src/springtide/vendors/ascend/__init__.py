"""Ascend NPUs as HAMi shares them: whole chips, templates, modules of two, or the soft split.

All chip models form one family, because HAMi matches a request against all chips of a node by a
substring of their type.
"""

from typing import Final

from springtide.engine.devices.family import DeviceFamily
from springtide.vendors.ascend.config import AscendConfig, config_from
from springtide.vendors.ascend.family import Ascend
from springtide.vendors.ascend.request import AscendPodRequest

FAMILY: Final[DeviceFamily] = Ascend()
"""The family with the chips of HAMi's chart and its default policies."""

__all__ = ["FAMILY", "Ascend", "AscendConfig", "AscendPodRequest", "config_from"]
