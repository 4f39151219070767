"""The reference of `springtide.replicas`, from the signatures and docstrings of its exports."""

import ast
import importlib
import inspect
import re
from functools import cache
from itertools import pairwise
from pathlib import Path

from springtide import replicas

SECTIONS = {
    "Starting and stopping": ("embedded", "shutdown", "threaded", "context"),
    "Controller": ("controller", "overrides", "snapshot", "member"),
    "Migrating state": ("ownership", "forwarding", "migration", "peer_check"),
    "Events": ("events",),
    "Callbacks": ("callbacks",),
    "Metrics and discoveries": (
        "observers", "metric_poller", "prometheus_loads", "provider_registry", "discovery", "write_queue",
    ),
    "Errors": ("errors",),
}  # fmt: skip
"""The modules of each section, by the last part of their name."""
CALLED_BY_THE_CONTROLLER = {
    "Callback": {"call"},
    "Discovery": {"__init__", "pull", "due_ms", "is_watching", "on_values", "notify", "set_up"},
    "EmbeddedMember": {"__init__"},
    "ManualOverrides": {"__init__"},
    "MemberClocks": {"monotonic_ms", "now_ms"},
    "NoMetrics": {"answer"},
    "Observers": {"has", "skipped", "samples"},
    "PolicyPull": {"__init__"},
    "Write": {"__init__", "end", "fail"},
}
RETURNED = {"Member", "MemberCounters", "PolicySnapshot", "Snapshot"}
"""Records that a service only reads, so that the defaults of their fields do not matter."""
WIDTH = 100
INTRODUCTION = (
    "Everything that `springtide.replicas` exports. [The library's page](replicas-library.md) has "
    "a working service."
)


def pages():
    by_module = {"errors": [("springtide.base.errors", "SpringtideError")]}
    stub = Path(replicas.__file__).with_suffix(".pyi")
    for statement in ast.parse(stub.read_text("utf-8")).body:
        if isinstance(statement, ast.ImportFrom):
            for alias in statement.names:
                module = getattr(getattr(replicas, alias.name), "__module__", "")
                if not module.startswith("springtide."):
                    module = f"{replicas.__name__}.{statement.module}"
                by_module.setdefault(module.rpartition(".")[2], []).append((module, alias.name))
    blocks = ["# Replicas API", INTRODUCTION]
    for title, modules in SECTIONS.items():
        blocks.append(f"## {title}")
        exports = [_definition(*export) for key in modules for export in by_module.pop(key)]
        blocks.append("\n".join(export[0] for export in exports if len(export) == 1))
        blocks += [block for export in exports if len(export) > 1 for block in export]
    assert not by_module, f"Add these modules to SECTIONS: {', '.join(by_module)}."
    return {"reference/replicas-api.md": blocks}


@cache
def _tree(module):
    return ast.parse(inspect.getsource(importlib.import_module(module)))


def _definition(module, name):
    """Return the blocks of a section, or one list item for a constant or a small class."""
    for node, following in pairwise([*_tree(module).body, None]):
        match node:
            case ast.ClassDef() if node.name == name:
                return _class(node)
            case ast.FunctionDef() | ast.AsyncFunctionDef() if node.name == name:
                return [f"### {name}", _code(_signature(node, name)), _docstring(node)]
            case ast.AnnAssign() if node.target.id == name:
                return [_item(f"{name} = {ast.unparse(node.value)}", _string(following))]
    raise LookupError(f"{module} does not define {name}.")


def _class(node):
    hidden = CALLED_BY_THE_CONTROLLER.get(node.name, ())
    functions = [
        item
        for item in node.body
        if isinstance(item, ast.FunctionDef | ast.AsyncFunctionDef) and item.name not in hidden
    ]
    constructors = [_signature(item, node.name) for item in functions if item.name == "__init__"]
    methods = [
        _item(_signature(item, item.name), _docstring(item))
        for item in functions
        if not item.name.startswith("_")
    ]
    fields = [
        (_field(item, node.name), _string(following).rstrip("."))
        for item, following in pairwise([*node.body, None])
        if isinstance(item, ast.AnnAssign)
    ]
    docstring = _docstring(node)
    if not methods and "\n" not in docstring and not any(text for _, text in fields):
        star = "*, " if any(keyword.arg == "kw_only" for keyword in node.keywords) else ""
        arguments = f"({star}{', '.join(code for code, _ in fields)})" if fields else ""
        return [_item(constructors[0] if constructors else node.name + arguments, docstring)]
    listed = ", ".join(f"`{code}`" + (f" ({text})" if text else "") for code, text in fields)
    return [
        f"### {node.name}",
        *map(_code, constructors),
        docstring,
        f"Fields: {listed}." if fields else "",
        "\n".join(methods),
    ]


def _field(node, owner):
    if owner in RETURNED:
        return f"{node.target.id}: {ast.unparse(node.annotation)}"
    return ast.unparse(node)


def _item(code, text):
    return f"- `{code}`" + (f": {' '.join(text.split())}" if text else "")


def _signature(node, name):
    decorators = {ast.unparse(decorator) for decorator in node.decorator_list}
    if "property" in decorators:
        return f"{name}: {ast.unparse(node.returns)}"
    arguments = re.sub(r"^self(, )?", "", ast.unparse(node.args))
    if "asynccontextmanager" in decorators:
        return f"async with {name}({arguments}) as {ast.unparse(node.returns.slice)}"
    result = ast.unparse(node.returns)
    prefix = "await " if isinstance(node, ast.AsyncFunctionDef) else ""
    return f"{prefix}{name}({arguments})" + ("" if result == "None" else f" -> {result}")


def _docstring(node):
    text = ast.get_docstring(node)
    assert text, f"{node.name} is public; give it a docstring."
    return text


def _string(node):
    """Return the docstring that follows an assignment, if any."""
    match node:
        case ast.Expr(value=ast.Constant(value=str(text))):
            return inspect.cleandoc(text)
    return ""


def _code(text):
    if len(text) > WIDTH:
        # One parameter a line. Commas inside annotations are not followed by a parameter.
        text = re.sub(r"(\(|, )(?=\w+:|\*)", lambda start: start[1].strip() + "\n    ", text)
    return f"```python\n{text}\n```"
