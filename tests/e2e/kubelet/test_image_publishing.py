"""`make publish` fills a registry on loopback, from which Helm and a real kubelet install.

The image is built only for this machine's processor, and a script stands in for gh.
"""

import json
import os
import socket
import subprocess
import zipfile
from pathlib import Path

import pytest

from springtide import __version__
from tests.e2e.support.kubelet.image_cluster import ImageCluster
from tests.e2e.support.kubelet.node import relay_to_host
from tests.support.harness.ports import free_port
from tests.support.harness.processes import Processes
from tools import image, kubelet
from tools.controlplane.build import build_lock

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(900)]


def start_registry(processes: Processes, folder: Path) -> int:
    # Installing the package would start a registry on all addresses.
    kubelet.unpack_packages(["docker-registry"], folder, folder / "debian")
    port = free_port()
    storage = {"filesystem": {"rootdirectory": str(folder / "data")}}
    config = folder / "config.json"
    config.write_text(
        json.dumps({"version": "0.1", "storage": storage, "http": {"addr": f"127.0.0.1:{port}"}})
    )
    processes.start("registry", [f"{folder}/debian/usr/bin/docker-registry", "serve", str(config)])

    def is_listening() -> bool:
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", port)) == 0

    processes.wait_until(is_listening, "ready", name="registry", timeout_s=60)
    return port


def publish(folder: Path, port: int, tag: str) -> subprocess.CompletedProcess[str]:
    gh = folder / "gh"
    gh.write_text('#!/bin/sh\necho "$@" >"$0.arguments"\n')
    gh.chmod(0o755)
    variables = (f"REGISTRY=127.0.0.1:{port}/Some-Owner", f"TAG={tag}", "PLAIN_HTTP=1")
    return subprocess.run(
        ["make", "-C", image.ROOT, "publish", *variables, *image.make_variables()],
        env=os.environ | {"PATH": f"{folder}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        check=False,
    )


def test_published_chart_installs_with_one_command(cluster: ImageCluster, tmp_path: Path) -> None:
    port = start_registry(cluster.plane.processes, tmp_path / "registry")
    owner = f"127.0.0.1:{port}/some-owner"
    with build_lock(image.CACHE):
        image.create_base()
        result = publish(tmp_path, port, f"v{__version__}")
    assert result.returncode == 0, result.stdout + result.stderr

    with relay_to_host(cluster.node.sandbox, ("127.0.0.1", port), port):
        chart, values = f"oci://{owner}/charts/springtide", "--set=extender.enabled=true"
        cluster.helm("install", "springtide", chart, values, "--plain-http")
        cluster.wait_for_rollout()

    images = {one["image"] for pod in cluster.pods() for one in pod["spec"]["containers"]}
    assert f"{owner}/springtide:{__version__}" in images
    cluster.run_shared_pod("shared")
    *command, wheel = (tmp_path / "gh.arguments").read_text().split()[:4]
    assert command == ["release", "create", f"v{__version__}"]
    assert zipfile.is_zipfile(image.ROOT / wheel)


def test_tag_of_another_version_publishes_nothing(tmp_path: Path) -> None:
    result = publish(tmp_path, free_port(), "v0.0.1")

    assert result.returncode != 0
    assert f"TAG is 'v0.0.1', but this source is v{__version__}." in result.stderr
    assert "push" not in result.stdout
    assert not (tmp_path / "gh.arguments").exists()
