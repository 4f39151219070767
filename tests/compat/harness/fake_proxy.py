"""The master socket of an HAProxy that runs a given configuration, with one worker."""

import re
import socketserver
import threading
from contextlib import contextmanager

PID = 7


@contextmanager
def fake_proxy(workspace, configuration, sessions):
    """Yield the socket's path, and the tables in which the sidecar has set an entry to 1.

    Only the sections of the configuration exist. `sessions` has the open ones of each, by its name.
    """
    sections = re.findall(r"^(?:frontend|backend) (\S+)", configuration, re.MULTILINE)
    variables = dict(re.findall(r"set-var (\S+) str\((.*)\)", configuration))
    tables = set()

    def answer(command):
        match command.split():
            case ["show", "proc"]:
                return f"{PID} worker 0 0d00h00m01s 3.0.0\n"
            case [_, "show", "stat", *_]:
                rows = [f"{name},{sessions[name]},{sessions[name]},0\n" for name in sections]
                return "".join(["# pxname,scur,stot,econ\n", *rows])
            case [_, "get", "var", name] if name in variables:
                return f"{name}: type=str value=<{variables[name]}>\n"
            case [_, "set", "table", name, "key", "1", "data.gpt0", value] if name in sections:
                if value == "1":
                    tables.add(name)
                return "\n"
            case [_, "set", "maxconn", "global", _]:
                return "\n"
        return "Unknown command.\n"

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            self.wfile.write(answer(self.rfile.readline().decode()).encode())

    path = workspace.new_path("master.sock")
    with socketserver.UnixStreamServer(str(path), Handler) as server:
        server.handle_error = lambda *_: None
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield path, tables
        finally:
            server.shutdown()
