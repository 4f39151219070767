"""Start servers from a release's frozen configurations.

The baseline's `routes.json` has an entry for each server: its `command`, its `tls` (true, or
"mutual"), the path that shows that it is `up`, the `routes` of its main port, and the `pages` of
its metrics port.
"""

import ssl
from contextlib import contextmanager
from typing import NamedTuple

from msgspec.structs import replace

from tests.compat.harness.files import BASELINE, read_json
from tests.compat.harness.loopback import Endpoint, free_endpoint
from tests.compat.harness.workspace import SPRINGTIDE, TOKEN


class Endpoints(NamedTuple):
    main: Endpoint
    pages: Endpoint


def server_entry(name) -> dict:
    return read_json(BASELINE / "routes.json")[name]


def endpoint_for(workspace, entry) -> Endpoint:
    if not entry.get("tls"):
        return free_endpoint()
    context = ssl.create_default_context(cafile=workspace.certificate)
    if entry["tls"] == "mutual":
        context.load_cert_chain(workspace.certificate, workspace.key)
        return free_endpoint(tls=context)
    return free_endpoint(tls=context, token=TOKEN)


@contextmanager
def run_server(workspace, fixtures, name, *arguments, adds_token=False, **placeholders):
    """With `adds_token`, a sidecar gets `process.tokenFile`, the upgrade step for its overrides."""
    entry = server_entry(name)
    main, pages = endpoint_for(workspace, entry), free_endpoint()
    config = workspace.configure(
        fixtures, name, MAIN=main.address, PAGES=pages.address, **placeholders
    )
    if adds_token:
        section = f'process: {{tokenFile: "{workspace.token_file}", '
        config.write_text(config.read_text().replace("process: {", section))
        main = replace(main, token=TOKEN)
    command = [SPRINGTIDE, *entry["command"].split(), *arguments, "--config", config]
    with workspace.running(command, lambda: main.get(entry.get("up", "/healthz")).status == 200):
        yield Endpoints(main, pages)


@contextmanager
def run_gang(workspace, fixtures, cluster, subcommand, *flags):
    main, pages = free_endpoint(), free_endpoint()
    command = [SPRINGTIDE, "gang", subcommand, "--kubeconfig", cluster.kubeconfig]
    command += ["-n", "kube-system", "--address", main.address]
    command += ["--config", workspace.configure(fixtures, "volcano-scheduler"), *flags]
    if subcommand == "volcano":
        command += ["--metrics-address", pages.address, "--scheduler-name", "springtide-gang"]
    with workspace.running(command, lambda: main.get("/readyz").status == 200):
        yield Endpoints(main, pages)
