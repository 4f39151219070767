"""The routes of `springtide ui`."""

import json
import re
import urllib.request
from contextlib import contextmanager

from tests.compat.harness.clock import WAIT_S, until
from tests.compat.harness.files import BASELINE
from tests.compat.harness.loopback import Endpoint, free_endpoint
from tests.compat.harness.release import job
from tests.compat.harness.workspace import SPRINGTIDE


@contextmanager
def serve_ui(workspace, snapshot):
    """Yield a function that returns the URL of a path, with the token."""
    endpoint = free_endpoint()
    command = [SPRINGTIDE, "ui", snapshot, "--port", str(endpoint.port)]
    with workspace.running(command, lambda: endpoint.get("/")) as output:
        until(lambda: "token=" in output())
        token = re.search(r"token=([\w-]+)", output())[1]

        def url_of(path):
            separator = "&" if "?" in path else "?"
            return f"{endpoint.url}{path}{separator}token={token}"

        yield url_of


def open_url(url, body=None):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    return opener.open(url, body, timeout=WAIT_S)


def describe_response(url, body=None):
    """Only a JSON body is read, because the stream of events has no end."""
    try:
        with open_url(url, body) as response:
            content_type = response.headers.get_content_type()
            fields = {}
            if content_type == "application/json":
                fields = dict.fromkeys(json.load(response), 1)
            return {"status": response.status, "type": content_type, "fields": fields}
    except OSError as error:
        return {"status": repr(error)}


def routes(workspace):
    manifest = (BASELINE / "inputs/what-if.yaml").read_bytes()
    question = "/what-if?size=gpu%3D1,gpumem%3D16384&count=2"
    with serve_ui(workspace, BASELINE / "inputs/card-memory.json.gz") as url_of:
        return {
            "http: ui GET /": describe_response(url_of("/")),
            "http: ui GET /events": describe_response(url_of("/events")),
            "http: ui GET /what-if": describe_response(url_of(question)),
            "http: ui POST /what-if": describe_response(url_of("/what-if"), manifest),
        }


def demo_ui(workspace):
    """Only that the packaged cluster is served; what is in it is not held."""
    with workspace.running([SPRINGTIDE, "demo", "ui"], is_up=lambda: True) as output:
        until(lambda: re.search(r"token=|[Ee]rror", output()))
        port, path = re.search(r"127\.0\.0\.1:(\d+)(/\?token=[\w-]+)", output()).groups()
        return {"http: demo ui GET /": Endpoint(port=int(port)).get(path).status}


JOBS = (job(routes), job(demo_ui))
