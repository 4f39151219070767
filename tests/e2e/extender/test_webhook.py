"""The mutating webhook as registered in `deploy/`, called by a real API server."""

import json
import urllib.error
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
import trustme

from tests.e2e.conftest import Planes
from tests.e2e.extender.webhook import (
    FOREIGN,
    SCHEDULER,
    dry_run,
    gpu_pod,
    registered,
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
from tests.e2e.support.rbac import ACCOUNT, grant
from tests.support.harness.polling import eventually

pytestmark = pytest.mark.timeout(120)


@pytest.fixture(scope="module")
def plane(planes: Planes) -> ControlPlane:
    """A server without scheduler and controllers."""
    plane = planes(PlaneOptions(users=ACCOUNT))
    grant(plane)
    return plane


@pytest.fixture(scope="module")
def ours(plane: ControlPlane) -> Iterator[ExtenderReplica]:
    """An extender with a certificate from the cluster CA."""
    with replica(plane, document=with_certificate(plane, "ours", plane.authority)) as found:
        yield found


@pytest.fixture(scope="module")
def narrow(plane: ControlPlane, ours: ExtenderReplica) -> Iterator[InterceptingProxy]:
    """What the API server reaches it through."""
    with intercepting_proxy(plane, before=ours.port) as found:
        yield found


def refusal(plane: ControlPlane, pod: Object) -> tuple[int, str]:
    """Return with which code and message a pod is refused."""
    with pytest.raises(urllib.error.HTTPError) as raised:
        plane.create(PODS, pod)
    status = json.loads(raised.value.read())
    return raised.value.code, status["message"]


def test_pods_that_ask_for_devices_are_made_ours_and_others_are_left(
    plane: ControlPlane, ours: ExtenderReplica
) -> None:
    with registered(plane, ours.port):
        wait_for_webhook(plane)

        made = plane.create(PODS, gpu_pod("ours"))
        other = plane.create(PODS, a_pod("other"))

    amounts = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "3072"}
    resources = made["spec"]["containers"][1]["resources"]
    assert made["spec"]["schedulerName"] == SCHEDULER
    assert resources["limits"] == amounts
    assert resources["requests"].items() >= amounts.items()
    assert other["spec"]["schedulerName"] == FOREIGN
    assert other["spec"]["containers"][0]["resources"] == {"requests": {"cpu": "10m"}}


def test_a_pod_that_is_refused_is_told_why(plane: ControlPlane, ours: ExtenderReplica) -> None:
    privileged = gpu_pod("privileged")
    privileged["spec"]["containers"][1]["securityContext"] = {"privileged": True}
    forged = gpu_pod("forged")
    forged["metadata"]["annotations"] = {"hami.io/vgpu-node": "gpu-1"}

    with registered(plane, ours.port):
        wait_for_webhook(plane)
        found = [refusal(plane, each) for each in (privileged, forged)]

    denied = 'admission webhook "vgpu.hami.io" denied the request: '
    is_ours = "annotation hami.io/vgpu-node is reserved for the scheduler; remove it from the pod"
    assert found == [
        (403, f"{denied}container c1 is privileged"),
        (403, f"{denied}{is_ours}"),
    ]


@pytest.mark.parametrize("policy", ["Ignore", "Fail"])
def test_a_pod_in_review_while_we_are_killed_is_stored_as_it_was_or_not_at_all(
    policy: str, plane: ControlPlane, ours: ExtenderReplica, narrow: InterceptingProxy
) -> None:
    name = f"torn-{policy.lower()}"
    with registered(plane, narrow.port, policy=policy), ThreadPoolExecutor(1) as beside:
        wait_for_webhook(plane)
        held = narrow.hold(RequestMatcher(method="POST", path="/webhook", says=name))
        ours.freeze()
        creating = beside.submit(plane.create, PODS, gpu_pod(name))
        held.wait()
        held.go()
        ours.kill()
        fault = creating.exception()
        found = plane.ask("GET", PODS)["items"]
        ours.start()
        wait_for_webhook(plane)

    stored = [each for each in found if each["metadata"]["name"] == name]
    if policy == "Fail":
        assert isinstance(fault, urllib.error.HTTPError)
        assert fault.code == 500
        assert stored == []
    else:
        assert fault is None
        (pod,) = stored
        assert pod["spec"]["schedulerName"] == FOREIGN
        assert pod["spec"]["containers"][1]["resources"]["limits"] == {"nvidia.com/gpumem": "3072"}


def test_a_certificate_that_is_renewed_is_shown_without_a_restart(plane: ControlPlane) -> None:
    authority = trustme.CA()
    document = with_certificate(plane, "renewed", plane.authority)
    with (
        replica(plane, "renewing", document) as renewing,
        registered(plane, renewing.port, authority=authority),
    ):
        eventually(lambda: dry_run(plane, "old"), lambda found: "x509" in found)

        with_certificate(plane, "renewed", authority)

        wait_for_webhook(plane)
        assert len(renewing.told("certificate_renewed")) == 1
