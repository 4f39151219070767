"""Renamed methods and attributes of public classes keep working under their released names."""

import ast
from importlib import import_module
from pathlib import Path

import pytest

import springtide
from springtide._compat.families import RENAMED_METHODS
from springtide._compat.members import deprecated_aliases
from springtide.engine.extender import DeviceScheduler, DeviceSchedulerSettings
from springtide.state.registry import PlacementPolicies, build_families
from tests.support.builders.records import card, pod
from tests.support.harness.device_scheduler import NOW_S, gpu_node

SOURCE = Path(springtide.__file__).parent


@deprecated_aliases(hear="receive", stock="nodes")
class Listener:
    def __init__(self):
        self.nodes = ["a"]

    def receive(self):
        return "base"


class OldFamily:
    """A family as it was written for a release, which delegates to a built-in one."""

    def __init__(self, family):
        self._family = family
        self.parsed = []

    def ask(self, pod):
        self.parsed.append(pod.name)
        return self._family.parse_pod_request(pod)

    def __getattr__(self, name):
        if name in RENAMED_METHODS.values():
            raise AttributeError(name)
        return getattr(self._family, RENAMED_METHODS.get(name, name))


def declared_aliases():
    for path in sorted(SOURCE.rglob("*.py")):
        if "@deprecated_aliases(" not in (text := path.read_text()):
            continue
        parts = path.relative_to(SOURCE.parent).with_suffix("").parts
        module = import_module(".".join(parts))
        for node in ast.parse(text).body:
            for decorator in getattr(node, "decorator_list", ()):
                if ast.unparse(decorator).startswith("deprecated_aliases("):
                    for keyword in filter(lambda keyword: keyword.arg, decorator.keywords):
                        yield getattr(module, node.name), node, keyword.value.value


@pytest.mark.exhaustive
def test_every_alias_points_to_a_member():
    aliases = list(declared_aliases())

    assert aliases
    assert [
        (owner.__name__, new)
        for owner, node, new in aliases
        if not hasattr(owner, new) and f"self.{new}" not in ast.unparse(node)
    ] == []


def test_old_method_name_warns_at_the_callers_line():
    with pytest.warns(DeprecationWarning, match="Listener.hear is deprecated; use receive") as log:
        assert Listener().hear() == "base"

    assert log[0].filename == __file__


def test_assignment_to_old_name_sets_the_new_attribute():
    listener = Listener()

    with pytest.warns(DeprecationWarning, match="use nodes"):
        listener.stock = ["b"]

    assert listener.nodes == ["b"]


def test_overrides_of_old_name_are_called_through_the_new_name():
    class Child(Listener):
        def hear(self):
            return f"child of {super().hear()}"

    class Grandchild(Child):
        def hear(self):
            return f"grandchild, {super().hear()}"

    with pytest.warns(DeprecationWarning, match="use receive"):
        assert Grandchild().receive() == "grandchild, child of base"


def test_scheduler_places_pods_with_a_family_that_has_only_old_methods():
    family = OldFamily(build_families(None, PlacementPolicies())["NVIDIA"])
    with pytest.warns(DeprecationWarning, match="DeviceFamily.ask"):
        scheduler = DeviceScheduler({"NVIDIA": family}, DeviceSchedulerSettings())
    scheduler.update_node(gpu_node("n1", card()), now_s=NOW_S)

    decision = scheduler.filter(pod("train", gpu=1), ["n1"], now_s=NOW_S)

    assert decision.node == "n1"
    assert "train" in family.parsed
