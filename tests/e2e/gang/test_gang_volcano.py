"""Workloads of Volcano's real controllers, under `gang run` and behind Volcano's scheduler.

`VOLCANO_SCHEDULER` and `VOLCANO_CONTROLLER_MANAGER` name the binaries, and `VOLCANO_CRDS` the
directory of the CRDs.
"""

import json
from itertools import count
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
import yaml

from tests.e2e.support.bulk import NODE_GRACE_S, metrics
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.guide_peak import DRA, GuidePeak, Supply, nodes_of
from tests.e2e.support.npu_cluster import EXAMPLE, PODS
from tests.e2e.support.volcano_cluster import BATCH_JOBS, GPU, PARTIAL_GANG_S, USERS, VolcanoCluster
from tests.support.builders.dra_manifests import channel_slice
from tests.support.builders.gang_objects import api_object
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.timeout(400), pytest.mark.volcano]
INDEPENDENT = {"huawei.com/schedule_minAvailable": "1"}
QUEUE = "scheduling.volcano.sh/queue-name"
FAULTS = "/api/v1/namespaces/volcano-system/configmaps/vcjob-fault-npu-cm"
TIMED_STARTS = 'springtide_gang_time_to_run_seconds_count{workload="training"}'
JOB_NUMBERS = count()
GPU_NODES = ("g0", "g1", "g2")


@pytest.fixture(scope="module", params=["volcano", "run"])
def shared_cluster(request, programs, tmp_path_factory):
    folder = tmp_path_factory.mktemp(request.param)
    options = PlaneOptions(has_controllers=True, grace_s=NODE_GRACE_S, users=USERS)
    with (
        control_plane(programs, folder, options) as plane,
        VolcanoCluster(plane, request.param, folder).kubelets() as cluster,
    ):
        cluster.add_gpu_nodes(*GPU_NODES)
        cluster.start_programs()
        yield cluster


@pytest.fixture
def plane(shared_cluster):
    """Makes a failure show the logs."""
    return shared_cluster.plane


@pytest.fixture
def cluster(shared_cluster, plane):
    yield shared_cluster
    shared_cluster.reset()


@pytest.fixture
def job():
    """A new name. Volcano's controller can lose a job that has the name of one just deleted."""
    return f"train{next(JOB_NUMBERS)}"


@pytest.mark.parametrize(
    ("policy", "action"),
    [("ordinary", "reclaim"), ("super-pod", "preempt"), ("multilevel", "reclaim")],
)
def test_every_rank_returns_in_two_tides(cluster, job, policy, action):
    def timed_starts():
        return metrics(cluster.ports["gang"]).get(TIMED_STARTS, 0)

    before = timed_starts()
    cluster.cordon(["n0", "n1", "n2", "n3"])
    if action == "preempt":
        cluster.submit_job(job, 4, policy=policy, priorityClassName="training")
        cluster.deploy("infer", 0, priority="inference", pods=INDEPENDENT)
    else:
        cluster.submit_job(job, 4, policy=policy, queue="training")
        cluster.deploy("infer", 0, pods=INDEPENDENT | {QUEUE: "inference"})
    home = cluster.wait(job, 4)
    cluster.cordon([])

    for _ in range(2):
        cluster.scale_out_inference(job)
        assert cluster.scale_in_inference(job) == home
    eventually(timed_starts, lambda starts: starts >= before + 3 * 4)


def test_an_elastic_job_starts_with_fewer_workers_and_loses_only_its_surplus(cluster, job):
    cluster.use_nodes("n0", "n1", "n2")
    cluster.submit_job(job, 4, minimum=2, priorityClassName="training")
    cluster.wait(job, 3)
    before = cluster.running(job)

    cluster.deploy("infer", 1, priority="inference")

    cluster.wait("infer", 1)
    assert len(cluster.running(job) & before) == 2


def test_a_task_that_depends_on_the_workers_starts_after_them(cluster, job):
    launcher = {"name": "launcher", "replicas": 1, "minAvailable": 1}

    cluster.submit_job(job, 2, tasks=[launcher | {"dependsOn": {"name": ["worker"]}}])

    assert len(set(cluster.wait(job, 3))) == 3


def test_a_deployment_with_a_minimum_starts_whole_or_not_at_all(cluster):
    cluster.use_nodes("n0", "n1")

    cluster.deploy("web", 3, annotations={"scheduling.volcano.sh/group-min-member": "3"})

    eventually(cluster.pods, lambda pods: len(pods) == 3)
    consistently(lambda: cluster.running("web"), lambda uids: not uids, for_s=3)
    cluster.use_nodes("n0", "n1", "n2")
    cluster.wait("web", 3)


def test_a_deployment_that_cannot_scale_out_keeps_its_replicas(cluster):
    cluster.use_nodes("n0", "n1", "n2", "n3")
    cluster.deploy("web", 4)
    nodes = cluster.wait("web", 4)
    cluster.scale("web", 2)
    kept = eventually(lambda: cluster.nodes_of("web"), lambda left: len(left) == 2)
    before = cluster.running("web")
    cluster.use_nodes(*kept, min(set(nodes) - set(kept)))

    cluster.scale("web", 4)

    eventually(cluster.pods, lambda pods: len(pods) == 4)
    consistently(lambda: cluster.running("web"), before.__le__, for_s=PARTIAL_GANG_S + 2)


def test_a_queue_reclaims_while_nodes_that_it_cannot_use_are_idle(cluster, job):
    cluster.use_nodes("n0", "n1", "n2", "n3")
    cluster.submit_job(job, 4, queue="training")
    cluster.wait(job, 4)
    before = cluster.running(job)
    cluster.cordon([])

    cluster.deploy("infer", 1, pods={QUEUE: "inference"}, nodeSelector={"spine": "s0"})

    cluster.wait("infer", 1)
    # The gang restarts at once on the idle nodes.
    eventually(lambda: cluster.running(job), before.isdisjoint)


def test_inference_goes_by_its_priority_between_queues_without_a_quota(cluster, plane, job):
    version = "scheduling.volcano.sh/v1beta1"
    plane.create(f"/apis/{version}/queues", api_object(version, "Queue", job, spec={"weight": 1}))
    cluster.use_nodes(*GPU_NODES)
    options = {"policy": None, "requests": {GPU: 8}, "priorityClassName": "training"}
    cluster.submit_job(job, 3, minimum=1, queue=job, **options)
    cluster.wait(job, 3)

    cluster.deploy("infer", 3, requests={GPU: 8}, priority="inference")

    cluster.wait("infer", 3)
    replicas = cluster.running("infer")
    consistently(lambda: cluster.running("infer"), replicas.__eq__, for_s=8)


@pytest.mark.parametrize(
    ("nodes", "gang", "preemptor"),
    [(("g0", "g1"), {GPU: 8}, {GPU: 8}), (("n0", "n1"), 8, {"cpu": 192})],
    ids=["GPU", "CPU"],
)
def test_a_pod_without_npus_evicts_a_gang_whole(cluster, job, nodes, gang, preemptor):
    cluster.use_nodes(*nodes)
    cluster.submit_job(job, 2, policy=None, requests=gang, priorityClassName="training")
    cluster.wait(job, 2)

    cluster.deploy("infer", 1, requests=preemptor, priority="inference")

    cluster.wait("infer", 1)
    cluster.wait(job, 0)


def example_job(cluster, name):
    manifest = yaml.safe_load((EXAMPLE / "training.yaml").read_text())
    template = manifest["spec"]["template"]
    manifest["metadata"]["name"] = template["metadata"]["labels"]["app"] = name
    template["spec"]["schedulerName"] = cluster.scheduler_name
    return manifest


def test_the_job_of_the_example_is_evicted_whole_and_resumes(cluster, plane, job):
    cluster.use_nodes(*GPU_NODES[:2])
    manifest = example_job(cluster, job)
    manifest["spec"]["backoffLimit"] = 0
    plane.create(BATCH_JOBS, manifest)
    home = cluster.wait(job, 2)
    assert "group-min-member" not in cluster.report("doctor")

    cluster.deploy("infer", 1, requests={GPU: 8}, priority="inference")

    cluster.wait("infer", 1)
    cluster.wait(job, 0)
    cluster.scale("infer", 0)
    eventually(lambda: cluster.nodes_of(job), lambda nodes: nodes == home, timeout_s=15)
    assert "failed" not in plane.request("GET", f"{BATCH_JOBS}/{job}")["status"]


def test_doctor_names_a_job_without_a_minimum_only_behind_volcano(cluster, plane, job):
    manifest = example_job(cluster, job)
    del manifest["metadata"]["annotations"]
    plane.create(BATCH_JOBS, manifest)
    cluster.wait(job, 2)

    report = cluster.report("doctor")

    assert ('group-min-member: "2"' in report) == (cluster.mode == "volcano")


def test_pods_that_share_nodes_get_distinct_chips(cluster):
    for name in ("one", "two", "three"):
        cluster.submit_job(name, 8, requests=2)

    nodes = {node for name in ("one", "two", "three") for node in cluster.wait(name, 8)}

    assert len(nodes) == 6


def test_a_failed_pod_restarts_in_place_and_uses_a_retry(cluster, plane, job):
    labels = {"fault-scheduling": "force", "fault-retry-times": "2", "pod-rescheduling": "on"}
    cluster.use_nodes("n0", "n1")
    cluster.submit_job(job, 2, minimum=1, labels=labels)
    home = cluster.wait(job, 2)

    cluster.patch(f"{PODS}/{job}-worker-1/status", {"status": {"phase": "Failed"}})

    eventually(lambda: str(cluster.pods()), lambda text: "'reschedule-in-place': 'true'" in text)
    assert cluster.wait(job, 2) == home
    group = cluster.pods()[0]["metadata"]["annotations"]["scheduling.k8s.io/group-name"]
    eventually(
        lambda: json.loads(plane.request("GET", FAULTS)["data"]["remain-retry-times"]),
        lambda entries: entries[f"default/{group}"]["Times"] == 1,
    )


@pytest.mark.parametrize("shared_cluster", ["volcano"], indirect=True)
def test_readiness_fails_if_volcano_does_not_call_allocate_func(cluster, plane, job):
    """Volcano's releases before 1.13 ignore `allocateFuncVerb`."""
    lines = cluster.config.read_text().splitlines(keepends=True)
    config = cluster.folder / "old.conf"
    config.write_text("".join(line for line in lines if "allocateFuncVerb" not in line))
    plane.processes.stop("volcano")
    cluster.start_scheduler("old-volcano", config)

    def readiness():
        try:
            return urlopen(f"http://127.0.0.1:{cluster.ports['gang']}/readyz?verbose").read()
        except HTTPError as error:
            with error:
                return error.read()

    cluster.submit_job(job, 1)

    eventually(readiness, lambda body: b"without calling allocateFunc" in body)
    eventually(lambda: cluster.violations, bool)
    plane.processes.stop("old-volcano")
    plane.processes.restart("volcano")
    cluster.plane.request("DELETE", PODS)
    eventually(readiness, lambda body: b"allocateFunc" not in body)
    cluster.violations.clear()


def test_the_reports_name_the_deployment_for_which_a_job_was_evicted(cluster, job):
    policies = [{"event": "PodEvicted", "action": "RestartJob"}]
    cluster.use_nodes("n0", "n1")
    cluster.submit_job(job, 2, priorityClassName="training", policies=policies)
    cluster.wait(job, 2)
    namespace = "volcano-system" if cluster.mode == "volcano" else "kube-system"
    status = (
        "gang",
        "status",
        f"--namespace={namespace}",
        f"--scheduler-name={cluster.scheduler_name}",
    )

    cluster.deploy("chat", 1, priority="inference", pods=INDEPENDENT)

    cluster.wait("chat", 1)
    eventually(
        lambda: cluster.report(*status),
        lambda text: (
            "2 pending): WaitingForPreviousNode: evicted for Deployment/default/chat" in text
        ),
    )
    answer = cluster.report("why", f"vcjob/{job}")
    assert "It was evicted for Deployment default/chat." in answer
    assert "return-hold waits for it until" in answer


@pytest.mark.parametrize("shared_cluster", ["volcano"], indirect=True)
def test_behind_volcano_ranks_with_claims_return_but_are_not_evicted(cluster, plane):
    cluster.use_nodes(*GPU_NODES[1:])
    with GuidePeak(cluster, GPU_NODES, Supply.CLAIMS, "volcano") as peak:
        peak.train()
        before = peak.wait_for_ranks()
        cluster.use_nodes(*GPU_NODES)
        peak.serve()
        cluster.wait("chat", 1)

        peak.scale(2)

        consistently(peak.ranks, before.__eq__, for_s=10)
        assert "Volcano evicts nothing to free the devices" in cluster.report("doctor")

        peak.scale(0)
        eventually(lambda: cluster.pods("chat"), lambda pods: not pods)
        plane.request("DELETE", PODS)

        after = peak.wait_for_ranks()
        assert nodes_of(after) == nodes_of(before)
        assert not after.items() & before.items()


@pytest.mark.parametrize("shared_cluster", ["volcano"], indirect=True)
def test_a_replica_with_a_claim_beside_its_gpus_starts_after_the_eviction(cluster):
    cluster.use_nodes(*GPU_NODES[1:])
    with GuidePeak(cluster, GPU_NODES, Supply.CHANNEL, "volcano") as peak:
        # Volcano preempts only where the claim's device is free.
        for node in GPU_NODES:
            channels = channel_slice(node)
            (first,) = channels["spec"]["devices"]
            both = {"spec": {"devices": [first, first | {"name": "channel-1"}]}}
            cluster.plane.patch(f"{DRA}/resourceslices/{channels['metadata']['name']}", both)
        peak.train()
        before = peak.wait_for_ranks()
        cluster.use_nodes(*GPU_NODES)
        peak.serve()
        cluster.wait("chat", 1)

        peak.scale(2)

        cluster.wait("chat", 2)
        eventually(peak.ranks, lambda ranks: not ranks)

        peak.scale(0)

        assert nodes_of(peak.wait_for_ranks()) == nodes_of(before)


@pytest.mark.parametrize("shared_cluster", ["volcano"], indirect=True)
def test_ranks_with_only_claims_start_together_and_doctor_warns_of_older_volcanoes(cluster):
    cluster.use_nodes(GPU_NODES[0])
    with GuidePeak(cluster, GPU_NODES, Supply.ONLY_CLAIMS, "volcano") as peak:
        peak.train()
        eventually(lambda: cluster.nodes_of("train"), [None, None].__eq__)
        consistently(peak.ranks, lambda ranks: not ranks, for_s=10)
        assert "Before 1.16.1, Volcano may start" in cluster.report("doctor")

        cluster.use_nodes(*GPU_NODES)

        assert len(peak.wait_for_ranks()) == 2


@pytest.mark.parametrize("shared_cluster", ["volcano"], indirect=True)
def test_volcano_starts_no_backed_pod_and_doctor_says_so(cluster):
    cluster.use_nodes(*GPU_NODES)
    with GuidePeak(cluster, GPU_NODES, Supply.BACKED, "volcano") as peak:
        peak.train()
        eventually(lambda: cluster.nodes_of("train"), [None, None].__eq__)

        consistently(peak.ranks, lambda ranks: not ranks, for_s=10)
        assert "Only the DeviceClass gpu.nvidia.com supplies" in cluster.report("doctor")
