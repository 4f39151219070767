"""What the suite needs of the machine.

`make compat` runs this module before it builds anything, so it imports no dependency.
"""

import shutil
import sys
from pathlib import Path

from tools.controlplane.build import find_binaries


def require_system() -> None:
    if sys.platform != "linux":
        sys.exit("The compatibility suite needs Linux: run it in a container or a virtual machine.")
    if not shutil.which("openssl"):
        sys.exit("The compatibility suite needs openssl, which is not in PATH: install it.")


def require_etcd() -> Path:
    folder = find_binaries(["etcd"])
    if folder is None:
        sys.exit(
            "The compatibility suite needs etcd: run `make controlplane`,"
            " or name a folder that has it in KUBEBUILDER_ASSETS."
        )
    return folder.absolute() / "etcd"


if __name__ == "__main__":
    require_system()
