"""Request bodies of the session and estimate endpoints under `/v1`.

Unknown fields are rejected, because an ignored typo would give a wrong result. They are ignored
within embedded Kubernetes objects.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import Annotated, TypeVar

import msgspec
from msgspec import Meta, Raw

from springtide.wire.errors import DocumentError
from springtide.wire.extender.json_scanner import Buffer
from springtide.wire.json_errors import DECODE_ERRORS
from springtide.wire.validation import to_object_error

OperationId = Annotated[
    str,
    Meta(
        min_length=1,
        max_length=128,
        description="Idempotency key. Repeating it with the same body returns the original response; "
        "a different body is a conflict.",
    ),
]
Count = Annotated[int, Meta(ge=1)]
Node = Annotated[Raw, Meta(description="A Kubernetes Node object.")]
Pod = Annotated[Raw, Meta(description="A Kubernetes Pod object.")]


class DynamicFields(StrEnum):
    """Whether to reset the node-specific device fields: IDs, health and cordons."""

    RESET = "reset"
    KEEP = "keep"


class EstimateRules(StrEnum):
    """Whether an estimate checks all kube-scheduler filters, or only devices."""

    ALL = "all"
    DEVICES = "devices"


class _Body(msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True):
    """The base class of requests, which reject unknown fields."""


class Copies(_Body, frozen=True, kw_only=True):
    """Copies of a template node, named `<namePrefix or template name>-<number>`."""

    template: Node
    count: Count = 1
    name_prefix: str = ""
    first_number: Annotated[int, Meta(ge=0)] = 0


class OpenSession(_Body, frozen=True, kw_only=True):
    """Opens a session on these nodes; `dynamicFields` also applies to nodes added later."""

    operation_id: OperationId
    nodes: tuple[Node, ...] = ()
    copies: tuple[Copies, ...] = ()
    lease_seconds: Annotated[float, Meta(gt=0)] | None = None
    dynamic_fields: DynamicFields = DynamicFields.RESET


class Evaluate(_Body, frozen=True, kw_only=True):
    """Evaluates each pod independently on the named `nodes`, or on all nodes by default.

    `allocations` also returns the annotations that the pod would get on each feasible node.
    """

    pods: Annotated[tuple[Pod, ...], Meta(min_length=1)]
    nodes: tuple[str, ...] | None = None
    allocations: bool = False


class Change(_Body, frozen=True, kw_only=True):
    """The fields common to all mutations; the whole body of `fork`, `revert` and `commit`."""

    operation_id: OperationId
    if_revision: Annotated[
        int | None, Meta(description="Apply the change only at this session revision.")
    ] = None


class Placing(_Body, frozen=True, kw_only=True):
    """A pod and its target node."""

    pod: Pod
    node: str


class Place(Change, frozen=True, kw_only=True):
    """Places pods in order; with `allOrNothing`, only if all of them fit."""

    pods: Annotated[tuple[Placing, ...], Meta(min_length=1)]
    all_or_nothing: bool = False


class Remove(Change, frozen=True, kw_only=True):
    """Removes pods by UID."""

    pods: Annotated[tuple[str, ...], Meta(min_length=1)]


class AddNodes(Change, frozen=True, kw_only=True):
    """Adds nodes."""

    nodes: tuple[Node, ...] = ()
    copies: tuple[Copies, ...] = ()


class RemoveNodes(Change, frozen=True, kw_only=True):
    """Removes nodes by name, along with their pods."""

    nodes: Annotated[tuple[str, ...], Meta(min_length=1)]


class EstimateTemplate(_Body, frozen=True, kw_only=True):
    """A node template and its node limit; 0 means unlimited."""

    node: Node
    name: str = ""
    nodes_max: Annotated[int, Meta(ge=0)] = 0


class PodGroup(_Body, frozen=True, kw_only=True):
    """A number of identical pods."""

    pod: Pod
    count: Count = 1


class Estimate(_Body, frozen=True, kw_only=True):
    """Estimates how many nodes the pods need, independently for each template."""

    templates: Annotated[tuple[EstimateTemplate, ...], Meta(min_length=1)]
    pods: Annotated[tuple[PodGroup, ...], Meta(min_length=1)]
    nodes_max: Annotated[int, Meta(ge=0)] = 0
    rules: EstimateRules = EstimateRules.ALL
    dynamic_fields: DynamicFields = DynamicFields.RESET


REQUEST_TYPES: Mapping[str, type[msgspec.Struct]] = {
    "open": OpenSession,
    "evaluate": Evaluate,
    "place": Place,
    "remove": Remove,
    "addNodes": AddNodes,
    "removeNodes": RemoveNodes,
    "fork": Change,
    "revert": Change,
    "commit": Change,
    "estimate": Estimate,
}
"""Request body types by operation name."""

RequestT = TypeVar("RequestT", bound=msgspec.Struct)


class InvalidBodyError(DocumentError):
    """A request body is invalid; `field` is the path, empty for the whole body."""

    def __init__(self, field: str, reason: str) -> None:
        super().__init__(f"{field}: {reason}" if field else f"the body: {reason}")
        self.field = field


def read_body[RequestT: msgspec.Struct](data: Buffer, of: type[RequestT]) -> RequestT:
    """Decode a request body, or raise InvalidBodyError."""
    try:
        return msgspec.json.decode(data, type=of)
    except msgspec.ValidationError as error:
        # Embedded objects may be large, so decode them only to locate an error.
        object_error = to_object_error(error, _plain(data))
        raise InvalidBodyError(object_error.field, object_error.reason) from error
    except DECODE_ERRORS as error:
        raise _syntax_error(error) from error


def _plain(data: Buffer) -> object:
    """Decode to plain data; a syntax error may follow the first validation error."""
    try:
        return msgspec.json.decode(data)
    except DECODE_ERRORS as error:
        raise _syntax_error(error) from error


def _syntax_error(error: Exception) -> InvalidBodyError:
    return InvalidBodyError("", f"invalid JSON: {error}; send one JSON object.")
