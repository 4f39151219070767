"""Response bodies of the session and estimate endpoints under `/v1`.

Times are RFC 3339 in UTC. Allocations are the annotations that the extender would write on the pod.
"""

from collections.abc import Mapping

import msgspec

from springtide.wire.simulation.result import CONTRACT

Annotations = Mapping[str, str]


class _Response(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The base class of responses; all fields are always present."""


class SessionAnswer(_Response, frozen=True, kw_only=True):
    """The session state after a request, included in the response to every mutation."""

    id: str
    revision: int
    expires_at: str
    nodes: int
    pods: int
    forks: int
    contract: str = CONTRACT


class Refused(_Response, frozen=True, kw_only=True):
    """Nodes that reject a pod for one reason; if `unresolvable`, preemption cannot help."""

    reason: str
    unresolvable: bool
    nodes: tuple[str, ...]


class PodEvaluation(_Response, frozen=True, kw_only=True):
    """The result for one pod; every evaluated node appears once.

    `allocations`, if requested, holds the annotations for each feasible node.
    """

    pod: str
    uid: str
    feasible: tuple[str, ...]
    refused: tuple[Refused, ...]
    allocations: Mapping[str, Annotations] = {}


class EvaluationAnswer(_Response, frozen=True, kw_only=True):
    """Results at the session's current revision, in request order."""

    id: str
    revision: int
    expires_at: str
    evaluations: tuple[PodEvaluation, ...]


class PlaceResult(_Response, frozen=True, kw_only=True):
    """The annotations of a placed pod, or the reason why it was not placed."""

    uid: str
    node: str
    placed: bool
    allocations: Annotations = {}
    reason: str = ""
    unresolvable: bool = False


class PlaceAnswer(SessionAnswer, frozen=True, kw_only=True):
    """The result for each pod, in request order."""

    results: tuple[PlaceResult, ...]


class PlacedPod(_Response, frozen=True, kw_only=True):
    """A pod placed on a node of the session."""

    namespace: str
    name: str
    uid: str
    node: str
    allocations: Annotations


class RemoveAnswer(SessionAnswer, frozen=True, kw_only=True):
    """The removed pods and their allocations."""

    removed: tuple[PlacedPod, ...]


class NodeContent(_Response, frozen=True, kw_only=True):
    """A node and its pods, in placement order."""

    name: str
    pods: tuple[PlacedPod, ...]


class SessionContent(SessionAnswer, frozen=True, kw_only=True):
    """The session's nodes and pods."""

    content: tuple[NodeContent, ...]


class GroupShare(_Response, frozen=True, kw_only=True):
    """A pod count for one group, identified by its index in the request."""

    group: int
    pods: int


class NodeLoad(_Response, frozen=True, kw_only=True):
    """A number of nodes with identical pods."""

    nodes: int
    pods: tuple[GroupShare, ...]


class LeftOver(_Response, frozen=True, kw_only=True):
    """Pods of a group that do not fit the template or exceed the node limit."""

    group: int
    pods: int
    reason: str
    unresolvable: bool


class TemplateEstimate(_Response, frozen=True, kw_only=True):
    """The estimate for one template.

    `loads` covers all nodes, in the order in which they are added. `limited` means that pods remain
    because the node limit was reached.
    """

    template: str
    nodes: int
    pods: int
    loads: tuple[NodeLoad, ...]
    left: tuple[LeftOver, ...]
    limited: bool


class EstimateAnswer(_Response, frozen=True, kw_only=True):
    """An independent estimate per template; `nowhere` lists the groups that fit none."""

    estimates: tuple[TemplateEstimate, ...]
    nowhere: tuple[int, ...]
    contract: str = CONTRACT


class Problem(_Response, frozen=True, kw_only=True):
    """Problem details (RFC 9457) of a failed request, which changed nothing.

    `revision` is the session's current revision after a revision conflict. `field` is the invalid
    field of the body.
    """

    type: str
    title: str
    status: int
    detail: str
    field: str = ""
    revision: int | None = None


RESPONSE_TYPES: Mapping[str, type[msgspec.Struct]] = {
    "open": SessionAnswer,
    "evaluate": EvaluationAnswer,
    "place": PlaceAnswer,
    "remove": RemoveAnswer,
    "addNodes": SessionAnswer,
    "removeNodes": RemoveAnswer,
    "fork": SessionAnswer,
    "revert": SessionAnswer,
    "commit": SessionAnswer,
    "get": SessionContent,
    "estimate": EstimateAnswer,
}
"""Response types by operation name."""
