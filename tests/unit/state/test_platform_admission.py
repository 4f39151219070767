"""Admission that platforms add, in an input and in its anonymized snapshot."""

import json

import pytest

from springtide.apps import snapshot
from springtide.wire.documents import admit, decode
from springtide.wire.k8s.admission_input import DryRunResult
from springtide.wire.source import InputSource
from tests.support.builders.admission import (
    CLASSES,
    DEFAULTS,
    ENFORCE,
    NAMESPACE_CASES,
    SELECTOR,
    SPOT,
    api_object,
    container,
    quota,
    sized,
    spec,
    workload,
)
from tests.support.builders.workloads import as_list

CRITICAL = "system-node-critical"
RANGES = {"openshift.io/sa.scc.uid-range": "1000/10"}
PROJECT = "openshift.io/node-selector"
UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}
PRESSURE = {"key": "node.kubernetes.io/memory-pressure", "operator": "Exists"}


def stored(value, **metadata):
    return value | {"metadata": value["metadata"] | {"uid": "uid", **metadata}}


def node(label, name="n"):
    return stored(api_object("v1", "Node", name), labels={label: "x"})


def namespace(annotations, **metadata):
    return stored(api_object("v1", "Namespace", "default"), annotations=annotations, **metadata)


def pod(pod_spec, name="p"):
    return api_object("v1", "Pod", name, spec=pod_spec)


def running(**fields):
    return stored(pod(sized({"cpu": 1}, nodeName="n", **fields), "old"))


def scoped_quota(operator, *values):
    scope = {"scopeName": "PriorityClass", "operator": operator, "values": list(values)}
    return quota({"pods": 9}, scopeSelector={"matchExpressions": [scope]})


def sources(cluster, manifests):
    return [InputSource(n, as_list(f).encode()) for n, f in (("a", cluster), ("b", manifests))]


def outcome(decoded):
    admission = decoded.admission
    if admission.denials:
        return "denied", "".join(admission.denials.values())
    problems = "".join(problem.message for problem in admission.problems)
    return "incomplete" if problems else "admitted", problems


def check(cluster, pod_spec):
    """Return the outcome, which the anonymized snapshot must reproduce."""
    inputs = sources(cluster, [pod(pod_spec)])
    result = outcome(decode(inputs))
    data = snapshot.run(inputs, snapshot.SnapshotOptions(key=b"key")).data
    assert outcome(decode([InputSource("snapshot", data)]))[0] == result[0]
    return result


GKE = node("cloud.google.com/gke-nodepool")
AUTOPILOT = node("cloud.google.com/gke-nodepool", "gk3-shop-pool-1")
AKS = node("kubernetes.azure.com/agentpool")
OPENSHIFT = node("node.openshift.io/os_id")


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        ([AKS], "admitted"),
        ([GKE], "incomplete"),
        ([GKE, running(priorityClassName=CRITICAL)], "admitted"),
        ([GKE, stored(quota({"pods": 9}))], "denied"),
        ([GKE, stored(scoped_quota("In", CRITICAL), namespace="kube-system")], "denied"),
        ([GKE, stored(scoped_quota("In", "system-cluster-critical"))], "denied"),
        ([GKE, stored(scoped_quota("NotIn", CRITICAL))], "denied"),
        ([GKE, stored(scoped_quota("In", CRITICAL))], "admitted"),
        ([GKE, scoped_quota("Exists")], "admitted"),
    ],
)
def test_gke_requires_a_quota_for_critical_pods(cluster, expected):
    assert check(cluster, spec(priorityClassName=CRITICAL))[0] == expected
    assert check(cluster, spec())[0] == "admitted"


def test_gke_has_a_quota_for_critical_pods_in_kube_system():
    manifest = pod(spec(priorityClassName=CRITICAL))
    manifest["metadata"]["namespace"] = "kube-system"

    assert outcome(decode(sources([GKE], [manifest])))[0] == "admitted"


def test_autopilot_needs_a_dry_run():
    result, message = check([AUTOPILOT], spec())

    assert result == "incomplete"
    assert "--server-dry-run" in message


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("pod_spec", "field"),
    [
        (spec(), ""),
        (spec(securityContext={"runAsUser": 1009, "fsGroup": 1000}), ""),
        (spec(container(securityContext={"capabilities": {"add": ["NET_BIND_SERVICE"]}})), ""),
        (spec(securityContext={"runAsUser": 1010}), "runAsUser"),
        (spec(securityContext={"fsGroup": 1001}), "fsGroup"),
        (spec(container(securityContext={"runAsUser": 0})), "runAsUser"),
        (spec(container(securityContext={"privileged": True})), "privileged"),
        (spec(container(securityContext={"allowPrivilegeEscalation": True})), "Escalation"),
        (spec(container(securityContext={"capabilities": {"add": ["CHOWN"]}})), "CHOWN"),
        (spec(hostIPC=True), "hostIPC"),
        (spec(volumes=[{"name": "v", "hostPath": {"path": "/"}}]), "hostPath"),
    ],
)
def test_openshift_pod_beyond_the_default_constraint_is_incomplete(pod_spec, field):
    result, message = check([namespace(RANGES)], pod_spec)

    assert result == ("incomplete" if field else "admitted")
    assert field in message


def test_openshift_without_ranges_cannot_confirm_a_fixed_user():
    assert check([OPENSHIFT], spec(securityContext={"runAsUser": 1000}))[0] == "incomplete"


def test_openshift_fills_in_what_pod_security_requires():
    cluster = [namespace(RANGES, labels={ENFORCE: "restricted"})]

    assert check(cluster, spec())[0] == "admitted"
    assert check(cluster, spec(hostPID=True))[0] == "denied"


@pytest.mark.sampled
@pytest.mark.parametrize("name", NAMESPACE_CASES)
def test_namespace_annotations_apply_on_aks(name):
    case = NAMESPACE_CASES[name]

    result, message = check([AKS, CLASSES[1], namespace(case.annotations)], case.spec)

    assert result == ("denied" if case.denial else "admitted")
    assert case.denial in message


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("annotations", "cluster", "expected", "additions"),
    [
        ({SELECTOR: "a=1"}, [], "incomplete", 0),
        ({SELECTOR: "a=1"}, [running()], "incomplete", 0),
        ({SELECTOR: "a=1"}, [running(nodeSelector={"a": "1"})], "admitted", 1),
        ({SELECTOR: "own=1"}, [], "admitted", 0),
        ({PROJECT: "a=1"}, [OPENSHIFT], "admitted", 1),
        ({PROJECT: "a=1"}, [AKS], "incomplete", 0),
        ({PROJECT: "a=1", SELECTOR: ""}, [OPENSHIFT], "admitted", 0),
        ({DEFAULTS: json.dumps([SPOT])}, [], "incomplete", 0),
        ({DEFAULTS: json.dumps([SPOT])}, [OPENSHIFT], "admitted", 1),
        ({DEFAULTS: json.dumps([SPOT])}, [running(tolerations=[UNREACHABLE])], "admitted", 0),
        (
            {DEFAULTS: json.dumps([SPOT])},
            [running(tolerations=[UNREACHABLE, PRESSURE])],
            "admitted",
            1,
        ),
        (
            {DEFAULTS: json.dumps([SPOT])},
            [running(tolerations=[PRESSURE, UNREACHABLE])],
            "incomplete",
            0,
        ),
    ],
)
def test_annotations_apply_where_the_input_shows_the_plugin(
    annotations, cluster, expected, additions
):
    cluster, pod_spec = [namespace(annotations), *cluster], spec(nodeSelector={"own": "1"})

    admitted = decode(sources(cluster, [pod(pod_spec)])).manifests[0].spec

    assert check(cluster, pod_spec)[0] == expected
    assert len(admitted.node_selector) + len(admitted.tolerations) == 1 + additions


def accepted(subject=""):
    annotations = {
        "openshift.io/scc": "anyuid",
        "security.openshift.io/validated-scc-subject-type": subject,
    }
    return DryRunResult(json.dumps(stored(pod(spec()), annotations=annotations)).encode())


@pytest.mark.parametrize(
    ("cluster", "manifests", "response", "expected"),
    [
        ([AUTOPILOT], [], accepted(), "admitted"),
        ([OPENSHIFT], [], accepted("serviceaccount"), "admitted"),
        ([OPENSHIFT], [], accepted("user"), "incomplete"),
        ([AKS], [namespace({SELECTOR: "a=1"}, uid="")], accepted(), "incomplete"),
        (
            [GKE],
            [scoped_quota("Exists")],
            DryRunResult(rejection="insufficient quota to match these scopes: []"),
            "incomplete",
        ),
    ],
)
def test_dry_run_is_conclusive_only_if_it_represents_the_real_pod(
    cluster, manifests, response, expected
):
    deployment = workload("Deployment", spec(securityContext={"runAsUser": 5}))
    decoded = decode(sources(cluster, [deployment, *manifests]))

    dry_runs = dict.fromkeys(decoded.admission.templates.values(), response)

    assert outcome(admit(decoded, dry_runs=dry_runs))[0] == expected


def test_anonymized_annotations_reveal_no_names():
    annotations = {SELECTOR: "acme=acme", DEFAULTS: json.dumps([{"key": "acme", "value": "acme"}])}
    inputs = sources([namespace(annotations | dict.fromkeys(RANGES, "acme"))], [])

    assert b"acme" not in snapshot.run(inputs, snapshot.SnapshotOptions(key=b"key")).data


@pytest.mark.parametrize("key", [None, b"key"])
def test_snapshot_keeps_only_the_identity_of_a_service_account(key):
    account = api_object("v1", "ServiceAccount", "app", secrets=[{"name": "token"}])
    cluster = [stored(account, annotations={"springtide.io/group": "role"})]

    data = snapshot.run(sources(cluster, []), snapshot.SnapshotOptions(key=key)).data

    (item,) = json.loads(data)["items"]
    assert item.keys() == {"apiVersion", "kind", "metadata"}
    assert item["metadata"].keys() == {"name", "uid"}
