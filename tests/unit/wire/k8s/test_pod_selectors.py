"""Pod selectors of Services and controllers."""

import json
from typing import Any

from springtide.base.selectors import label_selector
from springtide.model.pod_selectors import PodSelectors
from springtide.wire.documents import decode
from springtide.wire.source import InputSource


def api_object(kind: str, name: str, spec: dict[str, Any], *, group: str = "") -> dict[str, Any]:
    version = f"{group}/v1" if group else "v1"
    metadata = {"name": name, "namespace": "n"}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def selectors_of(*objects: dict[str, Any]) -> PodSelectors:
    object_list = {"apiVersion": "v1", "kind": "List", "items": objects}
    return decode([InputSource("in.json", json.dumps(object_list).encode())]).pod_selectors


def test_service_selectors_are_indexed_by_namespace() -> None:
    selectors = selectors_of(
        api_object("Service", "a", {"selector": {"app": "a"}}),
        api_object("Service", "a", {"selector": {"app": "again"}}),
        api_object("Service", "headless", {"selector": None}),
    )

    assert selectors.services == {"n": ({"app": "a"}, {})}


def test_controller_selectors_are_indexed_by_kind_namespace_and_name() -> None:
    matching = {"matchLabels": {"app": "a"}}
    selectors = selectors_of(
        api_object("ReplicationController", "rc", {"selector": {"app": "rc"}}),
        api_object("ReplicaSet", "rs", {"selector": matching, "replicas": 0}, group="apps"),
        api_object("StatefulSet", "ss", {"selector": matching, "replicas": 0}, group="apps"),
        api_object("Deployment", "d", {"replicas": 0}, group="apps"),
    )

    assert selectors.controllers == {
        ("ReplicationController", "n", "rc"): {"app": "rc"},
        ("ReplicaSet", "n", "rs"): label_selector({"app": "a"}),
        ("StatefulSet", "n", "ss"): label_selector({"app": "a"}),
    }
