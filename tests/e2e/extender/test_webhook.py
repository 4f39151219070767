"""The mutating webhook as registered in `deploy/`, called by a real API server."""

import json
import urllib.error
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
import trustme

from tests.e2e.conftest import PlaneFactory
from tests.e2e.extender.webhook import (
    DEFAULT_SCHEDULER,
    SCHEDULER,
    dry_run,
    gpu_pod,
    registered_webhook,
    wait_for_webhook,
    with_certificate,
)
from tests.e2e.support.commands import Object, PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_replica import ExtenderReplica, replica
from tests.e2e.support.intercepting_proxy import (
    InterceptingProxy,
    RequestMatcher,
    intercepting_proxy,
)
from tests.e2e.support.objects import PODS, a_pod
from tests.e2e.support.rbac import ACCOUNT, EXTENDER, ROOT, grant
from tests.support.harness.polling import eventually

pytestmark = pytest.mark.timeout(120)


@pytest.fixture(scope="module")
def plane(planes: PlaneFactory) -> ControlPlane:
    """A server without scheduler and controllers."""
    plane = planes(PlaneOptions(users={**ACCOUNT, "tenant": "tenant-token,tenant,7"}))
    grant(plane)
    return plane


@pytest.fixture(scope="module")
def extender(plane: ControlPlane) -> Iterator[ExtenderReplica]:
    """An extender with a certificate from the cluster CA."""
    with replica(plane, document=with_certificate(plane, "ours", plane.authority)) as process:
        yield process


@pytest.fixture(scope="module")
def proxy(plane: ControlPlane, extender: ExtenderReplica) -> Iterator[InterceptingProxy]:
    """The proxy between the API server and the extender."""
    with intercepting_proxy(plane, upstream_port=extender.port) as running_proxy:
        yield running_proxy


def rejection(plane: ControlPlane, pod: Object) -> tuple[int, str]:
    """Return the status code and message with which a pod is rejected."""
    with pytest.raises(urllib.error.HTTPError) as raised:
        plane.create(PODS, pod)
    status = json.loads(raised.value.read())
    return raised.value.code, status["message"]


def annotate_as(plane: ControlPlane, user: str, key: str, value: str | None) -> str:
    """Change an annotation of the pod `guarded`, and return the denial, if any."""
    request = urllib.request.Request(
        f"{plane.url}{PODS}/guarded",
        json.dumps({"metadata": {"annotations": {key: value}}}).encode(),
        {"Authorization": f"Bearer {user}-token", "Content-Type": "application/merge-patch+json"},
        method="PATCH",
    )
    try:
        with urllib.request.urlopen(request, context=plane.trust, timeout=30):
            return ""
    except urllib.error.HTTPError as error:
        return error.read().decode()


def test_only_those_who_may_patch_nodes_change_an_allocation(
    plane: ControlPlane, extender: ExtenderReplica
) -> None:
    named = {"metadata": {"name": "tenant"}}
    rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": ["patch"]}]
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "tenant"}
    subjects = [{"kind": "User", "name": "tenant"}]
    plane.create(f"{ROOT}/clusterroles", {**named, "rules": rules})
    plane.create(f"{ROOT}/clusterrolebindings", {**named, "roleRef": role, "subjects": subjects})
    key, grants = "hami.io/vgpu-devices-allocated", "GPU-a,NVIDIA,9000,0:;"
    denial = f"annotation {key} is reserved for the scheduler and the device plugin; leave it"

    with registered_webhook(plane, extender.port):
        wait_for_webhook(plane)
        plane.create(PODS, gpu_pod("guarded"))

        assert denial in annotate_as(plane, "tenant", key, grants)
        assert annotate_as(plane, EXTENDER, key, grants) == ""
        assert denial in annotate_as(plane, "tenant", key, None)
        assert annotate_as(plane, "tenant", "hami.io/gpu-scheduler-policy", "binpack") == ""
        assert annotate_as(plane, "tenant", "note", "kept") == ""


def test_webhook_mutates_device_pods_and_leaves_others_unchanged(
    plane: ControlPlane, extender: ExtenderReplica
) -> None:
    with registered_webhook(plane, extender.port):
        wait_for_webhook(plane)

        mutated = plane.create(PODS, gpu_pod("ours"))
        other = plane.create(PODS, a_pod("other"))

    amounts = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "3072"}
    resources = mutated["spec"]["containers"][1]["resources"]
    assert mutated["spec"]["schedulerName"] == SCHEDULER
    assert resources["limits"] == amounts
    assert resources["requests"].items() >= amounts.items()
    assert other["spec"]["schedulerName"] == DEFAULT_SCHEDULER
    assert other["spec"]["containers"][0]["resources"] == {"requests": {"cpu": "10m"}}


def test_webhook_denial_includes_its_reason(plane: ControlPlane, extender: ExtenderReplica) -> None:
    privileged = gpu_pod("privileged")
    privileged["spec"]["containers"][1]["securityContext"] = {"privileged": True}
    forged = gpu_pod("forged")
    forged["metadata"]["annotations"] = {"hami.io/vgpu-node": "gpu-1"}

    with registered_webhook(plane, extender.port):
        wait_for_webhook(plane)
        rejections = [rejection(plane, pod) for pod in (privileged, forged)]

    denied = 'admission webhook "vgpu.hami.io" denied the request: '
    reserved = "annotation hami.io/vgpu-node is reserved for the scheduler; remove it from the pod"
    remedy = (
        "remove securityContext.privileged, or request only whole devices, on a node with a stock "
        "device plugin"
    )
    assert rejections == [
        (403, f"{denied}container c1 is privileged; {remedy}"),
        (403, f"{denied}{reserved}"),
    ]


@pytest.mark.parametrize("policy", ["Ignore", "Fail"])
def test_kill_during_review_stores_the_pod_unchanged_or_not_at_all(
    policy: str, plane: ControlPlane, extender: ExtenderReplica, proxy: InterceptingProxy
) -> None:
    name = f"torn-{policy.lower()}"
    with registered_webhook(plane, proxy.port, policy=policy), ThreadPoolExecutor(1) as pool:
        wait_for_webhook(plane)
        held = proxy.hold(RequestMatcher(method="POST", path="/webhook", body=name))
        extender.freeze()
        creating = pool.submit(plane.create, PODS, gpu_pod(name))
        held.wait()
        held.release()
        extender.kill()
        error = creating.exception()
        pods = plane.request("GET", PODS)["items"]
        extender.start()
        wait_for_webhook(plane)

    stored = [item for item in pods if item["metadata"]["name"] == name]
    if policy == "Fail":
        assert isinstance(error, urllib.error.HTTPError)
        assert error.code == 500
        assert stored == []
    else:
        assert error is None
        (pod,) = stored
        assert pod["spec"]["schedulerName"] == DEFAULT_SCHEDULER
        assert pod["spec"]["containers"][1]["resources"]["limits"] == {"nvidia.com/gpumem": "3072"}


def test_renewed_certificate_is_served_without_a_restart(plane: ControlPlane) -> None:
    authority = trustme.CA()
    document = with_certificate(plane, "renewed", plane.authority)
    with (
        replica(plane, "renewing", document) as renewing,
        registered_webhook(plane, renewing.port, authority=authority),
    ):
        eventually(lambda: dry_run(plane, "old"), lambda message: "x509" in message)

        with_certificate(plane, "renewed", authority)

        wait_for_webhook(plane)
        assert len(renewing.log_entries("certificate_renewed")) == 1
