"""Python evaluates annotations lazily, when a field may already shadow a name in them."""

import ast
from pathlib import Path

import pytest

import springtide


def shadowed_names(node):
    fields = [item for item in node.body if isinstance(item, ast.AnnAssign)]
    members = {item.target.id for item in fields}
    members |= {item.name for item in node.body if isinstance(item, ast.FunctionDef)}
    used = (name for field in fields for name in ast.walk(field.annotation))
    return members & {name.id for name in used if isinstance(name, ast.Name)}


@pytest.mark.exhaustive
def test_no_member_shadows_a_name_in_the_annotations_of_its_class():
    shadowed = [
        f"{path}: {node.name}.{name}"
        for path in Path(springtide.__file__).parent.rglob("*.py")
        for node in ast.parse(path.read_bytes()).body
        if isinstance(node, ast.ClassDef)
        for name in shadowed_names(node)
    ]

    assert not shadowed, "\n".join(shadowed)
