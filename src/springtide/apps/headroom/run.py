"""Computes the headroom report for decoded input."""

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from springtide.apps.headroom.compose import HeadroomResult, compose
from springtide.apps.headroom.plain_devices import plain_devices
from springtide.apps.headroom.pools import assign_pools
from springtide.apps.headroom.queries import HeadroomQuery, device_claim_notes
from springtide.apps.headroom.query_selection import (
    HeadroomRequest,
    QuerySources,
    select_queries,
)
from springtide.apps.headroom.report import HeadroomReport, QueueRoom
from springtide.base.clock import Clock
from springtide.base.formatting import join_truncated
from springtide.base.progress import ProgressReporter
from springtide.base.verbosity import LogLevel, VerboseLogger
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.engine.headroom import compute_headroom
from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.placement.classes import PodClassifier, without_quota
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.device_causes import DeviceCauses
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.state.checks.completeness import headroom_problems
from springtide.state.claim_charges import ClaimCharges
from springtide.state.cluster_state import ClusterState
from springtide.state.evaluation import Demand, evaluate
from springtide.state.gang_policies.gang_fit import GangFitCache, find_policy_jobs
from springtide.state.queues.admission import AdmittedState
from springtide.state.quota_admission import QuotaAdmission
from springtide.state.relevance import Subject
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.state.usage.devices import count_devices
from springtide.state.usage.dra_devices import dra_devices
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.apps.headroom.queues import QueueHeadroom
    from springtide.state.gang_policies.policy_jobs import PolicyJobs
    from springtide.state.queues.quotas import QueueQuotas

_COUNT_MAX: Final = 2**62
_PROBE_UID_PREFIX: Final = "asked about: "


def run(
    found: DecodedInput,
    request: HeadroomRequest,
    *,
    clock: Clock,
    manifests: Sequence[Pod] = (),
    onlooker: Reporter = NULL_REPORTER,
) -> HeadroomReport:
    """Return the report. `manifests` are evaluated but consume no capacity.

    Raises `InvalidAskError` and the errors of `evaluate`.
    """
    probes = [_as_probe(pod, number) for number, pod in enumerate(manifests)]
    evaluation = evaluate(
        found, request.policies, scope=None, demand=Demand.BOOKED, probes=probes, reporter=onlooker
    )
    decoded, state = evaluation.decoded, evaluation.state
    snapshot, quotas = state.snapshot, _queue_quotas(decoded, state)
    # A shape is counted in all flavors of its queue, not only in the one that admits its first pod.
    sources = _query_sources(found, evaluation.submitted, probes)
    sources = replace(sources, queues_of=quotas.queues_of if quotas else None)
    selected = select_queries(request, sources, state.families, state.classifier)
    queries = _with_progress(selected.queries, onlooker.progress)
    results = list(_evaluate(queries, state.classifier, state.tables))
    results = [_within_quota(result, found) for result in results]
    jobs = find_policy_jobs(decoded, state)
    results = [_within_policy(result, jobs) for result in results]
    existing = ExistingNodes(state.tables, Overlay(snapshot.ledger), state.classifier)
    gangs = tuple(GangFitCache(snapshot.gangs, existing, jobs).all())
    rooms: tuple[QueueRoom, ...] = ()
    if quotas:
        queues = _queue_headroom(quotas, state, sources, jobs)
        results, rooms = list(map(queues.within_queues, results)), tuple(queues.rooms())
        first_uids = (gang.pods[0].uid for gang in snapshot.gangs)
        gangs = tuple(map(queues.with_hold, gangs, first_uids, strict=False))
    _log_results(results, onlooker.tell)
    queried = [query.pod for query in selected.queries if query.source != "Ladder"]
    bound = {pod.uid: pod for pod in found.pods if pod.node_name}
    dra = dra_devices(snapshot.ledger, found.device_objects, found.pods)
    causes = DeviceCauses(
        snapshot.ledger, snapshot.evictable.residents, found.device_objects, found.daemon_sets
    )
    in_gangs = [pod for gang in snapshot.gangs for pod in gang.pods]
    counted = [*(query.pod for query in selected.queries), *in_gangs]
    outcome = evaluation.conclude(
        subject=Subject(pods=counted, covers_manifests=True, counts_nodes=True),
        problems=(
            *dra.problems,
            *(jobs.problems if jobs else ()),
            *headroom_problems(decoded, state, [bound.get(pod.uid, pod) for pod in queried]),
        ),
        notes=(
            *([f"Not counted: {idle}."] if (idle := causes.describe_unadvertised()) else ()),
            *device_claim_notes(sources.pods, found.device_objects),
            *_buffer_notes(found),
        ),
        scheduled=queried,
    )
    report = compose(
        results,
        snapshot.ledger,
        assign_pools(snapshot.ledger, found.groups, by=request.by, dra=dra),
        omitted=selected.omitted,
        gangs=gangs,
        devices=count_devices(found, state, dra),
        outcome=outcome,
    )
    return replace(report, queues=rooms)


def _buffer_notes(decoded: DecodedInput) -> Iterator[str]:
    if names := [buffer.key for buffer in decoded.capacity_buffers if buffer.is_open]:
        yield f"The room of a CapacityBuffer counts as free, because any pod may take it: {join_truncated(names)}."


def _queue_quotas(decoded: DecodedInput, state: AdmittedState) -> QueueQuotas | None:
    if not (decoded.queues or decoded.kueue):
        return None
    # Imported late to keep start-up fast.
    from springtide.state.queues.quotas import QueueQuotas  # noqa: PLC0415

    return QueueQuotas(decoded, state)


def _queue_headroom(
    quotas: QueueQuotas, state: AdmittedState, sources: QuerySources, jobs: PolicyJobs | None
) -> QueueHeadroom:
    from springtide.apps.headroom.queues import QueueHeadroom  # noqa: PLC0415 - as above

    def count(query: HeadroomQuery) -> int:
        (result,) = _evaluate((query,), state.classifier, state.tables)
        headroom = _within_policy(result, jobs).headroom
        return 0 if headroom is None else int(headroom.counts.sum())

    request = HeadroomRequest(about=("ladder",))
    ladder = select_queries(request, sources, state.families, state.classifier).queries
    return QueueHeadroom(quotas, state, [query for query in ladder if query.portion == "1"], count)


def _within_policy(result: HeadroomResult, jobs: PolicyJobs | None) -> HeadroomResult:
    if jobs is None or result.headroom is None:
        return result
    return replace(result, headroom=jobs.limit_headroom(result.query.pod, result.headroom))


def _within_quota(result: HeadroomResult, decoded: DecodedInput) -> HeadroomResult:
    """Cap the count for a manifest by the ResourceQuotas of its namespace."""
    query = result.query
    if result.headroom is None or query.source != "Given" or query.is_synthetic:
        return result
    quotas = [quota for quota in decoded.quotas if quota.namespace == query.pod.namespace]
    claims = ClaimCharges(decoded.device_objects, decoded.nodes)
    allowance = QuotaAdmission(quotas, claims, decoded.pods).allowance(query.pod)
    if allowance is None:
        return result
    count, limit = allowance
    rejection = Rejection(rule="ResourceQuota", reasons=(f"exceeded {limit}",))
    return replace(result, headroom=result.headroom.capped(min(count, _COUNT_MAX), rejection))


def _log_results(results: Iterable[HeadroomResult], log: VerboseLogger) -> None:
    for result in results:
        more = 0 if result.headroom is None else int(result.headroom.counts.sum())
        log(LogLevel.DECISION, "room_counted", ask=result.query.name, more=more)


def _with_progress(
    queries: Sequence[HeadroomQuery], progress: ProgressReporter
) -> Iterator[HeadroomQuery]:
    for number, query in enumerate(queries, start=1):
        progress.begin(f"Evaluating pod shape {number:,} of {len(queries):,}")
        yield query


def _as_probe(pod: Pod, number: int) -> Pod:
    """Give a manifest's pod a UID that cannot collide with the input."""
    return replace(pod, uid=f"{_PROBE_UID_PREFIX}{number}", node_name="")


def _query_sources(
    decoded: DecodedInput, state: ClusterState, probes: Sequence[Pod]
) -> QuerySources:
    snapshot = state.snapshot
    uids = frozenset(pod.uid for pod in probes)
    stored = {pod.key for pod in decoded.pods}
    planned = (pod for pod in snapshot.pending if pod.uid not in uids and pod.key not in stored)
    return QuerySources(
        snapshot=snapshot,
        pods=(*decoded.pods, *planned),
        device_models=state.device_models,
        plain=plain_devices(snapshot.ledger, decoded.device_objects),
        manifest_uids=uids,
        devices=decoded.device_objects,
    )


def _evaluate(
    queries: Iterable[HeadroomQuery], classifier: PodClassifier, tables: ClassTables
) -> Iterator[HeadroomResult]:
    overlay, exact = Overlay(tables.ledger), ExactHeadroom(tables)
    for query in queries:
        pod_class = classifier.classify(query.pod)
        if query.is_synthetic:
            pod_class = without_quota(pod_class)
        rejection = pod_class.rejection
        if rejection is not None:
            text = f"{rejection.text}; {rejection.detail}" if rejection.detail else rejection.text
            yield HeadroomResult(query=replace(query, denied=query.denied or text), headroom=None)
        elif query.denied:
            yield HeadroomResult(query=query, headroom=None)
        else:
            headroom = compute_headroom(pod_class, tables, overlay, exact)
            yield HeadroomResult(
                query=query,
                headroom=headroom if query.rows is None else headroom.restrict(query.rows),
            )
