"""Upgrades, rollbacks and uninstalls of the image's companion, in the middle of a scale-up.

The test plays the cloud: a node joins when it says so, and never registers its card.
"""

import json
import subprocess

import pytest

from springtide.base.annotations import GROUP_ANNOTATION, OWNED_LABEL
from springtide.model.node_protection import DO_NOT_DISRUPT, SCALE_DOWN_DISABLED
from tests.e2e.support.helm_cluster import NAMESPACE, create_namespace, doctor
from tests.e2e.support.kubelet.configuration import NODE
from tests.e2e.support.objects import NODES, PODS, a_pod, annotations
from tests.support.builders.node_groups import device_profile, node_group, node_groups
from tests.support.harness.polling import consistently, eventually
from tests.support.releases import PREVIOUS
from tools.kubectl import find_kubectl

pytestmark = [pytest.mark.linux, pytest.mark.soak, pytest.mark.timeout(900)]

RELEASE_0_5_0 = "797783e8"
"""It left its placeholders in the chart's own namespace."""
APART = "springtide-placeholders"
POOL = {"pool": "gpu"}
AMOUNTS = {"cpu": "24", "memory": "96Gi", "pods": "110"}
SCANS_S = 25
WAIT_S = 120


def companion(cluster):
    """Return its values. A node has one card, which takes one of the pods."""
    group = node_group("gpu", POOL)
    # As a cloud's template does. Without it, an earlier release withdraws its request in an upgrade.
    group["template"]["capacity"]["nvidia.com/gpu"] = "1"
    documents = node_groups(group), device_profile("gpu")
    path = cluster.plane.layout.file("groups.yaml")
    path.write_text("\n---\n".join(map(json.dumps, documents)))
    return (
        "--set=autoscaler.enabled=true,autoscaler.cloudProvider=placeholder,common.replicas=1",
        f"--set-file=autoscaler.groups={path}",
    )


def install(cluster, build, *values):
    cluster.helm("install", "springtide", *build.arguments, *values)
    cluster.wait_for_rollout()


def placeholders(cluster):
    pods = cluster.plane.request("GET", f"/api/v1/pods?labelSelector={OWNED_LABEL}")["items"]
    own = (pod["metadata"] for pod in pods)
    return {item["name"]: item for item in own if GROUP_ANNOTATION in item["annotations"]}


def namespaces(cluster):
    return sorted(item["namespace"] for item in placeholders(cluster).values())


def wait_for(cluster, *expected):
    eventually(lambda: namespaces(cluster), list(expected).__eq__, timeout_s=WAIT_S)


def add_pod(cluster, name):
    limits = {"nvidia.com/gpu": "1", "nvidia.com/gpumem": "12000"}
    tolerations = [{"key": "simulated", "operator": "Exists"}]
    pod = a_pod(name, limits=(limits,), nodeSelector=POOL, tolerations=tolerations)
    pod["spec"]["schedulerName"] = "hami-scheduler"
    pod["metadata"]["labels"] = {"hami.io/webhook": "ignore"}
    cluster.plane.create(PODS, pod)


def join(cluster, name):
    node = {
        "metadata": {"name": name, "labels": {**POOL, "kubernetes.io/hostname": name}},
        "spec": {
            "providerID": f"vm://{name}",
            "taints": [{"key": "simulated", "effect": "NoSchedule"}],
        },
        "status": {"capacity": AMOUNTS},
    }
    cluster.plane.create(NODES, node)
    eventually(
        lambda: annotations(cluster.plane, f"{NODES}/{name}"),
        lambda values: SCALE_DOWN_DISABLED in values,
    )


def start_scale_up(cluster):
    """Leave a protected node that is starting, and a placeholder that waits for another."""
    add_pod(cluster, "first")
    wait_for(cluster, APART)
    join(cluster, "gpu-0")
    wait_for(cluster)
    add_pod(cluster, "second")
    wait_for(cluster, APART)


def traces(cluster):
    """Return the objects of any kind that name Springtide, apart from events and the CRD."""

    def kubectl(*arguments):
        access = f"--kubeconfig={cluster.plane.kubeconfig('admin')}"
        return subprocess.check_output([find_kubectl(), access, *arguments], text=True)

    kinds = kubectl("api-resources", "--verbs=list", "--output=name").split()
    skipped = ("events", "customresourcedefinitions", "apiservices", "componentstatuses")
    kinds = ",".join(kind for kind in kinds if not kind.startswith(skipped))
    return [
        f"{item['kind']}/{item['metadata']['name']}"
        for item in json.loads(kubectl("get", kinds, "--all-namespaces", "--output=json"))["items"]
        if "springtide" in str((item["metadata"], item.get("spec", {}).get("taints")))
        or SCALE_DOWN_DISABLED in str(item)
    ]


def test_an_uninstall_in_a_scale_up_leaves_nothing_but_the_users_own_marks(cluster):
    plane = cluster.plane
    install(cluster, cluster.load(), *companion(cluster), "--set=gang.enabled=true")
    cluster.helm("test", "springtide", check=False)
    plane.patch(f"{NODES}/{NODE}", {"metadata": {"annotations": {DO_NOT_DISRUPT: "true"}}})
    gang = {"scheduling.k8s.io/group-name": "train", "scheduling.volcano.sh/group-min-member": "2"}
    for name in ("rank-0", "rank-1"):
        plane.create(PODS, a_pod(name, annotations=gang, schedulerName="springtide-gang"))
    start_scale_up(cluster)
    (placeholder,) = placeholders(cluster).values()
    assert [owner["name"] for owner in placeholder["ownerReferences"]] == [APART]
    assert {"Node/gpu-0", "Pod/rank-0", "Pod/springtide-test"} <= set(traces(cluster))
    assert "marks" not in {finding["check"] for finding in doctor(plane)}

    cluster.helm("uninstall", "springtide")

    assert placeholders(cluster) == {}
    eventually(lambda: traces(cluster), lambda found: not found)
    assert DO_NOT_DISRUPT in annotations(plane, f"{NODES}/{NODE}")


def test_turning_the_autoscaler_off_removes_only_its_marks(cluster):
    build, base = cluster.load(), "--set=common.replicas=1,gang.enabled=true"
    renamed = "--set=autoscaler.flags.status-config-map-name=springtide-autoscaler-own"
    install(cluster, build, base, renamed, *companion(cluster))
    start_scale_up(cluster)

    cluster.helm("upgrade", "springtide", *build.arguments, base)

    words = ("Node/", "autoscaler", "placeholder", "cleanup")
    left = eventually(
        lambda: traces(cluster), lambda found: all(w not in str(found) for w in words)
    )
    assert {"ConfigMap/springtide-gang-status", "Lease/springtide-gang"} <= set(left)


@pytest.mark.parametrize(
    ("release", "old_namespace"),
    [(RELEASE_0_5_0, "kube-system"), (PREVIOUS, APART)],
    ids=["0.5.0", "previous"],
)
def test_a_release_upgrades_and_rolls_back_without_asking_for_a_node_twice(
    cluster, release, old_namespace
):
    install(cluster, cluster.load(release), *companion(cluster))
    add_pod(cluster, "first")
    wait_for(cluster, old_namespace)
    before = placeholders(cluster)

    cluster.helm("upgrade", "springtide", *cluster.load().arguments, "--reuse-values")
    cluster.wait_for_rollout()
    consistently(lambda: placeholders(cluster).keys(), before.keys().__eq__, for_s=SCANS_S)

    # An old and a new placeholder need a node each, and both go once they have one.
    add_pod(cluster, "second")
    wait_for(cluster, old_namespace, APART)
    join(cluster, "gpu-0")
    bound = cluster.plane.request("GET", "/api/v1/pods?fieldSelector=spec.nodeName=gpu-0")["items"]
    assert sum("placeholder" in pod["metadata"]["name"] for pod in bound) == 1
    join(cluster, "gpu-1")
    wait_for(cluster)

    add_pod(cluster, "third")
    wait_for(cluster, APART)
    cluster.helm("rollback", "springtide")

    def has_moved(found):
        assert len(found) <= 1
        return found == [old_namespace]

    eventually(lambda: namespaces(cluster), has_moved, timeout_s=WAIT_S)
    cluster.wait_for_rollout()
    consistently(lambda: namespaces(cluster), has_moved, for_s=SCANS_S)


def test_placeholders_pass_a_policy_that_allows_only_the_mirror(cluster):
    plane, build = cluster.plane, cluster.load()
    create_namespace(plane)
    cluster.namespace = NAMESPACE
    scheduler = f"kube-scheduler:{plane.request('GET', '/version')['gitVersion']}"
    cluster.tag(f"registry.k8s.io/{scheduler}", f"localhost/{scheduler}")
    install(cluster, build, *companion(cluster))
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    check = "object.spec.containers.all(c, !c.image.startsWith('registry.k8s.io/'))"
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": check, "message": "use the mirror"}],
    }
    binding = {"policyName": "mirror", "validationActions": ["Deny"]}
    for kind, spec in (("policies", policy), ("policybindings", binding)):
        path = f"/apis/admissionregistration.k8s.io/v1/validatingadmission{kind}"
        plane.create(path, {"metadata": {"name": "mirror"}, "spec": spec})
    assert doctor(plane) == []
    add_pod(cluster, "first")
    eventually(lambda: str(doctor(plane)), lambda findings: "use the mirror" in findings)

    mirror = "--set=global.imageRegistry=localhost,global.imagePullSecrets={mirror}"
    cluster.helm("upgrade", "springtide", *build.arguments, "--reuse-values", mirror)

    wait_for(cluster, APART)
    (pod,) = plane.request("GET", f"/api/v1/namespaces/{APART}/pods")["items"]
    assert pod["spec"]["imagePullSecrets"] == [{"name": "mirror"}]
