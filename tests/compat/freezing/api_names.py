"""List the public names of the modules in the table of docs/reference/python-api.md."""

import ast
import importlib
import inspect
import re

from tests.compat.harness.files import ROOT, write_json


def write_api_names(path) -> None:
    table = (ROOT / "docs/reference/python-api.md").read_text("utf-8").partition("## ")[0]
    names = {}
    for module in re.findall(r"`(springtide[.\w]+)`", table):
        names[module] = sorted(public_names(importlib.import_module(module)))
    write_json(path, names)


def public_names(module) -> set[str]:
    if hasattr(module, "__all__"):
        return set(module.__all__)
    defined = set()
    for statement in ast.parse(inspect.getsource(module)).body:
        match statement:
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                defined.add(statement.name)
            case ast.AnnAssign(target=ast.Name(name)) | ast.Assign(targets=[ast.Name(name), *_]):
                defined.add(name)
    return {name for name in defined if not name.startswith("_")}
