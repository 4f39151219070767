"""`gang run` with the chart's permissions, beside the real ReplicaSet and Job controllers."""

import signal

import pytest

from tests.e2e.support.bulk import NODE_GRACE_S
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.npu_cluster import NpuCluster
from tests.e2e.support.rbac import grant
from tests.e2e.support.volcano_cluster import DEPLOYMENTS, USERS, chart_permissions
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(400)]
JOBS = "/apis/batch/v1/namespaces/default/jobs"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
SETTINGS = "configurations: [{name: init-params, arguments: {return-hold: 24h}}]"


class JobCluster(NpuCluster):
    def start_scheduler(self):
        self.start("gang", "run", kubeconfig=self.plane.kubeconfig("run"))
        eventually(lambda: self.metric("gang", "leader"), bool, timeout_s=60)

    def train(self, name, size):
        rule = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
        spec = {
            "completionMode": "Indexed",
            "completions": size,
            "parallelism": size,
            "podFailurePolicy": {"rules": [rule]},
            "template": self._template(name, "training", restartPolicy="Never"),
        }
        self.plane.create(JOBS, {"metadata": {"name": name}, "spec": spec})

    def serve(self, size):
        template = self._template("chat", "inference")
        spec = {"replicas": size, "selector": {"matchLabels": {"app": "chat"}}}
        body = {"metadata": {"name": "chat"}, "spec": spec | {"template": template}}
        self.plane.create(DEPLOYMENTS, body)
        self.wait("chat", size)

    def scale(self, name, size):
        self.patch(f"{DEPLOYMENTS}/{name}", {"spec": {"replicas": size}})
        self.wait(name, size)

    def reset(self):
        for path in (JOBS, DEPLOYMENTS, DEPLOYMENTS.replace("deployments", "replicasets")):
            self.plane.request("DELETE", path, {"propagationPolicy": "Background"})
        super().reset()
        eventually(lambda: self.report("gang", "status"), lambda text: "evicted for" not in text)
        assert "forbidden" not in self.plane.processes.log("gang").read_text()

    def _remove_pod(self, path, uid):
        self.patch(f"{path}/status", {"metadata": {"uid": uid}, "status": {"phase": "Failed"}})
        super()._remove_pod(path, uid)

    def _template(self, name, priority, **spec):
        spec |= {"schedulerName": self.scheduler_name, "priorityClassName": priority}
        pod = GangCluster().add_pod(name, image=name, spec=spec)
        return {"metadata": {"labels": {"app": name}}, "spec": pod["spec"]}


@pytest.fixture(scope="module")
def shared_cluster(planes, tmp_path_factory):
    plane = planes(PlaneOptions(has_controllers=True, grace_s=NODE_GRACE_S, users=USERS))
    folder = tmp_path_factory.mktemp("peaks")
    with JobCluster(plane, nodes=10).kubelets() as cluster:
        plane.create("/api/v1/namespaces", {"metadata": {"name": "volcano-system"}})
        grant(plane, chart_permissions(folder))
        cluster.config = folder / "volcano-scheduler.conf"
        cluster.config.write_text(SETTINGS)
        cluster.start_scheduler()
        yield cluster


@pytest.fixture
def cluster(shared_cluster):
    """A full cluster: gangs of four and two nodes, and four replicas."""
    for name, size in (("large", 4), ("small", 2)):
        shared_cluster.train(name, size)
        shared_cluster.wait(name, size)
    shared_cluster.serve(4)
    yield shared_cluster
    shared_cluster.reset()


@pytest.mark.parametrize("run", range(4))
def test_one_scale_out_evicts_only_the_gang_that_is_enough(cluster, run):
    before = [pod["metadata"]["uid"] for pod in cluster.pods("small")]

    cluster.scale("chat", 7)

    assert [pod["metadata"]["uid"] for pod in cluster.pods("small")] == before, run
    assert all(cluster.nodes_of("small"))
    assert not any(cluster.nodes_of("large"))


def deny_pods(plane, app):
    """Keep a job without pods, as a back-off does. Return the path whose deletion ends that."""
    pods = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    matches = {"resourceRules": [pods], "objectSelector": {"matchLabels": {"app": app}}}
    policy = {"matchConstraints": matches, "validations": [{"expression": "false"}]}
    binding = {"policyName": app, "validationActions": ["Deny"]}
    plane.create(
        f"{ADMISSION}/validatingadmissionpolicies", {"metadata": {"name": app}, "spec": policy}
    )
    plane.create(
        f"{ADMISSION}/validatingadmissionpolicybindings",
        {"metadata": {"name": app}, "spec": binding},
    )
    return f"{ADMISSION}/validatingadmissionpolicybindings/{app}"


def test_a_home_is_kept_while_its_job_has_no_pods_and_across_a_crash(cluster):
    home = cluster.nodes_of("large")
    denial = deny_pods(cluster.plane, "large")
    cluster.scale("chat", 7)
    eventually(
        lambda: cluster.report("gang", "status"),
        lambda text: "evicted for Deployment/default/chat; previous node" in text,
    )
    at_peak = cluster.report("why", "job/large")
    cluster.scale("chat", 0)
    cluster.cordon([name for name in cluster.objects.nodes if name not in home])
    cluster.train("newcomer", 2)
    cluster.plane.stop("gang", sig=signal.SIGKILL)
    cluster.start_scheduler()
    eventually(
        lambda: cluster.report("gang", "status"),
        lambda text: "reserved for the evicted job default/large" in text,
    )
    assert not cluster.pods("large")

    cluster.plane.request("DELETE", denial)
    eventually(lambda: cluster.nodes_of("large"), home.__eq__, timeout_s=180)

    assert cluster.nodes_of("newcomer") == [None, None]
    assert "It was evicted for Deployment default/chat." in at_peak


def test_doctor_warns_of_a_surge_pod_only_if_the_update_needs_it(cluster):
    assert "maxSurge" not in cluster.report("doctor")

    strategy = {"rollingUpdate": {"maxUnavailable": 0}}
    cluster.patch(f"{DEPLOYMENTS}/chat", {"spec": {"strategy": strategy}})

    assert "maxSurge" in cluster.report("doctor")
