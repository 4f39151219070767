"""NodeGroups decoding and validation."""

import pytest

from springtide.base import quantity
from springtide.base.taints import Taint
from springtide.model.node_group import NodeGroup
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.source import InputSource

HEAD = "apiVersion: springtide.io/v1alpha1\nkind: NodeGroups\ngroups:\n"


def read(*groups: str) -> DecodedInput:
    text = HEAD + "".join(f"- {group}\n" for group in groups)
    return decode([InputSource("groups.yaml", text.encode())])


def group(text: str) -> NodeGroup:
    return read(text).groups[0]


def error_of(*groups: str) -> InvalidDocumentError:
    with pytest.raises(InvalidDocumentError) as caught:
        read(*groups)
    return caught.value


def test_every_field_of_a_group_is_read() -> None:
    parsed = group(
        "{name: a, providerIdPattern: 'cloud:///a/.*', nodeSelector: {matchLabels: {pool: a}},"
        " minSize: 1, maxSize: 8, size: 2, price: 3.5, priority: 7, homogeneity: Majority,"
        " ignoredTaints: [startup], zeroOrMax: true}"
    )

    assert parsed.selector is not None
    assert parsed.selector.matches({"pool": "a"})
    assert not parsed.selector.matches({"pool": "b"})
    assert parsed == NodeGroup(
        name="a",
        provider_id_pattern="cloud:///a/.*",
        selector=parsed.selector,
        min_size=1,
        max_size=8,
        size=2,
        price=3.5,
        priority=7,
        homogeneity="Majority",
        ignored_taints=("startup",),
        is_zero_or_max=True,
    )


def test_match_expressions_select_too() -> None:
    parsed = group(
        "{name: a, maxSize: 1,"
        " nodeSelector: {matchExpressions: [{key: pool, operator: In, values: [a, b]}]}}"
    )

    assert parsed.selector is not None
    assert parsed.selector.matches({"pool": "b"})


def test_a_template_is_a_node() -> None:
    template = group(
        "{name: a, maxSize: 1, template: {labels: {pool: a}, annotations: {x: z},"
        " taints: [{key: k, value: v, effect: NoSchedule}], capacity: {cpu: 96},"
        " allocatable: {cpu: 95500m, memory: 1Ti}}}"
    ).template

    assert template is not None
    assert template.labels == {"pool": "a"}
    assert template.taints == (Taint(key="k", value="v", effect="NoSchedule"),)
    assert dict(template.allocatable) == {
        "cpu": quantity.parse("95500m"),
        "memory": quantity.parse("1Ti"),
        "pods": quantity.parse("110"),
    }
    assert dict(template.capacity)["cpu"] == quantity.parse("96")
    assert template.is_ready


def test_allocatable_defaults_to_capacity() -> None:
    template = group("{name: a, maxSize: 1, template: {capacity: {cpu: 96, pods: 250}}}").template

    assert template is not None
    assert template.allocatable == template.capacity
    assert dict(template.allocatable)["pods"] == quantity.parse("250")


def test_a_size_above_the_maximum_is_reported() -> None:
    decoded = read("{name: a, maxSize: 2, size: 5, providerIdPattern: x}")

    assert decoded.groups[0].size == 5
    assert decoded.problems[0].object == "NodeGroup/a"
    assert decoded.problems[0].field == "size"


def test_an_unknown_profile_is_reported() -> None:
    decoded = read("{name: a, maxSize: 2, profile: nope, providerIdPattern: x}")

    assert decoded.problems[0].field == "profile"


@pytest.mark.parametrize(
    ("fields", "field", "reason"),
    [
        ("maxsize: 5", "maxsize", 'unknown field; did you mean "maxSize"?'),
        ("homogeneity: strict", "homogeneity", '"strict" is not a supported value; did you mean'),
        ("size: '3'", "size", "expected an integer, got a string; correct it."),
        ("minSize: -1", "minSize", "-1 is negative"),
        ("size: -1", "size", "-1 is negative"),
        ("minSize: 9", "minSize", "9 exceeds maxSize (4)"),
        ("price: -1", "price", "-1.0 is negative"),
        ("providerIdPattern: '['", "providerIdPattern", "invalid regular expression"),
        ("nodeSelector: {}", "nodeSelector", "this selects every node"),
        (
            "nodeSelector: {matchExpressions: [{key: a, operator: Maybe}]}",
            "nodeSelector",
            '"Maybe" is not a valid label selector operator',
        ),
        ("template: {labels: {a: 5}}", 'template.labels["a"]', "put it in quotes"),
        ("template: {capacity: {cpu: 1x}}", 'template.capacity["cpu"]', '"1x" is not a quantity'),
        ("template: {capacity: {cpu: -1}}", 'template.capacity["cpu"]', "-1 is negative"),
        (
            "template: {taints: [{key: a}]}",
            "template.taints[0].effect",
            "required field is missing",
        ),
        (
            "template: {taints: [{key: a, effect: NoScedule}]}",
            "template.taints[0].effect",
            'did you mean "NoSchedule"?',
        ),
        ("template: []", "template", "expected a map, got a list; correct it."),
        ("name: ''", "name", "the name is empty"),
        ("template: {taint: []}", "template.taint", 'did you mean "taints"?'),
    ],
)
def test_invalid_group_is_rejected_with_its_field(fields: str, field: str, reason: str) -> None:
    name = "" if fields.startswith("name:") else "name: a, "

    error = error_of(f"{{{name}maxSize: 4, {fields}}}")

    assert error.field == f"groups[0].{field}"
    assert reason in error.reason
    assert error.line == 4


def test_group_without_max_size_is_rejected() -> None:
    error = error_of("{name: a, providerIdPattern: x}")

    assert error.field == "groups[0].maxSize"


def test_group_that_selects_no_nodes_is_rejected() -> None:
    assert "the group selects no nodes" in error_of("{name: a, maxSize: 1}").reason


def test_duplicate_name_is_rejected_with_its_line() -> None:
    entry = "{name: a, maxSize: 1, providerIdPattern: x}"

    error = error_of(entry, entry)

    assert (error.field, error.line) == ("groups[1].name", 5)


def test_duplicate_name_across_documents_is_rejected() -> None:
    text = HEAD + "- {name: a, maxSize: 1, providerIdPattern: x}\n"

    with pytest.raises(InvalidDocumentError, match="is duplicated"):
        decode([InputSource("a.yaml", text.encode()), InputSource("b.yaml", text.encode())])


def test_unknown_api_version_is_rejected() -> None:
    text = "apiVersion: springtide.io/v2\nkind: NodeGroups\ngroups: []\n"

    with pytest.raises(InvalidDocumentError, match="apiVersion"):
        decode([InputSource("a.yaml", text.encode())])


def test_misspelt_kind_is_rejected_with_a_suggestion() -> None:
    text = "apiVersion: springtide.io/v1alpha1\nkind: NodeGroup\ngroups: []\n"

    with pytest.raises(InvalidDocumentError, match='did you mean "NodeGroups"'):
        decode([InputSource("a.yaml", text.encode())])
