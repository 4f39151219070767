"""Incremental and one-shot decoding of filter requests give the same result or error."""

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from springtide.wire.extender import (
    FilterArguments,
    MalformedArgumentsError,
    read_filter_incrementally,
)
from springtide.wire.k8s import DecodeCache

TEXTS = st.text(max_size=6)
ANYTHING = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | TEXTS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXTS, inner, max_size=3),
    max_leaves=6,
)
NODES = st.fixed_dictionaries(
    {"metadata": st.fixed_dictionaries({"name": st.text(min_size=1, max_size=6)})},
    optional={"status": ANYTHING, "metadata ": ANYTHING},
)
LISTS = st.fixed_dictionaries(
    {}, optional={"items": st.lists(NODES | ANYTHING, max_size=4) | st.none(), "Items": ANYTHING}
)
PODS = st.just({"metadata": {"name": "p", "namespace": "n", "uid": "u"}, "spec": {}}) | ANYTHING
KEYS = st.sampled_from(["Pod", "pod", "Nodes", "NODES", "NodeNames", "nodenames", "Other"])
MEMBERS = st.lists(st.tuples(KEYS, PODS | LISTS | st.lists(TEXTS, max_size=2)), max_size=5)


def text(members: list[tuple[str, Any]], indent: int | None) -> str:
    """Return an object with members in this order, of which several may have one key."""
    return (
        "{" + ",".join(f"{json.dumps(k)}:{json.dumps(v, indent=indent)}" for k, v in members) + "}"
    )


def read(data: bytes, *, step_bytes: int) -> FilterArguments | str:
    """Return the comparable arguments, or the error."""
    steps = read_filter_incrementally(data, DecodeCache(), step_bytes=step_bytes)
    while True:
        try:
            next(steps)
        except StopIteration as done:
            arguments: FilterArguments = done.value
            return arguments
        except MalformedArgumentsError as error:
            return str(error)


def assert_same_result(data: bytes) -> None:
    at_once, in_steps = read(data, step_bytes=1 << 30), read(data, step_bytes=0)
    if isinstance(at_once, str) or isinstance(in_steps, str):
        assert in_steps == at_once
        return
    assert (in_steps.pod, in_steps.names, in_steps.has_nodes) == (
        at_once.pod,
        at_once.names,
        at_once.has_nodes,
    )
    assert [bytes(raw) for raw in in_steps.objects or ()] == [
        bytes(raw) for raw in at_once.objects or ()
    ]
    assert (in_steps.objects is None) == (at_once.objects is None)


@pytest.mark.exhaustive
@given(MEMBERS, st.sampled_from([None, 1]), st.sampled_from(["", " ", "x", "{}", "\n]"]))
def test_objects_decode_the_same_both_ways(
    members: list[tuple[str, Any]], indent: int | None, suffix: str
) -> None:
    assert_same_result((text(members, indent) + suffix).encode())


@given(MEMBERS, st.integers(0, 200))
def test_truncated_objects_decode_the_same_both_ways(
    members: list[tuple[str, Any]], size: int
) -> None:
    assert_same_result(text(members, None).encode()[:size])


@given(st.binary(max_size=40))
def test_arbitrary_bytes_decode_the_same_both_ways(data: bytes) -> None:
    assert_same_result(data)


def test_full_node_objects_are_decoded_in_several_steps() -> None:
    items = [{"metadata": {"name": f"n{index}"}, "status": "x" * 1000} for index in range(50)]
    pod = {"metadata": {"name": "p", "namespace": "n", "uid": "u"}, "spec": {}}
    body = json.dumps({"Pod": pod, "Nodes": {"metadata": {}, "items": items}, "NodeNames": None})

    steps = list(read_filter_incrementally(body.encode(), DecodeCache(), step_bytes=5000))

    assert len(steps) >= 10


POD = '{"metadata":{"name":"p","namespace":"n","uid":"u"},"spec":{}}'
ITEMS = '[{"metadata":{"name":"a"}}]'


@pytest.mark.parametrize(
    ("members", "names"),
    [
        ('"pod":POD,"Pod":[],"pod":POD,"Nodes":{"items":ITEMS}', ("a",)),
        ('"Pod":POD,"Nodes":{"items":ITEMS},"NODES":1,"Nodes":{"items":ITEMS}', ("a",)),
        ('"Pod":POD,"Nodes":{"items":[],"Items":[],"items":ITEMS}', ("a",)),
        ('"Pod":POD,"Nodes":{"items":ITEMS,"Items":null}', ()),
        ('"Pod":POD,"NodeNames":["b"],"nodenames":null,"Nodes":{"items":ITEMS}', ("a",)),
    ],
)
def test_last_key_wins_among_different_spellings(members: str, names: tuple[str, ...]) -> None:
    data = ("{" + members.replace("POD", POD).replace("ITEMS", ITEMS) + "}").encode()

    arguments = read(data, step_bytes=len(data))

    assert isinstance(arguments, FilterArguments)
    assert arguments.names == names
    assert_same_result(data)
