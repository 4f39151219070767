"""Client-side session state and request builders.

Every mutation is conditional on the last known revision, because a session has a single writer.
"""

from collections.abc import Sequence

from springtide.client.calls import ApiCall, Object, new_operation_id, raw, session_call
from springtide.wire.simulation import requests, responses

PodOnNode = tuple[Object, str]
"""A pod and the name of its target node."""


class ClientSessionState:
    """Tracks a session's revision and fork depth, and builds its requests."""

    def __init__(self, response: responses.SessionAnswer) -> None:
        self.id = response.id
        self.revision = response.revision
        self.forks = response.forks

    def update[ResponseT: responses.SessionAnswer](self, response: ResponseT) -> ResponseT:
        """Record the state from a mutation's response."""
        self.revision, self.forks = response.revision, response.forks
        return response

    def evaluate_call(
        self, pods: Sequence[Object], nodes: Sequence[str] | None, *, allocations: bool
    ) -> ApiCall[responses.EvaluationAnswer]:
        """Build an `evaluate` request."""
        request = requests.Evaluate(
            pods=tuple(map(raw, pods)),
            nodes=None if nodes is None else tuple(nodes),
            allocations=allocations,
        )
        return session_call(self.id, "evaluate", request, responses.EvaluationAnswer)

    def place_call(
        self, pods: Sequence[PodOnNode], *, all_or_nothing: bool
    ) -> ApiCall[responses.PlaceAnswer]:
        """Build a `place` request."""
        placements = tuple(requests.Placing(pod=raw(pod), node=node) for pod, node in pods)
        request = requests.Place(
            operation_id=new_operation_id(),
            if_revision=self.revision,
            pods=placements,
            all_or_nothing=all_or_nothing,
        )
        return session_call(self.id, "place", request, responses.PlaceAnswer)

    def remove_call(self, uids: Sequence[str]) -> ApiCall[responses.RemoveAnswer]:
        """Build a `remove` request."""
        request = requests.Remove(
            operation_id=new_operation_id(), if_revision=self.revision, pods=tuple(uids)
        )
        return session_call(self.id, "remove", request, responses.RemoveAnswer)

    def add_nodes_call(
        self, nodes: Sequence[Object], copies: Sequence[requests.Copies]
    ) -> ApiCall[responses.SessionAnswer]:
        """Build an `addNodes` request."""
        request = requests.AddNodes(
            operation_id=new_operation_id(),
            if_revision=self.revision,
            nodes=tuple(map(raw, nodes)),
            copies=tuple(copies),
        )
        return session_call(self.id, "addNodes", request, responses.SessionAnswer)

    def remove_nodes_call(self, nodes: Sequence[str]) -> ApiCall[responses.RemoveAnswer]:
        """Build a `removeNodes` request."""
        request = requests.RemoveNodes(
            operation_id=new_operation_id(), if_revision=self.revision, nodes=tuple(nodes)
        )
        return session_call(self.id, "removeNodes", request, responses.RemoveAnswer)

    def change_call(self, verb: str) -> ApiCall[responses.SessionAnswer]:
        """Build a `fork`, `revert` or `commit` request."""
        request = requests.Change(operation_id=new_operation_id(), if_revision=self.revision)
        return session_call(self.id, verb, request, responses.SessionAnswer)


def open_request(
    nodes: Sequence[Object], copies: Sequence[requests.Copies], lease_s: float | None
) -> requests.OpenSession:
    return requests.OpenSession(
        operation_id=new_operation_id(),
        nodes=tuple(map(raw, nodes)),
        copies=tuple(copies),
        lease_seconds=lease_s,
    )


def copies_of(template: Object, count: int, *, name_prefix: str = "") -> requests.Copies:
    """Describe `count` copies of a node template, which the server expands."""
    return requests.Copies(template=raw(template), count=count, name_prefix=name_prefix)


def estimate_request(
    templates: Sequence[Object],
    pods: Sequence[tuple[Object, int]],
    *,
    nodes_max: int,
    rules: requests.EstimateRules,
) -> requests.Estimate:
    return requests.Estimate(
        templates=tuple(requests.EstimateTemplate(node=raw(template)) for template in templates),
        pods=tuple(requests.PodGroup(pod=raw(pod), count=count) for pod, count in pods),
        nodes_max=nodes_max,
        rules=rules,
    )
