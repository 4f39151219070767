"""The server of the page on files, as `springtide ui` sets it up, without a socket."""

from contextlib import contextmanager
from unittest.mock import patch

from starlette.testclient import TestClient

from springtide.apps.ui.server import build_application
from springtide.cli.main import run
from springtide.cli.ui import run as ui


@contextmanager
def page_client(*arguments):
    """Yield a client for which the token is `secret`. A stream of events ends at once."""
    with patch.object(ui, "run_server") as run_server:
        assert run(["ui", *map(str, arguments)]) == 0
    _, feed = run_server.call_args.args[0].args
    feed.close()
    with TestClient(build_application(feed, "secret"), base_url="http://localhost:8000") as client:
        yield client
