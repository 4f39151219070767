"""Configuration files and the image of a node that runs without cgroups and privileges."""

import hashlib
import io
import json
import platform
import tarfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from tests.e2e.support.commands import API_SERVICE_IP
from tests.e2e.support.kubelet.sandbox import PROGRAMS

NODE: Final = "real"
NODE_IP: Final = "10.1.0.1"
IMAGE: Final = "registry.invalid/work:1"
"""The image of `a_pod`: busybox, which prints its environment and waits."""
RUNTIME_SOCKET: Final = "/run/containerd/containerd.sock"
KUBELET_FILE: Final = "/etc/kubelet.json"

_CONTAINERD: Final = f"""
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{IMAGE}"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni.bin_dir = "{PROGRAMS}"
containerd.snapshotter = "native"
containerd.runtimes.runc.runtime_type = "io.containerd.runc.v2"
containerd.runtimes.runc.options.NoNewKeyring = true
"""
_KUBELET: Final = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "containerRuntimeEndpoint": f"unix://{RUNTIME_SOCKET}",
    "featureGates": {"KubeletInUserNamespace": True},
    "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [],
    "failCgroupV1": False,
    "failSwapOn": False,
    "makeIPTablesUtilChains": False,
    "localStorageCapacityIsolation": False,
    "evictionHard": {"memory.available": "0%"},
    "imageGCHighThresholdPercent": 100,
    "volumePluginDir": "/var/lib/volume-plugins",
    "enableServer": False,
    "nodeStatusUpdateFrequency": "1s",
}
KUBELET_WITH_DISK: Final = _KUBELET | {
    "localStorageCapacityIsolation": True,
    "evictionHard": {"nodefs.available": "10%", "imagefs.available": "15%"},
    "imageGCHighThresholdPercent": 85,
}
"""The thresholds are the kubelet's defaults."""
_NETWORK: Final = {
    "cniVersion": "0.4.0",
    "name": "pods",
    "type": "ptp",
    "ipam": {"type": "host-local", "subnet": "10.2.0.0/16", "routes": [{"dst": "0.0.0.0/0"}]},
}
FILES: Final = {
    "/etc/containerd/config.toml": _CONTAINERD,
    "/etc/cni/net.d/pods.conf": json.dumps(_NETWORK),
    KUBELET_FILE: json.dumps(_KUBELET),
    "/etc/passwd": "root:x:0:0::/:/bin/sh\n",
    "/etc/hosts": "127.0.0.1 localhost\n",
    "/etc/resolv.conf": "",
    "/etc/machine-id": "0" * 32,
    "/dev/kmsg": "",
}


def kubeconfig(user: str, ca_file: str) -> str:
    """Return a kubeconfig that reaches the API server from inside the node."""
    cluster = {"server": f"https://{API_SERVICE_IP}", "certificate-authority": ca_file}
    document = {
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": user}}],
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": user, "user": {"token": f"{user}-token"}}],
    }
    return json.dumps({"apiVersion": "v1", "kind": "Config", **document})


def work_image(busybox: Path) -> bytes:
    # Debian's static shell runs the other applets without links to them.
    script = "trap 'exit 0' TERM; env; echo; sleep 86400 & wait"
    return image_archive(IMAGE, busybox, ["sh", "-c", script])


def image_archive(name: str, program: Path, command: Sequence[str]) -> bytes:
    """Return an image of one static program, named as in `command`, as `docker save` writes it."""
    layer = _tar({f"programs/{command[0]}": program.read_bytes()})
    config = {
        "os": "linux",
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        "config": {"Env": ["PATH=/programs"], "Cmd": command},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    documents = {"config.json": config, "manifest.json": manifest}
    encoded = {name: json.dumps(document).encode() for name, document in documents.items()}
    return _tar({"layer.tar": layer, **encoded})


def _tar(files: Mapping[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            member.size, member.mode = len(data), 0o755
            archive.addfile(member, io.BytesIO(data))
    return buffer.getvalue()
