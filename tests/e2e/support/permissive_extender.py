"""An extender that accepts every pod, for inspecting kube-scheduler's requests."""

import json
from collections.abc import Callable
from typing import Any, Final

from tests.e2e.support.commands import Object
from tests.support.fakes.scripted_server import Body, Responder, ScriptedServer

FILTER: Final = "/filter"
PRIORITIZE: Final = "/prioritize"
BIND: Final = "/bind"


def accept_all(bind: Callable[[Body], None]) -> Responder:
    """Return the request handler; `bind` creates the Binding."""

    def answer(path: str, said: Body) -> Body | list[Any]:
        match path:
            case "/filter":
                kept = {key: said[key] for key in ("Nodes", "NodeNames")}
                return {**kept, "FailedNodes": {}, "FailedAndUnresolvableNodes": {}, "Error": ""}
            case "/prioritize":
                return [{"Host": name, "Score": 0} for name in _names(said)]
            case _:
                bind(said)
                return {"Error": ""}

    return answer


def calls(extender: ScriptedServer, path: str, pod: str) -> list[bytes]:
    """Return the request bodies for a path and pod name."""
    return [
        body
        for called, body in list(extender.bodies)
        if called == path and _pod(json.loads(body)) == pod
    ]


def _names(said: Body) -> list[str]:
    if said["NodeNames"]:
        return list(said["NodeNames"])
    return [each["metadata"]["name"] for each in said["Nodes"]["items"]]


def _pod(said: Object) -> Any:
    return said["Pod"]["metadata"]["name"] if "Pod" in said else said["PodName"]
