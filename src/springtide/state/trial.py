"""A quick measure of an evaluation, by which the variants of one input are compared."""

from collections.abc import Callable, Iterable, Sequence
from typing import Protocol, TypeVar

from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.queues.admission import AdmittedState
from springtide.state.relevance import Relevance
from springtide.wire.documents import DecodedInput


class Evaluated(Protocol):
    decoded: DecodedInput
    state: AdmittedState
    problems: tuple[InputProblem, ...]
    relevance: Relevance

    @property
    def plannable(self) -> AdmittedState: ...
    def check(self, pods: Sequence[Pod], *, fitting: list[Pod]) -> Iterable[InputProblem]: ...
    def blocker(self, pod: Pod) -> object: ...


EvaluatedT = TypeVar("EvaluatedT", bound=Evaluated)
Evaluate = Callable[[DecodedInput], EvaluatedT]


class Trial[EvaluatedT: Evaluated]:
    """An evaluation, and the existing nodes that its pending pods fit. Both are by the pod's key."""

    def __init__(self, evaluation: EvaluatedT) -> None:
        self.evaluation, state = evaluation, evaluation.plannable
        self.pending = {pod.key: pod for pod in state.snapshot.pending}
        self.overlay = Overlay(state.snapshot.ledger)
        with self.overlay.trial():
            self.placed = self.fill(state.snapshot.pending)

    def fill(self, pods: Sequence[Pod]) -> dict[str, str]:
        """Place pods in the `overlay`, and return their nodes."""
        state = self.evaluation.plannable
        filled = fill_nodes(pods, state.tables, self.overlay, state.classifier)
        return {pod.key: node for pod, node in filled.placed}

    def lacking(self, keys: Iterable[str]) -> tuple[bool, int]:
        """Return whether one of these pods is stopped by more than room, and how many do not fit."""
        pods = {key: self.pending.get(key) for key in keys}
        is_stopped = any(pod is None or self.evaluation.blocker(pod) for pod in pods.values())
        return is_stopped, sum(key not in self.placed for key in pods)
