"""The routes of `springtide ui`."""

import json
import re
import urllib.request
from contextlib import contextmanager

from tests.compat.harness.clock import WAIT_S, until
from tests.compat.harness.files import fixtures_of
from tests.compat.harness.loopback import free_endpoint
from tests.compat.harness.workspace import SPRINGTIDE

SNAPSHOT = fixtures_of("0.1.0.post1") / "inputs/card-memory.json.gz"


@contextmanager
def run_ui(workspace):
    """Yield a function that calls a path with the token; it posts if it is given a body."""
    with serve_ui(workspace, SNAPSHOT) as url_of:
        yield lambda path, body=None: describe_response(url_of(path), body)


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


def describe_response(url, body):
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
