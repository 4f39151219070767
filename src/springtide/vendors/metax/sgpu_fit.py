"""Placement of MetaX sGPUs by QoS policy, application class and link zone.

Pods on one device have the same QoS policy. Pods with an application class share only with each
other, and an offline pod never joins an online one. A share's tenant is `<class>/<QoS policy>`, and a
device's link zone is its `network`.
"""

from collections.abc import Iterator, Mapping
from functools import lru_cache
from itertools import chain
from typing import Final

from msgspec.structs import replace

from springtide.engine.devices import checks
from springtide.engine.devices.networks import group_by_network
from springtide.engine.devices.order import SPREAD
from springtide.engine.devices.standard_checks import (
    CoreCheck,
    IdCheck,
    MemoryCheck,
    ScalarCheck,
    SlotCheck,
    StandardTrial,
)
from springtide.engine.devices.standard_fit import StandardFit
from springtide.engine.devices.standard_request import (
    ChipRequest,
    StandardPodRequest,
)
from springtide.engine.devices.trial import PERCENT
from springtide.model.device import (
    Allocation,
    DeviceGrant,
    DeviceUsage,
    DeviceView,
)
from springtide.model.rejection import Rejection
from springtide.wire.hami.numbers import parse_bool

QOS: Final = "metax-tech.com/sgpu-qos-policy"
APP_CLASS: Final = "metax-tech.com/sgpu-app-class"
TOPOLOGY_AWARE: Final = "metax-tech.com/sgpu-topology-aware"
ONLINE: Final = "online"
OFFLINE: Final = "offline"
QOS_POLICIES: Final = ("best-effort", "fixed-share", "burst-share")
_BONUS_SCALE: Final = 10_000


def tenant_of(options: Mapping[str, str]) -> str:
    """Return the tenant of a pod with these annotations; online pods have no QoS policy."""
    app_class = options.get(APP_CLASS, "")
    return f"{app_class}/{'' if app_class == ONLINE else options.get(QOS, '')}"


class TenantCheck(ScalarCheck):
    """The pod may share the device with the pods that are on it."""

    def __init__(self, pod: StandardPodRequest, request: ChipRequest) -> None:
        super().__init__(pod, request)
        self._class, _, self._qos = tenant_of(dict(pod.options)).partition("/")

    def scalar(self, trial: StandardTrial, position: int) -> int:
        if not trial.slots[position]:
            return 0
        usage = trial.uses[position]
        online, offline = _class_counts(usage.tenants)
        has_class = self._class in {ONLINE, OFFLINE}
        if has_class != bool(online or offline) or (online and self._class == OFFLINE):
            return checks.OTHER_APP_CLASS
        is_used_by_pod = trial.slots[position] > usage.slots
        if self._class == ONLINE or self.request.cores == PERCENT or is_used_by_pod:
            return 0
        # The device plugin reports a new policy with a delay, so the pods' policy comes first.
        policy = max((tenant.partition("/")[2] for tenant in usage.tenants), default="")
        if policy and (usage.slots, usage.cores) == (1, PERCENT):
            return 0
        policy = policy or dict(trial.devices[position].status).get(QOS, "")
        return 0 if policy in {"", self._qos} else checks.OTHER_QOS


class SgpuRequest(ChipRequest, frozen=True):
    """A request whose cores are not capped at 100."""

    @property
    def granted_cores(self) -> int:
        return self.cores


class ReservedCoreCheck(CoreCheck):
    """The standard check, except for online pods, which reserve no cores."""

    def applies(self) -> bool:
        return (APP_CLASS, ONLINE) not in self.pod.options


class SgpuFit(StandardFit):
    device_checks = (TenantCheck, IdCheck, SlotCheck, MemoryCheck, ReservedCoreCheck)
    unhealthy_code = checks.SGPU_UNHEALTHY

    def __init__(self, pod: StandardPodRequest) -> None:
        super().__init__(pod)
        options = dict(pod.options)
        self._tenant = tenant_of(options)
        self._class = options.get(APP_CLASS, "")
        is_aware = parse_bool(options.get(TOPOLOGY_AWARE, "")) is True
        is_exclusive = any(request.cores == PERCENT for request in pod.all_requests())
        self.has_bonus = self._class == ONLINE or (is_aware and is_exclusive)

    def place(self, view: DeviceView, ranks: tuple[int, ...] = ()) -> Allocation | Rejection:
        result = super().place(view, ranks)
        return result if isinstance(result, Rejection) else replace(result, tenant=self._tenant)

    def select(
        self, request: ChipRequest, trial: StandardTrial, passing: Iterator[int]
    ) -> list[int]:
        if self._class != ONLINE and (self._class or request.cores != PERCENT):
            return super().select(request, trial, passing)
        free, count = list(passing), request.count
        if len(free) <= count:
            return free
        if self._class == ONLINE:
            return sorted(free, key=lambda position: _online_sort_key(trial.uses[position]))[:count]
        zones, others = group_by_network(trial.devices, free)
        zones.sort(key=len)
        sufficient = (zone for zone in zones if len(zone) >= count)
        return next(sufficient, [*chain(*zones), *others])[:count]

    def grant(self, request: ChipRequest, trial: StandardTrial, position: int) -> DeviceGrant:
        grant = super().grant(request, trial, position)
        return replace(grant, cores=0) if self._class == ONLINE else grant

    def bonus(self, view: DeviceView, chosen: list[list[int]]) -> float:
        picked = set(chain(*chosen))
        if self._class == ONLINE:
            counts = (_class_counts(view.usages[position].tenants) for position in picked)
            score = -sum(20 * on + 2 * off if on else 100 * off for on, off in counts)
        else:
            idle = {position for position, usage in enumerate(view.usages) if not usage.slots}
            own, before, after = (
                _link_score(view, group) for group in (picked, idle, idle - picked)
            )
            score = 10 * own - (before - own - after)
        return score * (-_BONUS_SCALE if self.pod.node_policy == SPREAD else _BONUS_SCALE)


@lru_cache(maxsize=1024)
def _class_counts(tenants: tuple[str, ...]) -> tuple[int, int]:
    classes = [tenant.partition("/")[0] for tenant in tenants]
    return classes.count(ONLINE), classes.count(OFFLINE)


def _online_sort_key(usage: DeviceUsage) -> tuple[bool, int, int]:
    """Order devices for an online pod, which avoids slowing down offline-only devices."""
    online, offline = _class_counts(usage.tenants)
    return offline > 0 and not online, online, offline


def _link_score(view: DeviceView, positions: set[int]) -> int:
    """Return 10 for each pair of these devices that shares a link zone."""
    zones, _ = group_by_network(view.inventory.devices, positions)
    return sum(5 * len(zone) * (len(zone) - 1) for zone in zones)
