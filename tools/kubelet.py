"""Download a kubelet and a container runtime for the tests into the user's cache.

The kubelet comes from conda-forge. The other programs are unpacked from the distribution's Debian
packages; nothing is installed on the host. Where they cannot be had, the tests that need them skip.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from tools.controlplane.build import build_lock

VERSION: Final = "1.34.3"
TOOLS: Final = ("micromamba", "apt-get", "dpkg-deb")
MISSING: Final = f"There is no kubelet: run `make kubelet`, which needs {', '.join(TOOLS)}."
PACKAGES: Final = ("containerd", "runc", "containernetworking-plugins", "busybox-static")
PROGRAMS: Final = (
    *("kubelet", "containerd", "containerd-shim-runc-v2", "ctr", "runc", "busybox"),
    *("ptp", "host-local", "loopback"),
)


def main() -> int:
    if find_programs() is None and not all(map(shutil.which, TOOLS)):
        print(f"{MISSING} Its tests will be skipped.", file=sys.stderr)
        return 0
    folder = cache_dir()
    with build_lock(folder):
        if not folder.exists():
            install(folder)
    print(folder)
    return 0


def find_programs() -> Path | None:
    """Return the directory with `PROGRAMS`, None if there is none."""
    folder = cache_dir()
    return folder if folder.exists() else None


def cache_dir() -> Path:
    home = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(home) / "springtide" / f"kubelet-{VERSION}"


def install(folder: Path) -> None:
    """Download all programs and install them atomically."""
    with tempfile.TemporaryDirectory(dir=folder.parent) as name:
        unpacked, part = Path(name, "unpacked"), Path(name, "programs")
        create_environment(f"kubernetes-node={VERSION}", unpacked)
        unpack_packages(PACKAGES, Path(name), unpacked / "debian")
        part.mkdir()
        for program in PROGRAMS:
            source = next(path for path in unpacked.rglob(program) if is_executable(path))
            shutil.copyfile(source, part / program)
        for path in (part, *part.iterdir()):
            path.chmod(0o755)
        part.replace(folder)


def create_environment(package: str, target: Path) -> None:
    """Install a package of conda-forge, with its dependencies."""
    create = ["micromamba", "create", "--quiet", "--yes", "--prefix", str(target)]
    channel = ["--override-channels", "--channel", "conda-forge"]
    subprocess.run([*create, *channel, package], check=True)


def unpack_packages(packages: Sequence[str], scratch: Path, target: Path) -> None:
    """Unpack Debian packages, with package lists of our own so that no privileges are needed."""
    (scratch / "lists" / "partial").mkdir(parents=True)
    apt = ["apt-get", "-qq", f"-oDir::State::Lists={scratch}/lists", f"-oDir::Cache={scratch}"]
    subprocess.run([*apt, "update"], check=True)
    subprocess.run([*apt, "download", *packages], cwd=scratch, check=True)
    for package in scratch.glob("*.deb"):
        extract = ["dpkg-deb", "--extract", str(package), str(target)]
        subprocess.run(extract, check=True)


def is_executable(path: Path) -> bool:
    return path.is_file() and os.access(path, os.X_OK)


if __name__ == "__main__":
    sys.exit(main())
