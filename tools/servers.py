"""Download a server that the tests of replica autoscaling scale, into the user's cache.

HAProxy is unpacked from the distribution's Debian packages, llama-server comes from conda-forge,
and vLLM from PyPI. Nothing is installed on the host. Where one cannot be had, its tests skip.
`HAPROXY_HOME` names a folder with `bin/haproxy` and `lib` to use in place of the cached one.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from tools import kubelet
from tools.controlplane.build import build_lock

LLAMA_BUILD: Final = "9222"
VLLM_VERSION: Final = "0.36.0"
VLLM_MODELS: Final = ("distilbert/distilgpt2", "sentence-transformers/all-MiniLM-L6-v2")
UV: Final = str(Path(sys.executable).with_name("uv"))
FOLDERS: Final = {
    "haproxy": "haproxy",
    "llama-server": f"llama-server-{LLAMA_BUILD}",
    "vllm": f"vllm-{VLLM_VERSION}",
}
TOOLS: Final = {"haproxy": ("apt-get", "dpkg-deb"), "llama-server": ("micromamba",), "vllm": (UV,)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", choices=FOLDERS)
    name = parser.parse_args().name
    if find_server(name) is None and not all(map(shutil.which, TOOLS[name])):
        print(f"{missing(name)} Its tests will be skipped.", file=sys.stderr)
        return 0
    folder = cache_dir(name)
    with build_lock(folder):
        if not folder.exists():
            install(name, folder)
    print(folder)
    return 0


def missing(name: str) -> str:
    return f"There is no {name}: run `make {name}`, which needs {', '.join(TOOLS[name])}."


def find_server(name: str) -> Path | None:
    """Return the directory with the server's `bin` and `lib`, None if there is none."""
    folder = cache_dir(name)
    return folder if folder.exists() else None


def cache_dir(name: str) -> Path:
    if name == "haproxy" and (home := os.environ.get("HAPROXY_HOME")):
        return Path(home).resolve()
    return kubelet.cache_dir().with_name(FOLDERS[name])


def install(name: str, folder: Path) -> None:
    """Download a server and install it atomically."""
    with tempfile.TemporaryDirectory(dir=folder.parent) as scratch:
        part = Path(scratch, "server")
        if name == "haproxy":
            unpack_haproxy(Path(scratch), part)
        elif name == "vllm":
            install_vllm(part)
        else:
            kubelet.create_environment(f"llama.cpp={LLAMA_BUILD}=cpu*", part)
        # The node's root is an unprivileged user of the host.
        make_readable = ["chmod", "-R", "a+rX", str(part)]
        subprocess.run(make_readable, check=True)
        part.replace(folder)


def unpack_haproxy(scratch: Path, target: Path) -> None:
    # Pods get the host's libraries, but a base system lacks these.
    libraries = ("liblua5.3-0", "libopentracing-c-wrapper0", "libopentracing1")
    unpacked = scratch / "unpacked"
    kubelet.unpack_packages(("haproxy", *libraries), scratch, unpacked)
    shutil.copytree(unpacked / "usr/sbin", target / "bin")
    (target / "lib").mkdir()
    for library in unpacked.rglob("lib*.so.*"):
        shutil.copy(library, target / "lib")


def install_vllm(target: Path) -> None:
    """Make an environment with vLLM, the entry point of our plugin, and models without weights."""
    python = target / "bin/python"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", target], check=True)
    # Pods mount it read-only, so each would compile it again.
    options = ("--quiet", "--compile-bytecode", f"--python={python}")
    subprocess.run([UV, "pip", "install", *options, f"vllm=={VLLM_VERSION}"], check=True)

    (packages,) = target.glob("lib/python*/site-packages")
    plugin = packages / "sleeping-0.dist-info"
    plugin.mkdir()
    (plugin / "METADATA").write_text("Name: sleeping\nVersion: 0\n")
    entry_point = "[vllm.platform_plugins]\nsleeping = vllm_platform:register\n"
    (plugin / "entry_points.txt").write_text(entry_point)

    script = "import sys, huggingface_hub as h; h.hf_hub_download(*sys.argv[1:], local_dir='.')"
    environment = os.environ | {"HF_HUB_DISABLE_TELEMETRY": "1"}
    for model in VLLM_MODELS:
        folder = target / "models" / Path(model).name
        folder.mkdir(parents=True)
        for file in ("config.json", "tokenizer.json", "tokenizer_config.json"):
            command = [python, "-c", script, model, file]
            subprocess.run(command, check=True, cwd=folder, env=environment)


if __name__ == "__main__":
    sys.exit(main())
