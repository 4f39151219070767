"""The pod selectors of Services and workload controllers."""

from collections.abc import Mapping

import msgspec

from springtide.base.selectors import LabelSelector

ControllerKey = tuple[str, str, str]
"""Kind, namespace and name of an object."""


class PodSelectors(msgspec.Struct, frozen=True, kw_only=True):
    """Service selectors by namespace, and controller selectors by controller.

    Services and ReplicationControllers select by plain label maps.
    """

    services: Mapping[str, tuple[Mapping[str, str], ...]] = {}
    controllers: Mapping[ControllerKey, LabelSelector | Mapping[str, str]] = {}
