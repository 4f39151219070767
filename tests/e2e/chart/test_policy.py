"""What the chart's accounts may write, on a real API server. `make e2e-matrix` repeats it on 1.30.

Every write is a dry run under an account's name. Each denied one has a twin that must pass.
"""

import json
import os
import re
import subprocess
from urllib.error import HTTPError

import httpx2
import pytest
import yaml

from springtide.model.move import MOVE_ANNOTATION
from springtide.wire.k8s.pull_pods import pull_pod
from springtide.wire.providers.config import PlaceholderConfig
from tests.e2e.support.autoscaler.chart_account import create_account
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.helm_cluster import helm
from tests.e2e.support.npu_cluster import install_crd
from tests.e2e.support.objects import NODES, a_pod
from tests.e2e.support.rbac import grant
from tests.support.harness.polling import eventually
from tools.chart import CHART
from tools.kubectl import find_kubectl

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

VALUES = (
    f"--values={CHART}/ci/all-values.yaml,{CHART}/ci/executor-values.yaml",
    "--set=certificates.mode=existing,certificates.caBundle=CA",
    "--set=autoscaler.cloudProvider=aws,extender.config.preemption.evict=true",
    "--set=gang.prePullLimit=1,gang.moveReplicas=true,gang.enqueue=true",
)
AUTOSCALERS = {
    "companion": ("cloudProvider=placeholder", "flags.scale-down-in-companion-mode=true"),
    "karpenter": ("cloudProvider=karpenter",),
    "clusterapi": ("cloudProvider=clusterapi", "flags.optimize=cost"),
    "kwok": ("cloudProvider=kwok",),
}
CHART_ACCOUNTS = (
    *("autoscaler", "cleanup", "extender", "gang", "simulation", "test", "why"),
    *("replicas-adapter", "replicas-executor-chat", "replicas-guard"),
)
ACCOUNTS = (*CHART_ACCOUNTS, *AUTOSCALERS)
STRANGER = "stranger"
"""An account that is named like ours, and that may do everything."""

SYSTEM, TEAM = "/api/v1/namespaces/kube-system", "/api/v1/namespaces/default"
PLACEHOLDERS = "/api/v1/namespaces/springtide-placeholders/pods"
AGENT, REPLICA, SUCCESSOR = f"{SYSTEM}/pods/agent", f"{TEAM}/pods/replica", f"{TEAM}/pods/successor"
VOLUMES = "/api/v1/persistentvolumes"
PYTORCH = "/apis/kubeflow.org/v1/namespaces/default/pytorchjobs"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
RAY = "/apis/ray.io/v1/namespaces/default/rayjobs"
MACHINES = "/apis/cluster.x-k8s.io/v1beta2/namespaces/default/machines"
GROUPS = "/apis/scheduling.volcano.sh/v1beta1/namespaces/default/podgroups"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
IMAGE = {"containers": [{"name": "main", "image": "other:1"}]}


def labels(**values):
    return {"metadata": {"labels": values}}


def annotations(key, value="1"):
    return {"metadata": {"annotations": {key: value}}}


def named(name, **fields):
    return {"metadata": {"name": name}, **fields}


def binding(**metadata):
    return {"metadata": {"name": "replica", **metadata}, "target": {"name": "real"}}


def taint(key, effect):
    return {"spec": {"taints": [{"key": key, "effect": effect}]}}


def plain_pod(name, metadata=None, container=None, **spec):
    containers = [{"name": "main", "image": "app:1", **(container or {})}]
    spec = {"schedulerName": "springtide-gang", "containers": containers, **spec}
    return {"metadata": {"name": name, **(metadata or {})}, "spec": spec}


def successor(container=None, **spec):
    return plain_pod("new", {"annotations": {MOVE_ANNOTATION: "v1/"}}, container, **spec)


def puller(container=None, **spec):
    pod = pull_pod(plain_pod("rank", {"uid": "1"}), "real", "springtide-gang")
    pod["spec"]["containers"][0] |= container or {}
    pod["spec"] |= spec
    return pod


def placeholder(container=None, **spec):
    context = puller()["spec"]["containers"][0]["securityContext"]
    container = {"image": PlaceholderConfig().image, "securityContext": context} | (container or {})
    metadata = {"labels": {"springtide.io/capacity-request": "true"}}
    context = puller()["spec"]["securityContext"]
    return plain_pod("new", metadata, container, securityContext=context, **spec)


PRIVILEGED = {"securityContext": {"privileged": True}}
HOST_PATH = [{"name": "root", "hostPath": {"path": "/"}}]
PREEMPTED = {
    "phase": "Pending",
    "startTime": None,
    "conditions": [{"type": "DisruptionTarget", "status": "True"}],
}
"""The status that an early kube-scheduler 1.30 gives its victim."""
HARMFUL = {
    "a victim's address": ("PATCH", f"{SUCCESSOR}/status", {"status": PREEMPTED | {"podIP": "192.0.2.9"}}),
    "a privileged pod's image": ("PATCH", AGENT, {"spec": {"containers": [IMAGE["containers"][0] | PRIVILEGED]}}),
    "a pod's address": ("PATCH", f"{AGENT}/status", {"status": {"podIP": "192.0.2.9", "podIPs": [{"ip": "192.0.2.9"}]}}),
    "a pod's labels": ("PATCH", AGENT, labels(app="dns")),
    "a pod's labels, through its status": ("PATCH", f"{AGENT}/status", labels(app="dns")),
    "a pod's labels, through its binding": ("POST", f"{REPLICA}/binding", binding(labels={"app": "dns"})),
    "a pod's network, through its binding": ("POST", f"{TEAM}/bindings", binding(annotations={"k8s.v1.cni.cncf.io/networks": "a"})),
    "a pod's network": ("PATCH", REPLICA, annotations("k8s.v1.cni.cncf.io/networks")),
    "an annotation that ends like one of ours": ("PATCH", REPLICA, annotations("cdi.k8s.io/NEURON_1")),
    "the loss of a pod's label": ("PATCH", REPLICA, labels(app=None)),
    "a pod's readiness": ("PATCH", f"{REPLICA}/status", {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}),
    "a pod's owner": ("PATCH", REPLICA, {"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "1"}]}}),
    "a pod's finalizer": ("PATCH", REPLICA, {"metadata": {"finalizers": ["example.com/stay"]}}),
    "a replica's revision": ("PATCH", REPLICA, labels(**{"pod-template-hash": "new"})),
    "a replica marked as moving": ("PATCH", REPLICA, annotations(MOVE_ANNOTATION)),
    "a bound volume's claim": ("PATCH", f"{VOLUMES}/bound", {"spec": {"claimRef": {"uid": "2"}}}),
    "the loss of a released volume's claim": ("PATCH", f"{VOLUMES}/released", {"spec": {"claimRef": None}}),
    "a volume's reclaim policy": ("PATCH", f"{VOLUMES}/free", {"spec": {"persistentVolumeReclaimPolicy": "Delete"}}),
    "a claim's volume": ("PATCH", f"{TEAM}/persistentvolumeclaims/data", {"spec": {"volumeName": "free"}}),
    "a PyTorchJob's pod template": ("PATCH", f"{PYTORCH}/train", {"spec": {"pytorchReplicaSpecs": {"Worker": {"template": {"spec": IMAGE}}}}}),
    "a PyTorchJob's run policy": ("PATCH", f"{PYTORCH}/train", {"spec": {"runPolicy": {"backoffLimit": 9}}}),
    "a Job's successes": ("PATCH", f"{JOBS}/train/status", {"status": {"succeeded": 1}}),
    "a RayJob's command": ("PATCH", f"{RAY}/train", {"spec": {"entrypoint": "other"}}),
    "a PodGroup's queue": ("PATCH", f"{GROUPS}/train", {"spec": {"queue": "other"}}),
    "a Machine's start script": ("PATCH", f"{MACHINES}/real", {"spec": {"bootstrap": {"dataSecretName": "a"}}}),
    "a new ConfigMap": ("POST", f"{SYSTEM}/configmaps", named("coredns-custom")),
    "a new ConfigMap that ends like ours": ("POST", f"{SYSTEM}/configmaps", named("other-status")),
    "a label on our ConfigMap": ("PATCH", f"{SYSTEM}/configmaps/springtide-gang-status", labels(dashboard="1")),
    "a new Lease": ("POST", LEASES, named("other")),
    "kube-scheduler's Lease": ("PUT", f"{LEASES}/kube-scheduler", named("kube-scheduler", spec={"holderIdentity": "a"})),
    "a node's labels": ("PATCH", f"{NODES}/real", labels(role="ingress")),
    "a node's tunnel": ("PATCH", f"{NODES}/real", annotations("flannel.alpha.coreos.com/public-ip")),
    "a node's address": ("PATCH", f"{NODES}/real/status", {"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.9"}]}}),
    "a node's pod network": ("PATCH", f"{NODES}/real", {"spec": {"podCIDR": "192.0.2.0/24"}}),
    "a taint that evicts": ("PATCH", f"{NODES}/real", taint("springtide.io/held", "NoExecute")),
    "a new node with a pod network": ("POST", NODES, named("new", spec={"providerID": "kwok:new", "podCIDR": "192.0.2.0/24"})),
    "the deletion of a real node": ("DELETE", f"{NODES}/real", None),
    "a new pod in kube-system": ("POST", f"{SYSTEM}/pods", successor()),
}  # fmt: skip
FOREIGN_PODS = {
    "an ordinary pod": ("gang", TEAM, plain_pod("new")),
    "a puller that runs its image": ("gang", TEAM, puller({"command": None})),
    "a puller with another command": ("gang", TEAM, puller({"command": ["/bin/sh"]})),
    "a puller with an init container": ("gang", TEAM, puller(initContainers=IMAGE["containers"])),
    "a puller with a host path": ("gang", TEAM, puller(volumes=HOST_PATH)),
    "a privileged successor": ("gang", TEAM, successor(PRIVILEGED)),
    "a successor with a host path": ("gang", TEAM, successor(volumes=HOST_PATH)),
    "a successor on the host's network": ("gang", TEAM, successor(hostNetwork=True)),
    "a successor with a host port": ("gang", TEAM, successor({"ports": [{"containerPort": 1, "hostPort": 53}]})),
    "a successor that may mount": ("gang", TEAM, successor({"securityContext": {"capabilities": {"add": ["SYS_ADMIN"]}}})),
    "a successor with a node": ("gang", TEAM, successor(nodeName="real")),
    "a placeholder with another image": ("companion", "", placeholder({"image": "other/pause:3.10"})),
    "a placeholder with a command": ("companion", "", placeholder({"command": ["/bin/sh"]})),
    "a placeholder with a token": ("companion", "", placeholder(volumes=[{"name": "a", "secret": {"secretName": "a"}}])),
}  # fmt: skip
NOMINATION = ("PATCH", f"{REPLICA}/status", {"status": {"nominatedNodeName": "real"}})
RESERVATION = {"spec": {"claimRef": {"namespace": "default", "name": "data", "uid": "3"}}}
NEEDED = [
    ("extender", "PATCH", REPLICA, annotations("hami.io/vgpu-devices-allocated")),
    ("extender", "POST", f"{REPLICA}/binding", binding(labels={"hami.io/vgpu-node": "real"})),
    ("extender", "PATCH", f"{NODES}/real", annotations("hami.io/mutex.lock")),
    ("extender", "PATCH", f"{VOLUMES}/free", RESERVATION),
    ("extender", "POST", LEASES, named("hami-scheduler")),
    ("extender", "PATCH", f"{SUCCESSOR}/status", {"status": PREEMPTED}),
    ("extender", "DELETE", REPLICA, None),
    ("gang", "PATCH", f"{JOBS}/train/status", {"status": {"conditions": [{"type": "FailureTarget", "status": "True"}]}}),
    ("gang", "POST", f"{REPLICA}/binding", binding(annotations={"hccl/rankIndex": "0"})),
    ("gang", "PATCH", SUCCESSOR, labels(**{"pod-template-hash": "new"})),
    ("gang", "PATCH", f"{VOLUMES}/free", RESERVATION),
    ("gang", "PATCH", f"{PYTORCH}/train", {"spec": {"runPolicy": {"suspend": True}}}),
    ("gang", "PATCH", f"{RAY}/train", {"spec": {"suspend": True}}),
    ("gang", "PATCH", f"{GROUPS}/train", {"status": {"phase": "Inqueue"}}),
    ("gang", "POST", f"{SYSTEM}/configmaps", named("springtide-gang-cache")),
    ("gang", "POST", f"{TEAM}/pods", puller()),
    ("gang", "POST", f"{TEAM}/pods", successor({"securityContext": {"capabilities": {"add": ["IPC_LOCK"]}}})),
    ("autoscaler", *NOMINATION),
    ("autoscaler", "PATCH", f"{NODES}/real", taint("ToBeDeletedByClusterAutoscaler", "NoSchedule")),
    ("autoscaler", "POST", f"{SYSTEM}/configmaps", named("cluster-autoscaler-status")),
    ("companion", "POST", PLACEHOLDERS, placeholder()),
    ("clusterapi", "PATCH", f"{MACHINES}/real", annotations("cluster.x-k8s.io/delete-machine")),
    ("kwok", "POST", NODES, named("new", spec={"providerID": "kwok:new"})),
    ("cleanup", *NOMINATION),
    ("cleanup", "PATCH", SUCCESSOR, labels(**{"pod-template-hash": "new"})),
    ("cleanup", "DELETE", SUCCESSOR, None),
    ("test", "POST", f"{TEAM}/pods", a_pod("probe")),
]  # fmt: skip


class Api:
    """Sends requests under the name of an account in kube-system."""

    def __init__(self, plane, client):
        self.plane, self._client = plane, client

    def refusal(self, account, method, path, body, *, is_dry_run=True):
        """Return why the request is denied, or an empty string."""
        name = account if account in AUTOSCALERS else f"springtide-{account}"
        headers = {"Impersonate-User": f"system:serviceaccount:kube-system:{name}"}
        query = {"dryRun": "All"} if is_dry_run else {}
        if method == "PATCH":
            headers["Content-Type"] = "application/merge-patch+json"
        if method == "APPLY":
            method, headers["Content-Type"] = "PATCH", "application/apply-patch+yaml"
            query["fieldManager"] = "springtide-gang"
        if method == "PUT":
            body["metadata"] = self.plane.request("GET", path)["metadata"]
        response = self._client.request(method, path, json=body, headers=headers, params=query)
        assert response.is_success or response.status_code == 403, response.text
        return "" if response.is_success else response.json()["message"]


@pytest.fixture(scope="module")
def api(planes):
    plane = planes(PlaneOptions(api_flags=["--allow-privileged"], expects_denials=True))
    add_objects(plane)
    apply(plane, permissions(rendered()))
    for name, values in AUTOSCALERS.items():
        create_account(plane, name, values)
    subject = f"--serviceaccount=kube-system:springtide-{STRANGER}"
    kubectl(plane, "create", "clusterrolebinding", STRANGER, "--clusterrole=cluster-admin", subject)
    headers = {"Authorization": "Bearer admin-token"}
    with httpx2.Client(
        base_url=plane.url, headers=headers, verify=plane.trust, trust_env=False, timeout=60
    ) as client:
        api = Api(plane, client)
        # The API server loads policies and roles within seconds, and this account's came last.
        eventually(lambda: api.refusal("kwok", *HARMFUL["a node's labels"]), is_by_policy)
        eventually(lambda: not api.refusal(STRANGER, *NOMINATION))
        yield api


def rendered():
    text = helm("template", "springtide", CHART, "--namespace=kube-system", *VALUES).stdout
    return list(yaml.load_all(text, yaml.CSafeLoader))


def permissions(objects):
    return [item for item in objects if re.search("Role|AdmissionPolicy", item["kind"])]


def kubectl(plane, *arguments, text=None):
    command = [find_kubectl(), f"--kubeconfig={plane.kubeconfig('admin')}", *arguments]
    subprocess.run(command, input=text, stdout=subprocess.DEVNULL, text=True, check=True)


def apply(plane, objects):
    kubectl(plane, "apply", "--filename=-", text=yaml.dump_all(objects))


def add_objects(plane):
    for path, kind, spec in (
        (PYTORCH, "PyTorchJob", {"runPolicy": {}}),
        (RAY, "RayJob", {}),
        (GROUPS, "PodGroup", {}),
        (MACHINES, "Machine", {}),
    ):
        version = "/".join(path.split("/")[2:4])
        install_crd(plane, version, kind, has_status=kind != "PodGroup")
        name = "real" if kind == "Machine" else "train"
        plane.create(path, named(name, apiVersion=version, kind=kind, spec=spec))
    plane.create(
        JOBS, named("train", spec={"template": {"spec": IMAGE | {"restartPolicy": "Never"}}})
    )
    plane.create(f"{SYSTEM}/pods", plain_pod("agent", container=PRIVILEGED))
    own = {"labels": {"app": "chat", "pod-template-hash": "old"}}
    plane.create(f"{TEAM}/pods", plain_pod("replica", own))
    plane.create(
        f"{TEAM}/pods", plain_pod("successor", successor()["metadata"] | {"name": "successor"})
    )
    running = {"phase": "Running", "startTime": "2026-01-01T00:00:00Z"}
    plane.patch(f"{SUCCESSOR}/status", {"status": running})
    plane.create(NODES, named("real"))
    plane.patch(f"{NODES}/real", {"spec": {"taints": None}})
    plane.create(LEASES, named("kube-scheduler"))
    plane.create(f"{SYSTEM}/configmaps", named("springtide-gang-status"))
    size, modes = {"storage": "1Gi"}, ["ReadWriteOnce"]
    claim = {"accessModes": modes, "resources": {"requests": size}}
    plane.create(f"{TEAM}/persistentvolumeclaims", named("data", spec=claim))
    for name, phase in (("free", "Available"), ("bound", "Bound"), ("released", "Released")):
        spec = {
            "capacity": size,
            "accessModes": modes,
            "csi": {"driver": "a.io", "volumeHandle": name},
        }
        if name != "free":
            spec["claimRef"] = {"namespace": "a", "name": "a", "uid": "1"}
        plane.create(VOLUMES, named(name, spec=spec))
        plane.patch(f"{VOLUMES}/{name}/status", {"status": {"phase": phase}})


def is_by_policy(refusal):
    """Return whether a rule of ours has denied the request, and not an error in its expression."""
    return "denied request: Springtide" in refusal


@pytest.mark.parametrize("write", HARMFUL)
def test_no_account_may_make_a_harmful_write(api, write):
    refusals = {account: api.refusal(account, *HARMFUL[write]) for account in ACCOUNTS}

    passed = [
        name for name, text in refusals.items() if not (is_by_policy(text) or " cannot " in text)
    ]
    assert not passed, refusals
    assert any(map(is_by_policy, refusals.values())), "no account has the permission"
    assert api.refusal(STRANGER, *HARMFUL[write]) == ""


@pytest.mark.parametrize("pod", FOREIGN_PODS)
def test_an_account_may_create_only_the_pods_of_its_features(api, pod):
    account, namespace, body = FOREIGN_PODS[pod]
    path = f"{namespace}/pods" if namespace else PLACEHOLDERS

    assert is_by_policy(api.refusal(account, "POST", path, body))
    assert api.refusal(STRANGER, "POST", path, body) == ""


@pytest.mark.parametrize(("account", "method", "path", "body"), NEEDED)
def test_each_account_may_make_its_own_writes(api, account, method, path, body):
    assert api.refusal(account, method, path, body) == ""


def test_a_denial_names_the_field_and_the_remedy(api):
    refusal = api.refusal("gang", *HARMFUL["a pod's labels"])

    assert "Springtide may not change metadata.labels.app of a Pod. If a webhook" in refusal


def test_the_test_creates_no_pod(api):
    refusal = api.refusal("test", "POST", f"{TEAM}/pods", a_pod("probe"), is_dry_run=False)

    assert "only as a dry run" in refusal


@pytest.mark.parametrize("account", ["companion", "cleanup"])
def test_only_a_scheduler_deletes_the_pods_of_others(api, account):
    assert is_by_policy(api.refusal(account, "DELETE", AGENT, None))


def test_the_policy_sees_every_write_that_a_role_of_the_chart_allows():
    """A new permission needs a rule in the policy, or a place in this list."""
    harmless = {
        # These change no object of anybody else.
        "events", "selfsubjectaccessreviews", "subjectaccessreviews", "tokenreviews",
        # These can change only a status or a count.
        "deviceprofiles/status", "podgroups/status", "resourceclaims/binding", "statefulsets/scale",
        # SECURITY.md names these.
        "pods/eviction", "serviceaccounts/token",
    }  # fmt: skip
    objects = rendered()
    rules = [rule for item in objects for rule in item.get("rules", ())]
    (policy,) = (
        item["spec"]
        for item in objects
        if (item["kind"], item["metadata"]["name"])
        == ("ValidatingAdmissionPolicy", "springtide-accounts")
    )

    written = {
        name
        for rule in rules
        if {"create", "update", "patch"} & set(rule["verbs"])
        for name in rule["resources"]
    }
    seen = {
        name for rule in policy["matchConstraints"]["resourceRules"] for name in rule["resources"]
    }
    assert written - seen == harmless


@pytest.mark.parametrize(
    ("path", "kind", "spec"),
    [(RAY, "RayJob", {"suspend": True}), (PYTORCH, "PyTorchJob", {"runPolicy": {"suspend": True}})],
)
def test_a_users_suspension_is_refused_only_while_ours_would_undo_it(api, path, kind, spec):
    plane, job = api.plane, f"{path}/victim"
    base = named("victim", apiVersion="/".join(path.split("/")[2:4]), kind=kind)

    def server_side(manager, **fields):
        target = f"{job}?fieldManager={manager}"
        plane.request("PATCH", target, base | fields, content_type="application/apply-patch+yaml")

    plane.create(path, base | {"spec": {"other": 1}})
    mark = {"name": "victim", "labels": {"springtide.io/suspended": "v1"}}
    server_side("springtide-gang", metadata=mark, spec=spec)

    for patch in ({"spec": spec}, {"spec": spec} | annotations("reason")):
        with pytest.raises(HTTPError) as refused:
            plane.patch(job, patch)
        assert "Try again in a minute" in json.load(refused.value)["message"]
    plane.patch(f"{job}/status", {"status": {"phase": "Suspended"}})
    plane.patch(job, {"metadata": {"finalizers": ["example.com/operator"]}})
    server_side("gitops", metadata={"name": "victim", "labels": {}}, spec={"other": 1})
    assert api.refusal("cleanup", "APPLY", job, base) == ""
    assert api.refusal("gang", "APPLY", job, base, is_dry_run=False) == ""
    assert "suspend" not in str(plane.request("GET", job)["spec"])
    plane.patch(job, {"spec": spec})
    plane.patch(job, {"spec": spec})


if not os.environ.get("SPRINGTIDE_KUBERNETES"):  # The older releases ignore a resize.

    def test_kube_scheduler_may_say_that_it_has_evaluated_a_resize(planes):
        account = "system:serviceaccount:kube-system:springtide-extender"
        users = {"scheduler": f"scheduler-token,{account},3,system:masters"}
        plane = planes(PlaneOptions(has_controllers=True, users=users, expects_denials=True))
        grant(plane)
        room = {"cpu": "4", "memory": "4Gi", "pods": "9"}
        plane.create(NODES, named("real", status={"capacity": room, "allocatable": room}))
        plane.patch(f"{NODES}/real", {"spec": {"taints": None}})
        plane.create(f"{TEAM}/pods", a_pod("replica", nodeName="real"))
        with httpx2.Client(
            base_url=plane.url,
            headers={"Authorization": "Bearer admin-token"},
            verify=plane.trust,
            trust_env=False,
        ) as client:
            api = Api(plane, client)
            eventually(
                lambda: api.refusal("extender", "PATCH", REPLICA, labels(a="b")), is_by_policy
            )

        deferred = {"type": "PodResizePending", "status": "True", "reason": "Deferred"}
        plane.patch(f"{REPLICA}/status", {"status": {"phase": "Running", "conditions": [deferred]}})

        eventually(
            lambda: [
                item["type"] for item in plane.request("GET", REPLICA)["status"]["conditions"]
            ],
            lambda types: "SchedulerEvaluationCompleted" in types,
        )
