"""Inputs and extender handlers for plans that call scheduler extenders."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import PlanRequest, run
from springtide.state.extenders.call_budget import ExtenderCallOptions
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock
from tests.support.fakes.scripted_server import Body, ScriptedServer

HEADER = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
LICENCE = "example.com/licence"
AMOUNTS = {"cpu": "4", "memory": "8Gi", "pods": "10"}
CALLS = ExtenderCallOptions()


def node(name: str, **annotations: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": {"kubernetes.io/hostname": name, "pool": name},
            "annotations": annotations,
            "managedFields": [{"manager": "kubelet"}],
        },
        "status": {
            "capacity": AMOUNTS,
            "allocatable": AMOUNTS,
            "conditions": [{"type": "Ready", "status": "True"}],
            "images": [{"names": ["large"]}],
        },
    }


def pod(
    name: str = "p",
    *,
    cpu: str = "1",
    part: str = "containers",
    amounts: Mapping[str, Any] | None = None,
    scheduler: str = "default-scheduler",
    **metadata: Any,
) -> dict[str, Any]:
    spec: dict[str, Any] = {
        "schedulerName": scheduler,
        "containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}],
    }
    spec.setdefault(part, [{"name": "i"}])[0].setdefault("resources", {}).update(amounts or {})
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "n", "uid": name, **metadata},
        "spec": spec,
        "status": {"phase": "Pending"},
    }


def group(name: str, *, size_max: int = 5, **annotations: str) -> dict[str, Any]:
    template = {"capacity": AMOUNTS, "annotations": annotations}
    selector = {"nodeSelector": {"matchLabels": {"pool": name}}}
    own: dict[str, Any] = selector if not annotations else {"template": template}
    return {"name": name, "maxSize": size_max, **own}


def groups(*items: dict[str, Any]) -> dict[str, Any]:
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": items}


def read(extenders: Sequence[dict[str, Any]], *objects: dict[str, Any]) -> DecodedInput:
    documents = [{**HEADER, "extenders": extenders}, *objects]
    sources = [
        InputSource(f"in-{n}", json.dumps(document).encode())
        for n, document in enumerate(documents)
    ]
    return decode(sources, keeps_raws=True)


def run_plan(
    extenders: Sequence[dict[str, Any]],
    *objects: dict[str, Any],
    calls: ExtenderCallOptions | None = CALLS,
) -> PlanReport:
    decoded = read(extenders, *objects)
    return run(decoded, PlanRequest(calls=calls), clock=FixedClock(), rng=FirstRng())


def requested_nodes(request: Body) -> list[str]:
    if request["NodeNames"] is not None:
        return list(request["NodeNames"])
    return [item["metadata"]["name"] for item in request["Nodes"]["items"]]


def accept_all(_path: str, request: Body) -> Body:
    return {"NodeNames": requested_nodes(request), "Nodes": request["Nodes"]}


def licences(_path: str, request: Body) -> Body:
    """Accept nodes whose annotation lists a licence."""
    items = request["Nodes"]["items"]
    failed = {
        item["metadata"]["name"]: "no licence left"
        for item in items
        if item["metadata"].get("annotations", {}).get("licences", "0") == "0"
    }
    passed = [item for item in items if item["metadata"]["name"] not in failed]
    return {"nodes": {"items": passed}, "failednodes": failed}


def licence_extender(server: ScriptedServer, **settings: Any) -> dict[str, Any]:
    managed = [{"name": LICENCE, "ignoredByScheduler": True}]
    return {
        "urlPrefix": f"{server.url}/licences/",
        "filterVerb": "filter",
        "managedResources": managed,
        **settings,
    }


LICENSED = {"requests": {"cpu": "3", LICENCE: "1"}, "limits": {LICENCE: "1"}}
