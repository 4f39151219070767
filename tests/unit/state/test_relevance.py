"""Which problems of the input count for which answer. Each bystander has a twin that does count."""

import pytest

from springtide.wire.k8s.pod_admission.dry_run import dry_run_requests
from tests.support.builders import bystanders, lives
from tests.support.builders.decoded import read
from tests.support.builders.queued_jobs import GPU, api_object, batch_job, gpu_pool, pod_spec
from tests.support.harness.reports import Reports

RESOURCES = {"resources": {"requests": {"storage": "lots"}}}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def cluster(count=2):
    nodes = lives.nodes(count)
    for node in nodes:
        node["metadata"]["uid"] = f"uid-{node['metadata']['name']}"
    return nodes


def manifest(pods=1, gpus=8, **spec):
    job = batch_job("train", pods, gpus, nodeSelector={"pool": "gpu"}, **spec)
    job["metadata"]["namespace"] = "ml"
    return job


def running_pod(name, gpus, node, owner=None):
    status = lives.running(lives.LONG_AGO)
    spec = pod_spec(gpus, nodeName=node, nodeSelector={"pool": "gpu"})
    return lives.stored("v1", "Pod", name, spec, status=status, owner=owner)


def new_job_set(**spec):
    job_set = bystanders.exclusive_job_set("other", **spec)
    job_set["metadata"]["creationTimestamp"] = lives.NOON
    return job_set


def pending_pod(name, gpus, namespace):
    status = lives.rejected(lives.NOON)
    return lives.stored("v1", "Pod", name, pod_spec(gpus), status=status, namespace=namespace)


def unknown_workload(**spec):
    template = {"template": {"spec": pod_spec(1, **spec)}}
    return lives.stored("example.com/v1", "Trainer", "odd", template, namespace="other")


def blocking(report):
    return [item["object"] for item in report["problems"] if item["isBlocking"]]


@pytest.mark.parametrize("options", [[], ["-n", "ml"], ["job/ml/train"]])
@pytest.mark.parametrize(("nodes", "doubts"), [(2, ["JobSet/other/slices"]), (3, [])])
def test_an_unmodelled_rival_counts_only_if_it_can_take_the_room(reports, options, nodes, doubts):
    objects = [*cluster(nodes), gpu_pool(20), new_job_set(pods=1, gpus=8), manifest(pods=2)]

    code, report = reports.json("why", objects, *options)

    assert (code, blocking(report)) == (len(doubts), doubts)


def test_the_answer_names_the_rival_and_does_not_claim_its_setting(reports):
    objects = [*cluster(2), gpu_pool(20), new_job_set(pods=1, gpus=8), manifest(pods=2)]

    assert "it competes for nodes with JobSet other/slices" in reports.job(objects)["answer"]


def test_a_rival_does_not_doubt_a_job_that_never_fits(reports):
    objects = [*cluster(2), gpu_pool(2), new_job_set(), manifest(pods=3)]

    assert reports.job(objects)["verdict"] == "Never"


def test_a_job_keeps_its_own_doubt_and_the_list_has_all_of_its_namespace(reports):
    objects = [*cluster(), new_job_set(), running_pod("web", 1, "n0")]

    for options in (["jobset/other/slices"], [], ["-n", "other"]):
        assert blocking(reports.json("why", objects, *options)[1]) == ["JobSet/other/slices"]
    assert blocking(reports.json("why", objects, "-n", "ml")[1]) == []


@pytest.mark.parametrize(("pods", "doubts"), [(1, []), (2, ["Pod/ml/odd"])])
def test_an_unreadable_pod_counts_only_if_the_job_needs_its_node(reports, pods, doubts):
    objects = [*cluster(), running_pod("odd", "lots", "n0"), manifest(pods)]

    _, report = reports.json("why", objects)

    assert blocking(report) == doubts
    assert ("Pod ml/odd is not fully evaluated" in report["jobs"][0]["answer"]) is bool(doubts)


def test_an_unreadable_pod_counts_for_its_own_job(reports):
    job = lives.job(name="train", status={"active": 1})
    objects = [*cluster(), job, running_pod("odd", "lots", "n0", job)]

    assert "Pod/ml/odd" in blocking(reports.json("why", objects, "job/ml/train")[1])


@pytest.mark.parametrize(
    ("pool", "taints", "verdict"),
    [("elsewhere", [], "Never"), ("gpu", [bystanders.TAINT], "Never"), ("gpu", [], "Unknown")],
)
def test_an_unreadable_node_counts_only_if_the_job_may_use_it(reports, pool, taints, verdict):
    node = bystanders.other_node("odd", "lots")
    node["metadata"]["labels"]["pool"] = pool
    node["spec"]["taints"] = taints

    assert reports.job([*cluster(), gpu_pool(2), node, manifest(3)])["verdict"] == verdict


@pytest.mark.parametrize(("claim", "counts"), [("data", True), ("others", False)])
def test_an_unreadable_claim_counts_only_for_the_pods_that_use_it(reports, claim, counts):
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    odd = lives.stored("v1", "PersistentVolumeClaim", claim, RESOURCES)

    _, report = reports.json("why", [*cluster(), odd, manifest(volumes=volumes)])

    assert (f"PersistentVolumeClaim/ml/{claim}" in blocking(report)) is counts


@pytest.mark.parametrize(("namespace", "code"), [("ml", 1), ("other", 0)])
def test_an_unreadable_quota_counts_only_in_its_namespace(reports, namespace, code):
    spec = {"hard": {GPU: "lots"}}
    quota = lives.stored("v1", "ResourceQuota", "odd", spec, namespace=namespace)

    assert reports.json("why", [*cluster(), quota, manifest()])[0] == code


@pytest.mark.parametrize(("pods", "counts"), [(2, False), (3, True)])
def test_an_unreadable_pool_counts_only_for_a_job_that_may_need_new_nodes(reports, pods, counts):
    pool = api_object("karpenter.sh/v1", "NodePool", "odd", {"template": 7}, uid="uid-odd")

    _, report = reports.json("why", [*cluster(), pool, manifest(pods)])

    assert ("NodePool/odd" in blocking(report)) is counts


def test_an_invalid_manifest_fails_the_check_but_leaves_the_verdict_of_the_other(reports):
    invalid = batch_job("invalid", "many")

    code, report = reports.json("why", [*cluster(), manifest(), invalid])

    assert (code, set(blocking(report))) == (1, {"Job/default/invalid"})
    assert report["jobs"][0]["verdict"] == "StartsNow"


def test_an_invalid_update_of_a_stored_workload_fails_the_check(reports):
    stored = lives.job(name="other", suspend=True)
    update = batch_job("other", "many")
    update["metadata"]["namespace"] = "ml"

    code, report = reports.json("why", [*cluster(), stored, manifest(), update])

    assert (code, blocking(report)) == (1, ["Job/ml/other"])


WITHOUT_ROOM = (
    bystanders.exclusive_topology,
    bystanders.missing_runtime,
    bystanders.unknown_workload,
    bystanders.invalid_workload,
    bystanders.invalid_storage,
    bystanders.invalid_quota,
)


@pytest.mark.parametrize("command", [["usage"], ["headroom", "--requests", "gpu=1"]])
@pytest.mark.parametrize(
    ("added", "code"),
    [(WITHOUT_ROOM, 0), ([bystanders.invalid_pods], 1), ([bystanders.invalid_node], 1)],
)
def test_counts_depend_on_nodes_and_their_pods_but_not_on_waiting_jobs(
    reports, command, added, code
):
    objects = [*cluster(), running_pod("web", 1, "n0")]
    objects += [item for make in added for item in make("other")]

    assert reports.json(command[0], objects, *command[1:])[0] == code


@pytest.mark.parametrize(
    ("added", "is_removed"),
    [
        (bystanders.exclusive_topology("other"), True),
        (bystanders.invalid_pods("other")[:2], True),
        (bystanders.invalid_storage("other"), True),
        ([bystanders.exclusive_job_set("other", pods=1)], False),
        (bystanders.missing_runtime("other"), False),
        (bystanders.unknown_workload("other"), True),
        ([unknown_workload(nodeSelector={"pool": "gpu"})], False),
        ([unknown_workload()], False),
        ([*bystanders.invalid_quota(""), *bystanders.stuck_pods("third-team")], True),
        ([*bystanders.invalid_quota(""), pending_pod("waits", 1, "third-team")], False),
    ],
)
def test_consolidate_keeps_only_the_nodes_that_a_doubted_job_may_need(reports, added, is_removed):
    objects = [*cluster(3), gpu_pool(3), running_pod("web", 1, "n0"), *added]

    code, report = reports.json("consolidate", objects)

    assert ("n2" in [node["name"] for node in report["removable"]]) is is_removed
    assert code == (0 if is_removed else 1)


def test_a_job_with_room_in_every_order_starts_although_another_teams_pod_may_not(reports):
    busy = [running_pod(f"web-{n}", 5, f"n{n}") for n in range(3)]
    objects = [*cluster(3), gpu_pool(20), *busy, pending_pod("large", 8, "other")]

    code, report = reports.json("why", [*objects, manifest(pods=5, gpus=1)])

    assert (code, report["jobs"][0]["verdict"]) == (0, "StartsNow")


def test_only_the_job_that_some_order_leaves_pending_is_doubted(reports):
    objects = [*cluster(2), gpu_pool(2), batch_job("small", 2, 1), batch_job("whole", 1, 8)]

    _, report = reports.json("why", objects)

    verdicts = {job["job"]: job["verdict"] for job in report["jobs"]}
    assert verdicts == {"Job/default/small": "StartsNow", "Job/default/whole": "Unknown"}


@pytest.mark.parametrize(("young_gpus", "verdict"), [(1, "Unknown"), (8, "StartsNow")])
def test_only_a_young_node_with_room_outdates_a_rejection(reports, young_gpus, verdict):
    old, young = cluster(2)
    young["metadata"]["creationTimestamp"] = lives.at(-9_000)
    young["status"]["capacity"][GPU] = str(young_gpus)
    job = lives.job(lives.at(-1), status={"active": 1})
    status = lives.rejected(lives.at(-1), "0/1 nodes are available: 1 Insufficient example.com/x.")
    pod = lives.pod("w-0", job, lives.at(-1), node="", status=status)

    assert reports.job([old, young, job, pod], "job/ml/w")["verdict"] == verdict


def test_a_job_that_would_preempt_its_own_other_pod_never_runs_all(reports):
    job = lives.job(lives.NOON, parallelism=2, status={"active": 2})
    urgent = lives.pod("w-1", job, lives.NOON, node="", status={"phase": "Pending"})
    urgent["spec"]["priority"] = 10
    objects = [*cluster(1), gpu_pool(1), job, lives.pod("w-0", job), urgent]

    assert reports.job(objects, "job/ml/w")["verdict"] == "Never"


@pytest.mark.parametrize(("manifests", "namespace"), [([], "other"), ([manifest()], "ml")])
def test_a_dry_run_of_manifests_submits_no_pod_of_a_stored_workload(manifests, namespace):
    decoded = read(*cluster(), new_job_set(), *manifests)

    requests = dry_run_requests(decoded.manifests, decoded.admission, "")

    assert [pod["metadata"]["namespace"] for pod in requests.values()] == [namespace]
