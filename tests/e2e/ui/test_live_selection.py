"""An open page follows one job on a real API server, with its controllers and the gang scheduler."""

import pytest
from playwright.sync_api import expect

from springtide.base.annotations import REPLICA
from springtide.edge.machine import MachineWallClock
from springtide.replicas.wire.pod_marks import WORK_LEFT, WorkLeft, encode_work_left
from tests.e2e.support.peak_pools import OPTIONS, peak_bed
from tests.e2e.support.stopping_kubelets import pod_path
from tests.e2e.ui.locators import expect_answer, open_view, region, rows
from tests.support.builders.workloads import as_list, manifest
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]


@pytest.fixture(scope="module")
def bed(planes, tmp_path_factory):
    with peak_bed(planes(OPTIONS), tmp_path_factory.mktemp("bed")) as running:
        yield running


@pytest.fixture
def pool(bed):
    with bed.pool() as created:
        yield created


@pytest.fixture
def url(serve, bed, page):
    page.set_viewport_size({"width": 360, "height": 640})
    return serve("real", "-A", "--kubeconfig", bed.plane.kubeconfig("admin"))


def test_a_selected_job_is_followed_until_it_starts_ends_and_is_deleted(pool, page, url):
    pool.scheduler_name = "default-scheduler"
    pool.add_nodes(1)
    pool.begin_peak()
    pool.apply("Job", pool.job_spec(1, {"gpus": 64}), name="other")
    pool.apply("Job", pool.job_spec(1), name="mine")
    open_view(page, f"{url}#view=waiting")
    page.get_by_role("link", name=f"{pool.name}/mine").click()
    expect_answer(page, "It waits for")
    subject = f"Job {pool.name}/mine"

    pool.end_peak()
    expect_answer(page, f"{subject} has been scheduled")
    assert [row[0] for row in rows(page, "Waiting jobs")] == [f"{pool.name}/other Job"]

    (pod,) = eventually(pool.running, bool)
    pool.bed.kubelets.end(pod, 0)
    expect_answer(page, f"{subject} has succeeded")

    pool.plane.request("DELETE", pool.path("Job", "mine"), {"propagationPolicy": "Background"})
    expect_answer(page, "It was not found")


def test_an_evicted_gang_is_followed_until_it_has_returned_and_ended(pool, page, url):
    pool.train_job(2)
    open_view(page, url)

    pool.begin_peak()
    region(page, "Under way").get_by_role("link", name=f"{pool.name}/train").click()
    expect_answer(page, f"Deployment/{pool.name}/chat")
    expect(page.get_by_role("table", name="Waiting ranks").get_by_role("link")).to_have_text(
        [pool.home["0"], pool.home["1"]]
    )

    pool.end_peak()
    expect_answer(page, "2 of 2")

    pool.finish()
    pool.plane.request("DELETE", f"/api/v1/namespaces/{pool.name}/pods")
    expect_answer(page, f"Job {pool.name}/train has succeeded")


def test_a_draining_replica_is_followed_to_its_device_until_it_is_gone(pool, page, url):
    pool.scheduler_name = "default-scheduler"
    pool.add_nodes(1)
    template = pool.template("chat", gpus=2, stop_s=120, terminationGracePeriodSeconds=120)
    template["metadata"]["annotations"][REPLICA] = "0"
    spec = {"replicas": 1, "selector": {"matchLabels": {"app": "chat"}}, "template": template}
    pool.apply("Deployment", spec, name="chat")
    (pod,) = eventually(lambda: pool.running("chat"), bool)
    open_view(page, f"{url}#view=capacity&input=manifest")
    # The stored Deployment has one of these three pods.
    update = manifest("apps/v1", "Deployment", spec | {"replicas": 3}, "chat", namespace=pool.name)
    page.get_by_role("textbox").fill(as_list([update]))
    page.get_by_role("button", name="Check").click()
    expect_answer(page, "(2 pods of 2 GPUs; 1 more scheduled) starts now")
    page.get_by_role("link", name="Overview").click()

    pool.apply("Deployment", spec | {"replicas": 0}, name="chat")
    left = encode_work_left(WorkLeft(7, MachineWallClock().unix_s()))
    pool.plane.patch(pod_path(pod), {"metadata": {"annotations": {WORK_LEFT: left}}})
    expect(region(page, "Under way")).to_contain_text("7 requests left")
    region(page, "Under way").get_by_role("link", name=pod["spec"]["nodeName"]).click()
    expect_answer(page, f"{pod['metadata']['name']} is draining")
    expect(page.locator(".legend")).to_contain_text("Its pod is draining")

    pool.bed.kubelets.end(pod, 0)
    expect_answer(page, "No pods.")
    expect(page.locator(".legend")).not_to_contain_text("draining")
