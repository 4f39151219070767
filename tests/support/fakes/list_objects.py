"""Minimal objects for a fake API server or a dump."""

import json
from pathlib import Path

from tests.support.fakes.list_server import Object

NODE: Object = {
    "kind": "Node",
    "metadata": {"name": "a"},
    "status": {"allocatable": {"cpu": "4", "pods": "10"}},
}


def pod(namespace: str, name: str, *, cpu: str = "1") -> Object:
    container = {"name": "main", "resources": {"requests": {"cpu": cpu}}}
    metadata = {"namespace": namespace, "name": name, "uid": f"{namespace}-{name}"}
    return {"kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}


def write_list(path: Path, objects: list[Object]) -> str:
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return str(path)
