"""Several vendors in one cluster, through the real API server, webhook call and kube-scheduler."""

import base64

import pytest

from springtide.state.registry import PlacementPolicies, build_families
from tests.e2e.support import commands
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.extender_process import extender, extender_config
from tests.e2e.support.gpu_cluster import node_of, wait_for_rejection
from tests.e2e.support.objects import NODES, PODS, annotations
from tests.support.builders.families import SAMPLES
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

VENDORS = ("NVIDIA", "MLU", "Mthreads", "Iluvatar")
HOOKS = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
MUTEX, MLU_LOCK = "hami.io/mutex.lock", "cambricon.com/dsmlu.lock"

pytestmark = pytest.mark.timeout(300)


@pytest.fixture(scope="module")
def plane(planes, tmp_path_factory):
    # Without kubelets and controllers, nothing would remove the not-ready taint of a new node.
    flags = ("--disable-admission-plugins=TaintNodesByCondition,ServiceAccount",)
    plane, port = planes(PlaneOptions(api_flags=flags)), free_port()
    families = build_families(None, PlacementPolicies()).values()
    managed = [
        {"name": name, "ignoredByScheduler": True}
        for family in families
        for name in family.resource_names()
    ]
    url, ca = (
        f"https://127.0.0.1:{port}",
        base64.b64encode(plane.authority.cert_pem.bytes()).decode(),
    )
    config = extender_config(port) | {
        "urlPrefix": url,
        "enableHTTPS": True,
        "tlsConfig": {"caData": ca},
        "managedResources": managed,
    }
    plane.kubeconfig("scheduler")
    commands.write_scheduler_configuration(plane.layout, PlaneOptions(extenders=(config,)))
    plane.run("kube-scheduler", commands.scheduler(plane.layout))
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    hook = {
        "name": "devices.springtide.io",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"url": f"{url}/webhook", "caBundle": ca},
        "rules": [rule],
    }
    plane.create(HOOKS, {"metadata": {"name": "devices"}, "webhooks": [hook]})
    for name in VENDORS:
        plane.create(NODES, SAMPLES[name].node_object(name.lower()))
    pem = tmp_path_factory.mktemp("extender") / "tls.pem"
    plane.authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(str(pem))
    with extender(
        plane, port, pem.with_name("log"), options=(f"--cert_file={pem}", f"--key_file={pem}")
    ):
        eventually(
            lambda: annotations(plane, f"{NODES}/iluvatar").get("hami.io/node-handshake-BI-V150"),
            bool,
        )
        yield plane


def create(plane, family, name, *sizes, env=()):
    pod = SAMPLES[family].pod_object(name, *sizes)
    del pod["spec"]["schedulerName"]
    pod["spec"]["containers"][0]["env"] = list(env)
    plane.create(PODS, pod)


def test_each_vendor_gets_its_own_annotations_and_lock(plane):
    create(plane, "NVIDIA", "nvidia")
    create(plane, "MLU", "mlu")
    create(plane, "Mthreads", "mthreads", {"vgpu": 8})
    variable = {"name": "SOL_CONTINER_NAME", "value": "own"}
    create(plane, "Iluvatar", "iluvatar", {"-vgpu": 1}, {"-vgpu": 2}, env=[variable])
    names = [name.lower() for name in VENDORS]

    eventually(lambda: [node_of(plane, name) for name in names], lambda nodes: nodes == names)

    locks = [annotations(plane, f"{NODES}/{name}").keys() & {MUTEX, MLU_LOCK} for name in names]
    assert locks == [{MUTEX}, {MLU_LOCK}, set(), {MUTEX}]
    assert annotations(plane, f"{PODS}/mlu")["CAMBRICON_DSMLU_PROFILE"] == "7_8_48"
    mthreads = annotations(plane, f"{PODS}/mthreads")
    assert mthreads["mthreads.com/request-gpu-num"] == "8"
    assert mthreads["mthreads.com/predicate-node"] == "mthreads"
    containers = plane.request("GET", f"{PODS}/iluvatar")["spec"]["containers"]
    assert [container["env"] for container in containers] == [
        [variable],
        [variable | {"value": "c1"}],
    ]

    create(plane, "MLU", "next")
    create(plane, "Mthreads", "surplus")
    wait_for_rejection(plane, "surplus", "8/8 CardInsufficientMemory")
    assert node_of(plane, "next") == ""
    unlock = {"metadata": {"annotations": {MLU_LOCK: None}}}
    plane.request("PATCH", f"{NODES}/mlu", unlock, content_type="application/merge-patch+json")
    eventually(lambda: node_of(plane, "next"), lambda node: node == "mlu")
