"""Build the Dockerfile for the tests, without a registry, and print the path of the archive.

The base is Debian 14 with its Python 3.14, from debootstrap. It and the layers stay in the user's
cache. DEBIAN_MIRROR and PIP_INDEX_URL select mirrors.
"""

import argparse
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from tools import kubelet
from tools.controlplane.build import build_lock

ROOT: Final = Path(__file__).resolve().parent.parent
SUITE: Final = "forky"
BASE: Final = f"localhost/debian-python:{SUITE}"
REPOSITORY: Final = "localhost/springtide"
TAG: Final = "test"
CACHE: Final = kubelet.cache_dir().with_name("image")
# A store of our own, so that the user's images are neither used nor pruned.
BUILDAH: Final = ("buildah", f"--root={CACHE}/storage", f"--runroot={CACHE}/run")
TRUSTED_CAS: Final = "/etc/ssl/certs/ca-certificates.crt"
# The tests' node copies the whole image for each container.
UNUSED_FOLDERS: Final = (
    *("dev", "var/cache/apt", "var/lib/apt/lists"),
    *("usr/share/doc", "usr/share/locale", "usr/share/man"),
)
MISSING: Final = "The image for the tests needs root, and Debian's buildah and debootstrap."


def main() -> int:
    argparse.ArgumentParser(description=__doc__).parse_args()
    if not can_build():
        print(MISSING, file=sys.stderr)
        return 1
    print(build())
    return 0


def can_build() -> bool:
    return os.geteuid() == 0 and all(map(shutil.which, ("buildah", "debootstrap")))


def build(source: Path = ROOT, tag: str = TAG) -> Path:
    """Run `make image` in a source tree, and return the image as `docker save` writes it."""
    name = f"{REPOSITORY}:{tag}"
    archive = source / "build" / "image.tar"
    archive.parent.mkdir(exist_ok=True)
    # Other checkouts use the same store and the same name.
    with build_lock(CACHE):
        create_base()
        make = ("make", "-C", source, "image")
        # Each build leaves 300 MB. A name keeps the first stage, with the dependencies, from pruning.
        run(*make, f"IMAGE={name}-build", *make_variables("--target=build"))
        run(*make, f"IMAGE={name}", *make_variables())
        run(*BUILDAH, "rmi", "--prune")
        with tempfile.TemporaryDirectory(dir=archive.parent) as scratch:
            part = Path(scratch, archive.name)
            run(*BUILDAH, "push", "--quiet", name, f"docker-archive:{part}:{name}")
            part.replace(archive)
    return archive


def make_variables(*more_options: str) -> list[str]:
    """Return the variables with which make builds on our base, for this machine."""
    options = ["--layers", "--pull-never", "--isolation=chroot", *more_options]
    # The package index may have a certificate that only the host trusts.
    options.append(f"--volume={TRUSTED_CAS}:{TRUSTED_CAS}:ro")
    if "PIP_INDEX_URL" in os.environ:
        options.append("--build-arg=PIP_INDEX_URL")
    architecture = read("dpkg", "--print-architecture")
    return [
        f"BUILDER={shlex.join(BUILDAH)}",
        f"BUILDAH={shlex.join(BUILDAH)}",
        f"BASE={BASE}",
        f"PLATFORM=linux/{architecture}",
        f"PLATFORMS=linux/{architecture}",
        f"ARGS={shlex.join(options)}",
    ]


def create_base() -> None:
    if BASE in read(*BUILDAH, "images", "--format={{.Name}}:{{.Tag}}").split():
        return
    with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
        root = Path(scratch, "root")
        mirror = os.environ.get("DEBIAN_MIRROR", "http://deb.debian.org/debian")
        packages = ("--variant=minbase", "--include=python3-venv,ca-certificates")
        # In a mount namespace of its own, an interrupted debootstrap leaves no /proc mounted.
        # Debian 12 has no script by this suite's name, and all recent suites share that of sid.
        run("unshare", "--mount", "debootstrap", *packages, SUITE, root, mirror, "sid")
        for folder in UNUSED_FOLDERS:
            shutil.rmtree(root / folder)
        Path(scratch, "Dockerfile").write_text("FROM scratch\nCOPY root /\n")
        run(*BUILDAH, "build", "--isolation=chroot", f"--tag={BASE}", scratch)


def export_commit(commit: str) -> Path:
    """Return a folder with the files of a commit."""
    folder = CACHE.with_name(f"source-{commit}")
    with build_lock(folder), tempfile.TemporaryDirectory(dir=folder.parent) as scratch:
        if not folder.exists():
            archive = Path(scratch, "source.tar")
            run("git", "-C", ROOT, "archive", "--prefix=source/", f"--output={archive}", commit)
            run("tar", "-xf", archive, "-C", scratch)
            Path(scratch, "source").replace(folder)
    return folder


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True, stdout=sys.stderr)


def read(*command: str) -> str:
    return subprocess.check_output(command, text=True).strip()


if __name__ == "__main__":
    sys.exit(main())
