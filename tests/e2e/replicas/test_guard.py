"""The guard webhook as registered in `deploy/`: allowed changes and kubectl's errors."""

import json
import subprocess
from collections.abc import Callable
from typing import Any, Final
from urllib.error import HTTPError

import pytest
import trustme

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.rbac import ROOT, grant
from tests.e2e.support.replicas.autoscaling import (
    DEPLOY,
    EXPECTED,
    HPAS,
    SETS,
    ServerProcess,
    export,
    hpa,
    serve,
    stateful_set,
    write_certificate,
)
from tests.e2e.support.replicas.guard_webhook import HOOKS, registration
from tests.support.fakes.prometheus_api import FakePrometheus, PromReply
from tests.support.harness.guard import MARK
from tests.support.harness.polling import eventually
from tools.kubectl import MISSING as KUBECTL_MISSING
from tools.kubectl import find_kubectl

ACCOUNT: Final = "system:serviceaccount:kube-system"
USERS: Final = {
    "guard": f"guard-token,{ACCOUNT}:springtide-replicas-guard,8",
    "autoscaler": f"autoscaler-token,{ACCOUNT}:horizontal-pod-autoscaler,9",
    "operator": "operator-token,operator,10",
}
DOWN: Final = PromReply(
    status=503, body=b'{"status":"error","errorType":"unavailable","error":"down"}'
)
INDICES: Final = list(range(1, 13))

pytestmark = pytest.mark.timeout(180)

Kubectl = Callable[..., "subprocess.CompletedProcess[str]"]


@pytest.fixture(scope="module")
def plane(planes: PlaneFactory) -> ControlPlane:
    """A server without controllers, whose users may change what they like in one namespace."""
    plane = planes(PlaneOptions(users=USERS))
    grant(plane, DEPLOY / "replicas-guard" / "rbac.yaml")
    subjects = [
        {"kind": "User", "name": name, "apiGroup": "rbac.authorization.k8s.io"}
        for name in ("nobody", "operator", f"{ACCOUNT}:horizontal-pod-autoscaler")
    ]
    role = {"kind": "ClusterRole", "name": "cluster-admin", "apiGroup": "rbac.authorization.k8s.io"}
    body = {"metadata": {"name": "people"}, "roleRef": role, "subjects": subjects}
    plane.create(f"{ROOT}/namespaces/default/rolebindings", body)
    for name, annotations in (("chat", {MARK: "true"}), ("plain", {})):
        workload = stateful_set(name, 12)
        workload["metadata"]["annotations"] = annotations
        plane.create(SETS, workload)
    return plane


@pytest.fixture(scope="module")
def guard(plane: ControlPlane, api: FakePrometheus) -> ServerProcess:
    """A registered guard that receives reviews."""
    export(api, "chat", 12, INDICES)
    document = {
        "kind": "ReplicasGuardConfiguration",
        "prometheus": {"url": api.url},
        "exempt": {"users": ["operator"], "groups": []},
        "index": {"name": "hpa_stateful_index", "role": "index", "refresh": "100ms", "hold": "1s"},
    }
    process = serve(plane, "guard", document)
    plane.create(HOOKS, registration(plane, process.port))
    eventually(lambda: _scale_down_denial(plane), lambda code: code == "HoldsState", timeout_s=30)
    return process


@pytest.fixture(scope="module")
def kubectl(plane: ControlPlane, guard: ServerProcess) -> Kubectl:
    """Return a function that runs kubectl as a given user."""
    path = find_kubectl()
    if path is None:
        pytest.skip(KUBECTL_MISSING)

    def call(user: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = [str(path), f"--kubeconfig={plane.kubeconfig(user)}", *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    return call


def _scale_down_denial(plane: ControlPlane) -> str:
    """Return the denial of a scale-down by the administrator, who is not exempt here."""
    message = rejection(plane, "PATCH", f"{SETS}/chat/scale?dryRun=All", {"spec": {"replicas": 1}})
    return message.partition(": ")[2].partition(":")[0]


def rejection(plane: ControlPlane, method: str, path: str, body: Any) -> str:
    """Return the message with which a change is rejected, or an empty string."""
    content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
    try:
        plane.request(method, path, body, content_type=content_type)
    except HTTPError as error:
        return str(json.loads(error.read())["message"])
    return ""


def test_denial_shown_by_kubectl_names_the_replicas_to_wait_for(kubectl: Kubectl) -> None:
    denied = kubectl("nobody", "scale", "statefulset/chat", "--replicas=8")
    edited = kubectl("nobody", "patch", "statefulset/chat", "-p", '{"spec":{"replicas":11}}')
    raised = kubectl("nobody", "scale", "statefulset/chat", "--replicas=13", "--dry-run=server")
    other = kubectl("nobody", "scale", "statefulset/plain", "--replicas=8")

    assert denied.returncode == 1
    assert (
        'admission webhook "replicas.guard.springtide.io" denied the request: HoldsState: '
        "StatefulSet default/chat cannot be scaled to 8: replica 12 still holds state, and "
        "scaling down would delete it. Wait until 9 to 12 are drained. If the state cannot be "
        "saved, run `springtide replicas release-protection 12`, or make the change as a user who "
        "is exempt in the guard's configuration."
    ) in denied.stderr
    assert "Wait until it is drained" in edited.stderr
    assert (raised.returncode, raised.stderr) == (0, "")
    assert (other.returncode, other.stderr) == (0, "")


def test_exempt_user_may_scale_down_but_the_hpa_controller_may_not(kubectl: Kubectl) -> None:
    arguments = ("scale", "statefulset/chat", "--replicas=8", "--dry-run=server")

    assert kubectl("operator", *arguments).returncode == 0
    assert "HoldsState" in kubectl("autoscaler", *arguments).stderr


def test_max_replicas_below_the_stateful_floor_is_rejected(
    plane: ControlPlane, kubectl: Kubectl
) -> None:
    body = hpa("chat", EXPECTED)
    plane.create(HPAS, body)

    lowered = kubectl("nobody", "patch", "hpa/chat", "-p", '{"spec":{"maxReplicas":8}}')
    enough = kubectl("nobody", "patch", "hpa/chat", "-p", '{"spec":{"maxReplicas":12}}')
    body["metadata"]["name"] = "second"
    body["spec"]["maxReplicas"] = 11
    create_error = rejection(plane, "POST", HPAS, body)

    assert (
        'admission webhook "autoscalers.guard.springtide.io" denied the request: HoldsState: '
        "HorizontalPodAutoscaler default/chat cannot have a maximum of 8 for StatefulSet "
        "default/chat: replica 12 still holds state, and the HPA immediately deletes replicas "
        "above its maximum."
    ) in lowered.stderr
    assert (enough.returncode, enough.stderr) == (0, "")
    assert "cannot have a maximum of 11" in create_error


def test_allows_removing_drained_replicas_and_denies_when_the_floor_is_unknown(
    kubectl: Kubectl, api: FakePrometheus
) -> None:
    arguments = ("scale", "statefulset/chat", "--dry-run=server")
    export(api, "chat", 10, [*INDICES[:10], 0, 0])
    drained = eventually(
        lambda: kubectl("nobody", *arguments, "--replicas=10"),
        lambda result: result.returncode == 0,
    )
    below = kubectl("nobody", *arguments, "--replicas=9")

    api.fails_with = DOWN
    floor_unknown = eventually(
        lambda: kubectl("nobody", *arguments, "--replicas=10"),
        lambda result: result.returncode == 1,
    )
    raised = kubectl("nobody", *arguments, "--replicas=20")
    api.fails_with = None
    export(api, "chat", 12, INDICES)
    # Other tests share this guard, so wait until it has recovered.
    eventually(
        lambda: kubectl("nobody", *arguments, "--replicas=11").stderr,
        lambda error: "replica 12 still holds state" in error,
    )

    assert drained.stderr == ""
    assert "replica 10 still holds state" in below.stderr
    assert "FloorUnknown: StatefulSet default/chat cannot be scaled to 10" in floor_unknown.stderr
    assert raised.returncode == 0


def test_renewed_certificate_is_served_without_a_restart(
    plane: ControlPlane, guard: ServerProcess
) -> None:
    authority = trustme.CA()
    name = registration(plane, guard.port)["metadata"]["name"]
    renewed = registration(plane, guard.port, authority)
    renewed["metadata"]["resourceVersion"] = plane.request("GET", f"{HOOKS}/{name}")["metadata"][
        "resourceVersion"
    ]

    write_certificate(plane, "guard", authority)
    eventually(lambda: guard.log_count("certificate_renewed"), lambda count: count == 1)
    plane.request("PUT", f"{HOOKS}/{name}", renewed)

    eventually(lambda: _scale_down_denial(plane), lambda code: code == "HoldsState", timeout_s=30)
