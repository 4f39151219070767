"""Each view in Chromium, compared with the JSON of the other commands."""

import json
import shutil
from pathlib import Path

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from bench import clusters
from bench.ui import write_cluster
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from tests.e2e.ui.locators import open_view, region, rows, stat
from tests.e2e.ui.mixed_cluster import write_mixed_cluster
from tests.support.builders.device_holders import cloud_node, holder, waiting
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node, stored
from tests.support.builders.measured_week import DAY, week_cluster, week_series
from tests.support.builders.scale_down import oversized_pool, running_pod
from tests.support.harness.prometheus_history import prometheus_with

pytestmark = pytest.mark.e2e

EXAMPLES = Path(__file__).parents[3] / "examples"
SUPER_POD = EXAMPLES / "super-pod"
MARKUP = "</script><img src=x onerror=alert(1)><!--$data"
VIEWS = "Overview", "Usage", "Devices", "Waiting", "Capacity", "Gangs"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cluster")
    write_cluster(folder, 40)
    return folder


@pytest.fixture
def url(serve, cluster):
    return serve("gpus", cluster)


@pytest.fixture(scope="module")
def mixed(tmp_path_factory):
    folder = tmp_path_factory.mktemp("mixed")
    write_mixed_cluster(folder)
    return folder


@pytest.fixture
def mixed_url(serve, mixed):
    return serve("mixed", mixed)


@pytest.fixture
def cli(capsys):
    def report(*arguments):
        run([*map(str, arguments), "-o", "json"])
        return json.loads(capsys.readouterr().out)

    return report


def cards(scope, name):
    """Return the name and the pods of each node."""
    items = scope.get_by_role("list", name=name, exact=True)
    items.wait_for()
    while (more := items.locator("+ button")).count():
        more.click()
    return items.locator("li").evaluate_all(
        "(all) => all.map((li) => [...li.querySelectorAll('b, .pod')].map((e) => e.textContent))"
    )


def first_cell_color(page):
    pixel = "(canvas) => [...canvas.getContext('2d').getImageData(1, 28, 1, 1).data]"
    return "rgb({}, {}, {})".format(*page.locator("canvas").first.evaluate(pixel))


def test_overview_has_the_totals_of_usage_and_ranks_the_findings(page, mixed_url, cli, mixed):
    usage, plan, removal = (cli(name, mixed) for name in ("usage", "plan", "consolidate"))

    open_view(page, mixed_url)

    for row in usage["bill"]["states"]:
        label = row["state"].replace("NotRunning", "Not running")
        expect(stat(page, label)).to_have_text(f"{row['cost']['devices']:g}")
    wasted = usage["bill"]["wasted"]["monthlyPrice"]
    expect(stat(page, "Wasted per month")).to_have_text(f"${wasted:,.0f}")
    findings = region(page, "Needs attention").get_by_role("listitem")
    expect(findings.get_by_role("heading")).to_have_text(
        [
            "Failing: 1 job",
            "Never starts: 1 job",
            "Not ready: 1 node, 8 devices unavailable",
            "Waits for quota: 1 job",
            "Device faults: 1 node, 1 device unavailable",
            "Cordoned: 1 node, 4 devices unavailable",
            "Scale up by 2 nodes",
        ]
    )
    expect(findings.nth(6)).to_contain_text(plan["summary"])
    expect(region(page, "Waste")).to_contain_text(
        f"{len(removal['removable'])} removable nodes cost {removal['monthlySaving']:,.0f} USD"
    )
    findings.nth(2).get_by_role("link").click()
    (row,) = rows(page, "Nodes")
    assert (row[0].startswith("h100-11 Not ready"), row[2:5]) == (True, ["0", "0", "8"])


def test_overview_ranks_the_waste_and_links_to_its_owners(page, tmp_path):
    spot = {"eks.amazonaws.com/capacityType": "SPOT"}
    items = [
        *(cloud_node(f"h100-{n}", "p5.48xlarge", gpus) for n, gpus in enumerate([8, 8, 8, 0])),
        cloud_node("t4-0", "g4dn.xlarge", 1, spot),
        holder("serve", "h100-0", 6),
        holder("train", "h100-1", 8, main=waiting("CrashLoopBackOff")),
        holder("tune", "h100-2", 8, main=waiting(MARKUP)),
    ]
    (tmp_path / "cluster.json").write_text(json.dumps({"kind": "List", "items": items}))
    assert run(["ui", str(tmp_path), "--export", str(tmp_path / "report.html")]) == 0
    url, waste = (tmp_path / "report.html").as_uri(), region(page, "Waste").get_by_role("listitem")

    open_view(page, url)

    expect(stat(page, "Wasted per month")).to_have_text("at least $130,582")
    expect(stat(page, "Not running")).to_have_text("16")
    expect(waste.locator("h3, b")).to_have_text(
        [
            *("Unavailable h100-3 Node", "$40,179 per month"),
            *("Not running default/train Pod", "$40,179 per month"),
            *("Not running default/tune Pod", "$40,179 per month"),
            *("Idle h100 NodeGroup", "$10,045 per month"),
            *("Idle t4 NodeGroup", "no price"),
        ]
    )
    expect(waste.nth(1).locator("code")).to_have_text("kubectl logs -n default train -c main")
    expect(waste.nth(2)).to_contain_text(f"8 × H100: 1 pod is in {MARKUP}.")
    assert not Axe().run(page).violations_count
    waste.nth(0).get_by_role("link").click()
    expect(region(page, "Device")).to_contain_text("It has 8 devices but offers none.")
    page.go_back()
    waste.nth(1).get_by_role("link").click()
    expect(page.locator(".label")).to_have_text(["h100-1"])
    expect(region(page, "Device")).to_contain_text("default/train: The pod is in CrashLoopBackOff.")
    page.go_back()
    waste.nth(2).get_by_role("link").click()
    expect(region(page, "Device")).to_contain_text(f"The pod is in {MARKUP}.")
    expect(page.locator("img")).to_have_count(0)
    page.go_back()
    waste.nth(3).get_by_role("link").click()
    expect(page.locator(".label")).to_have_text(["h100-0"])


@pytest.mark.parametrize("name", ["Namespaces", "Workloads", "Queues"])
def test_usage_equals_the_command(page, mixed_url, cli, mixed, name):
    expected = cli("usage", mixed)[name.lower()]
    page.goto(f"{mixed_url}#view=usage")

    page.get_by_role("link", name=name).click()

    shown = [
        [float(cell.split()[0].replace(",", "").lstrip("$")) for cell in row[1:5]]
        for row in rows(page, name)
    ]
    assert len(expected) > 1
    assert shown == [
        pytest.approx(
            [row["devices"], row["pods"], row["memoryMib"] / 1024, row["price"]], rel=0.01
        )
        for row in expected
    ]


def test_nodes_are_searched_and_sorted(page, mixed_url, cli, mixed):
    nodes = [node for node in cli("usage", mixed)["nodes"] if node["models"] == ["NVIDIA-L4"]]
    page.goto(f"{mixed_url}#view=usage&rows=nodes")

    page.get_by_label("Search").fill("nvidia-l4")
    for order, is_descending in ("descending", True), ("ascending", False):
        page.get_by_role("button", name="Idle", exact=True).click()

        expect(page.locator("th[aria-sort]")).to_have_attribute("aria-sort", order)
        assert [[row[0].split()[0], *row[2:5]] for row in rows(page, "Nodes")] == [
            [str(node[field]) for field in ("name", "allocated", "idle", "unavailable")]
            for node in sorted(nodes, key=lambda node: node["idle"], reverse=is_descending)
        ]


def test_heatmap_shows_broken_nodes_as_unavailable(page, mixed_url):
    page.goto(f"{mixed_url}#view=devices&show=Unavailable")

    expect(page.locator(".label")).to_have_text(
        ["Not ready h100-11", "Degraded l4-6", "Cordoned l4-9"]
    )


def test_waiting_jobs_have_the_verdicts_of_why(page, mixed_url, cli, mixed):
    names = "statefulset/search/rerank", "job/speech/tts"
    verdicts = cli("why", "-f", mixed, *names)["jobs"]
    research = next(row for row in cli("headroom", mixed)["queues"] if row["queue"] == "research")

    open_view(page, f"{mixed_url}#view=waiting")

    failing, never, queued, scaling = rows(page, "Waiting jobs")
    assert failing[3:5] == ["Failing", "See the answer"]
    assert (never[1], never[3:5]) == ("1 × 6 L4", ["Never starts", verdicts[0]["cause"]["text"]])
    assert queued[3:] == [
        "Waits for quota",
        "The queue research/main lacks quota for 16 more GPUs.",
        f"research/mainh100: {research['used']} used, {research['quotaLeft']} left",
    ]
    assert scaling[3:5] == ["Needs new nodes", verdicts[1]["cause"]["text"]]
    for verdict in verdicts:
        page.get_by_role("link", name=verdict["job"].partition("/")[2]).click()
        expect(region(page, "Verdict").locator(".lead")).to_have_text(verdict["answer"])
        advice = page.get_by_role("list", name="What would help").get_by_role("listitem")
        expect(advice).to_have_text([item["text"] for item in verdict["advice"]])


def test_a_device_is_found_by_its_pod_and_survives_a_reload(page, url, cluster):
    items = json.loads((cluster / "cluster.json").read_text())["items"]
    pod = next(item["metadata"] for item in items if "GPU-00006-2,NVIDIA" in str(item))
    page.goto(f"{url}#view=devices")

    page.get_by_label("Search").press_sequentially(pod["name"])
    expect(page.locator(".label")).to_have_text(["gpu-l4-00006"])
    page.locator("canvas").click(position={"x": 50, "y": 28})
    page.keyboard.press("Escape")
    page.keyboard.press("ArrowRight")
    page.reload()

    expect(region(page, "Device")).to_contain_text("GPU-00006-2")
    assert rows(page, "Pods on the device")[0][0] == f"{pod['namespace']}/{pod['name']}"


def test_controls_regroup_and_recolor_the_heatmap(page, url):
    page.goto(f"{url}#view=devices")
    expect(page.locator(".swatch.level5")).to_have_css("background-color", first_cell_color(page))

    page.get_by_label("Color by").select_option("Cores")
    page.get_by_label("Arrange by").select_option("Zone")

    expect(page.locator(".heatmap h3")).to_contain_text(["zone-0 20", "zone-1 10", "zone-2 10"])
    expect(page.locator(".swatch.level2")).to_have_css("background-color", first_cell_color(page))


def test_pending_pods_are_explained_as_by_why(page, url, cli, cluster):
    entries = cli("why", "-f", cluster)["pods"]
    assert [entry["fits"] for entry in entries].count(False) > 0

    for entry in entries:
        page.goto(f"{url}#view=pending&pod={entry['pods'][0]}")

        # A change is either among the job's advice, as a sentence, or listed for the pod.
        for change in entry["changes"]:
            expect(region(page, "Verdict")).to_contain_text(change["text"], ignore_case=True)
        expect(region(page, "Verdict")).to_contain_text(entry["message"])
        assert [row[1:] for row in rows(page, "Rejection reasons")] == [
            [str(len(verdict["nodes"])), verdict["sentence"] or "–"]
            for verdict in entry["verdicts"]
        ]
        reason = page.get_by_role("table", name="Rejection reasons").get_by_role("link").last
        reason.click()
        page.get_by_text("Show all nodes").wait_for()
        expect(reason.locator(".swatch")).to_have_css("background-color", first_cell_color(page))


def test_capacity_equals_plan_headroom_and_consolidate(page, mixed_url, cli, mixed):
    plan, headroom, removal = (cli(name, mixed) for name in ("plan", "headroom", "consolidate"))

    open_view(page, f"{mixed_url}#view=capacity")

    expect(page.locator(".lead")).to_have_text([removal["summary"], plan["summary"]])
    assert cards(page, "New nodes") == new_nodes(plan)
    if len(removal["removable"]) > 5:
        page.get_by_text("nodes and their moves").click()
    assert cards(page, "Removable nodes") == [
        [node["name"], *(f"{move['pod']}→ {move['node']}" for move in node["moves"])]
        for node in removal["removable"]
    ]
    assert [row[1] for row in rows(page, "Headroom by pod size")] == [
        f"{shape['more']:,}" for shape in headroom["asks"]
    ]
    assert rows(page, "Groups of the autoscaler")[0][:5] == ["h100", "Scaling up", "11", "14", "2"]


def new_nodes(plan):
    return [[node["name"], *node["pods"]] for group in plan["groups"] for node in group["nodes"]]


def test_what_if_equals_a_plan_with_those_pods(page, url, cli, cluster, tmp_path):
    shape = {"shape": 99, "gpumem": 60_000, "gpucores": 0, "cpu": "2", "memory": "4Gi"}
    pods = [clusters.pod(9000 + index, shape, placed=None) for index in range(50)]
    # Like those of the form, they are not created yet, and so queue behind the stored pods.
    for pod in pods:
        del pod["status"], pod["metadata"]["uid"], pod["metadata"]["creationTimestamp"]
    (tmp_path / "pods.json").write_text(json.dumps({"kind": "List", "items": pods}))
    plan = cli("plan", cluster, tmp_path)
    page.goto(f"{url}#view=capacity")
    form = region(page, "What if")

    fields = {"Pods": "50", "Device memory, MiB": "60000", "CPUs each": "2", "Memory, GiB": "4"}
    for label, value in fields.items():
        form.get_by_label(label, exact=True).fill(value)
    page.keyboard.press("Enter")

    form.get_by_text("The plan for all pending pods").click()
    leads = [plan["moves"]["summary"], f"Without moves: {plan['summary']}"]
    expect(form.locator(".lead")).to_contain_text(leads)
    expect(stat(form, "Cost per hour")).to_have_text(f"{plan['price']:.2f}")
    assert [card[0] for card in cards(form, "New nodes")] == [node[0] for node in new_nodes(plan)]


def test_pasted_manifest_gets_the_verdict_of_why(page, mixed_url, cli, mixed, tmp_path):
    manifest = (EXAMPLES / "job-check/jobs/sweep.yaml").read_text()
    manifest = manifest.replace("name: research", "name: main").replace(": ml", ": speech")
    (tmp_path / "job.yaml").write_text(manifest)
    (verdict,) = cli("why", "-f", mixed, "-f", tmp_path, "job/speech/sweep")["jobs"]
    page.goto(f"{mixed_url}#view=capacity")
    form = region(page, "What if")

    form.get_by_role("link", name="A manifest").click()
    form.get_by_role("textbox").fill(manifest)
    form.get_by_role("button", name="Check").click()

    expect(form).to_contain_text(verdict["answer"].removeprefix("It"))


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
def test_no_view_has_an_accessibility_violation_or_overflows(page, serve, mixed_url, theme):
    page.emulate_media(color_scheme=theme)
    page.set_viewport_size({"width": 1024, "height": 768})
    details = {
        "Usage": "&rows=nodes&sort=Idle",
        "Devices": "&node=l4-6",
        "Gangs": "&job=default/tune",
    }

    for name in VIEWS:
        url = serve("npus", SUPER_POD) if name == "Gangs" else mixed_url
        page.goto(f"{url}#view={name.lower()}{details.get(name, '')}")
        expect(page).to_have_title(f"{name} · Springtide")
        page.wait_for_selector("main[aria-busy=false]")
        results = Axe().run(page)

        assert not results.violations_count, results.generate_report()
        assert page.locator("html, .panel").evaluate_all(
            "(all) => all.every((each) => each.scrollWidth <= each.clientWidth)"
        ), name


def test_overview_shows_measured_use_and_its_gaps(page, serve, tmp_path):
    if (program := shutil.which("prometheus")) is None:
        pytest.skip("there is no prometheus on the path")
    dump = tmp_path / "cluster.json"
    dump.write_text(json.dumps(week_cluster()))
    series = week_series(int(MachineWallClock().unix_s()), first=-3 * DAY // 2)
    with prometheus_with(program, tmp_path, series) as url:
        open_view(page, serve("measured", dump, "--prometheus", url, "--prometheus-window=2d"))

    chart = region(page, "Measured use")
    expect(stat(page, "Unused")).to_have_text("4")
    expect(region(page, "Not waste")).to_contain_text("Low use serve/light Pod")
    expect(region(page, "Waste")).not_to_contain_text("serve/light")
    expect(chart.get_by_role("img")).to_have_count(24)
    expect(chart.get_by_role("img", name="no samples").first).to_be_visible()
    expect(region(page, "Waste")).to_contain_text("Unused lab/notebook Pod")
    uses = {row[0]: row[-1] for row in rows(page, "Device-hours")}
    assert (uses["mig"], uses["honor"]) == ("30%", "0%")
    assert not Axe().run(page).violations_count


def test_an_export_works_offline_and_shows_markup_as_text(page, tmp_path):
    pod = clusters.pod(0, clusters.shapes(1)[0], placed=None)
    pod["metadata"]["annotations"] = {"nvidia.com/use-gputype": f"{MARKUP}\u202e"}
    node = clusters.node(0, 1)
    (tmp_path / "cluster.json").write_text(json.dumps({"kind": "List", "items": [node, pod]}))
    assert run(["ui", str(tmp_path), "--export", str(tmp_path / "report.html")]) == 0
    page.context.set_offline(offline=True)

    page.goto((tmp_path / "report.html").as_uri())

    expect(stat(page, "Idle")).to_have_text("8")
    page.get_by_role("link", name="Waiting").click()
    expect(page.get_by_role("main")).to_contain_text(f"{MARKUP}\\u202e", ignore_case=True)
    expect(page.locator("img")).to_have_count(0)


def test_empty_views_name_the_missing_input(page, tmp_path):
    (tmp_path / "cluster.yaml").write_text("{apiVersion: v1, kind: Namespace, metadata: {name: a}}")
    assert run(["ui", str(tmp_path), "--export", str(tmp_path / "report.html")]) == 0
    missing = dict.fromkeys(("overview", "usage", "devices"), "nodes")
    missing |= {"waiting": "pods", "capacity": "nodes or", "gangs": "gangs"}

    for view, kind in missing.items():
        page.goto(f"{(tmp_path / 'report.html').as_uri()}#view={view}")

        expect(page.get_by_role("main")).to_contain_text(f"The input has no {kind}")


def test_a_cheaper_node_and_the_cost_of_a_rule_are_shown(page, serve, tmp_path):
    protected = cloud_node("b-1", "m5.xlarge", 0)
    protected["metadata"]["annotations"] = {"karpenter.sh/do-not-disrupt": "true"}
    objects = [*oversized_pool(running_pod("web", "a-1", {GPU: 1})), protected]
    (tmp_path / "cluster.json").write_text(json.dumps(objects))

    open_view(page, serve("oversized", tmp_path))

    item = region(page, "Needs attention").get_by_role("listitem")
    expect(item).to_contain_text("Replace 1 node with a cheaper type")
    expect(item).to_contain_text("$11,156 less per month at list prices")
    page.get_by_role("link", name="Capacity", exact=True).click()
    assert rows(page, "Cheaper nodes") == [["a-1", "gpu-g5.xlarge", "$15.28 per hour"]]
    ((rule, remedy),) = rows(page, "What each rule costs")
    assert rule == "DoNotDisruptAnnotation keeps 1 node, for $140 per month"
    assert remedy == "Remove the nodes' karpenter.sh/do-not-disrupt annotation."


def test_a_node_that_can_be_emptied_is_reused_and_not_bought(page, serve, tmp_path):
    objects = [node_groups(a={}), stored("llm", {GPU: 4})]
    for name in "a-0", "a-1":
        objects += [plain_node(name, {GPU: 4}), running_pod(f"web-{name}", name, {GPU: 1})]
    (tmp_path / "cluster.json").write_text(json.dumps(objects))

    open_view(page, serve("fragmented", tmp_path))

    headings = region(page, "Needs attention").get_by_role("listitem").get_by_role("heading")
    expect(headings).to_have_text(["Empty 1 node for 1 pending pod"])
    page.get_by_role("link", name="Capacity", exact=True).click()
    assert cards(page, "Nodes to reuse") == [["a-0", "Evict default/web-a-0"]]
