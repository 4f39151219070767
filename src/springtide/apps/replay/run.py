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
from springtide.base.formatting import pluralize
from springtide.engine.replay import TimelineEvent, arrivals_only, build_timeline
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.cluster_state import ClusterState, open_cluster_state
from springtide.state.inputs import InvalidInputError, families_of, input_report
from springtide.state.registry import PlacementPolicies
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.state.schedulers import scheduler_notes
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
    """One policy's run, with its replayed pods, skipped pods and diagnostics."""

    run: PolicyRun
    sequence: PodSequence
    skipped: tuple[tuple[Pod, str], ...]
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
        found, managed=_managed_resources(found), is_devices_only=request.is_devices_only
    )
    compared = (request.policy, request.against)
    _check(compared, scenario)
    runner = _ReplayRunner(scenario, request, clock, onlooker)
    passes = {name: runner.replay(name) for name in dict.fromkeys(compared) if name != RECORDED}
    first = next(iter(passes.values()))
    problems = [problem for replay in passes.values() for problem in replay.problems]
    results = {name: replay.run for name, replay in passes.items()}
    if scenario.is_recorded:
        with runner.open_state(RECORDED) as state:
            results[RECORDED] = policy_run.recorded_run(first.sequence, state)
            problems.extend(state.problems)
    others = [result for name, result in results.items() if name not in compared]
    return compose(
        first.sequence.pods,
        [*(results[name] for name in compared), *others],
        ReplayDiagnostics(
            skipped=first.skipped,
            problems=tuple(dict.fromkeys(problems)),
            input_summary=input_report(found, (*scenario.notes, *first.notes)),
        ),
    )


def _managed_resources(decoded: DecodedInput) -> frozenset[str]:
    families = families_of(decoded, PlacementPolicies()).values()
    return frozenset(name for family in families for name in family.resource_names())


def _check(compared: tuple[str, str], scenario: ReplayScenario) -> None:
    if compared == (RECORDED, RECORDED):
        raise InvalidInputError(TWICE_RECORDED)
    if RECORDED in compared and not scenario.is_recorded:
        raise InvalidInputError(NOT_RECORDED)


class _ReplayRunner:
    """Builds a fresh cluster state for each policy and replays the pods on it."""

    def __init__(
        self, scenario: ReplayScenario, request: ReplayRequest, clock: Clock, reporter: Reporter
    ) -> None:
        self._scenario = scenario
        self._request = request
        self._clock = clock
        self._reporter = reporter

    @contextmanager
    def open_state(self, name: str) -> Iterator[ClusterState]:
        """Yield the cluster state for a policy, or for the recorded placement."""
        is_recorded = name == RECORDED
        with open_cluster_state(
            self._scenario.recorded if is_recorded else self._scenario.cleared,
            policies=PlacementPolicies() if is_recorded else parse_policy_pair(name),
            calls=None,
            clock=self._clock,
            reporter=self._reporter,
        ) as state:
            yield state

    def replay(self, name: str) -> ReplayPass:
        """Replay the pods under one policy."""
        with self.open_state(name) as state:
            snapshot = state.snapshot
            sequence = self._sequence(tuple(sort_by_creation(snapshot.pending)))
            return ReplayPass(
                run=policy_run.run_policy(name, sequence, state, self._reporter),
                sequence=sequence,
                skipped=(*snapshot.blocked, *snapshot.denied),
                notes=replay_notes(sequence.pods, state, self._scenario.cleared),
                problems=state.problems,
            )

    def _sequence(self, pods: tuple[Pod, ...]) -> PodSequence:
        return PodSequence(pods=pods, order=self._order(pods))

    def _order(self, pods: tuple[Pod, ...]) -> tuple[TimelineEvent, ...]:
        lifetimes = self._request.stays
        if not lifetimes:
            return arrivals_only(len(pods))
        times = [lifetimes[pod.key] for pod in pods]
        return build_timeline(
            [created_s for created_s, _ in times], [deleted_s for _, deleted_s in times]
        )


def replay_notes(
    pods: Sequence[Pod], state: ClusterState, decoded: DecodedInput
) -> tuple[str, ...]:
    """Return caveats on how these pods are replayed."""
    return (
        *_policy_notes(pods),
        *_no_device_notes(pods, state),
        *_gang_notes(pods),
        *scheduler_notes(state.frameworks, pods, decoded.pod_selectors),
        *state.extenders.summarize().notes,
    )


def _policy_notes(pods: Sequence[Pod]) -> tuple[str, ...]:
    count = sum(not _POLICY_ANNOTATIONS.isdisjoint(pod.annotations) for pod in pods)
    if not count:
        return ()
    subject = f"{pluralize(count, 'pod')} {'names a policy' if count == 1 else 'name policies'}"
    return (f"{subject} in annotations, which override the replayed policies.",)


def _no_device_notes(pods: Sequence[Pod], state: ClusterState) -> tuple[str, ...]:
    count = sum(not state.classifier.classify(pod).device_requests for pod in pods)
    if not count:
        return ()
    subject = f"{pluralize(count, 'pod')} {'requests' if count == 1 else 'request'} no devices"
    effect = "binpack and spread score only devices, so such pods get the first node that fits"
    return (f"{subject}: {effect}; --devices-only leaves them where they are.",)


def _gang_notes(pods: Sequence[Pod]) -> tuple[str, ...]:
    count = sum(bool(pod.gang_links) for pod in pods)
    if not count:
        return ()
    subject = f"{pluralize(count, 'pod')} in gangs {'is' if count == 1 else 'are'}"
    return (f"{subject} placed individually, without gang scheduling.",)
