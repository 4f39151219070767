"""The configuration reference: one page per document kind in a `wire/config` package.

A field's description is the docstring below it, or else its `msgspec.Meta` description.
"""

import ast
import inspect
import sys
from functools import cache
from itertools import pairwise

import msgspec
from msgspec import inspect as types

from tools.pages.common import code_list, find_classes, table

HEADER_FIELDS = ("apiVersion", "kind", "metadata")
TYPE_NAMES = {
    types.StrType: "string",
    types.IntType: "integer",
    types.FloatType: "number",
    types.BoolType: "boolean",
    types.DictType: "map",
}
INTRODUCTION = (
    "Every document has `apiVersion: springtide.io/v1alpha1` and one of these kinds. Unknown "
    "fields are errors.\nDurations are strings such as `30s` or `5m`."
)


def pages():
    by_path, links = {}, []
    for kind, document in sorted(documents().items()):
        links.append(f"- [{kind}]({kind.lower()}.md)")
        by_path[f"reference/configuration/{kind.lower()}.md"] = [
            f"# {kind}",
            table(("Field", "Type", "Default", "Description"), list(rows(document, "", {}))),
        ]
    by_path["reference/configuration/index.md"] = [
        "# Configuration",
        INTRODUCTION,
        "\n".join(links),
    ]
    return by_path


def documents():
    """Return the type of each top-level document by its kind."""
    by_kind = {}
    for cls in find_classes("wire/config/*.py"):
        if {"apiVersion", "kind"} <= set(getattr(cls, "__struct_encode_fields__", ())):
            info = types.type_info(cls)
            kind = next(field.type for field in info.fields if field.encode_name == "kind")
            if isinstance(kind, types.LiteralType):
                by_kind[kind.values[0]] = info
    return by_kind


def rows(struct, prefix, seen):
    """Yield a row per field, depth first. A section type that recurs is expanded only once."""
    for field in struct.fields:
        path = prefix + field.encode_name
        if path in HEADER_FIELDS:
            continue
        text = _description(struct.cls, field)
        section, suffix = _section(field.type)
        is_new = section is not None and section.cls not in seen
        if section is not None and not is_new:
            text += f" Same fields as `{seen[section.cls]}`."
        if text or not is_new:
            yield f"`{path}`", _type_name(field.type), _default(field), text
        if is_new:
            seen[section.cls] = path + suffix
            yield from rows(section, f"{path}{suffix}.", seen)


def _section(info):
    """Return the struct within a type, if any, and `[]` if the type is a list."""
    match info:
        case types.StructType():
            return info, ""
        case types.Metadata():
            return _section(info.type)
        case types.UnionType():
            return _section(info.types[0])
        case types.CollectionType():
            return _section(info.item_type)[0], "[]"
    return None, ""


def _type_name(info):
    match info:
        case types.Metadata():
            return _type_name(info.type)
        case types.UnionType():
            return " or ".join(
                _type_name(option) for option in info.types if option != types.NoneType()
            )
        case types.LiteralType():
            return code_list(filter(None, info.values))
        case types.EnumType():
            return code_list(member.value for member in info.cls)
        case types.CollectionType():
            return "list"
    return TYPE_NAMES.get(type(info), "object")


def _default(field):
    if field.required:
        return "required"
    if field.default in (msgspec.NODEFAULT, None, "", ()) or _section(field.type)[0]:
        return ""
    return "`" + msgspec.json.encode(field.default).decode().strip('"') + "`"


def _description(cls, field):
    for base in cls.__mro__:
        if field.name in vars(base).get("__slots__", ()) and (
            text := _docstrings(base.__module__).get((base.__name__, field.name))
        ):
            return text
    return (getattr(field.type, "extra_json_schema", None) or {}).get("description", "")


@cache
def _docstrings(module):
    docstrings = {}
    for node in ast.parse(inspect.getsource(sys.modules[module])).body:
        for pair in pairwise(node.body if isinstance(node, ast.ClassDef) else ()):
            match pair:
                case ast.AnnAssign(target=ast.Name(name)), ast.Expr(ast.Constant(str(text))):
                    docstrings[node.name, name] = text
    return docstrings
