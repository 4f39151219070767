"""What a session is to its client: its name, its revision, and the calls that belong to it.

Changes are for the revision that the client knows: nobody else is meant to change its session.
"""

from collections.abc import Sequence
from typing import TypeVar

from springtide.client.calls import ApiCall, Object, new_operation_id, raw, session_call
from springtide.wire.simulation import requests, responses

AnswerT = TypeVar("AnswerT", bound=responses.SessionAnswer)

PodOnNode = tuple[Object, str]
"""A pod, and the node that it is to be placed on."""


class ClientSessionState:
    """A session that is open."""

    def __init__(self, opened: responses.SessionAnswer) -> None:
        self.id = opened.id
        self.revision = opened.revision
        self.forks = opened.forks

    def take(self, answer: AnswerT) -> AnswerT:
        """Know the state after a change."""
        self.revision, self.forks = answer.revision, answer.forks
        return answer

    def evaluation(
        self, pods: Sequence[Object], nodes: Sequence[str] | None, *, allocations: bool
    ) -> ApiCall[responses.EvaluationAnswer]:
        """Return the call that asks which nodes take pods."""
        said = requests.Evaluate(
            pods=tuple(map(raw, pods)),
            nodes=None if nodes is None else tuple(nodes),
            allocations=allocations,
        )
        return session_call(self.id, "evaluate", said, responses.EvaluationAnswer)

    def placement(
        self, pods: Sequence[PodOnNode], *, all_or_nothing: bool
    ) -> ApiCall[responses.PlaceAnswer]:
        """Return the call that places pods."""
        placings = tuple(requests.Placing(pod=raw(pod), node=node) for pod, node in pods)
        said = requests.Place(
            operation_id=new_operation_id(),
            if_revision=self.revision,
            pods=placings,
            all_or_nothing=all_or_nothing,
        )
        return session_call(self.id, "place", said, responses.PlaceAnswer)

    def removal(self, uids: Sequence[str]) -> ApiCall[responses.RemoveAnswer]:
        """Return the call that takes pods away."""
        said = requests.Remove(
            operation_id=new_operation_id(), if_revision=self.revision, pods=tuple(uids)
        )
        return session_call(self.id, "remove", said, responses.RemoveAnswer)

    def growth(
        self, nodes: Sequence[Object], copies: Sequence[requests.Copies]
    ) -> ApiCall[responses.SessionAnswer]:
        """Return the call that adds nodes."""
        said = requests.AddNodes(
            operation_id=new_operation_id(),
            if_revision=self.revision,
            nodes=tuple(map(raw, nodes)),
            copies=tuple(copies),
        )
        return session_call(self.id, "addNodes", said, responses.SessionAnswer)

    def shrinking(self, nodes: Sequence[str]) -> ApiCall[responses.RemoveAnswer]:
        """Return the call that takes nodes away."""
        said = requests.RemoveNodes(
            operation_id=new_operation_id(), if_revision=self.revision, nodes=tuple(nodes)
        )
        return session_call(self.id, "removeNodes", said, responses.RemoveAnswer)

    def step(self, verb: str) -> ApiCall[responses.SessionAnswer]:
        """Return the call that forks, reverts or commits."""
        said = requests.Change(operation_id=new_operation_id(), if_revision=self.revision)
        return session_call(self.id, verb, said, responses.SessionAnswer)


def open_request(
    nodes: Sequence[Object], copies: Sequence[requests.Copies], lease_s: float | None
) -> requests.OpenSession:
    """Return what opens a session."""
    return requests.OpenSession(
        operation_id=new_operation_id(),
        nodes=tuple(map(raw, nodes)),
        copies=tuple(copies),
        lease_seconds=lease_s,
    )


def copies_of(template: Object, count: int, *, name_prefix: str = "") -> requests.Copies:
    """Return copies of a template."""
    return requests.Copies(template=raw(template), count=count, name_prefix=name_prefix)


def estimate_request(
    templates: Sequence[Object],
    pods: Sequence[tuple[Object, int]],
    *,
    nodes_max: int,
    rules: requests.EstimateRules,
) -> requests.Estimate:
    """Return what asks how many nodes of each template pods need."""
    return requests.Estimate(
        templates=tuple(requests.EstimateTemplate(node=raw(each)) for each in templates),
        pods=tuple(requests.PodGroup(pod=raw(pod), count=count) for pod, count in pods),
        nodes_max=nodes_max,
        rules=rules,
    )
