"""Decoding of input sources: accepted, ignored and rejected documents."""

import json
from typing import Any

import pytest
from msgspec.structs import replace

from springtide.wire.documents import DecodedInput, decode
from springtide.wire.errors import DocumentError, InvalidDocumentError, MalformedDocumentError
from springtide.wire.source import InputSource

NODE = {"kind": "Node", "apiVersion": "v1", "metadata": {"name": "n1"}}
POD = {"kind": "Pod", "apiVersion": "v1", "metadata": {"name": "p", "uid": "u"}}
SCHEDULER = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
profiles: [{schedulerName: hami-scheduler}]
extenders:
- urlPrefix: x
  managedResources:
  - {name: nvidia.com/gpu, ignoredByScheduler: true}
  - {name: nvidia.com/other}
"""
DEVICE_CONFIG = "nvidia: {resourceCountName: nvidia.com/gpu}\nhygon: {}\n"


def read(*texts: str | bytes, name: str = "in") -> DecodedInput:
    return decode([InputSource(name, t if isinstance(t, bytes) else t.encode()) for t in texts])


def list_json(*items: dict[str, Any], kind: str = "List", **fields: Any) -> str:
    return json.dumps({"apiVersion": "v1", "items": list(items), "kind": kind, **fields})


def error_of(text: str | bytes, name: str = "in") -> DocumentError:
    with pytest.raises(DocumentError) as caught:
        read(text, name=name)
    return caught.value


def config_map(**data: str) -> str:
    return json.dumps(
        {"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": "c"}, "data": data}
    )


def test_a_list_of_nodes_and_pods_is_read() -> None:
    decoded = read(list_json(NODE, POD))

    assert [node.name for node in decoded.nodes] == ["n1"]
    assert [pod.key for pod in decoded.pods] == ["default/p"]
    assert decoded.counts == {"Node": 1, "Pod": 1}
    assert decoded.problems == ()


def test_the_items_of_a_typed_list_carry_no_kind() -> None:
    items = [{"metadata": {"name": "a"}}, {"metadata": {"name": "b"}}]

    assert [node.name for node in read(list_json(*items, kind="NodeList")).nodes] == ["a", "b"]


def test_a_single_object_is_read() -> None:
    assert [pod.name for pod in read(json.dumps(POD)).pods] == ["p"]


@pytest.mark.parametrize("items", ["null", "[]"])
def test_a_list_may_be_empty(items: str) -> None:
    assert read(f'{{"kind": "PodList", "apiVersion": "v1", "items": {items}}}').counts == {}


def test_other_kinds_are_counted_and_ignored() -> None:
    decoded = read(
        list_json(NODE, {"kind": "Endpoints", "apiVersion": "v1", "spec": {"ports": []}})
    )

    assert decoded.counts == {"Endpoints": 1, "Node": 1}
    assert decoded.ignored == {"Endpoints": 1}


def test_several_json_texts_may_follow_each_other() -> None:
    text = json.dumps(NODE) + json.dumps(POD) + "\n---\n" + json.dumps({**POD, "kind": "Service"})

    assert read(text).counts == {"Node": 1, "Pod": 1, "Service": 1}


def test_yaml_may_follow_json() -> None:
    text = json.dumps(NODE) + "\n---\napiVersion: v1\nkind: Pod\nmetadata: {name: q, uid: u}\n"

    assert [pod.name for pod in read(text).pods] == ["q"]


def test_a_list_in_yaml_is_read_like_one_in_json() -> None:
    text = (
        "apiVersion: v1\nkind: List\nitems:\n- {kind: Node, apiVersion: v1, metadata: {name: n1}}"
    )

    assert [node.name for node in read(text).nodes] == ["n1"]


def test_a_yaml_file_may_start_like_json() -> None:
    text = "{apiVersion: v1, kind: Node, metadata: {name: n1}}"

    assert [node.name for node in read(text, name="a.yaml").nodes] == ["n1"]


@pytest.mark.parametrize("encoding", ["utf-16", "utf-8-sig"])
def test_utf16_and_byte_order_marks_are_accepted(encoding: str) -> None:
    assert [node.name for node in read(json.dumps(NODE).encode(encoding)).nodes] == ["n1"]


def test_malformed_object_is_skipped_and_the_rest_are_decoded() -> None:
    broken = {**POD, "metadata": {"name": "q", "uid": "v"}, "spec": {"containers": [5]}}

    decoded = read(list_json(NODE, broken, POD))

    assert [pod.name for pod in decoded.pods] == ["p"]
    (problem,) = decoded.problems
    assert problem.text == (
        "in: Pod/default/q, spec.containers[0]: expected a map, got an integer; "
        "correct it. The object is skipped."
    )


def test_malformed_object_without_a_name_is_reported_by_index() -> None:
    decoded = read(list_json(NODE, {"kind": "Pod", "apiVersion": "v1", "metadata": {}}))

    assert decoded.problems[0].object == "Pod at items[1]"
    assert decoded.problems[0].field == "metadata.name"


def test_object_of_the_wrong_shape_is_reported_by_index() -> None:
    decoded = read(list_json(NODE, {"kind": "Pod", "apiVersion": "v1", "metadata": {"name": {}}}))

    assert decoded.problems[0].object == "Pod at items[1]"
    assert decoded.problems[0].field == "metadata.name"


def test_an_item_without_a_kind_is_a_problem() -> None:
    decoded = read(list_json(NODE, {"metadata": {"name": "x"}}))

    assert decoded.problems[0].object == "items[1]"
    assert decoded.problems[0].field == "kind"


def test_of_two_objects_with_one_name_the_first_counts() -> None:
    decoded = read(list_json({**POD, "spec": {"nodeName": "a"}}), list_json({**POD, "spec": {}}))

    assert [pod.node_name for pod in decoded.pods] == ["a"]
    assert decoded.problems[0].object == "Pod/default/p"
    assert "duplicate object" in decoded.problems[0].message


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b'{"kind": "List",\n"items": [\n{"kind": "No', "line 3: Input data was truncated."),
        (b'{"kind": "List",\n "items": [}\n', "line 2: JSON is malformed: invalid character"),
        (b'{"kind": "Node",\n"metadata": {"name": "\xff"}\n}', "line 2: Invalid UTF-8"),
        (b'{"kind": "List"}\n}\n', "line 2: JSON is malformed: trailing characters"),
    ],
)
def test_malformed_json_is_an_error_with_its_line(data: bytes, message: str) -> None:
    error = error_of(data)

    assert isinstance(error, MalformedDocumentError)
    assert str(error).startswith(f"in, {message}")


def test_too_deeply_nested_json_is_malformed() -> None:
    error = error_of('{"items":' + "[" * 2_000_000)

    assert isinstance(error, MalformedDocumentError)
    assert "nested too deeply" in str(error)


@pytest.mark.parametrize("text", ["a: 1\n", '{"a": 1}'])
def test_document_without_a_kind_is_rejected(text: str) -> None:
    error = error_of(text)

    assert isinstance(error, InvalidDocumentError)
    assert error.reason == "kind is missing; add apiVersion and kind."


@pytest.mark.parametrize("text", ["hello", "- a\n", "[1]", "kind: 5\n"])
def test_document_that_is_not_an_object_is_rejected(text: str) -> None:
    assert isinstance(error_of(text), InvalidDocumentError)


def test_a_problem_in_a_yaml_stream_names_the_line_of_its_document() -> None:
    text = "kind: Node\napiVersion: v1\nmetadata: {name: a}\n---\nkind: Node\napiVersion: v1\n"

    assert read(text, name="nodes.yaml").problems[0].source == "nodes.yaml:5"


def ignored(decoded: DecodedInput) -> tuple[str, ...]:
    assert decoded.scheduler is not None
    return decoded.scheduler.configuration.ignored_by_scheduler


def test_the_scheduler_configuration_gives_the_managed_resources() -> None:
    assert ignored(read(SCHEDULER)) == ("nvidia.com/gpu",)
    assert read(list_json(NODE)).scheduler is None


def test_configurations_are_found_in_config_maps() -> None:
    decoded = read(
        config_map(**{"config.yaml": SCHEDULER}),
        config_map(**{"device-config.yaml": DEVICE_CONFIG}),
    )

    assert ignored(decoded) == ("nvidia.com/gpu",)
    assert decoded.device_config == {"nvidia": {"resourceCountName": "nvidia.com/gpu"}, "hygon": {}}
    assert decoded.ignored == {}


def test_other_config_maps_are_ignored() -> None:
    assert read(config_map(**{"a.txt": "x"})).ignored == {"ConfigMap": 1}


def test_a_config_map_whose_entry_is_no_yaml_is_a_problem() -> None:
    decoded = read(config_map(**{"device-config.yaml": "a: [1"}))

    assert decoded.device_config is None
    assert decoded.problems[0].object == "ConfigMap/default/c"
    assert decoded.problems[0].field == 'data["device-config.yaml"]'


def test_config_map_entries_that_are_something_else_are_ignored() -> None:
    entries = {"device-config.yaml": "- a\n---\nkind: Foo\n"}

    assert read(config_map(**entries)).ignored == {"ConfigMap": 1}


def test_unknown_kind_with_items_is_not_treated_as_a_list() -> None:
    decoded = read('{"kind": "Foo", "apiVersion": "x/v1", "items": []}')

    assert decoded.ignored == {"Foo": 1}


def test_the_bare_device_configuration_is_recognised() -> None:
    assert read(DEVICE_CONFIG).device_config == {
        "nvidia": {"resourceCountName": "nvidia.com/gpu"},
        "hygon": {},
    }


def test_of_two_scheduler_configurations_the_first_counts() -> None:
    other = SCHEDULER.replace("nvidia.com/gpu,", "example.com/a,")

    decoded = read(SCHEDULER, SCHEDULER, other)

    assert ignored(decoded) == ("nvidia.com/gpu",)
    assert [(problem.object, problem.source) for problem in decoded.problems] == [
        ("KubeSchedulerConfiguration", "in:2")
    ]
    assert "the first one is used" in decoded.problems[0].message


def test_scheduler_configuration_error_has_the_upstream_message_and_its_line() -> None:
    text = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"

    unknown = error_of(text + "profiles:\n- schedulerName: a\n  plugin: {}\n")
    wrong = error_of(text + "parallelism: 0\npercentageOfNodesToScore: 101\n")

    assert str(unknown) == (
        "in, line 5: profiles[0].plugin: kube-scheduler would reject this: "
        'strict decoding error: unknown field "profiles[0].plugin"'
    )
    assert str(wrong) == (
        "in, line 3: parallelism: kube-scheduler would reject this: Invalid value: 0: should be an "
        "integer value greater than zero; percentageOfNodesToScore: Invalid value: 101: not in "
        "valid range [0-100]"
    )


def test_a_device_configuration_without_nvidia_is_recognised() -> None:
    assert read("vnpus:\n  configs: []\n").device_config == {"vnpus": {"configs": []}}


def test_of_two_device_configurations_the_first_counts() -> None:
    decoded = read(DEVICE_CONFIG, DEVICE_CONFIG, "nvidia: {}\n")

    assert decoded.device_config is not None
    assert "hygon" in decoded.device_config
    assert len(decoded.problems) == 1


def test_the_same_input_in_yaml_and_json_is_equal() -> None:
    text = "apiVersion: v1\nkind: Node\nmetadata: {name: n1, labels: {a: b}}\n"
    same = {**NODE, "metadata": {"name": "n1", "labels": {"a": "b"}}}

    assert read(text).nodes == read(json.dumps(same)).nodes


def test_keeping_raw_objects_changes_nothing_else() -> None:
    node = {"kind": "Node", "apiVersion": "v1", "metadata": {"name": "n"}, "other": [1]}
    unbound = {"kind": "Pod", "apiVersion": "v1", "metadata": {"name": "p", "uid": "u"}}
    bound = {**unbound, "metadata": {"name": "q"}, "spec": {"nodeName": "n"}}
    template = {
        "metadata": {"labels": {"a": "b"}},
        "spec": {"containers": [{"name": "main"}], "restartPolicy": "Never"},
    }
    job = {
        "kind": "Job",
        "apiVersion": "batch/v1",
        "metadata": {"name": "j"},
        "spec": {"parallelism": 2, "template": template},
    }
    broken = {"kind": "Node", "apiVersion": "v1", "metadata": {"name": 1}}
    text = list_json(node, unbound, bound, job, broken, {"kind": "Secret", "apiVersion": "v1"})

    with_raws = decode([InputSource("in", text.encode())], keeps_raws=True)

    assert replace(with_raws, raws={}) == read(text)
    assert {name: json.loads(bytes(raw)) for name, raw in with_raws.raws.items()} == {
        "Node/n": node,
        "Pod/default/p": unbound,
        "Job/default/j": job,
        "Pod/default/j-0": template,
        "Pod/default/j-1": template,
    }


@pytest.mark.parametrize("keeps_raws", [False, True])
def test_typed_list_marks_its_kind_as_listed_even_if_empty(*, keeps_raws: bool) -> None:
    texts = (list_json(kind="RuntimeClassList"), list_json(NODE), list_json(POD, kind="PodList"))
    decoded = decode([InputSource("in", text.encode()) for text in texts], keeps_raws=keeps_raws)
    assert decoded.listed_kinds == {"RuntimeClass", "Pod"}
