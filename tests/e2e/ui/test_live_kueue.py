"""The live page beside the real Kueue, API server and kube-scheduler."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from playwright.sync_api import expect

from springtide.cli.main import run
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.kueue import API, collection, start_kueue
from tests.support.builders import manifests
from tests.support.builders.kueue import GPU, flavor, job, queue

pytestmark = [pytest.mark.kueue, pytest.mark.timeout(600)]


def test_suspended_job_waits_for_quota_and_then_counts_as_usage(planes, page, serve, capsys):
    plane = planes(PlaneOptions(has_controllers=True, grace_s=3600))
    start_kueue(plane, is_lean=True)
    node = manifests.node(**{GPU: "8"})
    node["metadata"]["labels"]["pool"] = "a"
    node["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    namespace = manifests.api_object("Namespace", "ml")
    for obj in (node, namespace, flavor("a"), *queue("q", {"a": 4}), job("first", "q", 1, 3)):
        plane.create(collection(obj), obj)
    cluster = "-A", f"--kubeconfig={plane.kubeconfig('admin')}"
    page.goto(f"{serve('kueue', *cluster)}#view=usage&rows=queues")
    expect(page.get_by_role("row").last.get_by_role("cell").nth(1)).to_have_text("3")

    second = job("second", "q", 2, 2)
    plane.create(collection(second), second)
    page.get_by_role("link", name="Waiting").click()

    row = page.get_by_role("row", name="ml/second")
    for text in "2 × 2 GPUs", "Waits for quota", "3 used, 1 left":
        expect(row).to_contain_text(text)
    # Playwright occupies this thread's event loop.
    with ThreadPoolExecutor(1) as pool:
        pool.submit(run, ["why", *cluster, "job/ml/second", "-o", "json"]).result()
    (verdict,) = json.loads(capsys.readouterr().out)["jobs"]
    expect(page.locator(".lead")).to_have_text(verdict["answer"])

    plane.patch(f"{API}/clusterqueues/q", queue("q", {"a": 8})[0])

    expect(page.get_by_role("main")).to_contain_text("No job is waiting")
    page.get_by_role("link", name="Overview").click()
    # No kubelet starts the pods, but they still have time for that.
    expect(page.locator("dt:text-is('Running') + dd")).to_have_text("7")
    page.close()
