"""Commands and flags, the Python API, and the fields of our kinds."""

import json

from tests.compat.harness.files import BASELINE
from tests.compat.harness.workspace import BIN, FAULT

SCRIPTS = ("springtide", "kubectl-springtide", "kubectl_complete-springtide")


def surface(workspace):
    output = workspace.program("surface.py", BASELINE / "api-names.json")
    if output.startswith(FAULT):
        raise RuntimeError(output)
    found = json.loads(output)
    seen = {"cli: programs": {name: (BIN / name).exists() for name in SCRIPTS}}
    for group in ("cli", "api", "fields"):
        for name, description in found[group].items():
            seen[f"{group}: {name}"] = description
    return seen
