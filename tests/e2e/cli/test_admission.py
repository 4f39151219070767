"""Offline admission and `--server-dry-run` agree with creating the pod on a real kube-apiserver."""

import json
from urllib.error import HTTPError

import pytest
from msgspec.structs import replace

from springtide.cli.main import run
from springtide.state.cluster_state import build_cluster_state
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.e2e.cli.permissions import grant_minimal_access
from tests.e2e.support.commands import PlaneOptions
from tests.support.builders.admission import (
    CASES,
    CLASSES,
    GPU,
    NAMESPACE_CASES,
    WORKLOAD_CASES,
    api_object,
    container,
    sized,
    spec,
    workload,
)
from tests.support.builders.workloads import as_list
from tests.support.harness.polling import eventually

pytestmark = pytest.mark.timeout(300)
POLICIES = "/apis/admissionregistration.k8s.io/v1"
CLASS_PATHS = ("/apis/scheduling.k8s.io/v1/priorityclasses", "/apis/node.k8s.io/v1/runtimeclasses")


@pytest.fixture(scope="module")
def plane(planes):
    plane = planes(
        PlaneOptions(
            api_flags=(
                "--enable-admission-plugins=ExtendedResourceToleration",
                "--allow-privileged",
            )
        )
    )
    capacity = {"cpu": "64", "memory": "64Gi", "pods": "110", GPU: "8"}
    taints = [{"key": GPU, "effect": "NoSchedule"}]
    node = api_object("v1", "Node", "n", spec={"taints": taints}, status={"capacity": capacity})
    plane.create("/api/v1/nodes", node)
    for path, value in zip(CLASS_PATHS, CLASSES, strict=True):
        plane.create(path, value)
    grant_minimal_access(plane)
    return plane


@pytest.fixture
def command(plane, tmp_path, capsys):
    def call(name, manifests, *options, user="admin"):
        path = tmp_path / "app.json"
        path.write_text(as_list(manifests))
        source = ["--manifest" if name == "headroom" else "-f", str(path)]
        access = ["--kubeconfig", plane.kubeconfig(user)]
        code = run([*name.split(), *source, *access, *options, "-o", "json"])
        out, err = capsys.readouterr()
        return code, json.loads(out) if out else err

    return call


def in_namespace(value, namespace):
    return value | {"metadata": value["metadata"] | {"namespace": namespace}}


def create(plane, value):
    """Return the stored object, or None if the server rejects it."""
    root = "/api/v1" if value["apiVersion"] == "v1" else f"/apis/{value['apiVersion']}"
    path = f"{root}/namespaces/{value['metadata']['namespace']}/{value['kind'].lower()}s"
    try:
        return plane.create(path, value)
    except HTTPError as error:
        error.close()
        return None


def prepare(plane, name, case):
    metadata = {"name": name, "labels": case.labels, "annotations": case.annotations}
    plane.create("/api/v1/namespaces", {"metadata": metadata})
    for value in case.objects:
        created = create(plane, in_namespace(value, name))
        if value["kind"] == "ResourceQuota":
            # No controller runs to initialize the usage.
            hard = created["spec"]["hard"]
            status = {"status": {"hard": hard, "used": dict.fromkeys(hard, "0")}}
            plane.request(
                "PUT", f"/api/v1/namespaces/{name}/resourcequotas/team/status", created | status
            )
    return in_namespace(api_object("v1", "Pod", "p", spec=case.spec), name)


def denied_namespaces(plan):
    return {entry["pod"].split("/")[0] for entry in plan["apart"] if entry.get("isDenied")}


def test_offline_admission_and_dry_run_agree_with_creation(plane, command):
    # The test control plane runs without the ServiceAccount plugin.
    cases = {name: case for name, case in CASES.items() if name != "account-missing"}
    pods = {name: prepare(plane, name, case) for name, case in cases.items()}
    paths = (*CLASS_PATHS, "/api/v1/limitranges", "/api/v1/namespaces", "/api/v1/resourcequotas")
    files = [*(json.dumps(plane.request("GET", path)) for path in paths), as_list(pods.values())]
    decoded = decode([InputSource(str(n), text.encode()) for n, text in enumerate(files)])

    offline = {pod.namespace for pod, _ in build_cluster_state(decoded).snapshot.denied}
    _, dry_run = command("plan", pods.values(), "--server-dry-run")
    assert plane.request("GET", "/api/v1/pods")["items"] == []
    created = {name: create(plane, pod) for name, pod in pods.items()}
    plane_pods = decode(
        [InputSource("pods", as_list(filter(None, created.values())).encode())]
    ).pods
    for pod in plane_pods:
        plane.request("DELETE", f"/api/v1/namespaces/{pod.namespace}/pods/p")

    rejected = {name for name, pod in created.items() if pod is None}
    assert rejected == {name for name, case in cases.items() if case.denial}
    assert offline == rejected
    assert denied_namespaces(dry_run) == rejected
    predicted = {pod.key: pod.spec for pod in decoded.manifests}
    for pod in plane_pods:
        assert replace(predicted[pod.key], tolerations=()) == replace(pod.spec, tolerations=())


def test_namespace_annotations_agree_with_creation(planes):
    plugins = "ExtendedResourceToleration,PodNodeSelector,PodTolerationRestriction"
    plane = planes(PlaneOptions(api_flags=(f"--enable-admission-plugins={plugins}",)))
    plane.create(CLASS_PATHS[1], CLASSES[1])
    labels = {"kubernetes.azure.com/cluster": "c"}
    plane.create("/api/v1/nodes", {"metadata": {"name": "n", "labels": labels}})
    pods = {name: prepare(plane, name, case) for name, case in NAMESPACE_CASES.items()}

    def read(*paths, manifests=()):
        files = [*(json.dumps(plane.request("GET", path)) for path in paths), as_list(manifests)]
        return decode([InputSource(str(n), text.encode()) for n, text in enumerate(files)])

    offline = read(CLASS_PATHS[1], "/api/v1/nodes", "/api/v1/namespaces", manifests=pods.values())
    rejected = {f"{name}/p" for name, pod in pods.items() if create(plane, pod) is None}

    assert rejected == {f"{name}/p" for name, case in NAMESPACE_CASES.items() if case.denial}
    assert offline.admission.denials.keys() == rejected
    predicted = {pod.key: pod.spec for pod in offline.manifests}
    for pod in read("/api/v1/pods").pods:
        tolerations = tuple(
            t for t in pod.spec.tolerations if not t.key.startswith("node.kubernetes.io/")
        )
        assert predicted[pod.key] == replace(pod.spec, tolerations=tolerations)

    # Without the node's label, a stored pod shows the plugin.
    create(plane, in_namespace(api_object("v1", "Pod", "q", spec=sized({"cpu": 1})), "defaults"))
    manifest = in_namespace(api_object("v1", "Pod", "new", spec=spec()), "defaults")
    inferred = read("/api/v1/pods", "/api/v1/namespaces", manifests=[manifest])
    assert inferred.manifests[0].spec == predicted["defaults/p"]


def test_live_cluster_shows_a_missing_service_account(plane, command):
    plane.create("/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "present"}})
    pods = [
        api_object("v1", "Pod", name, spec=spec(serviceAccountName=name))
        for name in ("present", "absent")
    ]

    code, plan = command("plan", pods, "-A")

    assert code == 1
    assert [entry["pod"] for entry in plan["apart"]] == ["default/absent"]


@pytest.mark.parametrize("name", WORKLOAD_CASES)
def test_server_rejects_the_workloads_that_offline_admission_rejects(plane, name):
    denial, manifest = WORKLOAD_CASES[name]
    plane.create("/api/v1/namespaces", {"metadata": {"name": f"w-{name}"}})
    manifest = in_namespace(manifest, f"w-{name}")

    created = create(plane, manifest)
    if created:
        collection = (
            f"/apis/{manifest['apiVersion']}/namespaces/w-{name}/{manifest['kind'].lower()}s"
        )
        plane.request("DELETE", f"{collection}/w?propagationPolicy=Background")

    assert (created is None) == bool(denial)


def test_dry_run_uses_the_mutated_pod(command):
    with_mount = container(None, {GPU: 1}, volumeMounts=[{"name": "data", "mountPath": "/data"}])
    storage = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"metadata": {"name": "data"}, "spec": storage}
    deployment = workload("Deployment", sized(None, {GPU: 1}), replicas=2)
    stateful_set = workload("StatefulSet", spec(with_mount), volumeClaimTemplates=[claim])

    offline_code, offline = command("plan", [deployment])
    code, plan = command("plan", [deployment], "--server-dry-run")
    _, headroom = command("headroom", [deployment], "--server-dry-run")

    assert offline_code == 1
    assert "ExtendedResourceToleration" in offline["problems"][0]["message"]
    assert (code, len(plan["fitting"])) == (0, 2)
    assert [entry["more"] for entry in headroom["asks"] if entry["source"] == "Given"] == [8]
    assert not denied_namespaces(command("plan", [stateful_set], "--server-dry-run")[1])


def test_dry_run_submits_the_workload_itself(plane, command):
    # Only the API server knows these rules: one for a new object, and one for an update.
    invalid = workload("Deployment", name="new", minReadySeconds=700)
    pod = sized(None, {GPU: 1}, restartPolicy="Never")
    job = workload("Job", pod, "stored", completions=2, suspend=True)
    stored = in_namespace(job, "default")
    assert create(plane, stored)
    changed = stored | {"spec": stored["spec"] | {"managedBy": "example.com/other"}}

    _, report = command("why", [invalid, changed], "--server-dry-run")
    _, unchanged = command("why", [stored], "--server-dry-run")
    plane.request(
        "DELETE", "/apis/batch/v1/namespaces/default/jobs/stored?propagationPolicy=Background"
    )

    answers = {job["job"]: job["answer"] for job in report["jobs"]}
    assert "progressDeadlineSeconds" in answers["Deployment/default/new"]
    assert "spec.managedBy" in answers["Job/default/stored"]
    assert [job["verdict"] for job in unchanged["jobs"]] == ["StartsNow"], unchanged["jobs"]


@pytest.mark.parametrize("is_server_side", [True, False])
def test_dry_run_applies_as_the_stored_object_was_applied(plane, command, is_server_side):
    name = f"applied-{int(is_server_side)}"
    last = workload("Deployment", sized(None, {GPU: 1}, nodeSelector={"a": "b"}), name)
    update = workload("Deployment", sized(None, {GPU: 1}), name)
    recreated = update | {"spec": update["spec"] | {"strategy": {"type": "Recreate"}}}
    path = "/apis/apps/v1/namespaces/default/deployments"
    if is_server_side:
        url = f"{path}/{name}?fieldManager=kustomize-controller"
        plane.request("PATCH", url, last, content_type="application/apply-patch+yaml")
    else:
        marks = {"annotations": {"meta.helm.sh/release-name": name}}
        plane.create(f"{path}?fieldManager=helm", last | {"metadata": last["metadata"] | marks})

    jobs = [
        command("why", [item], "--server-dry-run")[1]["jobs"][0] for item in (update, recreated)
    ]
    plane.request("DELETE", f"{path}/{name}")

    assert [job["verdict"] for job in jobs] == [
        "StartsNow",
        "Never" if is_server_side else "StartsNow",
    ]


def test_dry_run_judges_the_workload_that_the_server_returns(plane, command):
    rule = {
        "apiGroups": ["apps"],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["deployments"],
        "resourceNames": ["scaled"],
    }
    patch = {"expression": "Object{spec: Object.spec{replicas: 9}}"}
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "reinvocationPolicy": "Never",
        "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": patch}],
    }
    for plural, body in (("policies", policy), ("policybindings", {"policyName": "m"})):
        plane.create(
            f"{POLICIES}/mutatingadmission{plural}", {"metadata": {"name": "m"}, "spec": body}
        )
    manifests = [workload("Deployment", sized(None, {GPU: 1}), "scaled")]

    code, report = eventually(
        lambda: command("why", manifests, "--server-dry-run"), lambda result: result[0] == 1
    )

    assert (code, len(report["jobs"][0]["pending"])) == (1, 9)


def test_dry_run_quotes_an_admission_policy(plane, command):
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    check = {"expression": "object.spec.containers[0].name != 'miner'", "message": "no mining"}
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [check]}
    binding = {"policyName": "p", "validationActions": ["Deny"]}
    for plural, body in (("policies", policy), ("policybindings", binding)):
        value = {"metadata": {"name": "p"}, "spec": body}
        plane.create(f"{POLICIES}/validatingadmission{plural}", value)
    manifests = [api_object("v1", "Pod", "p", spec=spec(container(name="miner")))]

    code, _ = eventually(
        lambda: command("why", manifests, "--server-dry-run"),
        lambda result: "no mining" in str(result),
    )

    assert code == 1


@pytest.mark.parametrize("name", ["plan", "why", "headroom", "gang plan"])
def test_dry_run_without_permission_is_not_a_denial(command, name):
    code, message = command(name, [workload("Deployment")], "--server-dry-run", user="reader")

    assert code == 4
    assert "may not create pods in namespace default" in message
