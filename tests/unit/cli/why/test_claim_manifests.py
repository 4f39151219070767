"""`why` on manifests of ResourceClaims, of their templates, and of ComputeDomains."""

import pytest

from tests.support.builders import dra_manifests as dra
from tests.support.builders.applied import Reports, job, manifest, stored
from tests.support.builders.decoded import read
from tests.support.builders.gpu_clusters import GPU, plain_node

CLUSTER = [
    plain_node("a"),
    dra.resource_slice("a", [dra.gpu("a", index) for index in range(4)]),
    dra.device_class(),
]
CONFIG = [{"opaque": {"driver": dra.DRIVER, "parameters": {"kind": "GpuConfig"}}}]


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def claiming_job(gpus=0, pods=1, **reference):
    value = job(gpus, parallelism=pods)
    value["spec"]["template"]["spec"]["resourceClaims"] = [{"name": "own", **reference}]
    return value


def template(count=1, *, config=(), labels=None, **request):
    value = dra.claim_template("gpu", count, **request)
    value["spec"]["spec"]["devices"]["config"] = list(config)
    value["spec"]["metadata"] = {"labels": labels or {}}
    return value


def claim(count):
    return manifest(dra.VERSION, "ResourceClaim", template(count)["spec"]["spec"], "gpu")


@pytest.mark.parametrize(
    ("changed", "reference"),
    [
        (template(2), "resourceClaimTemplateName"),
        (template(config=CONFIG), "resourceClaimTemplateName"),
        (template(labels={"version": "2"}), "resourceClaimTemplateName"),
        (claim(2), "resourceClaimName"),
    ],
    ids=["count", "config", "labels", "claim"],
)
def test_manifest_that_changes_a_stored_spec_gets_no_yes(reports, changed, reference):
    cluster = [*CLUSTER, stored(template()), stored(claim(1))]

    code, report = reports.run("why", cluster, [changed, claiming_job(**{reference: "gpu"})])

    (problem,) = report["problems"]
    assert (code, problem["object"]) == (1, f"{changed['kind']}/default/gpu")
    assert "cannot change" in problem["message"]
    assert report["jobs"][0]["verdict"] != "StartsNow"


def test_changed_template_without_a_job_fails_the_check(reports):
    assert reports.run("why", [*CLUSTER, stored(template())], [template(2)])[0] == 1


def test_manifests_that_equal_the_stored_objects_get_no_warning(reports):
    cluster = [*CLUSTER, stored(template(config=CONFIG)), stored(claim(1))]
    new = [template(config=CONFIG), claim(1), claiming_job(resourceClaimTemplateName="gpu")]

    code, report = reports.run("why", cluster, new)

    assert (code, report["problems"]) == (0, [])


def test_defaults_and_notation_are_no_change():
    before = template(
        allocationMode="ExactCount",
        tolerations=[{"key": "k", "operator": "Equal"}],
        capacity={"requests": {"memory": "1Gi"}},
    )
    after = template(0, tolerations=[{"key": "k"}], capacity={"requests": {"memory": 2**30}})

    decoded = read(stored(before), after)

    assert (decoded.admission.rejections, decoded.problems) == ({}, ())


@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.parametrize(("annotations", "count"), [({}, 1), ({"helm.sh/hook": "pre-upgrade"}, 2)])
def test_only_a_hook_replaces_a_stored_template_in_either_order(annotations, count, step):
    changed = template(2)
    changed["metadata"]["annotations"] = annotations

    decoded = read(*[stored(template()), changed][::step])

    (entry,) = decoded.device_objects.templates["default/gpu"].content.requests
    assert (entry.request.count, bool(decoded.admission.rejections)) == (count, not annotations)


@pytest.mark.parametrize("is_allowed", [False, True])
def test_admin_access_needs_the_label_of_the_namespace(reports, is_allowed):
    labels = {"resource.kubernetes.io/admin-access": "true"} if is_allowed else {}
    namespace = {"apiVersion": "v1", "kind": "Namespace"}
    namespace["metadata"] = {"name": "default", "uid": "default", "labels": labels}
    new = [template(adminAccess=True), claiming_job(resourceClaimTemplateName="gpu")]

    code, report = reports.run("why", [*CLUSTER, namespace], new)

    assert (code == 0) == is_allowed
    assert any("admin-access=true" in item["message"] for item in report["problems"]) != is_allowed


def compute_domain(name="channel"):
    spec = {"numNodes": 0, "channel": {"resourceClaimTemplate": {"name": name}}}
    return manifest("resource.nvidia.com/v1beta1", "ComputeDomain", spec, "domain")


def imex_nodes(*names):
    nodes = [plain_node(name, {GPU: 8}) for name in names]
    return [*nodes, *map(dra.channel_slice, names), dra.channel_class()]


@pytest.mark.parametrize(("nodes", "starts"), [("ab", True), ("a", False)])
def test_each_pod_of_a_compute_domain_takes_the_channel_of_a_node(reports, nodes, starts):
    new = [compute_domain(), claiming_job(4, 2, resourceClaimTemplateName="channel")]

    code, report = reports.run("why", imex_nodes(*nodes), new)

    (item,) = report["jobs"]
    assert (code == 0, item["verdict"] == "StartsNow") == (starts, starts)
    assert item["verdict"] != "Unknown"
    assert not report["problems"]


def test_compute_domain_that_names_no_template_gets_no_yes(reports):
    assert reports.run("why", imex_nodes("a"), [compute_domain(""), job(1)])[0] == 1


def test_stored_compute_domain_does_not_stand_in_for_its_missing_template():
    assert not read(stored(compute_domain())).device_objects.templates
