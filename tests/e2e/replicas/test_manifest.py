"""A real API server accepts the output of `springtide replicas manifest`.

PodMonitor and PrometheusRule use schemaless CRDs, so their fields are not validated.
"""

import json
import subprocess
from pathlib import Path
from typing import Any, Final

import msgspec
import pytest

from springtide.cli.main import run
from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.replicas.monitoring_crds import MONITORING, install_monitoring_crds
from tests.support.builders.replica_manifests import (
    NAMESPACE,
    configuration,
    container,
    hpa,
    workload,
)
from tools.kubectl import MISSING as KUBECTL_MISSING
from tools.kubectl import find_kubectl

SETS: Final = f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets"
HPAS: Final = f"/apis/autoscaling/v2/namespaces/{NAMESPACE}/horizontalpodautoscalers"
REVIEWS: Final = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
MEMBER: Final = f"system:serviceaccount:{NAMESPACE}:chat"

pytestmark = pytest.mark.timeout(300)
Captured = pytest.CaptureFixture[str]


@pytest.fixture(scope="module")
def plane(planes: PlaneFactory) -> ControlPlane:
    """An API server with the monitoring CRDs and the workload's namespace."""
    plane = planes(PlaneOptions())
    install_monitoring_crds(plane)
    plane.create("/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
    return plane


class Operator:
    """Generates manifests and passes them to kubectl."""

    def __init__(self, plane: ControlPlane, folder: Path, capsys: Captured) -> None:
        self._plane = plane
        self._folder = folder
        self._capsys = capsys

    def manifest(self, *arguments: str, **fields: Any) -> str:
        """Return the output of `replicas manifest`."""
        path = self._folder / "chat.json"
        path.write_bytes(msgspec.json.encode(configuration(**fields)))
        code = run(["replicas", "manifest", "--config", str(path), *arguments])
        captured = self._capsys.readouterr()
        assert code == 0, captured.err
        return captured.out

    def file(self, name: str, document: object) -> str:
        """Write a file, and return its path."""
        path = self._folder / name
        text = document if isinstance(document, str) else json.dumps(document)
        path.write_text(text, encoding="utf-8")
        return str(path)

    def kubectl(self, *arguments: str, text: str = "") -> str:
        """Return what kubectl prints."""
        program = find_kubectl()
        if program is None:
            pytest.skip(KUBECTL_MISSING)
        result = subprocess.run(
            [str(program), f"--kubeconfig={self._plane.kubeconfig('admin')}", *arguments],
            input=text,
            capture_output=True,
            text=True,
            check=False,
        )
        assert result.returncode == 0, result.stderr
        return result.stdout


@pytest.fixture
def operator(plane: ControlPlane, tmp_path: Path, capsys: Captured) -> Operator:
    return Operator(plane, tmp_path, capsys)


APPLY_COMMANDS: Final = {
    "client": ("apply", "-f", "-"),
    "server": ("apply", "--server-side", "--validate=strict", "-f", "-"),
}


@pytest.mark.parametrize("apply_args", APPLY_COMMANDS.values(), ids=APPLY_COMMANDS)
def test_api_server_accepts_all_manifests_with_client_and_server_side_apply(
    apply_args: tuple[str, ...], plane: ControlPlane, operator: Operator
) -> None:
    authority = operator.file("ca.pem", plane.ca_pem.decode())
    scope = ("-n", NAMESPACE, "-l", "app=chat")

    text = operator.manifest(*scope, f"--ca-bundle={authority}", "--allow-scale-down")
    dry = operator.kubectl(*apply_args, "--dry-run=server", text=text)
    applied = operator.kubectl(*apply_args, text=text)

    assert len(dry.splitlines()) == len(applied.splitlines()) == 10
    assert set(MONITORING.values()) <= {
        line.partition(".")[0] + "s" for line in applied.splitlines()
    }
    operator.kubectl("delete", "-f", "-", text=text)


def test_the_autoscaler_keeps_its_tolerance_and_its_targets(
    plane: ControlPlane, operator: Operator
) -> None:
    text = operator.manifest("-n", NAMESPACE, "-l", "app=chat")

    operator.kubectl("apply", "--server-side", "-f", "-", text=text)

    spec = plane.request("GET", f"{HPAS}/chat")["spec"]
    targets = [metric["external"]["target"] for metric in spec["metrics"]]
    behavior = spec["behavior"]
    assert targets == [{"type": "AverageValue", "averageValue": "1"}] * 2
    assert (behavior["scaleUp"]["tolerance"], behavior["scaleDown"]["tolerance"]) == ("0", "0")
    assert behavior["scaleDown"]["selectPolicy"] == "Disabled"
    operator.kubectl("delete", "-f", "-", text=text)


def is_allowed(plane: ControlPlane, verb: str, group: str, resource: str, **extra: str) -> bool:
    """Return whether a member may do something in its namespace."""
    attributes = {
        "namespace": NAMESPACE,
        "verb": verb,
        "group": group,
        "resource": resource,
        **extra,
    }
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SubjectAccessReview",
        "spec": {"user": MEMBER, "resourceAttributes": attributes},
    }
    return bool(plane.create(REVIEWS, review)["status"]["allowed"])


def test_members_may_label_themselves_and_never_scale(
    plane: ControlPlane, operator: Operator
) -> None:
    text = operator.manifest("-n", NAMESPACE, "-l", "app=chat")
    operator.kubectl("apply", "-f", "-", text=text)

    allowed = [
        is_allowed(plane, "patch", "", "pods", name="chat-0"),
        is_allowed(plane, "watch", "", "pods"),
        is_allowed(plane, "create", "", "configmaps"),
        is_allowed(plane, "patch", "", "configmaps", name="chat-hpa-status"),
        is_allowed(plane, "patch", "", "configmaps", name="chat-hpa-records"),
        is_allowed(plane, "patch", "", "configmaps", name="chat-hpa-values"),
        is_allowed(plane, "update", "coordination.k8s.io", "leases", name="chat-hpa-leader"),
    ]
    denied = [
        is_allowed(plane, verb, "apps", kind, subresource=subresource)
        for kind in ("statefulsets", "deployments", "replicasets")
        for subresource in ("scale", "")
        for verb in ("get", "update", "patch")
    ]

    assert all(allowed)
    assert not any(denied)
    assert not is_allowed(plane, "patch", "", "configmaps", name="others")
    assert not is_allowed(plane, "get", "", "secrets")
    operator.kubectl("delete", "-f", "-", text=text)


def test_patch_makes_a_bare_workload_pass_the_check(
    plane: ControlPlane, operator: Operator
) -> None:
    bare = workload(
        pod={
            "serviceAccountName": "default",
            "terminationGracePeriodSeconds": 30,
            "containers": [container(env=[], lifecycle={})],
        },
        ordinals={"start": 5},
        replicas=0,
    )
    plane.create(SETS, bare)
    before = operator.file("before.json", plane.request("GET", f"{SETS}/chat"))

    patch = operator.manifest("--workload", before, "--patch")
    file = operator.file("patch.yaml", patch)
    scope = ("-n", NAMESPACE, "statefulset", "chat")
    operator.kubectl("patch", *scope, "--patch-file", file)

    after = operator.kubectl("get", *scope, "-o", "yaml")
    findings = operator.manifest("--workload", operator.file("after.yaml", after), "--check")
    (patched,) = plane.request("GET", f"{SETS}/chat")["spec"]["template"]["spec"]["containers"]
    env = {variable["name"]: variable.get("value") for variable in patched["env"]}
    assert findings == ""
    assert (env["ORDINALS_START"], patched["image"]) == ("5", container()["image"])
    plane.request("DELETE", f"{SETS}/chat")


def test_generated_hpa_passes_the_check_after_server_defaulting(
    plane: ControlPlane, operator: Operator
) -> None:
    text = operator.manifest("-n", NAMESPACE, "-l", "app=chat")
    operator.kubectl("apply", "-f", "-", text=text)
    plane.create(HPAS, hpa("lobby", target="lobby"))

    stored = operator.kubectl("get", "-n", NAMESPACE, "hpa", "-o", "yaml")
    scope = ("-n", NAMESPACE, "-l", "app=chat")

    assert operator.manifest(*scope, "--hpa", operator.file("hpa.yaml", stored), "--check") == ""
    operator.kubectl("delete", "-f", "-", text=text)


@pytest.mark.parametrize("is_native", [False, True])
def test_the_patch_of_a_sidecar_is_accepted_and_keeps_the_container_order(operator, is_native):
    chat, first, last = (
        {"name": name, "image": "registry.invalid/x"} for name in ("chat", "a", "z")
    )
    member = container(name="replicas", lifecycle={})
    pod = {"containers": [chat, member, last]}
    if is_native:
        pod = {
            "containers": [chat],
            "initContainers": [first, member | {"restartPolicy": "Always"}, last],
        }
    path = operator.file("sidecar.json", workload(pod=pod))
    patch = operator.manifest(
        f"--workload={path}",
        "--container=replicas",
        "--patch",
        application={"ready": "http://127.0.0.1:1"},
    )

    patched = operator.kubectl("patch", "--local", "-f", path, "-p", patch, "-o", "json")
    created = operator.kubectl(
        "apply",
        "--dry-run=server",
        "-o",
        "json",
        "-f",
        "-",
        text=patched.replace('"game"', '"default"'),
    )

    spec = json.loads(created)["spec"]["template"]["spec"]
    assert spec["containers"][0]["lifecycle"]["preStop"]["httpGet"]["port"] == 9100
    for field, containers in pod.items():
        assert [item["name"] for item in spec[field]] == [item["name"] for item in containers]
