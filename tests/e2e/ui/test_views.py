"""Each view in Chromium, compared with the JSON of the other commands."""

import json
from pathlib import Path

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from bench import clusters
from bench.ui import write_cluster
from springtide.cli.main import run

pytestmark = pytest.mark.e2e

SUPER_POD = Path(__file__).parents[3] / "examples/super-pod"
MARKUP = "</script><img src=x onerror=alert(1)><!--$data"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cluster")
    write_cluster(folder, 40)
    return folder


@pytest.fixture
def url(serve, cluster):
    return serve("gpus", cluster)


@pytest.fixture
def cli(capsys):
    def report(*arguments):
        run([*map(str, arguments), "-o", "json"])
        return json.loads(capsys.readouterr().out)

    return report


def region(page, name):
    return page.get_by_role("region", name=name, exact=True)


def stat(scope, label):
    return scope.locator(f"dt:text-is('{label}') + dd")


def rows(scope, name):
    table = scope.get_by_role("table", name=name, exact=True)
    table.wait_for()
    while (more := table.locator("+ button")).count():
        more.click()
    return table.evaluate(
        "(t) => [...t.tBodies[0].rows].map((row) => [...row.cells].map((cell) => cell.textContent))"
    )


def first_cell_color(page):
    pixel = "(canvas) => [...canvas.getContext('2d').getImageData(1, 28, 1, 1).data]"
    return "rgb({}, {}, {})".format(*page.locator("canvas").first.evaluate(pixel))


def test_device_totals_equal_those_of_headroom(page, url, cli, cluster):
    types = [row for pool in cli("headroom", cluster)["pools"] for row in pool["devices"]]
    memory = sum(row["memoryUsedMib"] for row in types) / sum(row["memoryMib"] for row in types)

    page.goto(url)

    for label, field in {"Devices": "devices", "Idle": "unused", "Unhealthy": "unhealthy"}.items():
        expect(stat(page, label)).to_have_text(str(sum(row[field] for row in types)))
    expect(stat(page, "Memory allocated")).to_have_text(f"{int(memory * 100)}%")


def test_a_device_is_found_by_its_pod_and_survives_a_reload(page, url, cluster):
    items = json.loads((cluster / "cluster.json").read_text())["items"]
    pod = next(item["metadata"] for item in items if "GPU-00006-2,NVIDIA" in str(item))
    page.goto(url)

    page.get_by_label("Search").press_sequentially(pod["name"])
    expect(page.locator(".label")).to_have_text(["gpu-l4-00006"])
    page.locator("canvas").click(position={"x": 30, "y": 28})
    page.keyboard.press("ArrowRight")
    page.reload()

    expect(region(page, "Device")).to_contain_text("GPU-00006-2")
    assert rows(page, "Pods on the device")[0][0] == f"{pod['namespace']}/{pod['name']}"


def test_controls_regroup_and_recolor_the_heatmap(page, url):
    page.goto(url)
    expect(page.locator(".swatch.level5")).to_have_css("background-color", first_cell_color(page))

    page.get_by_label("Color by").select_option("Cores")
    page.get_by_label("Arrange by").select_option("Zone")

    expect(page.locator(".heatmap h3")).to_contain_text(["zone-0 20", "zone-1 10", "zone-2 10"])
    expect(page.locator(".swatch.level2")).to_have_css("background-color", first_cell_color(page))


def test_pending_pods_are_explained_as_by_why(page, url, cli, cluster):
    entries = cli("why", "-f", cluster)["pods"]
    assert [entry["fits"] for entry in entries].count(False) > 0
    page.goto(url)
    page.get_by_role("link", name="Pending pods").press("Enter")

    for entry in entries:
        page.get_by_role("link", name=entry["pods"][0]).click()

        for text in (
            entry["pods"][0],
            entry["answer"],
            *(change["text"] for change in entry["changes"]),
        ):
            expect(region(page, "Explanation")).to_contain_text(text)
        assert [row[1:] for row in rows(page, "Rejection reasons")] == [
            [str(len(verdict["nodes"])), verdict["sentence"] or "–"]
            for verdict in entry["verdicts"]
        ]
        reason = page.get_by_role("table", name="Rejection reasons").get_by_role("link").last
        reason.click()
        page.get_by_text("Show all nodes").wait_for()
        expect(reason.locator(".swatch")).to_have_css("background-color", first_cell_color(page))


def test_capacity_equals_plan_headroom_and_consolidate(page, url, cli, cluster):
    plan, headroom, removal = (cli(name, cluster) for name in ("plan", "headroom", "consolidate"))

    page.goto(f"{url}#view=capacity")

    expect(page.locator(".lead")).to_have_text([r["summary"] for r in (plan, removal, headroom)])
    assert [row[1] for row in rows(page, "Headroom by pod size")] == [
        f"{shape['more']:,}" for shape in headroom["asks"]
    ]
    assert [row[0] for row in rows(page, "Removable nodes")] == [
        node["name"] for node in removal["removable"]
    ]


def test_what_if_equals_a_plan_with_those_pods(page, url, cli, cluster, tmp_path):
    shape = {"shape": 99, "gpumem": 60_000, "gpucores": 10, "cpu": "2", "memory": "4Gi"}
    pods = [clusters.pod(9000 + index, shape, placed=None) for index in range(50)]
    (tmp_path / "pods.json").write_text(json.dumps({"kind": "List", "items": pods}))
    plan = cli("plan", cluster, tmp_path)
    page.goto(f"{url}#view=capacity")
    form = region(page, "What if")

    form.get_by_label("More pods").fill("50")
    form.get_by_label("Size").fill("gpu=1,gpumem=60000,gpucores=10,cpu=2,memory=4Gi")
    page.keyboard.press("Enter")

    assert form.locator(".lead").inner_text() == plan["summary"]
    expect(stat(form, "Price per hour")).to_have_text(f"{plan['price']:.2f}")
    assert [row[0] for row in rows(form, "New nodes")] == [
        node["name"] for group in plan["groups"] for node in group["nodes"]
    ]


def test_what_if_explains_an_invalid_size(page, url, errors):
    page.goto(f"{url}#view=capacity&size=gpumen%3D1")

    expect(region(page, "What if")).to_contain_text("Did you mean gpumem?")
    assert "400" in errors.pop()


def test_ranks_equal_the_gang_plan(page, serve, cli):
    jobs = {job["job"]: job for job in cli("gang", "plan", SUPER_POD)["jobs"]}
    page.goto(f"{serve('npus', SUPER_POD)}#view=gangs")
    expect(region(page, "Ranks")).to_contain_text(jobs["default/pretrain"]["message"])

    page.get_by_role("link", name="default/tune").click()

    assert [(*row[:3], row[4] == "Yes") for row in rows(page, "Ranks of the job")] == [
        (str(rank["rank"]), rank["pod"], rank["node"], rank["miss"] is None)
        for rank in jobs["default/tune"]["ranks"]
    ]
    expect(region(page, "Topology")).to_contain_text("Rank 0 sp1-n0")


@pytest.mark.parametrize("theme", ["light", "dark"])
def test_no_view_has_an_accessibility_violation(page, serve, theme):
    page.emulate_media(color_scheme=theme)
    page.goto(f"{serve('npus', SUPER_POD)}#node=sp1-n0&job=default/tune")
    page.locator("canvas").first.wait_for()

    for name in "Devices", "Pending pods", "Capacity", "Gangs":
        page.get_by_role("link", name=name).click()
        expect(page).to_have_title(f"{name} · Springtide")
        results = Axe().run(page)

        assert not results.violations_count, results.generate_report()


def test_an_export_works_offline_and_shows_markup_as_text(page, tmp_path):
    pod = clusters.pod(0, clusters.shapes(1)[0], placed=None)
    pod["metadata"]["annotations"] = {"nvidia.com/use-gputype": MARKUP}
    node = clusters.node(0, 1)
    (tmp_path / "cluster.json").write_text(json.dumps({"kind": "List", "items": [node, pod]}))
    assert run(["ui", str(tmp_path), "--export", str(tmp_path / "report.html")]) == 0
    page.context.set_offline(offline=True)

    page.goto((tmp_path / "report.html").as_uri())

    expect(stat(page, "Devices")).to_have_text("8")
    page.get_by_role("link", name="Pending pods").click()
    expect(page.get_by_role("main")).to_contain_text(MARKUP, ignore_case=True)
    expect(page.locator("img")).to_have_count(0)


def test_empty_views_name_the_missing_input(page, tmp_path):
    (tmp_path / "cluster.yaml").write_text("{apiVersion: v1, kind: Namespace, metadata: {name: a}}")
    assert run(["ui", str(tmp_path), "--export", str(tmp_path / "report.html")]) == 0
    missing = {"devices": "nodes", "pending": "pods", "capacity": "nodes or", "gangs": "gangs"}

    for view, kind in missing.items():
        page.goto(f"{(tmp_path / 'report.html').as_uri()}#view={view}")

        expect(page.get_by_role("main")).to_contain_text(f"The input has no {kind}")
