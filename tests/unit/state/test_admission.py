"""Admission of manifests: what is denied, what is assumed, and what stays unknown."""

import json

import pytest

from springtide.cli.main import run
from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.overlay import Overlay
from springtide.state.cluster_state import build_cluster_state
from springtide.state.inputs import input_report
from springtide.wire.documents import admit, decode
from springtide.wire.k8s.admission_input import DryRunResult
from springtide.wire.k8s.unevaluated import CLAIM_VOLUMES
from springtide.wire.source import InputSource
from tests.support.builders.admission import (
    CASES,
    CLASSES,
    ENFORCE,
    GPU,
    WORKLOAD_CASES,
    api_object,
    container,
    limit_range,
    sized,
    spec,
    workload,
)
from tests.support.builders.workloads import as_list

ZONE = "topology.kubernetes.io/zone"
ADDED = {"key": GPU, "operator": "Exists", "effect": "NoSchedule"}
DEFAULT = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def with_metadata(value, **metadata):
    return value | {"metadata": value["metadata"] | metadata}


def stored(value):
    return with_metadata(value, uid=f"uid-{value['metadata']['name']}")


def node(name="n", labels=None, **fields):
    allocatable = {"cpu": "8", "memory": "8Gi", "pods": "9", GPU: "8"}
    value = api_object("v1", "Node", name, spec=fields, status={"allocatable": allocatable})
    return with_metadata(value, labels=labels or {})


def pod(pod_spec, name="p"):
    return api_object("v1", "Pod", name, spec=pod_spec)


def read(*files):
    return decode([InputSource(f"{n}.json", as_list(f).encode()) for n, f in enumerate(files)])


def denial(decoded):
    return "".join(reason for _, reason in build_cluster_state(decoded).snapshot.denied)


def blocking(decoded):
    return " ".join(p.message for p in build_cluster_state(decoded).problems if p.is_blocking)


@pytest.fixture
def report(tmp_path, capsys):
    def call(command, cluster, manifests):
        (tmp_path / "cluster.json").write_text(as_list(cluster))
        (tmp_path / "app.json").write_text(as_list(manifests))
        option = ["--manifest"] if command == "headroom" else []
        paths = [str(tmp_path / "cluster.json"), *option, str(tmp_path / "app.json")]
        code = run([command, *paths, "-o", "json"])
        return code, json.loads(capsys.readouterr().out)

    return call


@pytest.mark.sampled
@pytest.mark.parametrize("name", CASES)
def test_pod_is_admitted_or_denied_with_its_cause(name):
    case = CASES[name]
    namespace = with_metadata(api_object("v1", "Namespace", "default"), labels=case.labels or {})
    cluster = (namespace, api_object("v1", "ServiceAccount", "default"), *CLASSES, *case.objects)

    reason = denial(read(map(stored, cluster), [pod(case.spec)]))

    assert case.denial in reason
    assert bool(reason) == bool(case.denial)


@pytest.mark.parametrize("name", WORKLOAD_CASES)
def test_workload_is_validated_before_its_pods(name):
    expected, manifest = WORKLOAD_CASES[name]

    reason = denial(read([limit_range(default={GPU: 1}), manifest]))

    assert expected in reason
    assert bool(reason) == bool(expected)


@pytest.mark.parametrize(
    "fields",
    [
        {"securityContext": 5},
        {"tolerations": [{"tolerationSeconds": "x"}]},
        {"serviceAccountName": 5},
        {"containers": [container(env="x")]},
        {"volumes": [{"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": 5}}}]},
    ],
)
def test_value_of_the_wrong_type_denies_the_pod(fields):
    namespace = with_metadata(
        api_object("v1", "Namespace", "default"), labels={ENFORCE: "baseline"}
    )

    assert "spec." in denial(read([namespace, pod(spec() | fields)]))


@pytest.mark.parametrize(
    ("existing", "manifest"),
    [
        (CLASSES[0], pod(spec(priorityClassName="x"))),
        (CLASSES[1], pod(spec(runtimeClassName="x"))),
        (api_object("v1", "ServiceAccount", "a"), pod(spec(serviceAccountName="x"))),
        (api_object("v1", "Namespace", "a"), with_metadata(pod(spec()), namespace="x")),
    ],
)
def test_object_is_missing_only_if_the_input_shows_the_clusters_objects(existing, manifest):
    applied = with_metadata(existing, name="x")

    assert "x does not exist" in denial(read([stored(existing)], [manifest]))
    assert "x does not exist" in denial(read([node(), existing], [manifest]))
    assert denial(read([node()], [existing, manifest])) == ""
    assert denial(read([stored(existing)], [applied, manifest])) == ""


def test_empty_typed_list_proves_that_a_class_is_missing():
    empty_list = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClassList", "items": []}

    assert "does not exist" in denial(read([empty_list], [pod(spec(runtimeClassName="x"))]))


def test_unknown_runtime_class_is_incomplete_unless_a_stored_pod_shows_it():
    manifest = pod(spec(runtimeClassName="x"))
    user = spec(runtimeClassName="x", overhead={"cpu": "1"}, nodeName="n")
    selecting = stored(pod(user | {"nodeSelector": {"a": "b"}}, "old"))
    with_stored_pod = read([node(), stored(pod(user, "old"))], [manifest])

    assert "kubectl get runtimeclasses" in blocking(read([node()], [manifest]))
    assert "kubectl get runtimeclasses" in blocking(read([node(), selecting], [manifest]))
    assert blocking(read([node(), selecting], [pod(selecting["spec"] | {"nodeName": ""})])) == ""
    assert blocking(with_stored_pod) == ""
    assert with_stored_pod.manifests[0].spec.overhead == with_stored_pod.pods[0].spec.overhead


def test_assumptions_are_noted_only_for_manifests():
    manifest = pod(spec(priorityClassName="x"))

    (note,) = input_report(read([node(), limit_range()], [manifest]), ()).notes

    assert "(ResourceQuota, Namespace)" in note
    assert "PriorityClass x" in note
    assert input_report(read([node(), stored(manifest)]), ()).notes == ()


@pytest.mark.parametrize("step", [1, -1])
def test_manifest_updates_the_stored_limit_range(step):
    ranges = [stored(limit_range(max={"cpu": 1})), limit_range(max={"cpu": 4})][::step]

    decoded = read([*ranges, pod(sized(None, {"cpu": 2}))])

    assert (denial(decoded), decoded.problems) == ("", ())


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("labels", "provider_id", "tolerations", "outcome"),
    [
        ({"cloud.google.com/gke-nodepool": "a"}, "", None, "fits"),
        ({"eks.amazonaws.com/nodegroup": "a"}, "", None, "fits"),
        ({}, "azure:///subscriptions/1/resourceGroups/MC_a/providers/x", None, "fits"),
        ({}, "", [DEFAULT, ADDED], "fits"),
        ({}, "", [DEFAULT], "no"),
        ({}, "", [ADDED, DEFAULT], "unknown"),
        ({}, "aws:///zone/i-1", None, "unknown"),
    ],
)
def test_resource_taint_is_tolerated_where_the_cluster_shows_it(
    report, labels, provider_id, tolerations, outcome
):
    cluster = [node("n", labels, providerID=provider_id, taints=[{"key": GPU}])]
    if tolerations:
        cluster.append(stored(pod(sized({GPU: 1}, nodeName="n", tolerations=tolerations), "old")))

    code, plan = report("plan", cluster, [pod(sized(None, {GPU: 1}))])

    assert (code, len(plan["fitting"])) == ((0, 1) if outcome == "fits" else (1, 0))
    assert any(problem["isBlocking"] for problem in plan["problems"]) == (outcome == "unknown")


def test_headroom_admits_its_manifest_to_the_cluster(report):
    cluster = [node(), limit_range(max={"cpu": 2})]

    def manifest_headroom(pod_spec):
        _, headroom = report("headroom", cluster, [workload("Deployment", pod_spec, replicas=3)])
        (query,) = (entry for entry in headroom["asks"] if entry["source"] == "Given")
        return query

    assert manifest_headroom(spec())["more"] == 4
    assert "maximum of 2 cpu" in str(manifest_headroom(sized(None, {"cpu": 3})))


def storage_class(mode="WaitForFirstConsumer", zone="b", provisioner="csi.example.org"):
    topology = [{"matchLabelExpressions": [{"key": ZONE, "values": [zone]}]}]
    value = api_object("storage.k8s.io/v1", "StorageClass", "disk", provisioner=provisioner)
    value |= {"volumeBindingMode": mode, "allowedTopologies": topology}
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    return stored(with_metadata(value, annotations=default))


def volume(name, zone, **fields):
    term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}
    volume_spec = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], **fields}
    volume_spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    return api_object("v1", "PersistentVolume", name, spec=volume_spec)


def claim(name, **fields):
    return api_object("v1", "PersistentVolumeClaim", name, spec=CLAIM | fields)


def bound_claim(name):
    annotations = {"pv.kubernetes.io/bind-completed": "yes"}
    return stored(with_metadata(claim(name, volumeName="pv"), annotations=annotations))


def stateful_set(**fields):
    templates = [{"metadata": {"name": "data"}, "spec": CLAIM}]
    mounting = spec(container(volumeMounts=[{"name": "data", "mountPath": "/data"}]))
    return workload("StatefulSet", mounting, volumeClaimTemplates=templates, **fields)


ZONES = [node(zone, {ZONE: zone}) for zone in "ab"]
EPHEMERAL = pod(
    spec(volumes=[{"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": CLAIM}}}])
)
CLAIMING = pod(spec(volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}]))
NEW_CLAIMS = [[stateful_set()], [EPHEMERAL], [CLAIMING, claim("c")]]


def nodes_of(result):
    code, plan = result
    return code, {entry["pod"].removeprefix("default/"): entry["node"] for entry in plan["fitting"]}


@pytest.mark.sampled
@pytest.mark.parametrize("mode", ["WaitForFirstConsumer", "Immediate"])
@pytest.mark.parametrize("manifests", NEW_CLAIMS)
def test_new_claim_is_provisioned_where_the_default_class_allows(report, manifests, mode):
    code, nodes = nodes_of(report("plan", [*ZONES, storage_class(mode)], manifests))

    assert (code, list(nodes.values())) == (0, ["b"])
    assert nodes_of(report("plan", [*ZONES, storage_class(mode, "c")], manifests)) == (1, {})


@pytest.mark.parametrize("manifests", NEW_CLAIMS)
def test_new_claim_is_not_evaluated_without_storage_classes(manifests):
    (pending,) = build_cluster_state(read(ZONES, manifests)).snapshot.pending

    assert (pending.spec.fields, pending.spec.volumes) == ((CLAIM_VOLUMES,), ())


@pytest.mark.exhaustive
@pytest.mark.parametrize(("start", "expected"), [(0, ["b", "a"]), (1, ["a", "b"])])
def test_stateful_set_reuses_the_claim_of_its_ordinal(report, start, expected):
    cluster = [*ZONES, storage_class(), bound_claim("data-w-1"), stored(volume("pv", "a"))]

    result = report("plan", cluster, [stateful_set(replicas=2, ordinals={"start": start})])

    assert nodes_of(result) == (0, dict(zip(("w-0", "w-1"), expected, strict=True)))


def test_manifest_of_an_existing_claim_keeps_its_volume(report):
    cluster = [claim("c"), *ZONES, storage_class(), bound_claim("c"), stored(volume("pv", "a"))]

    assert nodes_of(report("plan", cluster, [CLAIMING])) == (0, {"p": "a"})


def test_claim_binds_to_a_volume_that_is_applied_with_it(report):
    manifests = [CLAIMING, claim("c", storageClassName=""), volume("pv", "b")]

    assert nodes_of(report("plan", ZONES, manifests)) == (0, {"p": "b"})


def test_new_claims_do_not_make_the_claims_of_stored_pods_missing():
    old = stored(with_metadata(CLAIMING, name="old"))

    state = build_cluster_state(read([*ZONES, storage_class(), old], [stateful_set()]))

    fields = {pod.name: pod.spec.fields for pod in state.snapshot.pending}
    assert fields == {"old": (CLAIM_VOLUMES,), "w-0": ()}


def test_claim_manifest_does_not_make_the_claims_of_stored_pods_missing():
    old = stored(with_metadata(CLAIMING, name="old"))

    state = build_cluster_state(read([*ZONES, old], [claim("other"), pod(spec())]))

    assert [pod.spec.fields for pod in state.snapshot.pending] == [(CLAIM_VOLUMES,), ()]


@pytest.mark.parametrize(("volumes", "placed"), [(1, 1), (2, 2)])
def test_each_replica_needs_a_static_volume_of_its_own(volumes, placed):
    static = storage_class(provisioner="kubernetes.io/no-provisioner")
    existing = [volume(f"pv-{n}", "b", storageClassName="disk") for n in range(volumes)]
    decoded = read([*ZONES, static, *existing], [stateful_set(replicas=2)])
    state = build_cluster_state(decoded)

    overlay = Overlay(state.snapshot.ledger)
    filled = fill_nodes(state.snapshot.pending, state.tables, overlay, state.classifier)

    assert (len(filled.placed), blocking(decoded)) == (placed, "")


def after_dry_run(decoded, result):
    return admit(decoded, dry_runs=dict.fromkeys(decoded.admission.templates.values(), result))


def test_dry_run_replaces_the_pod_and_the_assumptions():
    decoded = read([node()], [pod(spec(runtimeClassName="x"))])

    admitted = after_dry_run(decoded, DryRunResult(json.dumps(pod(sized({"cpu": 3}))).encode()))

    assert str(dict(admitted.manifests[0].spec.containers[0].requests)["cpu"]) == "3"
    assert (blocking(admitted), admitted.admission.notes) == ("", ())


def test_dry_run_is_inconclusive_if_the_namespace_is_applied_with_the_pod():
    manifests = [api_object("v1", "Namespace", "x"), with_metadata(pod(spec()), namespace="x")]
    result = DryRunResult(rejection='namespaces "x" not found')

    applied = after_dry_run(read([node()], manifests), result)

    assert denial(applied) == ""
    assert "Apply Namespace/x first" in blocking(applied)
    assert result.rejection in denial(after_dry_run(read([node()], manifests[1:]), result))
