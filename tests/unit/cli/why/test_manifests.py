"""`why` takes a manifest as kubectl does, and gives it a verdict."""

import copy
import json

import pytest

from springtide.cli.main import run
from tests.support.builders import kueue
from tests.support.builders.applied import (
    Reports,
    job,
    manifest,
    node,
    running,
    service,
    stored,
    template,
)
from tests.support.builders.queued_jobs import gpu_node, gpu_pool
from tests.support.builders.workloads import MANIFESTS
from tests.support.fakes.list_server import api_server, kubeconfig

NODES = [node("a", 8)]


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def cron_job(gpus, **spec):
    return manifest(
        "batch/v1",
        "CronJob",
        {"schedule": "@daily", "jobTemplate": {"spec": job(gpus)["spec"]}, **spec},
    )


@pytest.mark.parametrize(("gpus", "expected"), [(8, "StartsNow"), (9, "Never")])
def test_a_pod_and_a_cron_job_get_verdicts(reports, gpus, expected):
    pod = reports.verdict(NODES, [manifest("v1", "Pod", template(gpus)["spec"])])
    run = reports.verdict(NODES, [cron_job(gpus)])

    assert (pod["job"], pod["verdict"]) == ("Pod/default/w", expected)
    assert (run["job"], run["verdict"]) == ("CronJob/default/w", expected)


@pytest.mark.parametrize(("gpus", "expected"), [(0, 0), (1, 1)])
def test_a_backlog_of_plain_pods_is_explained_without_verdicts(reports, gpus, expected):
    pods = [manifest("v1", "Pod", template(gpus)["spec"], f"p{index}") for index in range(21)]

    code, report = reports.run("why", NODES, pods)

    assert (code, report["jobs"]) == (expected, [])


def test_a_pod_passes_if_a_scale_up_is_allowed(reports):
    cluster = [node("a", 8, pool="gpu"), *running(job(8, "other"), ["a"]), gpu_pool(4)]
    pod = manifest("v1", "Pod", template(8)["spec"])

    assert reports.verdict(cluster, [pod])["verdict"] == "StartsAfterScaleUp"
    assert reports.run("why", cluster, [pod], "--allow-scale-up")[0] == 0


def test_the_next_run_of_a_cron_job_needs_room_beside_the_current_one(reports):
    current, pod = running(job(8, "w-1"), ["a"])
    current["metadata"]["ownerReferences"] = [
        {"kind": "CronJob", "name": "w", "uid": "uid-CronJob-w", "controller": True}
    ]

    verdict = reports.verdict([*NODES, stored(cron_job(8)), current, pod], [cron_job(8)])

    assert verdict["verdict"] == "WaitsForNodes"


def edited(value, change):
    value = copy.deepcopy(value)
    change(value["spec"], value["spec"]["template"]["spec"])
    return value


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda spec, _: spec.update(paralelism=64), "spec.paralelism (did you mean parallelism?)"),
        (lambda _, pod: pod.update(nodeselector={}), "(did you mean nodeSelector?)"),
        (lambda spec, _: spec.update(nodeSelector={}), "(it belongs in spec.template.spec)"),
        (lambda _, pod: pod["containers"][0].update(limits={}), "containers[0].resources)"),
        (lambda _, pod: pod.update(contianers=pod.pop("containers")), "did you mean containers?"),
        (
            lambda _, pod: pod["containers"][0].update(env=[{"name": "N", "value": 8}]),
            "env[0].value must be a string",
        ),
    ],
)
def test_a_field_that_kubectl_rejects_is_named_and_never_passes(reports, change, expected):
    misspelt = [edited(job(), change)]

    verdict = reports.verdict(NODES, misspelt)

    assert verdict["verdict"] == "Never"
    assert expected in verdict["answer"]
    assert reports.run("why", NODES, misspelt, "--allow-incomplete", "--allow-waiting")[0] == 1
    assert reports.run("plan", NODES, misspelt)[0] == 1


@pytest.mark.parametrize(
    "rejected",
    [
        manifest("v1", "Service", {"port": 80}),
        cron_job(1) | {"apiVersion": "batch/v1beta1"},
        edited(job(), lambda spec, _: spec.update(x=1)) | {"metadata": {"generateName": "w-"}},
        manifest("ray.io/v1", "RayCluster", {"headGroupSpec": {"template": template(tolerate=[])}}),
    ],
)
def test_one_rejected_manifest_fails_the_file(reports, rejected):
    code, report = reports.run("why", NODES, [job(1, "good"), rejected], "--allow-incomplete")

    assert code == 1
    assert [item["verdict"] for item in report["jobs"]].count("Never") == 1


def test_a_stored_object_may_have_unknown_fields(reports):
    newer = running(edited(job(1, "old"), lambda _, pod: pod.update(later=True)), ["a"])

    assert reports.verdict([*NODES, *newer], [job()])["verdict"] == "StartsNow"


def test_the_namespace_is_the_manifests_or_else_the_flags(reports):
    own = job() | {"metadata": {"name": "w", "namespace": "own"}}

    assert reports.verdict(NODES, [own], "-n", "flag")["job"] == "Job/own/w"
    assert reports.verdict(NODES, [job()], "-n", "flag")["job"] == "Job/flag/w"
    assert reports.run("plan", NODES, [own], "-n", "flag")[0] == 1


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("dump", "options", "namespace"),
    [
        ([], ["-A"], "ctx"),
        ([], [], "ctx"),
        ([], ["-A", "job/w"], "ctx"),
        ([], ["-n", "flag"], "flag"),
        (NODES, [], "default"),
    ],
)
def test_a_live_cluster_has_the_namespace_of_its_context(
    reports, tmp_path, monkeypatch, *, dump, options, namespace
):
    path = tmp_path / "config"
    monkeypatch.setenv("KUBECONFIG", str(path))
    with api_server(NODES) as server:
        kubeconfig(path, server.url)
        path.write_text(path.read_text().replace('"user": "u"', '"user": "u", "namespace": "ctx"'))
        _, report = reports.run("why", dump, [job()], *options)

    assert [item["job"] for item in report["jobs"]] == [f"Job/{namespace}/w"]


def test_the_quota_of_the_flags_namespace_applies(reports):
    hard = {"hard": {"requests.nvidia.com/gpu": "1"}}
    cluster = [*NODES, stored(manifest("v1", "ResourceQuota", hard), namespace="team")]

    assert reports.verdict(cluster, [job(4)], "-n", "team")["verdict"] == "Never"
    assert reports.run("plan", cluster, [job(4)], "-n", "team")[0] == 1


@pytest.mark.parametrize(
    "value",
    [
        manifest("example.org/v1", "ModelRuntime", {"deploymentConfig": {"replicas": 2}}),
        manifest("apps/v1", "DaemonSet", {"template": template()}),
        manifest("v1", "Service", {}),
        job(parallelism=-1),
    ],
)
def test_a_manifest_without_a_verdict_is_no_success(reports, value):
    assert reports.verdict(NODES, [value])["verdict"] == "Unknown"
    assert reports.run("why", NODES, [value], "--allow-incomplete")[0] == 1


@pytest.mark.parametrize(
    ("gpus", "replicas", "expected"),
    [(4, 1, ("Unknown", None)), (5, 1, ("Never", None)), (4, 9, ("Unknown", "Never"))],
)
def test_unknown_kind_never_has_room_and_its_replicas_are_only_a_guess(
    reports, gpus, replicas, expected
):
    prefill = {"replicas": replicas, "template": template(gpus)}
    value = manifest("example.org/v1", "Model", {"prefill": prefill, "decode": template(4)["spec"]})

    verdict = reports.verdict(NODES, [value])

    assert (verdict["verdict"], verdict["provisional"]) == expected
    assert len(verdict["pending"]) == replicas + 1
    assert "has room" not in verdict["answer"]
    assert reports.run("why", NODES, [value], "--allow-incomplete")[0] == 1


@pytest.mark.parametrize(("pods", "expected"), [(8, "StartsNow"), (9, "Never")])
def test_wrappers_and_replicated_kinds_have_a_known_count(reports, pods, expected):
    components = [{"template": job(parallelism=pods - 1)}, {"template": service(1)}]
    wrapper = manifest("workload.codeflare.dev/v1beta2", "AppWrapper", {"components": components})
    rollout = manifest("argoproj.io/v1alpha1", "Rollout", service(pods)["spec"])

    assert reports.verdict(NODES, [wrapper])["verdict"] == expected
    assert reports.verdict(NODES, [rollout])["verdict"] == expected


def test_a_suspended_job_is_demand_only_for_its_own_verdict(reports):
    cluster = [*NODES, stored(job(8, "parked", suspend=True))]

    assert reports.verdict(cluster, [job(8)])["verdict"] == "StartsNow"
    assert reports.verdict(cluster, (), "job/parked")["pending"] == ["default/parked-0"]
    assert reports.run("plan", cluster)[1]["fitting"] == []


FAILED = {"type": "Failed", "status": "True", "message": "out of retries"}


@pytest.mark.parametrize(
    ("value", "name"),
    [
        (stored(job(), {"conditions": [FAILED]}), "job/w"),
        (
            stored(
                MANIFESTS["RayJob"],
                {"jobDeploymentStatus": "ValidationFailed", "message": "out of retries"},
            ),
            "rayjob/w",
        ),
        (
            stored(MANIFESTS["Job"], {"state": {"phase": "Aborted", "message": "out of retries"}}),
            "vcjob/w",
        ),
    ],
)
def test_a_failed_job_quotes_its_status(reports, value, name):
    verdict = reports.verdict([*NODES, value], (), name)

    assert verdict["verdict"] == "Never"
    assert "out of retries" in verdict["answer"]


KUEUE = [*NODES, kueue.flavor("f"), *kueue.queue("q", {"f": 8})]


def test_a_job_that_stays_suspended_after_its_admission_is_no_success(reports):
    admitted = kueue.running("w", "q", "f")
    (owner,) = admitted["metadata"]["ownerReferences"]
    suspended = stored(
        job(suspend=True), uid=owner["uid"], namespace=admitted["metadata"]["namespace"]
    )

    of_flavor = gpu_node("of-flavor")
    of_flavor["metadata"]["labels"]["pool"] = "f"

    verdict = reports.verdict(
        [*KUEUE, of_flavor, admitted, suspended],
        (),
        "job/w",
        "-n",
        admitted["metadata"]["namespace"],
    )

    assert (verdict["verdict"], verdict["overdue"]) == ("Unknown", None)
    assert "still suspended" in verdict["answer"]


def test_kueue_holds_the_jobs_of_a_job_set_that_it_does_not_manage(reports):
    config = kueue.configuration(
        manageJobsWithoutQueueName=True, integrations={"frameworks": ["batch/job"]}
    )

    assert reports.verdict([*KUEUE, config], [MANIFESTS["JobSet"]])["verdict"] == "Never"


@pytest.mark.parametrize(("shuts_down", "is_rejected"), [(False, True), (True, False)])
def test_kueue_rejects_a_ray_job_that_keeps_its_cluster(reports, shuts_down, is_rejected):
    value = copy.deepcopy(MANIFESTS["RayJob"])
    value["metadata"] = {
        "name": "w",
        "namespace": "ml",
        "labels": {"kueue.x-k8s.io/queue-name": "q"},
    }
    value["spec"]["shutdownAfterJobFinishes"] = shuts_down

    assert ("shutdownAfterJobFinishes" in reports.verdict(KUEUE, [value])["answer"]) == is_rejected


@pytest.mark.parametrize(
    ("kind", "label"),
    [("JobSet", "jobset.sigs.k8s.io/job-key"), ("RayCluster", "ray.io/node-type")],
)
def test_the_labels_that_an_operator_adds_can_repel_its_pods(reports, kind, label):
    selector = {"matchExpressions": [{"key": label, "operator": "Exists"}]}
    term = {
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": selector,
        "namespaceSelector": {},
    }
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    exclusive = running(service(1, template(1, affinity=affinity)), ["a"])

    assert reports.verdict([*NODES, *exclusive], [MANIFESTS[kind]])["verdict"] == "WaitsForNodes"


def test_a_pod_group_that_volcano_has_not_enqueued_is_believed(reports):
    value = stored(MANIFESTS["Job"], {"state": {"phase": "Pending"}})
    owner = {"kind": "Job", "name": "w", "uid": value["metadata"]["uid"], "controller": True}
    condition = {"type": "Unschedulable", "status": "True", "message": "queue is overused"}
    group = manifest("scheduling.volcano.sh/v1beta1", "PodGroup", {"minMember": 3}, "w-1")
    group = stored(group, {"phase": "Pending", "conditions": [condition]}, ownerReferences=[owner])

    verdict = reports.verdict([*NODES, value, group], (), "vcjob/w")

    assert verdict["verdict"] == "Unknown"
    assert "queue is overused" in verdict["answer"]


def job_with(**fields):
    return edited(job(), lambda spec, _: (spec.pop("completions", None), spec.update(fields)))


@pytest.mark.parametrize(
    ("invalid", "field"),
    [
        (job_with(completionMode="Indexed", parallelism=2), "spec.completions"),
        (job_with(completionMode="indexed"), "spec.completionMode"),
        (job_with(backoffLimitPerIndex=1), "spec.backoffLimitPerIndex"),
        (service(1, template(), "StatefulSet", podManagementPolicy="parallel"), "Policy"),
        (cron_job(1, schedule="0 0 3 * * ?"), "spec.schedule"),
        (cron_job(1, concurrencyPolicy="Never"), "spec.concurrencyPolicy"),
        (cron_job(1) | {"metadata": {"name": "n" * 53}}, "metadata.name"),
    ],
)
def test_a_workload_whose_own_fields_are_invalid_is_rejected(reports, invalid, field):
    verdict = reports.verdict(NODES, [invalid])

    assert (verdict["verdict"], verdict["cause"]["kind"]) == ("Never", "Rejected")
    assert field in verdict["answer"]


def test_a_manifest_without_a_verdict_is_told_why_at_once(reports):
    old = service(1) | {"apiVersion": "extensions/v1beta1"}

    assert "apiVersion" in reports.verdict(NODES, [old])["answer"]


def volume_claim(size="2Gi", mode="ReadWriteOnce", **spec):
    spec |= {"accessModes": [mode], "resources": {"requests": {"storage": size}}}
    return manifest("v1", "PersistentVolumeClaim", spec)


@pytest.mark.parametrize(
    ("update", "code"),
    [
        (volume_claim(), 0),
        (volume_claim("3Gi"), 0),
        (volume_claim("1Gi"), 1),
        (volume_claim(mode="ReadWriteMany"), 1),
        (volume_claim(storageClassName="slow"), 1),
    ],
)
def test_a_stored_claim_can_only_grow(reports, update, code):
    cluster = [*NODES, stored(volume_claim(storageClassName="fast"))]

    assert reports.run("why", cluster, [update, job()])[0] == code


def test_a_rejection_is_printed_once(tmp_path, capsys):
    path = tmp_path / "input.json"
    path.write_text(json.dumps([*NODES, job(paralelism=2)]))

    assert run(["why", "-f", str(path)]) == 1
    assert capsys.readouterr().out.count("paralelism") == 1
