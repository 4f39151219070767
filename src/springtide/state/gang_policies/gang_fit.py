"""Evaluates each gang in isolation on the existing nodes.

A pod that fits does not start while its gang is below its minimum.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from msgspec.structs import replace

from springtide.engine.gang_planning.shortfall import shortfall
from springtide.engine.gang_planning.tally import is_met, without
from springtide.engine.gang_planning.target import ExistingNodes, trial
from springtide.engine.gang_planning.topology import TopologySearch, describe_domains, no_room
from springtide.model.gang import HELD_REASONS, Gang
from springtide.model.gang_config import configures_gang_run
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.state.gangs.definition import with_excess_resources
from springtide.state.reporting.sections import GangPlaces
from springtide.wire.ascend.keys import MINIMUM_ANNOTATION, names_policy
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.state.gang_policies.policy_jobs import PolicyJobs


def uses_policies(decoded: DecodedInput, state: ClusterState) -> bool:
    return bool(
        not all(map(configures_gang_run, decoded.config_maps))
        or with_excess_resources(state.snapshot.pending, decoded.pod_groups)
        or any(pod.scheduled_reason in HELD_REASONS for pod in state.snapshot.pending)
        or any(_needs_policy(group.annotations) for group in decoded.pod_groups)
        or any(_needs_policy(pod.annotations) for pod in state.snapshot.pending)
    )


def find_policy_jobs(decoded: DecodedInput, state: ClusterState) -> PolicyJobs | None:
    """Return the jobs with gang policies, or None if the input uses none."""
    if not uses_policies(decoded, state):
        return None
    # Imported late to keep start-up fast.
    from springtide.state.gang_policies.policy_jobs import PolicyJobs  # noqa: PLC0415

    return PolicyJobs(decoded, state)


class GangFitCache:
    """Places each gang at most once and caches the result."""

    def __init__(
        self, gangs: Iterable[Gang], existing: ExistingNodes, policies: PolicyJobs | None = None
    ) -> None:
        self._policies = policies
        self._gangs = tuple(gangs)
        self._by_uid = {pod.uid: gang for gang in self._gangs for pod in gang.pods}
        self._existing = existing
        self._cache: dict[tuple[str, str, str], GangPlaces] = {}
        self._placed: set[str] = set()
        self._left_out: set[str] = set()

    def for_pod(self, pod: Pod) -> GangPlaces | None:
        """Return how a pod's gang fits. For a pod without a gang, return a policy's refusal."""
        gang = self._by_uid.get(pod.uid)
        if gang is not None:
            result = self._evaluate(gang)
            if pod.uid not in self._left_out:
                return result
            return replace(result, short_by=1, constraint=no_room(result.domains))
        places = self._by_policy(pod)
        return places if places and places.short_by else None

    def starts(self, pod: Pod) -> bool:
        """Return whether the pod is among those with which its gang can start."""
        self.for_pod(pod)
        return pod.uid in self._placed

    def all(self) -> Iterator[GangPlaces]:
        """Yield the result for every gang with pending pods, in input order."""
        return map(self._evaluate, self._gangs)

    def _by_policy(self, pod: Pod) -> GangPlaces | None:
        return None if self._policies is None else self._policies.places(pod)

    def _evaluate(self, gang: Gang) -> GangPlaces:
        result = self._cache.get(gang.identity)
        if result is None:
            result = self._by_policy(gang.pending[0].pod) or self._place(gang)
            self._cache[gang.identity] = result
        return result

    def _place(self, gang: Gang) -> GangPlaces:
        if gang.error:
            return GangPlaces(
                name=gang.key,
                minimum=gang.minimum,
                running=gang.scheduled_count,
                short_by=max(gang.minimum - gang.scheduled_count, 1),
                constraint=gang.error.rstrip("."),
            )
        if gang.topology is not None and is_met(gang, ()):
            return self._place_in_domains(gang)
        result = shortfall(gang, self._existing)
        tally = result.tally
        if not tally.missing:
            self._placed.update(pod.uid for pod in without(gang.pods, result.unplaced))
        return GangPlaces(
            name=gang.key, minimum=gang.minimum, running=tally.running, short_by=tally.missing
        )

    def _place_in_domains(self, gang: Gang) -> GangPlaces:
        search = TopologySearch(gang, self._existing)
        places = GangPlaces(name=gang.key, minimum=gang.minimum, running=0, short_by=0)
        with trial(self._existing):
            if search.place():
                placed = without(gang.pods, search.left_out())
                self._placed.update(pod.uid for pod in placed)
                self._left_out.update(pod.uid for pod in search.left_out())
                running = gang.scheduled_count + len(placed)
                return replace(places, running=running, domains=search.chosen())
        counts, cause = search.shortfall()
        return replace(
            places, running=counts.running, short_by=max(counts.missing, 1), constraint=cause.text
        )


def describe_gang(gang: GangPlaces) -> str:
    if gang.constraint:
        return f"Its job {gang.name} cannot be placed: {gang.constraint}."
    summary = f"{gang.running} of at least {gang.minimum} pods fit the existing nodes"
    if not gang.short_by:
        return f"In its gang {gang.name}, {summary}{describe_domains(gang.domains)}."
    return (
        f"Its gang {gang.name} is short by {gang.short_by}: {summary}, and none starts until the "
        "minimum fits."
    )


def _needs_policy(annotations: Mapping[str, str]) -> bool:
    return names_policy(annotations) or MINIMUM_ANNOTATION in annotations
