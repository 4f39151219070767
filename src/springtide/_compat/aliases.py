"""Resolves deprecated module paths and names through `aliases.json`.

The table maps an old module to its new module and its changed names. A new name is written
`module:name` if it is defined elsewhere. Module paths omit the leading `springtide.`.
"""

import json
from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from importlib.resources import files
from types import ModuleType
from typing import Final

from springtide._compat.members import warn_renamed

PREFIX: Final = "springtide."
_MISSING: Final = object()
ALIASES: Final[dict[str, tuple[str, dict[str, str]]]] = {
    PREFIX + old: (PREFIX + new, names)
    for old, (new, names) in json.loads((files(__package__) / "aliases.json").read_bytes()).items()
}


class MovedModule(ModuleType):
    """Forwards reads and writes to the module's new location.

    It is not the new module itself, because merged modules can disagree about an old name.
    """

    def __getattr__(self, name: str) -> object:
        if name == "__all__":
            return dir(self)
        if name.startswith("__"):
            raise AttributeError(name)
        return resolve(self.__name__, name, stacklevel=3)

    def __setattr__(self, name: str, value: object) -> None:
        if isinstance(value, MovedModule) and name in ALIASES[self.__name__][1]:
            return  # Importing a submodule must not hide the export of the same name.
        if name.startswith("__") or isinstance(value, MovedModule):
            super().__setattr__(name, value)
        else:
            module, name = _locate(self.__name__, name)
            setattr(import_module(module), name, value)

    def __delattr__(self, name: str) -> None:
        module, name = _locate(self.__name__, name)
        delattr(import_module(module), name)

    def __dir__(self) -> list[str]:
        module, renamed = ALIASES[self.__name__]
        return [name for name in {*dir(import_module(module)), *renamed} if name[0] != "_"]


class MovedModuleLoader(Loader):
    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return MovedModule(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        warn_renamed(module.__name__, ALIASES[module.__name__][0], stacklevel=2)


def moved_module_spec(name: str) -> ModuleSpec | None:
    return ModuleSpec(name, MovedModuleLoader(), is_package=True) if name in ALIASES else None


def resolve(module: str, name: str, stacklevel: int) -> object:
    """Return the object that an old name stands for, with a warning, or raise `AttributeError`."""
    new_module, new_name = _locate(module, name)
    is_submodule = new_name == name and f"{module}.{name}" in ALIASES
    value = _MISSING
    if (new_module, new_name) != (module, name):
        value = vars(import_module(new_module)).get(new_name, _MISSING)
        if value is _MISSING and not is_submodule:
            value = getattr(import_module(new_module), new_name)
    if is_submodule and (value is _MISSING or isinstance(value, ModuleType)):
        return import_module(f"{module}.{name}")
    if value is _MISSING:
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    warn_renamed(f"{module}.{name}", f"{new_module}.{new_name}", stacklevel)
    return value


def _locate(module: str, name: str) -> tuple[str, str]:
    new_module, renamed = ALIASES.get(module, (module, {}))
    defining_module, _, new_name = renamed.get(name, name).rpartition(":")
    return PREFIX + defining_module if defining_module else new_module, new_name
