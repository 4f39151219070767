"""Build the control plane for end-to-end tests into the user's cache directory.

The adjacent Go module pins the four binaries. Builds are reproducible (no cgo, paths or symbols)
and cached by the module's hash. The first build takes minutes. It is skipped if KUBEBUILDER_ASSETS
has all four binaries.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

VARIABLE: Final = "KUBEBUILDER_ASSETS"
MODULE: Final = Path(__file__).resolve().parent
PROGRAMS: Final = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
# Go names a binary after its directory, ignoring a major version suffix.
NAMES: Final = {"server": "etcd"}
KUBERNETES: Final = "1.38.0"
MAJOR, MINOR, _ = KUBERNETES.split(".")
VERSION: Final = {
    "gitVersion": f"v{KUBERNETES}",
    "gitMajor": MAJOR,
    "gitMinor": MINOR,
    "gitTreeState": "clean",
}
NO_GO: Final = (
    "Cannot build the test control plane, 'go' not found: install Go 1.27 or newer,"
    f" or name a folder with {', '.join(PROGRAMS)} in {VARIABLE}."
)
NO_BUILD: Final = (
    "Building the test control plane failed; see Go's output above. Fix the error and run it"
    " again; compiled packages are cached."
)


def main() -> int:
    """Build the binaries if needed, and print their directory."""
    folder = find_binaries()
    if folder is None:
        if shutil.which("go") is None:
            print(NO_GO, file=sys.stderr)
            return 1
        folder = cache_dir()
        try:
            with build_lock(folder):
                if not has_binaries(folder):
                    build(folder)
        except subprocess.CalledProcessError:
            print(NO_BUILD, file=sys.stderr)
            return 1
    print(folder)
    return 0


def find_binaries(
    names: Sequence[str] = PROGRAMS, *, environ: Mapping[str, str] = os.environ
) -> Path | None:
    """Return the directory with these binaries; KUBEBUILDER_ASSETS overrides the cache."""
    override = environ.get(VARIABLE)
    candidates = ([Path(override)] if override else []) + [cache_dir(environ)]
    return next((folder for folder in candidates if has_binaries(folder, names)), None)


def has_binaries(folder: Path, names: Sequence[str] = PROGRAMS) -> bool:
    return all((folder / name).is_file() for name in names)


def cache_dir(environ: Mapping[str, str] = os.environ) -> Path:
    home = environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    digest = hashlib.sha256()
    for name in ("go.mod", "go.sum"):
        digest.update((MODULE / name).read_bytes())
    return Path(home) / "springtide" / f"controlplane-{KUBERNETES}-{digest.hexdigest()[:8]}"


@contextmanager
def build_lock(folder: Path) -> Iterator[None]:
    """Serialize concurrent builds with a file lock."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_name(f"{folder.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def build(folder: Path) -> None:
    """Compile all binaries and install them atomically."""
    print(
        f"Building {', '.join(PROGRAMS)}; the first build takes several minutes.",
        file=sys.stderr,
        flush=True,
    )
    with tempfile.TemporaryDirectory(dir=folder.parent) as name:
        part = Path(name) / "programs"
        part.mkdir()
        subprocess.run(command(part), cwd=MODULE, env=environment(), check=True)
        for built, target in NAMES.items():
            (part / built).rename(part / target)
        assert has_binaries(part)
        part.replace(folder)


def command(folder: Path) -> list[str]:
    """Return the Go command that compiles every tool of the module."""
    package = "k8s.io/component-base/version"
    flags = ["-s", "-w", *(f"-X={package}.{key}={value}" for key, value in VERSION.items())]
    # client-go has its own copy of the version variables.
    flags += [f"-X=k8s.io/client-go/pkg/version.{key}={value}" for key, value in VERSION.items()]
    return ["go", "build", "-trimpath", "-ldflags", " ".join(flags), "-o", f"{folder}/", "tool"]


def environment() -> dict[str, str]:
    """Return the environment without settings that would change the binaries."""
    inherited = {
        key: value for key, value in os.environ.items() if key not in ("GOFLAGS", "GOOS", "GOARCH")
    }
    return inherited | {"CGO_ENABLED": "0", "GOWORK": "off"}


if __name__ == "__main__":
    sys.exit(main())
