"""Responses are decoded as in kube-scheduler: case-insensitive, first value, null as absent."""

import json
from typing import Any

import pytest

from springtide.wire.extender import (
    ExtenderFilterResponse,
    MalformedFilterResponseError,
    read_filter_response,
)


def read(value: Any, *, by_name: bool = True) -> ExtenderFilterResponse:
    return read_filter_response(json.dumps(value).encode(), by_name=by_name)


def nodes(*names: str) -> dict[str, Any]:
    return {"items": [{"metadata": {"name": name}, "spec": {"podCIDR": "x"}} for name in names]}


@pytest.mark.parametrize(
    "spelling",
    [
        ("NodeNames", "FailedNodes", "FailedAndUnresolvableNodes", "Error"),
        ("nodenames", "failednodes", "failedandunresolvablenodes", "error"),
        ("nodeNames", "failedNodes", "failedAndUnresolvableNodes", "ERROR"),
    ],
)
def test_keys_are_read_in_any_case(spelling: tuple[str, str, str, str]) -> None:
    names, failed, unresolvable, error = spelling

    response = read({names: ["a"], failed: {"b": "x"}, unresolvable: {"c": "y"}, error: "e"})

    assert response == ExtenderFilterResponse(
        kept=("a",), failed={"b": "x"}, unresolvable={"c": "y"}, error="e"
    )


@pytest.mark.parametrize("spelling", ["Nodes", "nodes", "NODES"])
@pytest.mark.parametrize("items", ["items", "Items"])
def test_node_objects_are_read_as_their_names(spelling: str, items: str) -> None:
    response = read({spelling: {items: nodes("a", "b")["items"]}}, by_name=False)

    assert response.kept == ("a", "b")


@pytest.mark.parametrize(
    ("value", "by_name", "expected"),
    [
        ({"NodeNames": ["a"], "Nodes": nodes("b")}, True, ("a",)),
        ({"NodeNames": ["a"], "Nodes": nodes("b")}, False, ("b",)),
        ({"NodeNames": None, "Nodes": nodes("b")}, True, ("b",)),
        ({"NodeNames": [], "Nodes": nodes("b")}, True, ()),
        ({"NodeNames": ["a"]}, False, ()),
        ({"Nodes": {"items": None}}, False, ()),
        ({"Nodes": {}}, False, ()),
        ({}, True, ()),
        (None, True, ()),
    ],
)
def test_request_form_selects_the_response_list(
    *, value: Any, by_name: bool, expected: tuple[str, ...]
) -> None:
    assert read(value, by_name=by_name).kept == expected


def test_null_is_absent_and_unknown_keys_are_ignored() -> None:
    response = read({"FailedNodes": None, "Error": None, "NodeNames": ["a"], "Weight": [1]})

    assert response == ExtenderFilterResponse(kept=("a",))


def test_the_last_of_several_equal_keys_counts() -> None:
    response = read_filter_response(b'{"NodeNames": ["a"], "NodeNames": ["b"]}', by_name=True)

    assert response.kept == ("b",)


@pytest.mark.parametrize("rest", [b"", b"\n", b' {"Error": "late"}', b" garbage"])
def test_only_the_first_value_is_read(rest: bytes) -> None:
    response = read_filter_response(b'{"NodeNames": ["a"]}' + rest, by_name=True)

    assert response == ExtenderFilterResponse(kept=("a",))


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"", "the response is empty"),
        (b"  \n", "the response is empty"),
        (b'{"NodeNames": ["a"', "the response is not JSON"),
        (b"<html>", "the response is not JSON"),
        (b'{"NodeNames": ["\xff"]}', "cannot be read"),
        (b'{"\xff": 1}', "the response is not a JSON object"),
        (b"[]", "the response is not a JSON object"),
        (b'"n1"', "the response is not a JSON object"),
        (b'{"NodeNames": "n1"}', "NodeNames cannot be read"),
        (b'{"FailedNodes": ["n1"]}', "FailedNodes cannot be read"),
        (b'{"FailedNodes": {"n1": 1}}', "FailedNodes cannot be read"),
        (b'{"Error": {}}', "Error cannot be read"),
        (b'{"NodeNames": null, "Nodes": []}', "Nodes is not a JSON object"),
    ],
)
def test_malformed_response_error_names_the_field(data: bytes, message: str) -> None:
    with pytest.raises(MalformedFilterResponseError, match=message):
        read_filter_response(data, by_name=True)
