"""NodeDeclaredFeatures: what the pod needs must be among what the node declares."""

import pytest
from msgspec.structs import replace

from springtide.model.pod import PodSpec
from tests.support.harness.filter_plugins import filter_node, large_node, unresolvable

UNDECLARED = unresolvable("NodeDeclaredFeatures", "node(s) didn't match Pod's required features")


@pytest.mark.parametrize(
    ("required", "declared", "fits"),
    [
        ((), (), True),
        (("A",), ("A", "B"), True),
        (("A", "B"), ("A",), False),
        (("A",), (), False),
    ],
)
def test_a_node_must_declare_all_that_is_required(
    required: tuple[str, ...], declared: tuple[str, ...], *, fits: bool
) -> None:
    node = replace(large_node(), declared_features=frozenset(declared))

    rejection = filter_node(PodSpec(required_features=required), node)

    assert rejection == (None if fits else UNDECLARED)
