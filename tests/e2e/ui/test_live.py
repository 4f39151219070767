"""The page on a cluster that changes, fails and recovers."""

import pytest
from anyio.from_thread import start_blocking_portal
from playwright.sync_api import expect

from bench import clusters
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import PODS, a_pod
from tests.support.builders.gpu_clusters import GPU
from tests.support.builders.half_used import HALF_USED
from tests.support.fakes.kube_api import ApiReply, KubeApi, serve_api
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.list_server import PATHS, kubeconfig
from tests.support.fakes.object_store import ObjectStore

pytestmark = pytest.mark.e2e


@pytest.mark.smoke
def test_a_pod_waits_on_a_real_cluster_and_then_counts_as_usage(planes, page, serve):
    plane = planes(PlaneOptions(has_controllers=True))
    node = FakeNode(name="gpu", capacity={"cpu": "8", "memory": "32Gi", "pods": "110", GPU: "4"})
    running = page.locator("dt:text-is('Running') + dd")

    with running_fleet(plane, [node]):
        plane.create(PODS, a_pod("holder", limits=({GPU: "3"},), nodeName="gpu"))
        page.goto(serve("real", "-A", "--kubeconfig", plane.kubeconfig("admin")))
        expect(running).to_have_text("3")

        plane.create(PODS, a_pod("train", limits=({GPU: "2"},)))
        page.get_by_role("link", name="Waiting 1", exact=True).click()
        expect(page.get_by_role("main")).to_contain_text("default/train")
        expect(page.get_by_role("table", name="Timeline")).to_contain_text("Pod train: created")

        plane.request("DELETE", f"{PODS}/holder", {"gracePeriodSeconds": 0})
        page.get_by_role("link", name="Overview").click()
        expect(running).to_have_text("2")
    page.close()


def test_the_page_follows_the_cluster_and_marks_stale_data(
    page, serve, processes, errors, tmp_path
):
    api = KubeApi(ObjectStore())
    api.store.create(("", "nodes"), "", clusters.node(0, 1))
    api.scripted += [("/api/v1/resourcequotas", ApiReply(status=403))] * 100
    placed = "gpu-a100-80g-00000", "GPU-00000-0"
    pod = clusters.pod(0, clusters.shapes(1)[0], placed=placed, memory_mib=2048)
    device, alert = page.get_by_role("region", name="Device", exact=True), page.get_by_role("alert")

    with (
        start_blocking_portal() as portal,
        portal.wrap_async_context_manager(serve_api(api)) as address,
    ):
        url = serve("live", "-A", "--kubeconfig", kubeconfig(tmp_path / "config", address))
        page.goto(f"{url}#view=devices&node={placed[0]}")
        expect(device).to_contain_text("No pods.")
        expect(page.get_by_role("main")).to_contain_text("forbidden: resourcequotas")

        portal.call(api.store.create, ("", "pods"), "team-0", pod)
        expect(device).to_contain_text("2,048 of 81,920 MiB")

        portal.call(api.scripted.extend, [("/api/v1/pods", ApiReply(status=503))] * 100)
        portal.call(api.fail_watches, "end")
        expect(alert).to_contain_text("Stale data. pods")

        portal.call(api.store.delete, ("", "pods"), "team-0", pod["metadata"]["name"], {})
        portal.call(api.scripted.clear)
        expect(device).to_contain_text("No pods.")
        expect(alert).to_be_empty()

        assert processes.stop("live") == 0
        expect(alert).to_contain_text("The connection to springtide ui is lost")
        expect(device).to_contain_text(placed[1])

    # A kind that is not installed is not watched.
    absent = [request.path for request in api.requests if request.path.endswith("/nodepools")]
    assert len(absent) == len(set(absent))
    page.close()
    errors[:] = [error for error in errors if "ERR_CONNECTION_REFUSED" not in error]


@pytest.mark.parametrize(
    ("forbidden", "advice"),
    [("ResourceQuota", "1 node can go"), ("PodDisruptionBudget", "too incomplete to say")],
)
def test_the_page_promises_a_saving_only_if_it_may_list_budgets(
    forbidden, advice, page, serve, tmp_path
):
    api = KubeApi(ObjectStore())
    for item in HALF_USED:
        resource = "", f"{item['kind'].lower()}s"
        api.store.create(resource, item["metadata"].get("namespace", ""), item)
    api.scripted += [(PATHS[forbidden], ApiReply(status=403))] * 100

    with (
        start_blocking_portal() as portal,
        portal.wrap_async_context_manager(serve_api(api)) as address,
    ):
        url = serve(forbidden, "--kubeconfig", kubeconfig(tmp_path / "config", address))
        page.goto(url)
        expect(page.get_by_role("main")).to_contain_text(advice)
        page.close()
