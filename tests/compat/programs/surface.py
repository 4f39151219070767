"""Print the installed package's surface as JSON. Argument: the file with the public Python names.

This runs in a process of its own, because it imports every module and patches click.
"""

import enum
import importlib
import importlib.metadata
import inspect
import json
import pkgutil
import sys
import typing
from contextlib import suppress
from pathlib import Path

import click
import msgspec

import springtide

# Users never construct these.
HANDED_OUT = {
    "Orders",
    "ManualOverrides",
    "EmbeddedMember",
    "Discovery",
    "PolicyPull",
    "Write",
    "Session",
    "AsyncSession",
}
PUBLIC_DUNDERS = {"__enter__", "__exit__", "__aenter__", "__aexit__", "__call__"}
NOT_HELD = "..."
RESULT_DEPTH_MAX = 3
DOCUMENT_DEPTH_MAX = 8


def main():
    surface = {"fields": describe_kinds()}
    surface["api"] = describe_api(json.loads(Path(sys.argv[1]).read_text()))
    surface["cli"] = dict(describe_commands(root_command(), "springtide"))
    json.dump(surface, sys.stdout)


def plain(value):
    if isinstance(value, enum.Enum):
        value = value.value
    if value is None or isinstance(value, bool | int | float | str):
        return value
    return NOT_HELD


def is_subclass(thing, base):
    return inspect.isclass(thing) and issubclass(thing, base)


def type_hints(thing):
    try:
        return typing.get_type_hints(thing)
    except AttributeError, NameError, TypeError:
        # Some hints resolve only for a type checker.
        return {}


def root_command():
    """Catch the command that the entry point starts, wherever it is defined."""

    class Started(BaseException):
        pass

    def intercept(command, *_args, **_kwargs):
        raise Started(command)

    click.Command.main = intercept
    (entry_point,) = importlib.metadata.entry_points(group="console_scripts", name="springtide")
    try:
        entry_point.load()()
    except Started as started:
        return started.args[0]
    raise AssertionError("The entry point started no click command.")


def describe_commands(command, path):
    flags, arguments, required = {}, [], []
    for parameter in command.params:
        if isinstance(parameter, click.Argument):
            name = "argument"
            arguments.append({"nargs": parameter.nargs} | describe_choices(parameter))
        else:
            name = parameter.opts[-1]
            for spelling in parameter.opts + parameter.secondary_opts:
                flags[spelling] = describe_option(parameter)
        if parameter.required:
            required.append(name)
    yield path, {"flags": flags, "arguments": dict(enumerate(arguments)), "$atMost": required}
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from describe_commands(command.get_command(context, name), f"{path} {name}")


def describe_option(option):
    facts = {"isFlag": option.is_flag} | describe_choices(option)
    if option.multiple:
        facts["multiple"] = True
    if option.envvar:
        variables = [option.envvar] if isinstance(option.envvar, str) else option.envvar
        facts["env"] = dict.fromkeys(variables, 1)
    if plain(option.default) not in (NOT_HELD, None, ""):
        facts["default"] = plain(option.default)
    return facts


def describe_choices(parameter):
    choices = getattr(parameter.type, "choices", None)
    return {"choices": dict.fromkeys(map(str, choices), 1)} if choices else {}


def describe_api(names_by_module):
    api = {}
    for module, names in names_by_module.items():
        api[module] = {}
        for name in names:
            # The comparison reports what is missing.
            with suppress(ImportError, AttributeError):
                api[module][name] = describe(getattr(importlib.import_module(module), name))
    return api


def describe(thing):
    if inspect.isfunction(thing):
        returns = result_fields(type_hints(thing).get("return"))
        return describe_signature(thing) | {"returns": returns}
    if inspect.isclass(thing):
        return describe_class(thing)
    is_prose = isinstance(thing, str) and " " in thing
    return {"value": NOT_HELD if is_prose else plain(thing), "fields": result_fields(thing)}


def describe_class(cls):
    if issubclass(cls, enum.Enum):
        return {"fields": result_fields(cls), "members": {}}
    facts = {"fields": result_fields(cls), "members": describe_members(cls)}
    if issubclass(cls, BaseException):
        facts["caughtAs"] = {base.__name__: 1 for base in cls.__mro__[1:]}
    if getattr(cls, "_is_protocol", False):
        # Users implement these, so a new method breaks them.
        facts["$atMost"] = sorted(facts["members"])
    elif cls.__name__ not in HANDED_OUT:
        facts["new"] = describe_signature(cls)
    return facts


def describe_members(cls):
    members = {}
    for base in reversed(cls.__mro__):
        if not base.__module__.startswith("springtide"):
            continue
        for name in vars(base):
            if name.startswith("_") and name not in PUBLIC_DUNDERS:
                continue
            member = getattr(cls, name, None)
            members[name] = describe(member) if inspect.isfunction(member) else {"attribute": True}
    return members


def describe_signature(function):
    try:
        signature = inspect.signature(function)
    except TypeError, ValueError:
        return {}
    parameters, required = {}, []
    for place, parameter in enumerate(signature.parameters.values()):
        if parameter.kind in (parameter.VAR_KEYWORD, parameter.VAR_POSITIONAL):
            parameters[parameter.kind.name] = {}
            continue
        facts = {}
        if parameter.kind != parameter.KEYWORD_ONLY:
            facts["place"] = place
        if parameter.kind != parameter.POSITIONAL_ONLY:
            facts["byName"] = True
        if parameter.default is parameter.empty:
            required.append(parameter.name)
        elif plain(parameter.default) != NOT_HELD:
            facts["default"] = plain(parameter.default)
        parameters[parameter.name] = facts
    return {
        "parameters": parameters,
        "$atMost": required,
        "async": inspect.iscoroutinefunction(function),
    }


def result_fields(hint, depth=0):
    """The attributes of what is handed back, wherever its class lives."""
    if is_subclass(hint, enum.Enum):
        return {member.name: plain(member) for member in hint}
    fields = {}
    if is_subclass(hint, msgspec.Struct) and depth < RESULT_DEPTH_MAX:
        for name, field_hint in type_hints(hint).items():
            if not name.startswith("_"):
                fields[name] = result_fields(field_hint, depth + 1)
        return fields
    for argument in typing.get_args(hint):
        if isinstance(argument, str):
            fields[argument] = {}
        else:
            fields |= result_fields(argument, depth)
    return fields


def describe_kinds():
    kinds = {}
    for record in all_records():
        if not {"kind", "api_version"} <= set(record.__struct_fields__):
            continue
        hints = type_hints(record)
        if "springtide.io/v1alpha1" in typing.get_args(hints.get("api_version")):
            for kind in typing.get_args(hints["kind"]):
                kinds[kind] = document_fields(record)
    return kinds


def all_records():
    for found in pkgutil.walk_packages(springtide.__path__, "springtide.", onerror=lambda _: None):
        try:
            module = importlib.import_module(found.name)
        except ImportError:
            # It needs an optional dependency, or else the comparison misses its kinds and fails.
            continue
        for thing in list(vars(module).values()):
            if is_subclass(thing, msgspec.Struct) and thing.__module__ == found.name:
                yield thing


def document_fields(hint, depth=0):
    """The fields of a document as they are encoded, and the words that they take."""
    if is_subclass(hint, enum.Enum):
        return {f"={member.value}": {} for member in hint}
    facts = {}
    if is_subclass(hint, msgspec.Struct) and depth < DOCUMENT_DEPTH_MAX:
        fields = msgspec.structs.fields(hint)
        for field in fields:
            facts[field.encode_name] = document_fields(field.type, depth + 1)
        # Users write these, so nothing new may be required.
        if hint.__struct_config__.forbid_unknown_fields:
            facts["$atMost"] = [field.encode_name for field in fields if field.required]
        return facts
    for argument in typing.get_args(hint):
        if isinstance(argument, str):
            facts[f"={argument}"] = {}
        else:
            facts |= document_fields(argument, depth)
    return facts


if __name__ == "__main__":
    main()
