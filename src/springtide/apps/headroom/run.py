"""One run of headroom: decoded input in, report out."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.headroom.compose import HeadroomResult, compose
from springtide.apps.headroom.plain_devices import plain_devices
from springtide.apps.headroom.pools import assign_pools
from springtide.apps.headroom.queries import HeadroomQuery, device_claim_notes
from springtide.apps.headroom.query_selection import HeadroomRequest, QuerySources, select_queries
from springtide.apps.headroom.report import HeadroomReport
from springtide.base.clock import Clock
from springtide.base.progress import ProgressReporter
from springtide.base.verbosity import LogLevel, VerboseLogger
from springtide.engine.gang.target import ExistingNodes
from springtide.engine.headroom import compute_headroom
from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.placement.classes import PodClassifier, without_quota
from springtide.engine.placement.tables import ClassTables
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState, open_cluster_state
from springtide.state.completeness import missing_objects
from springtide.state.device_problems import device_problems
from springtide.state.gang_fit import GangFitCache
from springtide.state.inputs import input_report
from springtide.state.reporter import NULL_REPORTER, Reporter
from springtide.state.schedulers import scheduler_notes
from springtide.wire.documents import DecodedInput

_PROBE_UID_PREFIX: Final = "asked about: "


def run(
    found: DecodedInput,
    request: HeadroomRequest,
    *,
    clock: Clock,
    manifests: Sequence[Pod] = (),
    onlooker: Reporter = NULL_REPORTER,
) -> HeadroomReport:
    """Return the report for the input; `manifests` are pods that are asked about, not counted.

    Raises `InvalidAsk` for an ask that makes no sense, and what planning raises for its input.
    """
    given = [_as_probe(pod, number) for number, pod in enumerate(manifests)]
    plain = [pod for pod in given if not pod.spec.device_claims]
    whole = replace(found, manifests=(*found.manifests, *plain))
    policies = request.policies
    probes = frozenset(pod.uid for pod in plain)
    with open_cluster_state(
        whole, policies=policies, calls=None, clock=clock, onlooker=onlooker, probes=probes
    ) as stage:
        picture = stage.picture
        subjects = _query_sources(found, stage, given)
        asked = select_queries(request, subjects, stage.families, stage.classifier)
        asks = _with_progress(asked.asks, onlooker.progress)
        answers = list(_evaluate(asks, stage.classifier, stage.tables))
        ground = ExistingNodes(stage.tables, Overlay(picture.ledger), stage.classifier)
        gangs = tuple(GangFitCache(picture.gangs, ground).all())
        account = stage.heard.account()
    _log_results(answers, onlooker.tell)
    waiting = [each.pod for each in asked.asks if each.source != "Ladder"]
    notes = (
        *device_claim_notes(subjects.pods),
        *picture.device_notes,
        *scheduler_notes(stage.judges, waiting, found.selecting),
        *account.notes,
    )
    return compose(
        answers,
        picture.ledger,
        assign_pools(picture.ledger, found.groups, by=request.by),
        left_out=asked.left_out,
        gangs=gangs,
        read=input_report(found, notes),
        problems=(
            *stage.problems,
            *missing_objects(found, (each.pod for each in asked.asks if each.source == "Given")),
            *device_problems(waiting, found, stage.device_models),
        ),
    )


def _log_results(answers: Iterable[HeadroomResult], tell: VerboseLogger) -> None:
    for each in answers:
        more = 0 if each.room is None else int(each.room.counts.sum())
        tell(LogLevel.DECISION, "room_counted", ask=each.asked.name, more=more)


def _with_progress(
    asks: Sequence[HeadroomQuery], progress: ProgressReporter
) -> Iterator[HeadroomQuery]:
    """Yield the asks, and say which one it is."""
    for number, each in enumerate(asks, start=1):
        progress.begin(f"Counting what fits: ask {number:,} of {len(asks):,}")
        yield each


def _as_probe(pod: Pod, number: int) -> Pod:
    """Return a manifest's pod under a uid that tells it from the pods of the input."""
    return replace(pod, uid=f"{_PROBE_UID_PREFIX}{number}", node_name="")


def _query_sources(found: DecodedInput, stage: ClusterState, given: Sequence[Pod]) -> QuerySources:
    picture = stage.picture
    names = frozenset(pod.uid for pod in given)
    stored = {pod.key for pod in found.pods}
    planned = (pod for pod in picture.waiting if pod.uid not in names and pod.key not in stored)
    return QuerySources(
        picture=picture,
        pods=(*found.pods, *planned),
        device_models=stage.device_models,
        plain=plain_devices(picture.ledger, found.device_objects),
        given=names,
        claiming=tuple(pod for pod in given if pod.spec.device_claims),
    )


def _evaluate(
    asks: Iterable[HeadroomQuery], classifier: PodClassifier, tables: ClassTables
) -> Iterator[HeadroomResult]:
    overlay, walks = Overlay(tables.ledger), ExactHeadroom(tables)
    for asked in asks:
        pod_class = classifier.classify(asked.pod)
        if asked.is_nobodys:
            pod_class = without_quota(pod_class)
        refusal = pod_class.refusal
        if refusal is not None:
            told = f"{refusal.text}; {refusal.detail}" if refusal.detail else refusal.text
            yield HeadroomResult(asked=replace(asked, denied=asked.denied or told), room=None)
        elif asked.denied:
            yield HeadroomResult(asked=asked, room=None)
        else:
            found = compute_headroom(pod_class, tables, overlay, walks)
            yield HeadroomResult(
                asked=asked, room=found if asked.rows is None else found.restrict(asked.rows)
            )
