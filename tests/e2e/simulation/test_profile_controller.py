"""The profile controller with matching, differing, malformed and missing registrations."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import pytest

from springtide.wire import yaml
from springtide.wire.hami import register
from tests.e2e.conftest import Planes
from tests.e2e.simulation.profiles import (
    DEFINITIONS,
    MERGE,
    PROFILES,
    a_node,
    a_profile,
    cards,
    is_listed,
)
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import NODES
from tests.support.builders.profiles import CARDS, definition
from tests.support.builders.records import REGISTRATION
from tests.support.harness.polling import eventually

TAINT: Final = "springtide.io/device-mismatch"
EVENTS: Final = "/api/v1/namespaces/default/events"
KEEPER: Final = "keeper"
ROLE: Final = "springtide-extender"
ROLES: Final = "/apis/rbac.authorization.k8s.io/v1"
RIGHTS: Final = Path(__file__).parents[3] / "deploy" / "extender" / "rbac.yaml"
pytestmark = pytest.mark.timeout(240)


def grant(plane: ControlPlane) -> None:
    """Grant the profile controller only the extender's permissions from `deploy/`."""
    documents: list[Any] = [
        each.value for each in yaml.load_documents(RIGHTS.read_bytes(), RIGHTS.name)
    ]
    (role,) = [
        each
        for each in documents
        if each["kind"] == "ClusterRole" and each["metadata"]["name"] == ROLE
    ]
    plane.create(f"{ROLES}/clusterroles", role)
    binding = {
        "metadata": {"name": KEEPER},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": ROLE},
        "subjects": [{"kind": "User", "name": KEEPER, "apiGroup": "rbac.authorization.k8s.io"}],
    }
    plane.create(f"{ROLES}/clusterrolebindings", binding)


@contextmanager
def keeper(plane: ControlPlane, folder: Path) -> Iterator[None]:
    """Run an extender that keeps profiles while the block is entered."""
    config = folder / "extender.yaml"
    said = {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "ExtenderConfiguration",
        "bindAddress": "127.0.0.1:0",
        "metricsBindAddress": "",
        "shutdownDelay": "0s",
        "deviceProfiles": {"enabled": True},
    }
    config.write_text(json.dumps(said), encoding="utf-8")
    command = [sys.executable, "-m", "springtide", "extender", f"--config={config}"]
    with (folder / "extender.log").open("ab") as told:
        process = subprocess.Popen(
            [*command, f"--kubeconfig={plane.kubeconfig(KEEPER)}"], env=os.environ, stderr=told
        )
        try:
            yield
        finally:
            process.kill()
            process.wait()


def status(plane: ControlPlane, name: str) -> Any:
    return plane.ask("GET", f"{PROFILES}/{name}").get("status", {})


def conditions(plane: ControlPlane, name: str) -> dict[str, tuple[str, str]]:
    """Return the status and reason of a profile's conditions."""
    found = status(plane, name).get("conditions", [])
    return {each["type"]: (each["status"], each["reason"]) for each in found}


def taints(plane: ControlPlane, name: str) -> list[str]:
    found = plane.ask("GET", f"{NODES}/{name}")["spec"].get("taints", [])
    return [each["key"] for each in found if each["key"].startswith("springtide.io")]


def reasons(plane: ControlPlane) -> dict[str, set[str]]:
    """Return the reasons of all events on nodes, by node."""
    found: dict[str, set[str]] = {}
    for each in plane.ask("GET", EVENTS)["items"]:
        if each["involvedObject"]["kind"] == "Node":
            found.setdefault(each["involvedObject"]["name"], set()).add(each["reason"])
    return found


def said(plane: ControlPlane, names: Mapping[str, object]) -> dict[str, tuple[str, str]]:
    """Return each profile's Verified and Degraded conditions."""
    found = {name: conditions(plane, name) for name in names}
    return {
        name: (each.get("Verified", ("", ""))[1], each.get("Degraded", ("", ""))[0])
        for name, each in found.items()
    }


def test_every_outcome_is_told_on_node_and_profile_and_outlives_a_restart(
    planes: Planes, tmp_path: Path
) -> None:
    plane = planes(PlaneOptions(users={KEEPER: f"{KEEPER}-token,{KEEPER},9"}))
    grant(plane)
    plane.create(DEFINITIONS, definition())
    eventually(lambda: is_listed(plane), bool)
    nodes = [
        a_node("right-1", "right", cards("right")),
        a_node("more-1", "more", cards("more", 3)),
        a_node("wrong-1", "wrong", cards("wrong", 1)),
        a_node("reported-1", "reported", cards("reported", 2, memory_mib=8192)),
        a_node("adopted-1", "adopted", cards("adopted", 2, memory_mib=8192)),
        a_node("garbled-1", "garbled"),
        a_node("silent-1", "silent"),
    ]
    profiles = {
        "right": {},
        "more": {},
        "wrong": {},
        "reported": {"onMismatch": "Report"},
        "adopted": {"onMismatch": "Adopt"},
        "garbled": {},
        "silent": {"registrationTimeout": "3s"},
        "unused": {},
    }
    for pool, spec in profiles.items():
        plane.create(PROFILES, a_profile(pool, **spec))
    expected = {
        "right": ("DeviceProfileVerified", "False"),
        "more": ("DeviceProfileExceeded", "False"),
        "wrong": ("DeviceProfileMismatch", "True"),
        "reported": ("DeviceProfileMismatch", "False"),
        "adopted": ("DeviceProfileAdopted", "False"),
        "garbled": ("DeviceRegistrationMalformed", "True"),
        "silent": ("DeviceRegistrationTimeout", "True"),
        "unused": ("NoNodes", "False"),
    }

    with running_fleet(plane, nodes):
        eventually(lambda: len(plane.ask("GET", NODES)["items"]), lambda seen: seen == len(nodes))
        garbled = {"metadata": {"annotations": {REGISTRATION: "[{"}}}
        plane.ask("PATCH", f"{NODES}/garbled-1", garbled, content_type=MERGE)
        theirs = {"spec": {"taints": [{"key": TAINT, "effect": "NoSchedule"}]}}
        plane.ask("PATCH", f"{NODES}/right-1", theirs, content_type=MERGE)

        with keeper(plane, tmp_path):
            first = eventually(lambda: said(plane, profiles), lambda seen: seen == expected)
            tainted = eventually(
                lambda: [each.name for each in nodes if taints(plane, each.name)],
                lambda seen: len(seen) == 3,
            )
        versions = {name: plane.ask("GET", f"{PROFILES}/{name}")["metadata"] for name in profiles}
        told = reasons(plane)
        events = {each["metadata"]["name"] for each in plane.ask("GET", EVENTS)["items"]}

        with keeper(plane, tmp_path):
            # What was wrong is made right: one node by its plugin, one by the profile.
            whole = register.encode(cards("garbled"))
            mended = {"metadata": {"annotations": {REGISTRATION: whole}}}
            plane.ask("PATCH", f"{NODES}/garbled-1", mended, content_type=MERGE)
            lower = {"spec": {"devices": [{**CARDS, "count": 1}]}}
            plane.ask("PATCH", f"{PROFILES}/wrong", lower, content_type=MERGE)
            better = expected | {
                "garbled": ("DeviceProfileVerified", "False"),
                "wrong": ("DeviceProfileVerified", "False"),
            }
            second = eventually(lambda: said(plane, profiles), lambda seen: seen == better)
            left = eventually(
                lambda: [each.name for each in nodes if taints(plane, each.name)],
                lambda seen: seen == ["right-1"],
            )
        after = {name: plane.ask("GET", f"{PROFILES}/{name}")["metadata"] for name in profiles}
        adopted = status(plane, "adopted")["lastVerified"]
        again = {each["metadata"]["name"] for each in plane.ask("GET", EVENTS)["items"]} - events
        differing = status(plane, "reported")["mismatches"]

    assert first == expected
    assert sorted(tainted) == ["garbled-1", "right-1", "wrong-1"]
    assert told["right-1"] == {"DeviceProfileVerified"}
    assert told["more-1"] == {"DeviceProfileExceeded"}
    assert told["wrong-1"] == {"DeviceProfileMismatch"}
    assert told["reported-1"] == {"DeviceProfileMismatch"}
    assert "DeviceProfileMismatch" in told["adopted-1"]
    assert told["garbled-1"] == {"DeviceRegistrationMalformed"}
    assert told["silent-1"] == {"DeviceRegistrationTimeout"}
    assert second == better
    assert left == ["right-1"]
    assert adopted["devices"][0]["memoryMiB"] == 8192
    assert adopted["generation"] == 1
    assert [(each["node"], each["reason"]) for each in differing] == [
        ("reported-1", "DeviceProfileMismatch")
    ]
    # Nothing is reported again after the restart.
    unchanged = set(profiles) - {"garbled", "wrong"}
    assert {name: after[name]["resourceVersion"] for name in unchanged} == {
        name: versions[name]["resourceVersion"] for name in unchanged
    }
    assert {name.rpartition(".")[0] for name in again} <= {"garbled-1", "wrong-1"}
