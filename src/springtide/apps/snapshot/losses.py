"""Finds what a snapshot has lost, by evaluating the pods in it and in its input.

The comparison needs no list of fields, so it also covers a field that the allowlist misses.
"""

import re
from collections import Counter
from collections.abc import Iterator
from typing import Final

from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects, ExactRequest
from springtide.state.checks.completeness import unevaluated_pods
from springtide.state.checks.evidence import contradictions, obstacles_to_fit, stalled_binds
from springtide.state.checks.snapshot_losses import read_markers, snapshot_problems, workload_key
from springtide.state.evaluation import Demand, evaluate
from springtide.state.registry import PlacementPolicies
from springtide.state.timeline.steps import PodPrediction
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.snapshot_marker import EVERYTHING, Losses
from springtide.wire.source import InputSource

# CEL functions whose result depends on the spelling of a string, which a pseudonym does not keep.
_TEXT_FUNCTION: Final = re.compile(
    r"\b(?:contains|startsWith|endsWith|matches|find|findAll|lowerAscii|upperAscii|charAt|indexOf"
    r"""|lastIndexOf|replace|split|substring|trim)\s*\(|[<>+]=?\s*["']|["']\s*[<>+]"""
)


def find_losses(before: Findings | None, document: bytes, *, is_anonymized: bool) -> Losses | None:
    """Return what the document has lost of its input, or None. It keeps the order of pods."""
    try:
        after = Findings(decode([InputSource("snapshot", document)]))
    except Exception:  # noqa: BLE001 - a snapshot is how users report a crash
        # An input that cannot be read is no all-clear.
        return None
    if (
        before is None
        or before.input_problems > after.input_problems
        or len(before.pods) != len(after.pods)
    ):
        return EVERYTHING
    lost = {
        workload_key(new)
        for old, new in zip(before.pods, after.pods, strict=True)
        if before.obstacles[old.key] != after.obstacles[new.key]
        or before.rows.get(old.key) != after.rows.get(new.key)
        or workload_key(old) in before.marked
        or (
            is_anonymized
            and any(map(_TEXT_FUNCTION.search, _device_selectors(old, before.devices)))
        )
    }
    return Losses(version=1, pods=tuple(sorted(lost))) if lost else None


class Findings:
    """What the reports find in one input: the obstacles and feasible nodes of each pod."""

    def __init__(self, decoded: DecodedInput) -> None:
        evaluation = evaluate(decoded, PlacementPolicies(), scope=None, demand=Demand.NONE)
        state, snapshot = evaluation.state, evaluation.state.snapshot
        self.pods = [pod for pod in (*decoded.pods, *decoded.manifests) if not pod.is_finished]
        self.devices = decoded.device_objects
        self.marked = {key for _, losses in read_markers(decoded) for key in losses.pods}
        problems = (*state.problems, *snapshot_problems(decoded, ()))
        self.input_problems = sum(problem.is_blocking for problem in problems)
        blocked = (
            *(pod for entry in unevaluated_pods(decoded, state, self.pods) for pod in entry.pods),
            *(pod for pod, _ in (*snapshot.blocked, *snapshot.denied)),
            *(pod for pod, _ in contradictions(decoded, state, snapshot.pending)),
            *(pod for pod in snapshot.pending if evaluation.steps.stall(pod, PodPrediction())),
            *(pod for pod, _ in obstacles_to_fit(evaluation.decoded, state, snapshot.pending)),
            *(pod for pod, _ in stalled_binds(decoded, state)),
            *state.held_pods(),
        )
        self.obstacles = Counter(pod.key for pod in blocked)
        classes = {pod.key: state.classifier.classify(pod) for pod in snapshot.pending}
        rows = {
            pod_class: state.tables.candidates(pod_class).tobytes()
            for pod_class in set(classes.values())
        }
        self.rows = {key: rows[pod_class] for key, pod_class in classes.items()}


def _device_selectors(pod: Pod, devices: DraObjects) -> Iterator[str]:
    """Yield the CEL expressions of a pod's claims and of their device classes."""
    generated = dict(pod.made_claims)
    for claim in pod.spec.device_claims:
        name = claim.claim or generated.get(claim.name)
        source = devices.claims.get(f"{pod.namespace}/{name}") or devices.templates.get(
            f"{pod.namespace}/{claim.template}"
        )
        for entry in source.content.requests if source else ():
            for request in (
                (entry.request,) if isinstance(entry, ExactRequest) else entry.alternatives
            ):
                yield from request.selectors
                if device_class := devices.classes.get(request.class_name):
                    yield from device_class.selectors
