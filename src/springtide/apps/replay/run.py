"""Computes the replay report for decoded input."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from types import MappingProxyType
from typing import Final

import msgspec

from springtide.apps.replay import policy_run
from springtide.apps.replay.compose import ReplayDiagnostics, compose
from springtide.apps.replay.policies import RECORDED, parse_policy_pair
from springtide.apps.replay.policy_run import PodSequence, PolicyRun
from springtide.apps.replay.report import ReplayReport
from springtide.apps.replay.scenario import ReplayScenario, build_scenario, sort_by_creation
from springtide.apps.replay.trace import PodLifetime
from springtide.base.clock import Clock
from springtide.engine.replay import TimelineEvent, arrivals_only, build_timeline
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.cluster_state import ClusterState, open_cluster_state
from springtide.state.inputs import InvalidInputError, families_of, input_report
from springtide.state.registry import PlacementPolicies
from springtide.state.reporter import NULL_REPORTER, Reporter
from springtide.state.schedulers import scheduler_notes
from springtide.state.text import pluralize
from springtide.wire.documents import DecodedInput
from springtide.wire.hami import keys

_POLICY_ANNOTATIONS: Final = frozenset({keys.NODE_POLICY, keys.DEVICE_POLICY})

__all__ = ["PodLifetime", "ReplayRequest", "run"]

NOT_RECORDED: Final = (
    "No replayed pod is bound to a node in the input, so there is no recorded placement to compare "
    "with. Pass two policies: --policy binpack/spread --against spread/binpack."
)
TWICE_RECORDED: Final = (
    "--policy and --against cannot both be 'recorded'. Set one of them to a policy."
)


class ReplayRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Options of a replay.

    `stays` maps `namespace/name` to creation and deletion times, and enables departures.
    """

    policy: str = "binpack/spread"
    against: str = RECORDED
    is_devices_only: bool = False
    stays: Mapping[str, PodLifetime] = MappingProxyType({})


class ReplayPass(msgspec.Struct, frozen=True, kw_only=True):
    """One policy's run, with its pods (`cast`), skipped pods (`apart`) and diagnostics."""

    run: PolicyRun
    cast: PodSequence
    apart: tuple[tuple[Pod, str], ...]
    notes: tuple[str, ...]
    problems: tuple[InputProblem, ...]


def run(
    found: DecodedInput, request: ReplayRequest, *, clock: Clock, onlooker: Reporter = NULL_REPORTER
) -> ReplayReport:
    """Return the report.

    Raises `InvalidInputError` if there is nothing to compare, and the errors of
    `open_cluster_state`.
    """
    scenario = build_scenario(
        found, managed=_managed(found), is_devices_only=request.is_devices_only
    )
    compared = (request.policy, request.against)
    _check(compared, scenario)
    runner = _ReplayRunner(scenario, request, clock, onlooker)
    passes = {name: runner.act(name) for name in dict.fromkeys(compared) if name != RECORDED}
    first = next(iter(passes.values()))
    problems = [problem for act in passes.values() for problem in act.problems]
    results = {name: act.run for name, act in passes.items()}
    if scenario.is_recorded:
        with runner.staged(RECORDED) as state:
            results[RECORDED] = policy_run.recorded_run(first.cast, state)
            problems.extend(state.problems)
    others = [each for name, each in results.items() if name not in compared]
    return compose(
        first.cast.pods,
        [*(results[name] for name in compared), *others],
        ReplayDiagnostics(
            apart=first.apart,
            problems=tuple(dict.fromkeys(problems)),
            read=input_report(found, (*scenario.notes, *first.notes)),
        ),
    )


def _managed(found: DecodedInput) -> frozenset[str]:
    families = families_of(found, PlacementPolicies()).values()
    return frozenset(name for each in families for name in each.resource_names())


def _check(compared: tuple[str, str], scenario: ReplayScenario) -> None:
    if compared == (RECORDED, RECORDED):
        raise InvalidInputError(TWICE_RECORDED)
    if RECORDED in compared and not scenario.is_recorded:
        raise InvalidInputError(NOT_RECORDED)


class _ReplayRunner:
    """Builds a fresh cluster state for each policy and replays the pods on it."""

    def __init__(
        self, ready: ReplayScenario, request: ReplayRequest, clock: Clock, onlooker: Reporter
    ) -> None:
        self._script = ready
        self._request = request
        self._clock = clock
        self._reporter = onlooker

    @contextmanager
    def staged(self, name: str) -> Iterator[ClusterState]:
        """Yield the cluster state for a policy, or for the recorded placement."""
        is_recorded = name == RECORDED
        with open_cluster_state(
            self._script.recorded if is_recorded else self._script.cleared,
            policies=PlacementPolicies() if is_recorded else parse_policy_pair(name),
            calls=None,
            clock=self._clock,
            onlooker=self._reporter,
        ) as state:
            yield state

    def act(self, name: str) -> ReplayPass:
        """Replay the pods under one policy."""
        with self.staged(name) as state:
            snapshot = state.picture
            sequence = self._cast(tuple(sort_by_creation(snapshot.waiting)))
            return ReplayPass(
                run=policy_run.run_policy(name, sequence, state, self._reporter),
                cast=sequence,
                apart=(*snapshot.apart, *snapshot.denied),
                notes=replay_notes(sequence.pods, state, self._script.cleared),
                problems=state.problems,
            )

    def _cast(self, pods: tuple[Pod, ...]) -> PodSequence:
        return PodSequence(pods=pods, order=self._order(pods))

    def _order(self, pods: tuple[Pod, ...]) -> tuple[TimelineEvent, ...]:
        stays = self._request.stays
        if not stays:
            return arrivals_only(len(pods))
        times = [stays[pod.key] for pod in pods]
        return build_timeline([came for came, _ in times], [went for _, went in times])


def replay_notes(pods: Sequence[Pod], stage: ClusterState, found: DecodedInput) -> tuple[str, ...]:
    """Return caveats on how these pods are replayed."""
    return (
        *_policy_notes(pods),
        *_no_device_notes(pods, stage),
        *_gang_notes(pods),
        *scheduler_notes(stage.judges, pods, found.selecting),
        *stage.heard.account().notes,
    )


def _policy_notes(pods: Sequence[Pod]) -> tuple[str, ...]:
    count = sum(not _POLICY_ANNOTATIONS.isdisjoint(pod.annotations) for pod in pods)
    if not count:
        return ()
    who = f"{pluralize(count, 'pod')} {'names a policy' if count == 1 else 'name policies'}"
    return (f"{who} in annotations, which override the replayed policies.",)


def _no_device_notes(pods: Sequence[Pod], state: ClusterState) -> tuple[str, ...]:
    count = sum(not state.classifier.classify(pod).asks for pod in pods)
    if not count:
        return ()
    who = f"{pluralize(count, 'pod')} {'requests' if count == 1 else 'request'} no devices"
    what = "binpack and spread score only devices, so such pods get the first node that fits"
    return (f"{who}: {what}; --devices-only leaves them where they are.",)


def _gang_notes(pods: Sequence[Pod]) -> tuple[str, ...]:
    count = sum(bool(pod.gang_links) for pod in pods)
    if not count:
        return ()
    who = f"{pluralize(count, 'pod')} in gangs {'is' if count == 1 else 'are'}"
    return (f"{who} placed individually, without gang scheduling.",)
