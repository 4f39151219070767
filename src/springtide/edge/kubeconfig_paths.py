"""Finds kubectl's default kubeconfig files, without loading the Kubernetes client."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Final

VARIABLE: Final = "KUBECONFIG"
_HOME: Final = ".kube/config"


def default_kubeconfigs(environ: Mapping[str, str]) -> list[Path]:
    """Return the existing files in `$KUBECONFIG`, or else `~/.kube/config` if it exists."""
    # Unlike those of `Path`, these functions raise neither without a home nor without access to it.
    home = environ.get("HOME") or os.path.expanduser("~")  # noqa: PTH111
    listed = environ.get(VARIABLE, "")
    names = listed.split(os.pathsep) if listed else [Path(home, _HOME)]
    paths = (Path(name) for name in names if os.path.exists(name))  # noqa: PTH110
    return [path for path in paths if path.is_file() or path.is_fifo()]
