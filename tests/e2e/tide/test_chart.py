"""The right edge of the devices over time, in a browser whose clock is wrong."""

from anyio.from_thread import start_blocking_portal
from playwright.sync_api import expect

from tests.e2e.support.page_server import serve_page
from tests.support.builders.device_holders import custom, holder, owned
from tests.support.builders.gpu_clusters import GPU, plain_node
from tests.support.fakes.kube_api import KubeApi, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.processes import Processes

PODS, JOB = ("", "pods"), custom("batch/v1", "Job", "train", {}, {})


def test_time_advances_only_while_the_page_is_connected(page, errors, tmp_path):
    api = KubeApi(ObjectStore())
    api.store.create(("", "nodes"), "", plain_node("gpu", {GPU: 8}))
    api.store.create(PODS, "default", owned(holder("first", "gpu", 1), JOB))
    panel = page.get_by_role("region", name="Devices over time")
    page.clock.install(time="2001-01-01")

    def advances():
        before = panel.locator(".tide").inner_html()
        page.clock.run_for(12_000)
        return panel.locator(".tide").inner_html() != before

    with (
        start_blocking_portal() as portal,
        portal.wrap_async_context_manager(serve_api(api)) as address,
        Processes(tmp_path) as processes,
    ):
        access = kubeconfig(tmp_path / "config", address)
        page.goto(serve_page(processes, "ui", "-A", "--kubeconfig", access))
        expect(panel.locator(".legend span")).to_have_text(
            ["Inference 0", "Training 1", "Reserved 0", "Idle 7"]
        )
        assert advances()

    expect(page.get_by_role("alert")).to_contain_text("is lost")
    assert not advances()
    expect(panel.locator(".times")).not_to_contain_text("now")
    page.close()
    errors[:] = [error for error in errors if "net::ERR_" not in error]
