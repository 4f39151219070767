"""The module paths and top-level names of release 0.1.0 stay importable.

Each test uses its own process: old paths, once imported, would no longer warn in other tests.
"""

import re
import subprocess
import sys
from pathlib import Path

import pytest


def run_python(program, *arguments):
    result = subprocess.run(
        [sys.executable, "-c", program, *arguments], capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stderr
    return result


@pytest.mark.exhaustive
def test_every_released_name_resolves():
    program = """
import importlib, sys, warnings
warnings.simplefilter("ignore")
for line in open(sys.argv[1]):
    path, *names = line.split()
    module = importlib.import_module(path)
    for name in names:
        if not hasattr(module, name):
            print(path, name)
"""
    assert run_python(program, Path(__file__).with_name("released_names.txt")).stdout == ""


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("base.clock import Calendar", "base.clock import WallClock"),
        ("engine.live import Live", "engine.extender import DeviceScheduler"),
        ("replicas.ownership import owner_of", "replicas import owner_of"),
    ],
)
def test_an_old_name_is_the_same_object_and_warns_at_the_callers_line(old, new):
    result = run_python(f"from springtide.{old} as a\nfrom springtide.{new} as b\nprint(a is b)")

    assert result.stdout == "True\n"
    assert "<string>:1: DeprecationWarning" in result.stderr
    assert "<string>:2" not in result.stderr


@pytest.mark.exhaustive
@pytest.mark.parametrize("before", ["", "import springtide.apps.planner.run"])
def test_an_exported_function_is_not_hidden_by_its_old_module(before):
    program = f"{before}\nfrom springtide.apps.planner import run\nprint(type(run).__name__)"

    assert run_python(program).stdout == "function\n"


@pytest.mark.exhaustive
def test_patching_through_an_old_path_reaches_the_new_module():
    program = """
from unittest import mock
from springtide.replicas.member import ownership
with mock.patch("springtide.replicas.ownership.owner_of", "patched"):
    print(ownership.owner_of)
print(callable(ownership.owner_of))
"""
    assert run_python(program).stdout == "patched\nTrue\n"


def test_an_unknown_name_is_still_an_import_error():
    with pytest.raises(ImportError, match="missing"):
        from springtide.base import missing  # noqa: F401, PLC0415


@pytest.mark.exhaustive
def test_current_modules_do_not_load_the_alias_table():
    program = """
import importlib, pkgutil, sys, springtide
for module in pkgutil.walk_packages(springtide.__path__, "springtide."):
    if "_compat" not in module.name:
        importlib.import_module(module.name)
print("springtide._compat.aliases" in sys.modules)
"""
    assert run_python(program).stdout == "False\n"


@pytest.mark.exhaustive
def test_the_documented_public_modules_import_without_a_warning():
    page = Path(__file__).parents[2] / "docs/reference/python-api.md"
    modules = re.findall(r"`(springtide\.[\w.]+)`", page.read_text())

    assert run_python(f"import {', '.join(modules)}").stderr == ""


@pytest.mark.exhaustive
def test_a_star_import_still_provides_the_old_names():
    program = "from springtide.client import *; from springtide.replicas import *; Denied, Orders"

    assert "springtide.replicas.Orders is deprecated" in run_python(program).stderr


@pytest.mark.exhaustive
def test_a_star_import_of_the_simulation_formats_provides_the_old_names():
    program = "from springtide.wire.simulation import *; print(Call is SimulatedFilterRequest)"

    assert run_python(program).stdout == "True\n"


@pytest.mark.exhaustive
def test_no_submodule_hides_a_released_function_or_class():
    program = """
import importlib, sys, types, warnings
warnings.simplefilter("ignore")
from springtide._compat.aliases import ALIASES
for path, (_, renamed) in ALIASES.items():
    module = importlib.import_module(path)
    for name in renamed:
        if isinstance(getattr(module, name, None), types.ModuleType):
            print(path, name)
"""
    assert run_python(program).stdout == ""
