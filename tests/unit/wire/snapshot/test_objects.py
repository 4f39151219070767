"""Selection of objects for a snapshot."""

import json
from typing import Any

import pytest

from springtide.wire.errors import MalformedDocumentError
from springtide.wire.source import InputSource
from tests.support.snapshot_selection import select, selected_objects

NODE = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}}
POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}}


def source(*documents: Any, name: str = "file.json") -> InputSource:
    return InputSource(name, b"\n".join(json.dumps(doc).encode() for doc in documents))


def test_documents_and_lists_are_flattened_in_order() -> None:
    inner = {"apiVersion": "v1", "kind": "List", "items": [POD]}
    document = {"apiVersion": "v1", "kind": "List", "items": [NODE, inner]}

    objects = selected_objects(
        [source(document, POD), InputSource("b.yaml", b"kind: Pod\n---\nkind: Node\n")]
    )

    kinds = [obj["kind"] for obj in objects]
    assert kinds == ["Node", "Pod", "Pod", "Pod", "Node"]


def test_items_of_a_typed_list_get_their_kind_back() -> None:
    typed_list = {"apiVersion": "apps/v1", "kind": "DaemonSetList", "items": [{"metadata": {}}]}

    (obj,) = selected_objects([source(typed_list)])

    assert (obj["apiVersion"], obj["kind"]) == ("apps/v1", "DaemonSet")


def test_a_flow_map_in_a_yaml_file_is_yaml() -> None:
    (obj,) = selected_objects([InputSource("a.yaml", b"{kind: Pod, apiVersion: v1}")])

    assert obj["kind"] == "Pod"


def test_irrelevant_kinds_are_counted_and_omitted() -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "data": {"a": "c2VjcmV0"}}
    event = {"apiVersion": "v1", "kind": "Event"}
    foreign = {"apiVersion": "example.com/v1", "kind": "Node"}

    objects, selection = select([source(secret, NODE, event, event, foreign, {"a": 1})])

    assert objects == [NODE]
    assert selection.left_out == {"Event": 2, "Node": 1, "Secret": 1, "objects without a kind": 1}


def test_of_a_config_map_only_configurations_stay() -> None:
    config = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "c"},
        "data": {"device-config.yaml": "nvidia: {}", "password": "secret"},
        "binaryData": {"b": "YQ=="},
    }
    other = {**config, "data": {"password": "secret"}}

    objects, selection = select([source(config, other)])

    assert [obj["data"] for obj in objects] == [{"device-config.yaml": "nvidia: {}"}]
    assert "binaryData" not in objects[0]
    assert selection.left_out == {"ConfigMap": 1}


def test_configurations_and_our_own_documents_stay() -> None:
    documents = [
        {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": []},
        {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"},
        {"nvidia": {"resourceCountName": "nvidia.com/gpu"}},
        {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget"},
        {"apiVersion": "resource.k8s.io/v1beta1", "kind": "ResourceSlice"},
    ]

    objects = selected_objects([source(*documents)])

    assert objects == documents


def test_malformed_document_is_reported_with_its_line() -> None:
    with pytest.raises(MalformedDocumentError, match=r"file\.json, line 2: "):
        select([InputSource("file.json", b'{"kind": "Pod"}\n{"kind": ')])


def test_item_that_cannot_be_decoded_is_reported_with_its_line_in_the_list() -> None:
    data = b'{"kind": "List", "items": [\n{"kind": "Pod"},\n{"kind": "\xff"}\n]}'

    with pytest.raises(MalformedDocumentError, match=r"file\.json, line 3: "):
        select([InputSource("file.json", data)])
