"""Build kwok, Karpenter and Cluster API, or those named as arguments, into the user's cache.

The adjacent Go module pins them. Each gets a directory with its binary and its own manifests.
Run as `python -m tools.addons.build`.
"""

import hashlib
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tools.controlplane.build import build_lock, cache_dir, environment

MODULE = Path(__file__).resolve().parent
# The main package and the manifests within the module sigs.k8s.io/NAME.
ADDONS = {
    "kwok": (
        "cmd/kwok",
        "kustomize/stage/node/fast/node-*.yaml",
        "kustomize/stage/node/heartbeat-with-lease/node-*.yaml",
        "kustomize/stage/pod/fast/pod-*.yaml",
    ),
    "karpenter": ("kwok", "pkg/apis/crds/*.yaml", "kwok/apis/crds/*.yaml"),
    "cluster-api": ("core", "core/config/crd/bases/*.yaml"),
}


def main(names: list[str]) -> None:
    for name in names or ADDONS:
        with build_lock(addon_dir(name)):
            if not addon_dir(name).exists():
                build(name)


def addon_dir(name: str) -> Path:
    digest = hashlib.sha256((MODULE / "go.mod").read_bytes() + repr(ADDONS[name]).encode())
    return cache_dir().with_name(f"{name}-{digest.hexdigest()[:8]}")


def build(name: str) -> None:
    """Compile one add-on and install it atomically."""
    print(f"Building {name}; this takes about a minute.", file=sys.stderr, flush=True)
    package, *patterns = ADDONS[name]
    module, folder = f"sigs.k8s.io/{name}", addon_dir(name)
    with tempfile.TemporaryDirectory(dir=folder.parent) as temporary:
        part = Path(temporary) / name
        go("build", "-trimpath", "-ldflags=-s -w", f"-o={part / name}", f"{module}/{package}")
        source = Path(go("list", "-m", "-f={{.Dir}}", module).strip())
        for manifest in (path for pattern in patterns for path in source.glob(pattern)):
            shutil.copyfile(manifest, part / manifest.name)
        part.replace(folder)


def go(*arguments: str) -> str:
    program = shutil.which("go") or sys.exit("'go' not found: install Go 1.26 or newer.")
    return subprocess.check_output([program, *arguments], cwd=MODULE, env=environment(), text=True)


if __name__ == "__main__":
    main(sys.argv[1:])
