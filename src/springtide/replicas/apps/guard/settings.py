"""Guard settings and their conversion from the configuration file."""

import msgspec
from msgspec.structs import replace

from springtide.replicas.apps.adapter.settings import ServedMetric, served_metric
from springtide.replicas.wire.config.guard import GuardDocument
from springtide.replicas.wire.scale_review import ScaledWorkloadRef
from springtide.wire.config.sections import seconds
from springtide.wire.origin import Origin


class GuardTimeouts(msgspec.Struct, frozen=True, kw_only=True):
    """Timeouts in seconds. `leave_s` is how long serving continues after SIGTERM."""

    request_s: float = 3.0
    leave_s: float = 0.0
    drain_s: float = 10.0


class GuardSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Settings of the guard.

    `index` is the metric of the highest index that holds state. A workload is guarded if it is
    `listed`, or if its label or annotation `mark` is "true".
    """

    index: ServedMetric
    mark: str = ""
    listed: frozenset[ScaledWorkloadRef] = frozenset()
    users: frozenset[str] = frozenset()
    groups: frozenset[str] = frozenset()
    deadlines: GuardTimeouts = GuardTimeouts()

    def is_exempt(self, user: str, groups: tuple[str, ...]) -> bool:
        return user in self.users or not self.groups.isdisjoint(groups)

    def of_kind(self, kind: str) -> ServedMetric:
        """Return the index metric for a workload kind."""
        return replace(self.index, kind=kind)


def guard_settings(document: GuardDocument, *, origin: Origin) -> GuardSettings:
    return GuardSettings(
        index=served_metric(document.index, ("index",), origin=origin),
        mark=document.mark,
        listed=frozenset(
            ScaledWorkloadRef(kind=entry.kind, namespace=entry.namespace, name=entry.name)
            for entry in document.workloads
        ),
        users=frozenset(document.exempt.users),
        groups=frozenset(document.exempt.groups),
        deadlines=GuardTimeouts(
            request_s=seconds(document.request_timeout, ("requestTimeout",), origin=origin),
            leave_s=seconds(document.shutdown_delay, ("shutdownDelay",), origin=origin),
        ),
    )
