"""Table-driven handling of extender HTTP responses."""

import gzip
from collections.abc import Sequence
from typing import Any

import msgspec
import pytest

from springtide.edge.machine import MachineClock
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.extenders import FAILURE
from springtide.model.rejection import Rejection
from springtide.state.assemble import assemble
from springtide.state.extenders.clients import open_extenders
from springtide.state.registry import PlacementPolicies, build_families
from tests.integration.state.extenders.harness import (
    CALLS,
    LICENCE,
    accept_all,
    node,
    pod,
    read,
    requested_nodes,
)
from tests.support.fakes.scripted_server import Body, ScriptedReply, scripted_server


def filter_nodes(
    extenders: Sequence[dict[str, Any]], nodes: Sequence[str], pending: dict[str, Any]
) -> list[Rejection | None]:
    """Filter these nodes through the extenders, as a plan does."""
    decoded = read(extenders, *map(node, nodes), pending)
    families = build_families(None, PlacementPolicies())
    snapshot = assemble(decoded, families)
    clock = MachineClock()
    with open_extenders(decoded, snapshot, families, options=CALLS, clock=clock) as opened:
        classifier = PodClassifier(families, extender_key=opened.pod_key)
        assert opened.chain is not None
        return opened.chain.filter(classifier.classify(snapshot.pending[0]), nodes)


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """One case: extenders by path, their responses and the result for three nodes.

    `calls` lists the expected calls. `outcome` has a reason per node (empty if it passes), or a
    single error.
    """

    extenders: dict[str, dict[str, Any]]
    responses: dict[str, Any]
    calls: list[tuple[str, list[str]]]
    outcome: list[str] | str
    pending: dict[str, Any] | None = None


BY_NAME = {"nodeCacheCapable": True}
IGNORABLE = {**BY_NAME, "ignorable": True}
ERROR = ScriptedReply(status=500)
ALL = ["n1", "n2", "n3"]
MANAGED = {"managedResources": [{"name": LICENCE}], **BY_NAME}
IN_LIMITS_OF_INIT = pod(part="initContainers", amounts={"limits": {LICENCE: "0"}})

ROWS = {
    "second extender gets the remaining nodes": Row(
        extenders={"a": BY_NAME, "b": BY_NAME},
        responses={
            "a": {"NodeNames": ["n1", "n2"], "FailedNodes": {"n3": "first"}},
            "b": {"NodeNames": ["n2"], "FailedNodes": {"n1": "second"}},
        },
        calls=[("a", ALL), ("b", ["n1", "n2"])],
        outcome=["second", "", "first"],
    ),
    "first extender rejects every node": Row(
        extenders={"a": BY_NAME, "b": BY_NAME},
        responses={"a": {"NodeNames": [], "FailedNodes": dict.fromkeys(ALL, "no")}},
        calls=[("a", ALL)],
        outcome=["no", "no", "no"],
    ),
    "rejection of a node that was not sent": Row(
        extenders={"a": BY_NAME, "b": BY_NAME},
        responses={
            "a": {"NodeNames": ["n2"], "FailedNodes": {"n1": "no"}},
            "b": {"NodeNames": ["n2"], "FailedAndUnresolvableNodes": {"n1": "never sent"}},
        },
        calls=[("a", ALL), ("b", ["n2"])],
        outcome=["no", "", "node(s) filtered out by extender {a}"],
    ),
    "node both failed and unresolvable": Row(
        extenders={"a": BY_NAME},
        responses={
            "a": {
                "NodeNames": ["n2", "n3"],
                "FailedNodes": {"n1": "quota"},
                "FailedAndUnresolvableNodes": {"n1": "wrong rack"},
            }
        },
        calls=[("a", ALL)],
        outcome=["wrong rack (unresolvable)", "", ""],
    ),
    "code 500": Row(
        extenders={"a": BY_NAME, "b": BY_NAME},
        responses={"a": ERROR},
        calls=[("a", ALL)],
        outcome="failed filter with extender at URL {a}/filter, code 500",
    ),
    "code 500 from an ignorable extender": Row(
        extenders={"a": IGNORABLE, "b": IGNORABLE},
        responses={"a": ERROR, "b": {"NodeNames": ["n1"]}},
        calls=[("a", ALL), ("b", ALL)],
        outcome=[
            "",
            "node(s) filtered out by extender {b}",
            "node(s) filtered out by extender {b}",
        ],
    ),
    "error from a required extender": Row(
        extenders={"a": BY_NAME},
        responses={"a": {"NodeNames": ALL, "Error": "boom"}},
        calls=[("a", ALL)],
        outcome="boom",
    ),
    "error from an ignorable extender": Row(
        extenders={"a": IGNORABLE},
        responses={"a": {"NodeNames": [], "Error": "boom"}},
        calls=[("a", ALL)],
        outcome=["", "", ""],
    ),
    "ignorable extender is called last": Row(
        extenders={"a": IGNORABLE, "b": BY_NAME},
        responses={},
        calls=[("b", ALL), ("a", ALL)],
        outcome=["", "", ""],
    ),
    "managed resource in an init container's limits": Row(
        extenders={"a": MANAGED},
        responses={},
        calls=[("a", ALL)],
        outcome=["", "", ""],
        pending=IN_LIMITS_OF_INIT,
    ),
    "no managed resource requested": Row(
        extenders={"a": MANAGED, "b": BY_NAME},
        responses={},
        calls=[("b", ALL)],
        outcome=["", "", ""],
    ),
    "unknown node name": Row(
        extenders={"a": BY_NAME},
        responses={"a": {"NodeNames": ["n1", "n9"]}},
        calls=[("a", ALL)],
        outcome='extender "{a}" claims a filtered node "n9" which is not found in the input node list',
    ),
    "unknown node object": Row(
        extenders={"a": {}},
        responses={"a": {"Nodes": {"items": [{"metadata": {"name": "n9"}}]}}},
        calls=[("a", ALL)],
        outcome='extender "{a}" claims a filtered node "n9" which is not found in the input node list',
    ),
    "lowercase field names": Row(
        extenders={"a": BY_NAME},
        responses={"a": {"nodenames": ["n1"], "failednodes": {"n2": "x", "n3": "y"}}},
        calls=[("a", ALL)],
        outcome=["", "x", "y"],
    ),
    "empty object": Row(
        extenders={"a": BY_NAME},
        responses={"a": {}},
        calls=[("a", ALL)],
        outcome=["node(s) filtered out by extender {a}"] * 3,
    ),
    "unreachable ignorable extender": Row(
        extenders={"opt": {**IGNORABLE, "urlPrefix": "http://127.0.0.1:1"}, "gpu": BY_NAME},
        responses={},
        calls=[("gpu", ALL)],
        outcome=["", "", ""],
    ),
    "each extender rejects some nodes": Row(
        extenders={"a": BY_NAME, "b": BY_NAME},
        responses={
            "a": {
                "NodeNames": ["n2", "n3"],
                "FailedNodes": {"n1": "1/1 CardInsufficientMemory"},
            },
            "b": {
                "NodeNames": ["n3"],
                "FailedNodes": {"n2": "quota"},
                "FailedAndUnresolvableNodes": {"n2": "wrong rack"},
            },
        },
        calls=[("a", ALL), ("b", ["n2", "n3"])],
        outcome=["1/1 CardInsufficientMemory", "wrong rack (unresolvable)", ""],
    ),
    "packed": Row(
        extenders={"a": BY_NAME},
        responses={
            "a": ScriptedReply(
                body=gzip.compress(b'{"NodeNames": ["n2"]}'),
                headers=(("Content-Encoding", "gzip"),),
            )
        },
        calls=[("a", ALL)],
        outcome=[
            "node(s) filtered out by extender {a}",
            "",
            "node(s) filtered out by extender {a}",
        ],
    ),
    **{
        f"code {status}": Row(
            extenders={"a": BY_NAME},
            responses={"a": ScriptedReply(status=status, headers=(("Location", "/b/filter"),))},
            calls=[("a", ALL)],
            outcome=f"failed filter with extender at URL {{a}}/filter, code {status}",
        )
        for status in (201, 204, 302, 307)
    },
    **{
        name: Row(
            extenders={"a": BY_NAME},
            responses={"a": ScriptedReply(body=body)},
            calls=[("a", ALL)],
            outcome=f'Post "{{a}}/filter": {message}',
        )
        for name, body, message in (
            ("empty", b"", "the response is empty"),
            (
                "no JSON",
                b"<html>",
                "the response is not JSON: JSON is malformed: invalid character (byte 0)",
            ),
            (
                "broken off",
                b'{"NodeNames": [',
                "the response is not JSON: Input data was truncated",
            ),
        )
    },
}


@pytest.mark.sampled
@pytest.mark.parametrize("name", ROWS)
def test_responses_are_interpreted_as_by_kube_scheduler(name: str) -> None:
    row = ROWS[name]

    def respond(path: str, request: Body) -> ScriptedReply | Body:
        response: ScriptedReply | Body = row.responses.get(
            path.split("/")[1], accept_all(path, request)
        )
        return response

    with scripted_server(respond) as server:
        urls = {path: f"{server.url}/{path}" for path in row.extenders}
        rejections = filter_nodes(
            [
                {"urlPrefix": urls[path], "filterVerb": "filter", **settings}
                for path, settings in row.extenders.items()
            ],
            ALL,
            row.pending or pod(),
        )

    calls = [(path.split("/")[1], requested_nodes(request)) for path, request in server.requests]
    assert calls == row.calls
    if isinstance(row.outcome, str):
        assert {rejection.rule for rejection in rejections if rejection is not None} == {FAILURE}
        assert reasons(rejections) == [row.outcome.format(**urls)] * 3
    else:
        assert reasons(rejections) == [text.format(**urls) for text in row.outcome]


def reasons(rejections: Sequence[Rejection | None]) -> list[str]:
    return [
        ""
        if rejection is None
        else f"{rejection.text} (unresolvable)"
        if rejection.is_unresolvable
        else rejection.text
        for rejection in rejections
    ]
