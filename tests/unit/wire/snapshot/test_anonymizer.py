"""Anonymization replaces names and preserves references."""

import copy
import io
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from springtide.edge import files
from springtide.wire.snapshot import Pseudonyms, anonymize_objects
from tests.support.snapshot_selection import selected_objects

ROOT = Path(__file__).resolve().parents[4]
FOLDERS = sorted({path.parent for path in (ROOT / "examples").rglob("groups.yaml")})
KEY = b"key"


def anonymized(*objects: Any) -> list[Any]:
    return list(anonymize_objects(objects, Pseudonyms(KEY)))


def labelled(**labels: str) -> dict[str, Any]:
    return {"kind": "Node", "metadata": {"name": "n", "labels": labels}}


def test_references_still_match() -> None:
    node = {
        "kind": "Node",
        "metadata": {"name": "gpu-1", "labels": {"kubernetes.io/hostname": "gpu-1"}},
    }
    pod = {
        "kind": "Pod",
        "metadata": {
            "name": "p",
            "namespace": "team",
            "annotations": {"hami.io/vgpu-node": "gpu-1"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "uid": "u-1"}],
        },
        "spec": {
            "nodeName": "gpu-1",
            "volumes": [{"persistentVolumeClaim": {"claimName": "data"}}],
        },
    }
    claim = {"kind": "PersistentVolumeClaim", "metadata": {"name": "data", "namespace": "team"}}
    namespace = {"kind": "Namespace", "metadata": {"name": "team"}}

    new_node, new_pod, new_claim, new_namespace = anonymized(node, pod, claim, namespace)

    name = new_node["metadata"]["name"]
    assert name.startswith("node-")
    assert new_node["metadata"]["labels"] == {"kubernetes.io/hostname": name}
    assert new_pod["spec"]["nodeName"] == name
    assert new_pod["metadata"]["annotations"] == {"hami.io/vgpu-node": name}
    volume = new_pod["spec"]["volumes"][0]["persistentVolumeClaim"]
    assert volume["claimName"] == new_claim["metadata"]["name"]
    assert new_pod["metadata"]["namespace"] == new_namespace["metadata"]["name"]
    owner = new_pod["metadata"]["ownerReferences"][0]
    assert (owner["apiVersion"], owner["kind"]) == ("apps/v1", "ReplicaSet")
    assert owner["uid"] != "u-1"


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("kubernetes.io/arch", "amd64"),
        ("nvidia.com/gpu.present", "true"),
        ("node.kubernetes.io/index", "17"),
        ("nvidia.com/cuda.driver.major", "535"),
        ("app", "on"),
        ("pod-group.scheduling.sigs.k8s.io", "true"),
    ],
)
def test_well_known_labels_are_preserved(key: str, value: str) -> None:
    (node,) = anonymized(labelled(**{key: value}))

    assert node["metadata"]["labels"] == {key: value}


@pytest.mark.parametrize(
    ("key", "value"),
    [("acme.com/team", "rocket"), ("team", "Rocket"), ("topology.kubernetes.io/zone", "berlin-1")],
)
def test_private_labels_are_replaced(key: str, value: str) -> None:
    (node,) = anonymized(labelled(**{key: value}))

    assert value not in json.dumps(node)
    assert ("acme" in json.dumps(node), "team" in json.dumps(node)) == (False, False)


def test_name_is_replaced_even_if_it_equals_an_api_keyword() -> None:
    groups = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups",
              "groups": [{"name": "Always", "nodeSelector": {"matchLabels": {"app": "Always"}}}]}  # fmt: skip

    (changed,) = anonymized(groups)

    (group,) = changed["groups"]
    assert group["name"] == group["nodeSelector"]["matchLabels"]["app"] != "Always"


def test_unknown_fields_are_dropped() -> None:
    pod = {"kind": "Pod", "metadata": {"name": "p"}, "spec": {"newField": {"owner": "alice"}}}

    (changed,) = anonymized(pod)

    assert "alice" not in json.dumps(changed)
    assert changed["spec"] == {}


def test_private_resource_is_renamed_alike_in_pods_nodes_and_configurations() -> None:
    private = "acme.com/gpu"
    node = {
        "kind": "Node",
        "status": {"capacity": {"cpu": "4", private: "8", "nvidia.com/gpu": "1"}},
    }
    pod = {"kind": "Pod", "spec": {"containers": [{"resources": {"limits": {private: "1"}}}]}}
    scheduler = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "extenders": [{"urlPrefix": "http://acme:1/x", "managedResources": [{"name": private}]}],
    }
    devices = {"nvidia": {"resourceCountName": private, "resourceMemoryName": "nvidia.com/gpumem"}}

    new_node, new_pod, new_scheduler, new_devices = anonymized(node, pod, scheduler, devices)

    cpu, name, nvidia = new_node["status"]["capacity"]
    assert (cpu, nvidia) == ("cpu", "nvidia.com/gpu")
    assert re.fullmatch(r"d-\w+\.example/key-\w+", name)
    assert new_pod["spec"]["containers"][0]["resources"]["limits"] == {name: "1"}
    (extender,) = new_scheduler["extenders"]
    assert extender["managedResources"] == [{"name": name}]
    assert re.fullmatch(r"http://d-\w+\.example", extender["urlPrefix"])
    assert new_devices["nvidia"] == {
        "resourceCountName": name,
        "resourceMemoryName": "nvidia.com/gpumem",
    }


def test_services_and_controllers_select_the_pods_that_they_selected() -> None:
    labels = {"team": "rocket", "app": "web"}
    pod = {"kind": "Pod", "metadata": {"name": "p", "labels": labels}}
    service = {"kind": "Service", "spec": {"selector": labels}}
    controller = {"kind": "ReplicaSet", "spec": {"selector": {"matchLabels": labels}}}

    new_pod, new_service, new_controller = anonymized(pod, service, controller)

    selected = new_pod["metadata"]["labels"]
    assert "rocket" not in json.dumps(selected)
    assert new_service["spec"]["selector"] == selected
    assert new_controller["spec"]["selector"] == {"matchLabels": selected}


def test_a_pattern_finds_the_same_nodes() -> None:
    nodes = [
        {"kind": "Node", "metadata": {"name": f"n{i}"}, "spec": {"providerID": f"c:///{pool}/{i}"}}
        for i, pool in enumerate(["a", "a", "b"])
    ]
    groups = {"kind": "NodeGroups", "groups": [{"name": "g", "providerIdPattern": "c:///a/.*"}]}

    *changed, document = anonymized(*nodes, groups)

    pattern = document["groups"][0]["providerIdPattern"]
    ids = [node["spec"]["providerID"] for node in changed]
    assert [bool(re.fullmatch(pattern, provider_id)) for provider_id in ids] == [True, True, False]
    assert "c:///" not in json.dumps([*changed, document])


def test_images_compare_as_they_did() -> None:
    node = {"kind": "Node", "status": {"images": [{"names": ["acme/app:latest"], "sizeBytes": 5}]}}
    pod = {"kind": "Pod", "spec": {"containers": [{"image": "acme/app"}]}}

    new_node, new_pod = anonymized(node, pod)

    image = new_pod["spec"]["containers"][0]["image"]
    assert new_node["status"]["images"] == [{"names": [image], "sizeBytes": 5}]
    assert "acme" not in image


def test_host_ips_are_replaced_except_the_wildcard() -> None:
    ports = [{"hostIP": "10.1.2.3"}, {"hostIP": "0.0.0.0"}]
    pod = {"kind": "Pod", "spec": {"containers": [{"ports": ports}]}}

    (changed,) = anonymized(pod)

    first, second = changed["spec"]["containers"][0]["ports"]
    assert first["hostIP"].startswith("2")
    assert first["hostIP"] != "10.1.2.3"
    assert second["hostIP"] == "0.0.0.0"


def test_cel_literals_match_the_anonymized_attributes() -> None:
    device = {"name": "d0", "attributes": {"model": {"string": "secret-card"}}}
    slices = {"kind": "ResourceSlice", "spec": {"driver": "gpu.nvidia.com", "devices": [device]}}
    text = 'device.attributes["gpu.nvidia.com"].model == "secret-card"'
    claim = {"kind": "DeviceClass", "spec": {"selectors": [{"cel": {"expression": text}}]}}

    new_slice, new_class = anonymized(slices, claim)

    pseudonym = new_slice["spec"]["devices"][0]["attributes"]["model"]["string"]
    assert pseudonym != "secret-card"
    assert new_class["spec"]["selectors"][0]["cel"]["expression"] == (
        f'device.attributes["gpu.nvidia.com"].model == "{pseudonym}"'
    )


def test_expressions_keep_their_code_and_lose_comments() -> None:
    text = """device.driver.matches('acme\\'s "own"') // as acme says\n&& true"""
    claim = {"kind": "DeviceClass", "spec": {"selectors": [{"cel": {"expression": text}}]}}

    (changed,) = anonymized(claim)

    expression = changed["spec"]["selectors"][0]["cel"]["expression"]
    assert re.fullmatch(r"device\.driver\.matches\('x-\w+'\) \n&& true", expression)


def test_messages_and_fields_irrelevant_to_scheduling_are_dropped() -> None:
    pod = {
        "kind": "Pod",
        "spec": {"serviceAccountName": "alice", "containers": [{"env": [{"name": "ALICE"}]}]},
        "status": {"conditions": [{"type": "Ready", "message": "alice"}]},
    }

    (changed,) = anonymized(pod)

    assert "alice" not in json.dumps(changed).lower()
    assert changed["status"]["conditions"] == [{"type": "Ready"}]


def test_configurations_in_a_config_map_are_renamed_inside() -> None:
    text = "nvidia: {resourceCountName: acme.com/gpu}\n---\nkind: KubeSchedulerConfiguration\n"
    config = {"kind": "ConfigMap", "metadata": {"name": "c"}, "data": {"acme.yaml": text}}
    broken = {"kind": "ConfigMap", "data": {"device-config.yaml": "acme: ["}}

    changed, hidden = anonymized(config, broken)

    (inside,) = changed["data"].values()
    first, second = (json.loads(document) for document in inside.split("\n---\n"))
    assert first["nvidia"]["resourceCountName"].startswith("d-")
    assert second == {"kind": "KubeSchedulerConfiguration"}
    assert "acme" not in json.dumps([changed, hidden])


def leaves(value: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    """Yield the path of every string in an object."""
    inner = value.items() if isinstance(value, dict) else enumerate(value)
    for key, child in inner:
        if isinstance(child, str):
            yield (*path, key)
        elif isinstance(child, dict | list):
            yield from leaves(child, (*path, key))


def put(value: Any, path: tuple[Any, ...], text: str) -> Any:
    changed = part = copy.deepcopy(value)
    for key in path[:-1]:
        part = part[key]
    part[path[-1]] = text
    return changed


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda path: path.name)
@pytest.mark.parametrize("private", ["Acme7", "acme.k8s.io/gpu"])
@pytest.mark.exhaustive
def test_private_string_leaks_from_no_field(folder: Path, private: str, sample) -> None:
    objects = selected_objects(files.read([str(folder)], stdin=io.BytesIO()))

    leaks = [
        (obj.get("kind"), path)
        for obj, path in sample((obj, path) for obj in objects for path in leaves(obj))
        if "acme" in json.dumps(anonymized(put(obj, path, private))).lower()
    ]

    assert leaks == []


@pytest.mark.parametrize(
    "broken",
    [
        {"kind": "Pod", "metadata": "acme"},
        {"kind": "Pod", "metadata": {"name": 7, "labels": "acme", "annotations": {"hami.io/x": 1}}},
        {"kind": "Node", "metadata": {"labels": {"team": {"acme": 1}}}, "spec": "acme"},
        {"kind": "NodeGroups", "groups": ["acme", {"providerIdPattern": "("}]},
        {"kind": "ConfigMap", "data": "acme"},
    ],
)
def test_broken_objects_are_handled_too(broken: Any) -> None:
    (changed,) = anonymized(broken)

    assert changed["kind"] == broken["kind"]
    assert "acme" not in json.dumps(changed)


def test_quota_and_pods_use_the_same_resource_pseudonym() -> None:
    quota = {
        "kind": "ResourceQuota",
        "metadata": {"name": "gpus", "namespace": "team"},
        "spec": {
            "hard": {
                "limits.corp.example/mem": "5",
                "limits.nvidia.com/gpumem": "6",
                "limits.cpu": "1",
            }
        },
    }
    pod = {
        "kind": "Pod",
        "metadata": {"name": "p", "namespace": "team"},
        "spec": {"containers": [{"name": "c", "resources": {"limits": {"corp.example/mem": "1"}}}]},
    }

    new_quota, new_pod = anonymized(quota, pod)

    (requested,) = new_pod["spec"]["containers"][0]["resources"]["limits"]
    assert requested != "corp.example/mem"
    assert new_quota["spec"]["hard"] == {
        f"limits.{requested}": "5",
        "limits.nvidia.com/gpumem": "6",
        "limits.cpu": "1",
    }
    assert new_quota["metadata"]["namespace"] == new_pod["metadata"]["namespace"]
