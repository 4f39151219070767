"""Starts the programs of `make addons`, and connects to a control plane from a thread."""

import subprocess
import sys
from contextlib import contextmanager

import pytest
import yaml

from springtide.edge import kube
from springtide.edge.machine import MachineClock, SeededRng
from tests.e2e.support.autoscaler import isolate
from tests.e2e.support.node_fleet import BackgroundLoop
from tests.support.harness.polling import eventually
from tools.addons.build import addon_dir

CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


def addon(name):
    """Return the binary and the manifests of an add-on, or skip."""
    folder = addon_dir(name)
    if not folder.exists():
        pytest.skip(f"There is no {name}: run `python -m tools.addons.build {name}`.")
    return str(folder / name), sorted(folder.glob("*.yaml"))


def start_kwok(plane, stages=()):
    program, default_stages = addon("kwok")
    command = [
        program,
        f"--kubeconfig={plane.kubeconfig('admin')}",
        "--manage-all-nodes",
        "--node-lease-duration-seconds=40",
        *(f"--config={stage}" for stage in stages or default_stages),
    ]
    plane.processes.start("kwok", command, environ={"KWOK_WORKDIR": str(plane.layout.file("kwok"))})


def isolation(plane):
    """Return the start of a command that reaches only the API server and is not reached, or skip."""
    isolated = [sys.executable, isolate.__file__, str(plane.layout.ports.api)]
    if subprocess.run([*isolated, sys.executable, "-Sc", ""], check=False).returncode:
        pytest.skip("This system does not allow network namespaces.")
    return isolated


def install_crds(plane, files, extra=()):
    crds = [*(yaml.load(file.read_bytes(), yaml.CSafeLoader) for file in files), *extra]
    for crd in crds:
        # Other versions would need conversion webhooks.
        crd["spec"]["versions"] = [
            version for version in crd["spec"]["versions"] if version["storage"]
        ]
        plane.create(CRDS, crd)
    eventually(
        lambda: plane.request("GET", f"{CRDS}/{crds[-1]['metadata']['name']}")["status"][
            "conditions"
        ],
        lambda items: ("Established", "True") in {(c["type"], c["status"]) for c in items or ()},
    )


def merge(plane, path, patch):
    return plane.request("PATCH", path, patch, content_type="application/merge-patch+json")


def by_name(plane, path):
    return {item["metadata"]["name"]: item for item in plane.request("GET", path)["items"]}


@contextmanager
def background_client(plane):
    """Yield an event loop in a thread, and a cluster client that belongs to it."""
    with BackgroundLoop() as loop:
        options = kube.ConnectionOptions(kubeconfig=plane.kubeconfig("admin"))
        connection = loop.run(kube.connect(options))
        timing = kube.InformerTiming(clock=MachineClock(), rng=SeededRng(0))
        try:
            yield loop, kube.KubeCluster(connection, timing=timing)
        finally:
            loop.run(connection.__aexit__(None, None, None))
