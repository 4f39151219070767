"""The scheduler extender and admission webhook that replace HAMi's scheduler.

`server` wires the parts together. `driver` owns the `DeviceScheduler`, `informers` feed it cluster
events, and `api_writer` executes its commands. `endpoints` declares the HTTP API and `handlers`
implements it.
"""

from springtide.apps.extender.server import ExtenderClocks, ExtenderServer
from springtide.apps.extender.settings import (
    ExtenderDeadlines,
    ExtenderLimits,
    ExtenderSettings,
    PlacementSettings,
)

__all__ = [
    "ExtenderClocks",
    "ExtenderDeadlines",
    "ExtenderLimits",
    "ExtenderServer",
    "ExtenderSettings",
    "PlacementSettings",
]
