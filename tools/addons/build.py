"""Build kwok, Karpenter and Cluster API, or those named as arguments, into the user's cache.

KEDA (keda, keda-adapter) and the operators (jobset, lws, kuberay) are built only if they are
named, because they take much longer. They need other Kubernetes libraries, so the Go modules in
`keda/` and `operators/` pin them, and the adjacent one pins the others. Each gets a
directory with its binary and its own manifests.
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
# The main package and the manifests within the add-on's module.
ADDONS = {
    "kwok": (
        "cmd/kwok",
        "kustomize/stage/node/fast/node-*.yaml",
        "kustomize/stage/node/heartbeat-with-lease/node-*.yaml",
        "kustomize/stage/pod/fast/pod-*.yaml",
    ),
    "karpenter": ("kwok", "pkg/apis/crds/*.yaml", "kwok/apis/crds/*.yaml"),
    "cluster-api": ("core", "core/config/crd/bases/*.yaml"),
    "jobset": (
        "",
        "config/components/crd/bases/*.yaml",
        "config/components/webhook/manifests.yaml",
    ),
    "lws": ("cmd", "config/crd/bases/*.yaml", "config/webhook/manifests.yaml"),
    # Its webhooks are optional, and off by default.
    "kuberay": ("", "config/crd/bases/*.yaml"),
    "keda": ("cmd/operator", "config/crd/bases/*.yaml"),
    "keda-adapter": ("cmd/adapter",),
}
DEFAULTS = ("kwok", "karpenter", "cluster-api")
OPERATORS = ("jobset", "lws", "kuberay")
KEDA = ("keda", "keda-adapter")
# The modules that are not sigs.k8s.io/NAME.
MODULE_PATHS = {
    "kuberay": "github.com/ray-project/kuberay/ray-operator",
    **dict.fromkeys(KEDA, "github.com/kedacore/keda/v2"),
}


def main(names: list[str]) -> None:
    for name in names or DEFAULTS:
        with build_lock(addon_dir(name)):
            if not addon_dir(name).exists():
                build(name)


def addon_dir(name: str) -> Path:
    digest = hashlib.sha256(
        (module_dir(name) / "go.mod").read_bytes() + repr(ADDONS[name]).encode()
    )
    return cache_dir().with_name(f"{name}-{digest.hexdigest()[:8]}")


def build(name: str) -> None:
    """Compile one add-on and install it atomically."""
    print(f"Building {name}; this takes minutes.", file=sys.stderr, flush=True)
    package = f"{module_path(name)}/{ADDONS[name][0]}".rstrip("/")
    folder = addon_dir(name)
    with tempfile.TemporaryDirectory(dir=folder.parent) as temporary:
        part = Path(temporary) / name
        go(name, "build", "-trimpath", "-ldflags=-s -w", f"-o={part / name}", package)
        copy_manifests(name, part)
        part.replace(folder)


def copy_manifests(name: str, folder: Path) -> None:
    source = Path(go(name, "list", "-m", "-f={{.Dir}}", module_path(name)).strip())
    for pattern in ADDONS[name][1:]:
        for manifest in source.glob(pattern):
            shutil.copyfile(manifest, folder / manifest.name)


def module_path(name: str) -> str:
    return MODULE_PATHS.get(name, f"sigs.k8s.io/{name}")


def module_dir(name: str) -> Path:
    if name in OPERATORS:
        return MODULE / "operators"
    if name in KEDA:
        return MODULE / "keda"
    return MODULE


def go(name: str, *arguments: str) -> str:
    program = shutil.which("go") or sys.exit("'go' not found: install Go 1.27 or newer.")
    command = [program, *arguments]
    return subprocess.check_output(command, cwd=module_dir(name), env=environment(), text=True)


if __name__ == "__main__":
    main(sys.argv[1:])
