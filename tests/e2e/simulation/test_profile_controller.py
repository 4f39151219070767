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
from tests.e2e.conftest import PlaneFactory
from tests.e2e.simulation.profiles import (
    DEFINITIONS,
    MERGE,
    PROFILES,
    cards,
    is_crd_served,
    pool_node,
    pool_profile,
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
USER: Final = "keeper"
ROLE: Final = "springtide-extender"
ROLES: Final = "/apis/rbac.authorization.k8s.io/v1"
RBAC_MANIFEST: Final = Path(__file__).parents[3] / "deploy" / "extender" / "rbac.yaml"
pytestmark = pytest.mark.timeout(240)


def grant(plane: ControlPlane) -> None:
    """Grant the profile controller only the extender's permissions from `deploy/`."""
    documents: list[Any] = [
        document.value
        for document in yaml.load_documents(RBAC_MANIFEST.read_bytes(), RBAC_MANIFEST.name)
    ]
    (role,) = [
        document
        for document in documents
        if document["kind"] == "ClusterRole" and document["metadata"]["name"] == ROLE
    ]
    plane.create(f"{ROLES}/clusterroles", role)
    binding = {
        "metadata": {"name": USER},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": ROLE},
        "subjects": [{"kind": "User", "name": USER, "apiGroup": "rbac.authorization.k8s.io"}],
    }
    plane.create(f"{ROLES}/clusterrolebindings", binding)


@contextmanager
def profile_controller(plane: ControlPlane, folder: Path) -> Iterator[None]:
    """Run an extender with the profile controller enabled."""
    config = folder / "extender.yaml"
    document = {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "ExtenderConfiguration",
        "bindAddress": "127.0.0.1:0",
        "metricsBindAddress": "",
        "shutdownDelay": "0s",
        "deviceProfiles": {"enabled": True},
    }
    config.write_text(json.dumps(document), encoding="utf-8")
    command = [sys.executable, "-m", "springtide", "extender", f"--config={config}"]
    with (folder / "extender.log").open("ab") as log:
        process = subprocess.Popen(
            [*command, f"--kubeconfig={plane.kubeconfig(USER)}"], env=os.environ, stderr=log
        )
        try:
            yield
        finally:
            process.kill()
            process.wait()


def status(plane: ControlPlane, name: str) -> Any:
    return plane.request("GET", f"{PROFILES}/{name}").get("status", {})


def conditions(plane: ControlPlane, name: str) -> dict[str, tuple[str, str]]:
    """Return the status and reason of a profile's conditions."""
    items = status(plane, name).get("conditions", [])
    return {item["type"]: (item["status"], item["reason"]) for item in items}


def taints(plane: ControlPlane, name: str) -> list[str]:
    items = plane.request("GET", f"{NODES}/{name}")["spec"].get("taints", [])
    return [taint["key"] for taint in items if taint["key"].startswith("springtide.io")]


def event_reasons(plane: ControlPlane) -> dict[str, set[str]]:
    """Return the reasons of all events on nodes, by node."""
    by_node: dict[str, set[str]] = {}
    for event in plane.request("GET", EVENTS)["items"]:
        if event["involvedObject"]["kind"] == "Node":
            by_node.setdefault(event["involvedObject"]["name"], set()).add(event["reason"])
    return by_node


def profile_outcomes(
    plane: ControlPlane, names: Mapping[str, object]
) -> dict[str, tuple[str, str]]:
    """Return each profile's Verified and Degraded conditions."""
    by_profile = {name: conditions(plane, name) for name in names}
    return {
        name: (by_type.get("Verified", ("", ""))[1], by_type.get("Degraded", ("", ""))[0])
        for name, by_type in by_profile.items()
    }


def test_every_outcome_is_reported_on_node_and_profile_and_survives_a_restart(
    planes: PlaneFactory, tmp_path: Path
) -> None:
    plane = planes(PlaneOptions(users={USER: f"{USER}-token,{USER},9"}))
    grant(plane)
    plane.create(DEFINITIONS, definition())
    eventually(lambda: is_crd_served(plane), bool)
    nodes = [
        pool_node("right-1", "right", cards("right")),
        pool_node("more-1", "more", cards("more", 3)),
        pool_node("wrong-1", "wrong", cards("wrong", 1)),
        pool_node("reported-1", "reported", cards("reported", 2, memory_mib=8192)),
        pool_node("adopted-1", "adopted", cards("adopted", 2, memory_mib=8192)),
        pool_node("garbled-1", "garbled"),
        pool_node("silent-1", "silent"),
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
        plane.create(PROFILES, pool_profile(pool, **spec))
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
        eventually(
            lambda: len(plane.request("GET", NODES)["items"]), lambda count: count == len(nodes)
        )
        garbled = {"metadata": {"annotations": {REGISTRATION: "[{"}}}
        plane.request("PATCH", f"{NODES}/garbled-1", garbled, content_type=MERGE)
        foreign_taint = {"spec": {"taints": [{"key": TAINT, "effect": "NoSchedule"}]}}
        plane.request("PATCH", f"{NODES}/right-1", foreign_taint, content_type=MERGE)

        with profile_controller(plane, tmp_path):
            first = eventually(
                lambda: profile_outcomes(plane, profiles), lambda actual: actual == expected
            )
            tainted = eventually(
                lambda: [node.name for node in nodes if taints(plane, node.name)],
                lambda names: len(names) == 3,
            )
        versions = {
            name: plane.request("GET", f"{PROFILES}/{name}")["metadata"] for name in profiles
        }
        reasons = event_reasons(plane)
        events = {event["metadata"]["name"] for event in plane.request("GET", EVENTS)["items"]}

        with profile_controller(plane, tmp_path):
            # Fix both mismatches: one through the node's plugin, one through the profile.
            registration = register.encode(cards("garbled"))
            fixed = {"metadata": {"annotations": {REGISTRATION: registration}}}
            plane.request("PATCH", f"{NODES}/garbled-1", fixed, content_type=MERGE)
            lower = {"spec": {"devices": [{**CARDS, "count": 1}]}}
            plane.request("PATCH", f"{PROFILES}/wrong", lower, content_type=MERGE)
            after_fix = expected | {
                "garbled": ("DeviceProfileVerified", "False"),
                "wrong": ("DeviceProfileVerified", "False"),
            }
            second = eventually(
                lambda: profile_outcomes(plane, profiles), lambda actual: actual == after_fix
            )
            still_tainted = eventually(
                lambda: [node.name for node in nodes if taints(plane, node.name)],
                lambda names: names == ["right-1"],
            )
        after = {name: plane.request("GET", f"{PROFILES}/{name}")["metadata"] for name in profiles}
        adopted = status(plane, "adopted")["lastVerified"]
        new_events = {
            event["metadata"]["name"] for event in plane.request("GET", EVENTS)["items"]
        } - events
        mismatches = status(plane, "reported")["mismatches"]

    assert first == expected
    assert sorted(tainted) == ["garbled-1", "right-1", "wrong-1"]
    assert reasons["right-1"] == {"DeviceProfileVerified"}
    assert reasons["more-1"] == {"DeviceProfileExceeded"}
    assert reasons["wrong-1"] == {"DeviceProfileMismatch"}
    assert reasons["reported-1"] == {"DeviceProfileMismatch"}
    assert "DeviceProfileMismatch" in reasons["adopted-1"]
    assert reasons["garbled-1"] == {"DeviceRegistrationMalformed"}
    assert reasons["silent-1"] == {"DeviceRegistrationTimeout"}
    assert second == after_fix
    assert still_tainted == ["right-1"]
    assert adopted["devices"][0]["memoryMiB"] == 8192
    assert adopted["generation"] == 1
    assert [(entry["node"], entry["reason"]) for entry in mismatches] == [
        ("reported-1", "DeviceProfileMismatch")
    ]
    # Nothing is reported again after the restart.
    unchanged = set(profiles) - {"garbled", "wrong"}
    assert {name: after[name]["resourceVersion"] for name in unchanged} == {
        name: versions[name]["resourceVersion"] for name in unchanged
    }
    assert {name.rpartition(".")[0] for name in new_events} <= {"garbled-1", "wrong-1"}
