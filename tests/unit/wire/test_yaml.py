"""YAML as kubectl reads it; the expectations are what kubectl 1.37 printed as JSON."""

import pytest

from springtide.wire.errors import MalformedDocumentError
from springtide.wire.yaml import DEPTH_MAX, Plain, load_documents


def value(text: str) -> Plain:
    """Return the value of the field `x` in a document of one line or more."""
    root = load_documents(f"x: {text}\n".encode(), "a.yaml")[0].value
    assert isinstance(root, dict)
    return root["x"]


def error_of(text: str) -> str:
    with pytest.raises(MalformedDocumentError) as caught:
        load_documents(text.encode(), "a.yaml")
    return str(caught.value)


@pytest.mark.parametrize("text", ["yes", "on", "y", "Y", "True", "TRUE", "Yes", "ON"])
def test_yaml_1_1_true_literals_are_true(text: str) -> None:
    assert value(text) is True


@pytest.mark.parametrize("text", ["no", "off", "n", "N", "False", "FALSE", "No", "OFF"])
def test_yaml_1_1_false_literals_are_false(text: str) -> None:
    assert value(text) is False


@pytest.mark.parametrize("text", ["~", "null", "Null", "NULL", ""])
def test_null_literals_are_none(text: str) -> None:
    assert value(text) is None


@pytest.mark.parametrize(
    "text",
    [
        "tRUE", "yEs", "nUll", "1:30", "190:20:30", "2001-01-01", "2001-01-01T00:00:00Z", "0b", "0x",
        "0o8", "0b102", "0xfg", "_1", "_", "1e400", "1e400a", ".e1", "1e", "e1", "5x", "0.0.1", "=",
        "++1", "0x1p3", ".infx", "0xFFFFFFFFFFFFFFFFF",
    ],
)  # fmt: skip
def test_dates_and_near_numbers_stay_strings(text: str) -> None:
    assert value(text) == text


@pytest.mark.parametrize(
    ("text", "number"),
    [
        ("0o17", 15), ("017", 15), ("0O17", 15), ("-017", -15), ("+0o17", 15), ("0_7", 7),
        ("0b11", 3), ("-0b11", -3), ("0x1F", 31), ("-0x1f", -31), ("1_000", 1000), ("+5", 5),
        ("08", 8), ("-0", 0), ("1e3", 1000), ("1E3", 1000), ("1.5e3", 1500), ("1.0e+3", 1000),
        ("1.", 1), ("1.e2", 100), (".5e1", 5), ("0o17_1", 121), ("1e20", 10**20),
    ],
)  # fmt: skip
def test_a_whole_number_is_an_integer_however_it_is_written(text: str, number: int) -> None:
    result = value(text)

    assert result == number
    assert type(result) is int


@pytest.mark.parametrize(
    ("text", "number"),
    [(".5", 0.5), ("-.5", -0.5), ("+.5", 0.5), ("1e-7", 1e-7), ("1_0.5", 10.5), (".1_0", 0.1),
     ("1e21", 1e21), ("0.1e-9", 1e-10)],
)  # fmt: skip
def test_other_numbers_are_floats(text: str, number: float) -> None:
    result = value(text)

    assert result == number
    assert type(result) is float


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("'5'", "5"), ('"yes"', "yes"), ("!!str 5", "5"), ("!!int '7'", 7), ("!!int '0o17'", 15),
        ("!!float 5", 5), ("!!bool yes", True), ("!!null ''", None), ("!foo bar", "bar"),
        ("!!binary aGVsbG8=", "hello"), ("!!timestamp 2001-01-01", "2001-01-01"), ("|\n  5", "5\n"),
        ("!foo {a: 1}", {"a": 1}), ("!!set {a, b}", {"a": None, "b": None}),
    ],
)  # fmt: skip
def test_quotes_and_tags_override_implicit_typing(text: str, expected: Plain) -> None:
    assert value(text) == expected


def test_scalar_keys_become_the_names_that_json_has() -> None:
    result = value(
        "{yes: 1, 5: x, 1.5: y, 1:30: z, 2001-01-01: d, 0o10: o, 1e3: f, 1e20: g, no: n}"
    )

    assert isinstance(result, dict)
    assert list(result) == ["true", "5", "1.5", "1:30", "2001-01-01", "8", "1000", "1e+20", "false"]


def test_merge_key_applies_in_document_order() -> None:
    base = "base: &b {a: 1, b: 2}\n"
    after, before = "after: {<<: *b, a: own}\n", "before: {a: own, <<: *b}\n"

    root = load_documents((base + after + before).encode(), "a.yaml")[0].value

    assert isinstance(root, dict)
    assert root["after"] == {"a": "own", "b": 2}
    assert root["before"] == {"a": 1, "b": 2}


def test_of_several_merged_maps_the_first_wins() -> None:
    text = "x: &b {a: 1, b: 2}\ny: &c {a: 9, z: 3}\nz: {<<: [*b, *c]}\n"

    root = load_documents(text.encode(), "a.yaml")[0].value

    assert isinstance(root, dict)
    assert root["z"] == {"a": 1, "b": 2, "z": 3}


def test_a_quoted_merge_key_is_a_plain_key() -> None:
    assert value('{"<<": {a: 1}}') == {"<<": {"a": 1}}


def test_a_stream_has_many_documents_and_empty_ones_do_not_count() -> None:
    documents = load_documents(b"---\n# nothing\n---\na: 1\n---\n---\nb: 2\n...\n", "a.yaml")

    assert [document.value for document in documents] == [{"a": 1}, {"b": 2}]
    assert [document.line for document in documents] == [4, 7]


def test_a_field_knows_its_line() -> None:
    document = load_documents(b"a: 1\nb:\n  c:\n  - d\n  - e: 5\n", "a.yaml")[0]

    assert document.line_of(("b", "c", 1, "e")) == 5
    assert document.line_of(("b", "c", 0)) == 4


def test_missing_field_has_the_line_of_its_parent() -> None:
    document = load_documents(b"a: 1\nb:\n  c: 1\n", "a.yaml")[0]

    assert document.line_of(("b", "missing", 5)) == 2
    assert document.line_of(("missing",)) == 1


def test_a_key_given_twice_is_an_error_with_both_lines() -> None:
    text = error_of("a: 1\nb: 2\na: 3\n")

    assert text == 'a.yaml, line 3: duplicate key "a", first defined on line 1. Remove one of them.'


def test_two_spellings_of_one_key_are_that_key_twice() -> None:
    assert 'duplicate key "true"' in error_of("yes: 1\ntrue: 2\n")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("x: .inf", '".inf" is not a finite number'),
        ("x: .nan", "not a finite number"),
        ("x: {~: 1}", "a key must be a string or a number"),
        ("x: {[a]: 1}", "a key must be a string or a number"),
        ("x: !!int abc", '"abc" is not an integer'),
        ("x: !!binary '###'", "is not base64-encoded UTF-8"),
        ("x: &a [*a]", 'the value of the anchor "a" contains itself'),
        ("x: *nope", 'the alias "*nope" refers to an undefined anchor'),
        ("x: {<<: 5}", "takes a map or a list of maps"),
        ("x: {<<: [5]}", "takes a map or a list of maps"),
    ],
)
def test_rejects_what_kubectl_rejects(text: str, message: str) -> None:
    assert message in error_of(text)


def test_a_tab_gets_its_own_remedy() -> None:
    assert error_of("a:\n\tb: 1\n").endswith("Indent with spaces instead of tabs.")


def test_a_broken_structure_names_its_line() -> None:
    assert error_of("a: 1\nb: [1, 2\nc: 3\n").startswith("a.yaml, line 3: invalid YAML: ")


def test_a_control_character_names_its_line() -> None:
    assert error_of("a: 1\nb: \x01\n").startswith("a.yaml, line 2: invalid YAML: ")


def test_nesting_has_a_bound() -> None:
    assert "nested more than" in error_of("[" * (DEPTH_MAX + 1))


def test_alias_expansion_is_bounded() -> None:
    lines = ["l0: &l0 [x, x, x, x, x, x, x, x, x, x]"]
    lines += [f"l{i}: &l{i} [{', '.join([f'*l{i - 1}'] * 10)}]" for i in range(1, 12)]

    assert "aliases expand the input" in error_of("\n".join(lines))
