"""Node objects as model records."""

import json
from typing import Any

import pytest

from springtide.base import quantity
from springtide.base.taints import Taint
from springtide.model.node import Node
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import DecodeCache, decode_node


def node(**fields: Any) -> Node:
    return decode_node(json.dumps({"metadata": {"name": "n"}, **fields}).encode(), DecodeCache())


def test_all_scheduling_fields_of_a_node_are_decoded() -> None:
    obj = {
        "kind": "Node",
        "apiVersion": "v1",
        "metadata": {
            "name": "n", "uid": "u", "labels": {"a": "b"}, "annotations": {"c": "d"},
            "creationTimestamp": "2026-11-30T00:00:00Z", "managedFields": [{}],
        },
        "spec": {
            "providerID": "cloud:///n", "unschedulable": True,
            "taints": [{"key": "k", "effect": "NoExecute", "timeAdded": None}],
        },
        "status": {
            "capacity": {"cpu": "2"}, "allocatable": {"cpu": "1500m"},
            "conditions": [{"type": "Ready", "status": "False", "reason": "x"}], "images": [{}],
        },
    }  # fmt: skip

    parsed = decode_node(json.dumps(obj).encode(), DecodeCache())

    assert parsed == Node(
        name="n",
        uid="u",
        labels={"a": "b"},
        annotations={"c": "d"},
        created="2026-11-30T00:00:00Z",
        provider_id="cloud:///n",
        is_unschedulable=True,
        taints=(Taint(key="k", effect="NoExecute"),),
        capacity=(("cpu", quantity.parse("2")),),
        allocatable=(("cpu", quantity.parse("1500m")),),
        conditions={"Ready": "False"},
    )
    assert not parsed.is_ready


def test_a_node_may_lack_everything_but_its_name() -> None:
    assert node() == Node(name="n")


def test_a_node_without_a_name_is_malformed() -> None:
    with pytest.raises(MalformedObjectError, match=r"metadata\.name: the node has no name"):
        node(metadata={})


def test_a_malformed_amount_is_named() -> None:
    with pytest.raises(
        MalformedObjectError, match=r'status\.allocatable\["memory"\]: "1Gb" is not'
    ):
        node(status={"allocatable": {"memory": "1Gb"}})


def test_non_string_label_is_reported_with_its_path() -> None:
    with pytest.raises(
        MalformedObjectError, match=r'metadata\.labels\["b"\]: expected a string, got an integer'
    ):
        node(metadata={"name": "n", "labels": {"a": "x", "b": 5}})
