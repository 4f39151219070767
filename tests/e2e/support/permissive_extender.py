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

    def handle(path: str, args: Body) -> Body | list[Any]:
        match path:
            case "/filter":
                candidates = {key: args[key] for key in ("Nodes", "NodeNames")}
                return {
                    **candidates,
                    "FailedNodes": {},
                    "FailedAndUnresolvableNodes": {},
                    "Error": "",
                }
            case "/prioritize":
                return [{"Host": name, "Score": 0} for name in _names(args)]
            case _:
                bind(args)
                return {"Error": ""}

    return handle


def calls(extender: ScriptedServer, path: str, pod: str) -> list[bytes]:
    """Return the request bodies for a path and pod name."""
    return [
        body
        for called_path, body in list(extender.bodies)
        if called_path == path and _pod(json.loads(body)) == pod
    ]


def _names(args: Body) -> list[str]:
    if args["NodeNames"]:
        return list(args["NodeNames"])
    return [node["metadata"]["name"] for node in args["Nodes"]["items"]]


def _pod(args: Object) -> Any:
    return args["Pod"]["metadata"]["name"] if "Pod" in args else args["PodName"]
