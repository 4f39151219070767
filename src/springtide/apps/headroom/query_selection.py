"""Selects the headroom queries: explicit ones, existing pod shapes and the ladder."""

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final, Literal

import msgspec

from springtide.apps.headroom import ladder, queries, synthetic_pods
from springtide.apps.headroom.plain_devices import PlainDevices
from springtide.apps.headroom.queries import HeadroomQuery
from springtide.apps.headroom.synthetic_pods import SyntheticPodContext
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.placement.classes import PodClassifier
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.state.devices.models import DeviceModelSelector
from springtide.state.registry import PlacementPolicies
from springtide.state.snapshot import ClusterSnapshot

QueryKind = Literal["given", "pods", "ladder"]
DEFAULT_SCHEDULER: Final = "default-scheduler"


class HeadroomRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Options of a headroom run.

    `about` selects the kinds of query. It defaults to the explicit ones, or without any, to pods
    and the ladder. `asks_max` limits the queries derived from pods. `by` is a label, `group` or
    `devices`.
    """

    asks: tuple[str, ...] = ()
    about: tuple[QueryKind, ...] = ()
    asks_max: int = 10
    by: str = ""
    policies: PlacementPolicies = PlacementPolicies()


class QuerySources(msgspec.Struct, frozen=True, kw_only=True, dict=True):
    """The pods from which queries are derived.

    `manifest_uids` are the pods from `--manifest`.
    Pods for which `queues_of` differs have separate quotas, so they do not share a query.
    """

    snapshot: ClusterSnapshot
    pods: Sequence[Pod]
    device_models: DeviceModelSelector | None = None
    plain: PlainDevices = PlainDevices()
    manifest_uids: frozenset[str] = frozenset()
    devices: DraObjects = DraObjects()
    queues_of: Callable[[Pod], Hashable] | None = None

    @cached_property
    def queryable(self) -> Collection[Pod]:
        """Return the pods of which a copy could run, one for each name."""
        return {
            pod.key: pod for pod in self.pods if queries.is_queryable(pod, self.devices)
        }.values()


class SelectedQueries(msgspec.Struct, frozen=True, kw_only=True):
    """The queries to evaluate, and how many pod shapes were omitted."""

    queries: tuple[HeadroomQuery, ...]
    omitted: int


def synthetic_context(
    sources: QuerySources, families: Mapping[str, DeviceFamily]
) -> SyntheticPodContext:
    ledger = sources.snapshot.ledger
    # Without a configuration, the name of HAMi's scheduler would only exclude the plain nodes.
    is_configured = sources.device_models is None or bool(sources.device_models.profiles)
    return SyntheticPodContext(
        families=families,
        types=ladder.device_types(ledger),
        tolerations=synthetic_pods.tolerations(ledger, sources.plain.rows),
        device_models=sources.device_models,
        plain=sources.plain,
        scheduler=_scheduler(sources.queryable, families) if is_configured else DEFAULT_SCHEDULER,
    )


def select_queries(
    request: HeadroomRequest,
    sources: QuerySources,
    families: Mapping[str, DeviceFamily],
    classifier: PodClassifier,
) -> SelectedQueries:
    """Return the queries in the order of `request.about`."""
    has_explicit = bool(request.asks or sources.manifest_uids)
    kinds = request.about or (("given",) if has_explicit else ("pods", "ladder"))
    ledger, pods = sources.snapshot.ledger, sources.queryable
    context = synthetic_context(sources, families)
    pod_queries = queries.from_pods(pods, classifier, sources.queues_of) if "pods" in kinds else []
    by_kind: Mapping[QueryKind, Sequence[HeadroomQuery]] = {
        # Always parsed, so that an invalid --requests fails even if it is not selected.
        "given": [
            *(synthetic_pods.parse_query(text, context) for text in request.asks),
            *_manifest_queries(sources, classifier),
        ],
        "pods": pod_queries[: request.asks_max],
        "ladder": ladder.ladder(ledger, context) if "ladder" in kinds else (),
    }
    return SelectedQueries(
        queries=tuple(query for name in dict.fromkeys(kinds) for query in by_kind[name]),
        omitted=max(0, len(pod_queries) - request.asks_max),
    )


def _manifest_queries(sources: QuerySources, classifier: PodClassifier) -> Iterator[HeadroomQuery]:
    snapshot, uids = sources.snapshot, sources.manifest_uids
    yield from queries.from_manifests(
        (pod for pod in snapshot.pending if pod.uid in uids), classifier, sources.queues_of
    )
    denied = [pair for pair in (*snapshot.denied, *snapshot.blocked) if pair[0].uid in uids]
    for pod, reason in denied:
        yield HeadroomQuery(name=pod.key, source="Given", text=pod.name, pod=pod, denied=reason)


def _scheduler(pods: Iterable[Pod], families: Mapping[str, DeviceFamily]) -> str:
    """Return the most common scheduler name among device pods."""
    managed = frozenset(name for family in families.values() for name in family.resource_names())
    counts = Counter(pod.spec for pod in pods)
    names: Counter[str] = Counter()
    for spec, count in counts.items():
        quantities = (pair for c in spec.containers for pair in (*c.limits, *c.requests))
        if any(name in managed for name, _ in quantities):
            names[spec.scheduler_name] += count
    return names.most_common(1)[0][0] if names else DEFAULT_SCHEDULER
