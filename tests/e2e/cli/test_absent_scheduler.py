"""`why` and `doctor` while the gang scheduler runs outside the cluster, and after its removal."""

import json
import sys

import pytest

from springtide.cli.main import run
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.objects import PODS
from tests.support.builders.queued_jobs import api_object, gpu_node, pod_spec
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

pytestmark = pytest.mark.timeout(300)
CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"


def pod(name):
    return api_object("v1", "Pod", name, pod_spec(1, schedulerName="springtide-gang"))


def test_gang_scheduler_is_reported_absent_once_it_is_uninstalled(planes, tmp_path, capsys):
    plane = planes(PlaneOptions())
    plane.create("/api/v1/nodes", gpu_node("a"))
    # Without a controller manager, nothing else lifts the taint of a new node.
    plane.request("PUT", "/api/v1/nodes/a", plane.request("GET", "/api/v1/nodes/a") | {"spec": {}})
    manifest = tmp_path / "new.json"
    manifest.write_text(json.dumps(pod("new")))
    access = f"--kubeconfig={plane.kubeconfig('admin')}"

    def ask(*arguments):
        code = run([*arguments, access])
        return code, "does not run" in " ".join(capsys.readouterr().out.split())

    def published():
        items = plane.request("GET", CONFIG_MAPS)["items"]
        return [item for item in items if "evicted" in item.get("data", {})]

    flags = [access, f"--address=127.0.0.1:{free_port()}"]
    plane.processes.start("gang", [sys.executable, "-m", "springtide", "gang", "run", *flags])
    plane.create(PODS, pod("earlier"))
    eventually(lambda: plane.request("GET", f"{PODS}/earlier")["spec"].get("nodeName"), bool)
    eventually(published, bool)
    assert (ask("why", "-f", str(manifest)), ask("doctor")) == ((0, False), (0, False))

    plane.processes.stop("gang")
    assert ask("cleanup")[0] == 0

    assert (ask("why", "-f", str(manifest)), ask("doctor")) == ((1, True), (1, True))
    plane.create(PODS, pod("new"))
    assert (ask("why", "new", "--allow-waiting"), ask("why")) == ((1, True), (1, True))
