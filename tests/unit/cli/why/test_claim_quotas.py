"""A ResourceQuota charges ResourceClaims, whether a template or the scheduler creates them."""

import pytest

from springtide.state.workload_demand import without_pods
from tests.support.builders import dra_manifests as dra
from tests.support.builders.applied import Reports, job, manifest, stored
from tests.support.builders.decoded import read
from tests.support.builders.dra_manifests import DRIVER
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node
from tests.support.builders.gpu_clusters import stored as stored_pod

BY_CLASS = f"{DRIVER}.deviceclass.resource.k8s.io/devices"
BY_RESOURCE = f"requests.{GPU}"
BY_IMPLICIT_RESOURCE = f"requests.deviceclass.resource.kubernetes.io/{DRIVER}"
CLAIMS = "count/resourceclaims.resource.k8s.io"
LIMITS = [BY_CLASS, BY_RESOURCE, BY_IMPLICIT_RESOURCE]


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def quota(name, hard, **spec):
    return stored(manifest("v1", "ResourceQuota", {"hard": {name: str(hard)}, **spec}, "gpus"))


def cluster(cards=8, *, is_backed=False):
    """Return a node on which the pod `old` holds two cards. The template `two` claims as many."""
    if is_backed:
        old = stored_pod("old", {GPU: 2}, nodeName="l4-a")
        old["status"]["extendedResourceClaimStatus"] = {"resourceClaimName": "old"}
    else:
        old = dra.claiming_pod("old", "two", nodeName="l4-a")
    return [
        plain_node("l4-a"),
        dra.resource_slice("l4-a", [dra.gpu("l4-a", index) for index in range(cards)]),
        dra.device_class(extendedResourceName=GPU),
        stored(dra.claim_template("two", 2)),
        stored(dra.allocated_claim(old, ["gpu-0", "gpu-1"])),
        old,
    ]


def claiming_job(**reference):
    value = job(0)
    claim = {"name": "gpu", **(reference or {"resourceClaimTemplateName": "two"})}
    value["spec"]["template"]["spec"]["resourceClaims"] = [claim]
    return value


def shared_claim(count):
    spec = dra.claim_template("", count)["spec"]["spec"]
    return manifest(dra.VERSION, "ResourceClaim", spec, "shared")


@pytest.mark.parametrize("name", LIMITS)
@pytest.mark.parametrize("new", [claiming_job(), job(2)], ids=["claim", "backed"])
@pytest.mark.parametrize("is_backed", [False, True], ids=["beside-claim", "beside-backed"])
def test_each_card_is_charged_once_under_each_name(reports, is_backed, new, name):
    objects = cluster(is_backed=is_backed)

    within, above = (reports.verdict([*objects, quota(name, hard)], [new]) for hard in (4, 3))

    assert (within["verdict"], above["verdict"]) == ("StartsNow", "WaitsForQuota")


@pytest.mark.parametrize(("hard", "expected"), [(2, "StartsNow"), (1, "WaitsForQuota")])
@pytest.mark.parametrize("new", [claiming_job(), job(2)], ids=["claim", "backed"])
def test_claims_are_counted_as_objects(reports, new, hard, expected):
    assert reports.verdict([*cluster(), quota(CLAIMS, hard)], [new])["verdict"] == expected


def test_claim_above_the_whole_quota_never_starts(reports):
    item = reports.verdict([*cluster(), quota(BY_CLASS, 1)], [claiming_job()])

    assert item["verdict"] == "Never"


def test_quota_with_a_scope_does_not_charge_claims(reports):
    scoped = quota(BY_RESOURCE, 0, scopes=["NotTerminating"])

    assert reports.verdict([*cluster(), scoped], [claiming_job()])["verdict"] == "StartsNow"


@pytest.mark.parametrize(("hard", "expected"), [(34, "StartsNow"), (33, "WaitsForQuota")])
def test_request_for_all_devices_is_charged_the_maximum(reports, hard, expected):
    template = dra.claim_template("all", 0, allocationMode="All")
    empty = [plain_node("l4-b"), dra.resource_slice("l4-b", [dra.gpu("l4-b", 0)])]
    new = [template, claiming_job(resourceClaimTemplateName="all")]

    assert reports.verdict([*cluster(), *empty, quota(BY_CLASS, hard)], new)["verdict"] == expected


@pytest.mark.parametrize(("hard", "expected"), [(4, "StartsNow"), (3, "WaitsForQuota")])
def test_shared_claim_is_charged_once_for_all_its_pods(reports, hard, expected):
    new = claiming_job(resourceClaimName="shared")
    new["spec"]["parallelism"] = 3

    item = reports.verdict([*cluster(), quota(BY_CLASS, hard)], [shared_claim(2), new])

    assert item["verdict"] == expected


@pytest.mark.parametrize(("hard", "expected"), [(4, 0), (3, 1)])
def test_refused_claim_that_no_pod_names_fails_the_check(reports, hard, expected):
    code, _ = reports.run("why", [*cluster(), quota(BY_CLASS, hard)], [shared_claim(2), job(0)])

    assert code == expected


def test_device_plugin_needs_no_claim(reports):
    node = plain_node("plugin-a", {GPU: 2})
    objects = [node, dra.device_class(extendedResourceName=GPU), quota(BY_CLASS, 0)]

    assert reports.verdict(objects, [job(2)])["verdict"] == "StartsNow"


@pytest.mark.parametrize(("hard", "expected"), [(4, "StartsNow"), (3, "Unknown")])
def test_claim_that_only_some_nodes_need_leaves_the_answer_open(reports, hard, expected):
    objects = [*cluster(), plain_node("plugin-a", {GPU: 2}), quota(BY_CLASS, hard)]

    assert reports.verdict(objects, [job(2)])["verdict"] == expected


@pytest.mark.parametrize(
    ("cards", "taint", "is_open"),
    [(1, "", False), (2, "team", False), (2, "node.kubernetes.io/not-ready", True)],
    ids=["too small", "tainted", "not ready"],
)
def test_plugin_node_that_never_takes_the_pod_leaves_nothing_open(reports, cards, taint, is_open):
    node = plain_node("plugin-a", {GPU: cards})
    node["spec"]["taints"] = [{"key": taint, "effect": "NoSchedule"}] if taint else []

    item = reports.verdict([*cluster(), node, quota(BY_CLASS, 3)], [job(2)])

    assert (item["verdict"] == "Unknown") == is_open
    assert "exceeded quota" in item["answer"]


@pytest.mark.parametrize(("hard", "nodes"), [(4, 1), (3, 0)])
@pytest.mark.parametrize(
    "pod", [dra.claiming_pod("new", "two"), stored_pod("new", {GPU: 2})], ids=["claim", "backed"]
)
def test_stored_pod_gets_a_node_only_if_it_can_get_its_claim(reports, pod, hard, nodes):
    objects = [*cluster(2), pod, quota(BY_CLASS, hard), node_groups(l4={})]

    code, plan = reports.run("plan", objects)

    assert sum(group["sizeAfter"] - group["sizeBefore"] for group in plan["groups"]) == nodes
    assert (code == 0) == bool(nodes)


def test_stored_pod_is_not_charged_again_for_the_claim_that_it_has(reports):
    pod = dra.claiming_pod("new", "two", nodeName="l4-a")
    claim = stored(dra.allocated_claim(pod, ["gpu-0", "gpu-1"]))
    del claim["status"], pod["spec"]["nodeName"]
    pod["status"]["phase"] = "Pending"
    objects = [*cluster(2), pod, claim, quota(BY_CLASS, 4), node_groups(l4={})]

    code, plan = reports.run("plan", objects)

    assert (code, plan["groups"][0]["sizeAfter"]) == (0, 2)


@pytest.mark.parametrize(("gone", "left"), [("a", ("b",)), ("ab", ())])
def test_shared_claim_is_reserved_only_for_the_pods_that_stay(gone, left):
    reference = [{"name": "gpu", "resourceClaimName": "shared"}]
    pods = [stored_pod(n, {"cpu": 1}, nodeName="l4-a", resourceClaims=reference) for n in "ab"]
    status = dra.allocated_claim(dra.claiming_pod("x", "two", nodeName="l4-a"), ["gpu-2"])["status"]
    status["reservedFor"] = [{"resource": "pods", "name": name, "uid": name} for name in "ab"]
    decoded = read(*cluster(), *pods, stored(shared_claim(1), status))

    after = without_pods(decoded, [pod for pod in decoded.pods if pod.name in set(gone)])

    claim = after.device_objects.claims["default/shared"]
    assert (claim.reserved_for, claim.allocation is not None) == (left, bool(left))
