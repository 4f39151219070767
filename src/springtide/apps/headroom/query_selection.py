"""Selects the headroom queries: explicit ones, existing pod shapes and the ladder."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, Literal

import msgspec

from springtide.apps.headroom import ladder, queries, synthetic_pods
from springtide.apps.headroom.plain_devices import PlainDevices
from springtide.apps.headroom.queries import HeadroomQuery
from springtide.apps.headroom.synthetic_pods import SyntheticPodContext
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.placement.classes import PodClassifier
from springtide.model.pod import Pod
from springtide.state.device_models import DeviceModelSelector
from springtide.state.registry import PlacementPolicies
from springtide.state.snapshot import ClusterSnapshot

QueryKind = Literal["given", "pods", "ladder"]
CLAIMS: Final = "it claims devices (resourceClaims), which headroom does not evaluate"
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


class QuerySources(msgspec.Struct, frozen=True, kw_only=True):
    """The pods from which queries are derived.

    `given` are the UIDs of pods from `--manifest`; `claiming` are those with resource claims.
    """

    picture: ClusterSnapshot
    pods: Sequence[Pod]
    device_models: DeviceModelSelector | None = None
    plain: PlainDevices = PlainDevices()
    given: frozenset[str] = frozenset()
    claiming: tuple[Pod, ...] = ()


class SelectedQueries(msgspec.Struct, frozen=True, kw_only=True):
    """The queries to evaluate, and how many pod shapes were omitted."""

    asks: tuple[HeadroomQuery, ...]
    left_out: int


def select_queries(
    request: HeadroomRequest,
    subjects: QuerySources,
    families: Mapping[str, DeviceFamily],
    classifier: PodClassifier,
) -> SelectedQueries:
    """Return the queries in the order of `request.about`."""
    has_given = bool(request.asks or subjects.given or subjects.claiming)
    about = request.about or (("given",) if has_given else ("pods", "ladder"))
    ledger = subjects.picture.ledger
    pods = {pod.key: pod for pod in subjects.pods if queries.is_queryable(pod)}.values()
    # Without a configuration, the name of HAMi's scheduler would only exclude the plain nodes.
    is_configured = subjects.device_models is None or bool(subjects.device_models.profiles)
    context = SyntheticPodContext(
        families=families,
        types=ladder.device_types(ledger),
        tolerations=synthetic_pods.tolerations(ledger, subjects.plain.rows),
        device_models=subjects.device_models,
        plain=subjects.plain,
        scheduler=_scheduler(pods, families) if is_configured else DEFAULT_SCHEDULER,
    )
    of_pods = queries.from_pods(pods, classifier) if "pods" in about else []
    found: Mapping[QueryKind, Sequence[HeadroomQuery]] = {
        # Always parsed, so that an invalid --ask fails even if it is not selected.
        "given": [
            *(synthetic_pods.parse_query(text, context) for text in request.asks),
            *_manifest_queries(subjects, classifier),
        ],
        "pods": of_pods[: request.asks_max],
        "ladder": ladder.ladder(ledger, context) if "ladder" in about else (),
    }
    return SelectedQueries(
        asks=tuple(each for name in dict.fromkeys(about) for each in found[name]),
        left_out=max(0, len(of_pods) - request.asks_max),
    )


def _manifest_queries(sources: QuerySources, classifier: PodClassifier) -> Iterator[HeadroomQuery]:
    snapshot, given = sources.picture, sources.given
    yield from queries.from_manifests(
        (pod for pod in snapshot.waiting if pod.uid in given), classifier
    )
    claiming = [(pod, CLAIMS) for pod in sources.claiming]
    denied = [each for each in (*snapshot.denied, *snapshot.apart) if each[0].uid in given]
    for pod, why in (*claiming, *denied):
        yield HeadroomQuery(name=pod.key, source="Given", text=pod.name, pod=pod, denied=why)


def _scheduler(pods: Iterable[Pod], families: Mapping[str, DeviceFamily]) -> str:
    """Return the most common scheduler name among device pods."""
    managed = frozenset(name for each in families.values() for name in each.resource_names())
    counts = Counter(pod.spec for pod in pods)
    names: Counter[str] = Counter()
    for spec, count in counts.items():
        stated = (pair for each in spec.containers for pair in (*each.limits, *each.requests))
        if any(name in managed for name, _ in stated):
            names[spec.scheduler_name] += count
    return names.most_common(1)[0][0] if names else DEFAULT_SCHEDULER
