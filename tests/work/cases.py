"""The list of cases. A case is a report or a server, an input, and two sizes of that input."""

import inspect
from collections.abc import Callable

import msgspec

from bench.realistic_features import node_pools
from springtide.runtime import virtual_time
from tests.support.builders.plain_pods import Json
from tests.work import reports, servers
from tests.work.clusters import (
    backlog,
    full,
    production,
    production_at_night,
    quiet,
    roomy,
    whole_cards,
    whole_cards_at_night,
)
from tests.work.counter import CallCounter
from tests.work.features import (
    affinity,
    backed,
    claims,
    gangs,
    hami,
    karpenter,
    profile,
    queues,
    shapes,
    spread,
    sweep,
    topology,
    volcano_gangs,
    volumes,
)


class Case(msgspec.Struct, frozen=True, kw_only=True):
    """`work` receives the cluster with its features, or the size if there is no `cluster`.

    `twin` is the variant of the same subject that lacks only the feature.
    """

    subject: str
    variant: str
    twin: str
    sizes: tuple[int, int]
    work: Callable[..., object]
    cluster: Callable[[int], list[Json]] | None
    features: tuple[Callable[[list[Json]], None], ...]

    @property
    def name(self) -> str:
        return f"{self.subject}/{self.variant}"

    def run(self, size: int, counter: CallCounter) -> None:
        given = size if self.cluster is None else self.cluster(size)
        for feature in self.features:
            feature(given)
        result = self.work(given, counter)
        if inspect.iscoroutine(result):
            virtual_time.run(result)


def plain(subject, work, cluster=None, *features, variant="plain", sizes=(6, 24)) -> Case:
    """Return a case without a twin."""
    return Case(
        subject=subject,
        variant=variant,
        twin="",
        sizes=sizes,
        work=work,
        cluster=cluster,
        features=features,
    )


def beside(twin: Case, *features) -> list[Case]:
    """Return a case for each feature, which is added to the twin's cluster."""
    return [
        differing(twin, feature.__name__, features=(*twin.features, feature))
        for feature in features
    ]


def in_each_form(subject, work, cluster) -> list[Case]:
    """Return small cases of the benchmark `twins`: one with a device plugin, and both DRA forms."""
    control = plain(subject, work, cluster, variant="twin-plugin", sizes=(30, 60))
    return [
        control,
        differing(control, "twin-claims", features=(claims,)),
        differing(control, "twin-backed", features=(backed,)),
    ]


def with_node_pools(subject, work, cluster) -> list[Case]:
    """Return a case on the production-like cluster, and one with open NodePools."""
    twin = plain(subject, work, cluster, **PRODUCTION)
    return [twin, *beside(twin, node_pools)]


def differing(twin: Case, variant: str, **changes) -> Case:
    return msgspec.structs.replace(twin, variant=variant, twin=twin.variant, **changes)


PRODUCTION = {"variant": "production", "sizes": (30, 60)}

PLAN = plain("plan", reports.plan, full)
PLAN_PRODUCTION = plain("plan", reports.plan_with_queues, production, **PRODUCTION)
PLAN_GANGS = plain("plan", reports.plan_without_new_nodes, roomy, gangs, variant="fitting-gangs")
PLAN_OPTIMIZED = plain("plan-optimize", reports.plan_optimized, full, sizes=(3, 12))
WHY = plain("why", reports.why, full, sizes=(3, 12))
WHY_FILE = plain("why-f", reports.why_of_job_set, quiet, sizes=(12, 48))
USAGE = plain("usage", reports.usage, full)
HEADROOM = plain("headroom", reports.headroom, full)
CONSOLIDATE = plain("consolidate", reports.consolidate, quiet, sizes=(4, 12))
REPLAY = plain("replay", reports.replay, full)
GANG_PLAN = plain("gang-plan", reports.gang_plan, roomy, gangs)
AUTOSCALER = plain("autoscaler-start", servers.autoscaler_start, full)
AUTOSCALER_LATER = plain("autoscaler-later", servers.autoscaler_later_loops, quiet, sizes=(3, 6))
GANG_SCHEDULER = plain("gang-scheduler", servers.gang_scheduler, roomy, volcano_gangs)

_CASES = [
    PLAN,
    *beside(PLAN, claims, backed, hami, karpenter, sweep, shapes, spread, affinity, volumes, gangs),
    *beside(PLAN, profile),
    differing(PLAN, "queues", features=(queues,), work=reports.plan_with_queues),
    differing(PLAN, "yaml", work=reports.plan_from_yaml),
    PLAN_GANGS,
    *beside(PLAN_GANGS, topology),
    plain("plan", reports.plan, backlog, variant="backlog", sizes=(3, 12)),
    plain("plan", reports.plan, backlog, variant="many-pods", sizes=(51, 102)),
    PLAN_PRODUCTION,
    differing(
        PLAN_PRODUCTION, "node_pools", features=(node_pools,), work=reports.plan_beside_karpenter
    ),
    *in_each_form("plan", reports.plan_with_queues, whole_cards),
    PLAN_OPTIMIZED,
    *beside(PLAN_OPTIMIZED, hami),
    WHY,
    *beside(WHY, claims, backed, hami, karpenter, sweep, queues),
    *with_node_pools("why", reports.why, production),
    *in_each_form("why", reports.why, whole_cards),
    WHY_FILE,
    differing(WHY_FILE, "anti-affinity", work=reports.why_of_exclusive_job_set),
    USAGE,
    *beside(USAGE, claims, backed, hami, karpenter, sweep),
    *with_node_pools("usage", reports.usage, production),
    *in_each_form("usage", reports.usage, whole_cards),
    HEADROOM,
    *beside(HEADROOM, claims, backed, hami),
    CONSOLIDATE,
    *beside(CONSOLIDATE, claims, backed, hami, karpenter, spread),
    plain("consolidate", reports.consolidate_in_order, quiet, variant="in-order", sizes=(8, 18)),
    *with_node_pools("consolidate", reports.consolidate, production_at_night),
    *in_each_form("consolidate", reports.consolidate, whole_cards_at_night),
    plain("consolidate-optimize", reports.consolidate_optimized, quiet),
    REPLAY,
    *beside(REPLAY, hami),
    GANG_PLAN,
    *beside(GANG_PLAN, claims, backed, topology),
    plain("ui-export", reports.export_page, full, sizes=(3, 12)),
    plain("groups", reports.groups, full),
    plain("snapshot-anonymise", reports.snapshot, full),
    plain("profile-capture", reports.capture_profile, full, hami),
    AUTOSCALER,
    *beside(AUTOSCALER, claims, backed, hami, sweep),
    AUTOSCALER_LATER,
    *beside(AUTOSCALER_LATER, claims, backed, hami),
    plain("companion", servers.companion),
    GANG_SCHEDULER,
    *beside(GANG_SCHEDULER, claims, backed, topology),
    plain("extender", servers.extender, sizes=(24, 96)),
    plain("simulation-filter", servers.simulation_filter, sizes=(24, 96)),
    plain("simulation-session", servers.simulation_session, sizes=(24, 96)),
    plain("replica-members", servers.replica_members, sizes=(3, 12)),
    plain("adapter", servers.adapter),
]
CASES = {case.name: case for case in _CASES}
assert len(CASES) == len(_CASES), "Two cases have the same name."
