"""A replica moves for a stranded gang, with the real controllers of ReplicaSets, budgets and Services."""

import signal
import subprocess

import pytest

from springtide.model.move import MOVE_ANNOTATION
from tests.e2e.support.endpoints import never_fewer_endpoints
from tests.e2e.support.extender_process import EXECUTABLE
from tests.e2e.support.intercepting_proxy import RequestMatcher
from tests.e2e.support.peak_pools import OPTIONS, peak_bed
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]


def after(method, body, path="/pods"):
    return RequestMatcher(method=method, path=path, body=body, holds_response=True)


CREATE = after("POST", MOVE_ANNOTATION)
LOWEST_COST = after("PATCH", "-2147483647")
WRITES = {
    "create": CREATE,
    "bind": after("POST", '"Binding"', "/pods/chat-"),
    "ask": after("POST", '"Eviction"'),
    "cost": LOWEST_COST,
    "label": after("PATCH", "pod-template-hash"),
    "unmark": after("PATCH", f'{MOVE_ANNOTATION}":null'),
}


@pytest.fixture(scope="module")
def bed(planes, tmp_path_factory):
    with peak_bed(planes(OPTIONS), tmp_path_factory.mktemp("bed"), moves_replicas=True) as running:
        yield running


def serve(pool, replicas, **spec):
    spec |= {"replicas": replicas, "selector": {"matchLabels": {"app": "chat"}}}
    pool.apply("Deployment", {"template": pool.template("chat", gpus=4), **spec}, name="chat")


def strand(pool, **spec):
    """Leave two replicas on two of three nodes and a gang that needs two, with the scheduler off."""
    first = f"/api/v1/nodes/{pool.name}-0"
    for replicas in (1, 2):
        pool.add_nodes(1)
        serve(pool, replicas, **spec)
        eventually(lambda: len(pool.running("chat")), replicas.__eq__)
        pool.plane.patch(first, {"spec": {"unschedulable": replicas == 1}})
        consistently(lambda: len(pool.running("chat")), replicas.__eq__, for_s=0.5)
    stop(pool)
    pool.add_nodes(1)
    pool.apply("Job", pool.job_spec(2))
    eventually(lambda: pool.stored("Deployment")["status"].get("availableReplicas") == 2)
    eventually(lambda: len(pool.pods()) == 2)
    return names(pool)


def stop(pool):
    pool.plane.stop("gang", sig=signal.SIGKILL)
    pool.bed.is_running = False


def names(pool):
    pods = sorted(pool.pods("chat"), key=lambda pod: pod["spec"].get("nodeName", ""))
    return [pod["metadata"]["name"] for pod in pods]


def successors(pool):
    return [pod for pod in pool.pods("chat") if MOVE_ANNOTATION in pod["metadata"]["annotations"]]


def running_successors(pool):
    return [pod for pod in successors(pool) if pod in pool.running("chat")]


def output(pool, *arguments):
    command = [EXECUTABLE, *arguments, f"--kubeconfig={pool.plane.kubeconfig('admin')}"]
    return " ".join(
        subprocess.run(command, check=False, capture_output=True, text=True).stdout.split()
    )


def add_budget(pool, **spec):
    path = f"/apis/policy/v1/namespaces/{pool.name}/poddisruptionbudgets"
    spec |= {"selector": {"matchLabels": {"app": "chat"}}}
    pool.plane.create(path, {"metadata": {"name": "chat"}, "spec": spec})


def wait_until_moved(pool):
    eventually(pool.places, lambda places: len(places) == 2)
    eventually(lambda: not successors(pool) and len(pool.pods("chat")) == 2)
    assert len({pod["spec"]["nodeName"] for pod in pool.running("chat")}) == 1
    assert all(pod["metadata"]["ownerReferences"][0]["controller"] for pod in pool.pods("chat"))


def test_why_names_the_move_and_status_shows_it_until_the_gang_starts(pool):
    replica, _ = strand(pool)
    add_budget(pool, maxUnavailable=0)
    why = ("why", "job/train", "-n", pool.name)
    assert f"Moving {replica} to {pool.name}-1 would start it. With gang.move" in output(pool, *why)

    with never_fewer_endpoints(pool.plane, pool.name, 2):
        pool.bed.kubelets.loading.add(pool.name)
        pool.bed.start()
        shown = f"Moving {pool.name}/{replica} to {pool.name}-1 for Job/{pool.name}/train: Loading"
        eventually(lambda: output(pool, "gang", "status"), lambda text: shown in text)
        assert f"springtide-gang is moving {replica}" in output(pool, *why)
        pool.bed.kubelets.loading.clear()
        wait_until_moved(pool)

    assert replica not in names(pool)


@pytest.mark.parametrize("write", WRITES)
def test_a_new_leader_finishes_a_move_after_a_kill(pool, write):
    strand(pool)
    with never_fewer_endpoints(pool.plane, pool.name, 2):
        held = pool.bed.proxy.hold(WRITES[write])
        pool.bed.start()
        pool.bed.kill_at(held)
        pool.bed.start()
        wait_until_moved(pool)


@pytest.mark.parametrize("is_ready", [False, True])
def test_a_move_is_undone_after_an_edit_of_the_deployment_and_a_kill(pool, is_ready):
    before = strand(pool)
    add_budget(pool, minAvailable=3)  # It keeps the replica, even beside its successor.
    with never_fewer_endpoints(pool.plane, pool.name, 2):
        pool.bed.kubelets.loading = set() if is_ready else {pool.name}
        pool.bed.start()
        eventually(lambda: running_successors(pool))
        consistently(lambda: len(pool.running("chat")) == 3, for_s=3)
        held = pool.bed.proxy.hold(LOWEST_COST if is_ready else after("DELETE", ""))
        serve(pool, 2, revisionHistoryLimit=3)
        pool.bed.kill_at(held)
        eventually(lambda: names(pool), before.__eq__)
    pool.bed.kubelets.loading = set()


@pytest.mark.parametrize("is_ready", [False, True])
def test_cleanup_undoes_the_move_of_a_scheduler_that_is_gone(pool, is_ready):
    before = strand(pool)
    with never_fewer_endpoints(pool.plane, pool.name, 2):
        pool.bed.kubelets.loading = set() if is_ready else {pool.name}
        held = pool.bed.proxy.hold(WRITES["bind"])
        pool.bed.start()
        pool.bed.kill_at(held)
        eventually(lambda: running_successors(pool))
        # Otherwise `cleanup` would wait to see whether the scheduler still writes its status.
        stored = "/api/v1/namespaces/kube-system/configmaps?fieldSelector=metadata.name="
        for key in ("status", "cache"):
            pool.plane.request("DELETE", f"{stored}springtide-gang-{key}")

        assert "Undid the move of chat-" in output(pool, "cleanup")
        eventually(lambda: names(pool), before.__eq__)
    pool.bed.kubelets.loading = set()


@pytest.mark.parametrize("is_ready", [False, True])
def test_after_a_rollback_no_move_is_unfinished(pool, is_ready, tmp_path):
    before = strand(pool)
    with never_fewer_endpoints(pool.plane, pool.name, 2):
        pool.bed.kubelets.loading = set() if is_ready else {pool.name}
        held = pool.bed.proxy.hold(WRITES["bind"])
        pool.bed.start()
        pool.bed.kill_at(held)
        eventually(lambda: running_successors(pool))

        with pool.bed.rolled_back(tmp_path, once=lambda: not successors(pool)):
            consistently(lambda: names(pool), before.__eq__, for_s=2)
    pool.bed.kubelets.loading = set()


def test_a_replica_with_a_resource_claim_moves(pool):
    api, driver, plain = "/apis/resource.k8s.io/v1", "gpu.nvidia.com", pool.template

    def create(path, name, spec):
        pool.plane.create(f"{api}/{path}", {"metadata": {"name": name}, "spec": spec})

    def with_claim(app="train", *, gpus=8, **spec):
        claims = [{"name": "gpus", "resourceClaimTemplateName": f"gpus-{gpus}"}]
        template = plain(app, gpus=0, resourceClaims=claims, **spec)
        template["spec"]["containers"][0]["resources"]["claims"] = [{"name": "gpus"}]
        return template

    create(
        "deviceclasses",
        driver,
        {"selectors": [{"cel": {"expression": f"device.driver == '{driver}'"}}]},
    )
    for node in (f"{pool.name}-{index}" for index in range(3)):
        own = {"name": node, "generation": 1, "resourceSliceCount": 1}
        devices = [{"name": f"gpu-{index}"} for index in range(8)]
        create(
            "resourceslices",
            node,
            {"driver": driver, "nodeName": node, "pool": own, "devices": devices},
        )
    for count in (4, 8):
        request = {"name": "gpus", "exactly": {"deviceClassName": driver, "count": count}}
        spec = {"spec": {"devices": {"requests": [request]}}}
        create(f"namespaces/{pool.name}/resourceclaimtemplates", f"gpus-{count}", spec)
    pool.template = with_claim
    strand(pool)

    with never_fewer_endpoints(pool.plane, pool.name, 2):
        pool.bed.start()
        wait_until_moved(pool)


def test_a_successor_goes_with_its_deployment(pool):
    strand(pool)
    held = pool.bed.proxy.hold(CREATE)
    pool.bed.start()
    pool.bed.kill_at(held)
    eventually(lambda: successors(pool))

    pool.plane.request("DELETE", pool.path("Deployment", "chat"))

    eventually(lambda: not pool.pods("chat"))
