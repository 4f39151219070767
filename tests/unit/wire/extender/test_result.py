"""Extender responses match Go's encoding byte for byte."""

import msgspec

from springtide.wire.extender import (
    binding_result,
    encode_failed_nodes,
    encode_feasible_names,
    encode_feasible_nodes,
    encode_priorities,
    filter_error,
    read_filter_response,
)


def test_one_name_passes() -> None:
    expected = (
        b'{"Nodes":null,"NodeNames":["node2"],"FailedNodes":null,'
        b'"FailedAndUnresolvableNodes":null,"Error":""}'
    )

    assert encode_feasible_names(["node2"]) == expected


def test_no_node_passes() -> None:
    expected = (
        b'{"Nodes":null,"NodeNames":null,"FailedNodes":{"node1":"2/2 CardInsufficientMemory"},'
        b'"FailedAndUnresolvableNodes":null,"Error":""}'
    )

    assert encode_failed_nodes({"node1": "2/2 CardInsufficientMemory"}) == expected


def test_node_objects_are_returned_verbatim() -> None:
    node = msgspec.Raw(b'{"metadata": {"name":"a"}}')

    response = encode_feasible_nodes([node])

    assert b'"Nodes":{"items":[{"metadata": {"name":"a"}}],"metadata":{}}' in response
    assert read_filter_response(response, by_name=False).kept == ("a",)


def test_error_response_has_no_nodes() -> None:
    response = read_filter_response(filter_error("why"), by_name=True)

    assert (response.kept, response.failed, response.error) == ((), {}, "why")


def test_binding_result_encoding() -> None:
    assert binding_result() == b'{"Error":""}'
    assert binding_result("locked") == b'{"Error":"locked"}'


def test_scores_are_a_list() -> None:
    assert encode_priorities({"a": 10}) == b'[{"Host":"a","Score":10}]'
