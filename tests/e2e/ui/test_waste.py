"""The waste and the devices in Chromium, on a cluster with every state and a real Prometheus."""

import json
import shutil
import subprocess
import sys
from math import ceil

import numpy as np
import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from springtide.apps.usage.report import CardState
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from springtide.state.reporting.text import format_devices
from tests.e2e.ui.locators import open_view, region, rows, stat
from tests.support.builders.card_truth import MINUTES
from tests.support.builders.device_holders import cloud_node, holder
from tests.support.builders.every_state import (
    every_state_cluster,
    every_state_samples,
    memory_samples,
)
from tests.support.harness.prometheus_history import Series, prometheus_with

pytestmark = pytest.mark.e2e

LABELS = {"NotRunning": "Not running", "LowUse": "Low use"}
# Returns the node and the shape of each cell that is not hidden, at the map's largest scale.
SHOWN_CELLS = """() => {
    const hidden = getComputedStyle(document.documentElement).getPropertyValue("--panel");
    const hex = (pixel) => [0, 8, 16].map((n) => (256 + (pixel >> n & 255)).toString(16).slice(1));
    return [...document.querySelectorAll(".label")].flatMap((label) => {
        const context = label.parentNode.querySelector("canvas").getContext("2d");
        const [left, top] = [parseInt(label.style.left), parseInt(label.style.top)];
        return [0, 1, 2, 3].flatMap((cell) => {
            const image = context.getImageData(left + 38 * cell, top, 34, 34);
            const pixels = [...new Uint32Array(image.data.buffer)];
            if (!pixels[0] || `#${hex(pixels[0]).join("")}` === hidden) return [];
            const shape = pixels.map((pixel) => Number(pixel === pixels[0])).join("");
            return [[label.textContent.split(" ").at(-1), shape]];
        });
    });
}"""


@pytest.fixture(scope="module")
def measured(serve, tmp_path_factory):
    """The page's URL, and the command's report."""
    if (program := shutil.which("prometheus")) is None:
        pytest.skip("there is no prometheus on the path")
    folder, now_s = tmp_path_factory.mktemp("states"), int(MachineWallClock().unix_s())
    (folder / "cluster.json").write_text(json.dumps(every_state_cluster(now_s)))
    series = []
    for labels, values in (*every_state_samples(), *memory_samples()):
        is_there = ~np.isnan(values)
        series.append(Series(labels, now_s + 60 * MINUTES[is_there], values[is_there]))
    with prometheus_with(program, folder, series) as url:
        arguments = str(folder / "cluster.json"), "--prometheus", url, "--prometheus-window=4d"
        # Playwright occupies this thread's event loop, which the command needs for Prometheus.
        command = sys.executable, "-m", "springtide", "usage", *arguments, "-o", "json"
        output = subprocess.run(command, capture_output=True, check=True).stdout
        page_url = serve("states", *arguments)
    return page_url, json.loads(output)


@pytest.fixture
def url(measured):
    return measured[0]


@pytest.fixture
def usage(measured):
    return measured[1]


def label(name):
    return LABELS.get(name, name)


def all_items(page, title):
    panel = region(page, title)
    while (more := panel.get_by_role("button")).count():
        more.click()
    return panel.get_by_role("listitem")


def follow(page, link):
    """Open a link to the devices, and return the cells that it shows."""
    link.click()
    page.wait_for_selector("main[aria-busy=false] canvas")
    return page.evaluate(SHOWN_CELLS)


def test_total_tiles_and_lists_equal_the_command(page, url, usage):
    bill = usage["bill"]
    assert {row["state"] for row in bill["states"]} == set(CardState)

    open_view(page, url)

    expect(stat(page, "Wasted per month")).to_have_text(f"{bill['wasted']['monthlyPrice']:,.0f}")
    tiles = page.locator(".tiles div").evaluate_all(
        "(all) => all.map((tile) => [tile.className, ...[...tile.children].map((e) => e.textContent)])"
    )
    assert sorted(tiles[1:]) == sorted(
        [
            "wasted" if row["isWaste"] else "",
            label(row["state"]),
            format_devices(row["cost"]["devices"]),
            f"{row['cost']['monthlyPrice']:,.0f} per month",
        ]
        for row in bill["states"]
    )
    expect(region(page, "Waste").locator(".lead")).to_have_text(usage["summary"])
    expect(region(page, "Waste")).not_to_contain_text("Checking")
    for title, items in ("Waste", usage["waste"]), ("Not waste", usage["notWaste"]):
        expect(all_items(page, title)).to_have_text(list(map(item_text, items)))
    prices = region(page, "Waste").locator("li > b").all_text_contents()
    listed = sum(int(text.split()[0].replace(",", "")) for text in prices)
    assert listed == pytest.approx(bill["wasted"]["monthlyPrice"], abs=1)
    assert rows(page, "Device-hours")[0][-1] == "80 GiBof 320 GiB"


def item_text(item):
    (kind, _, name), cost = item["owner"].partition("/"), item["cost"]
    return (
        f"{label(item['kind'])} {name} {kind}{cost['monthlyPrice']:,.0f} per month"
        f"{format_devices(cost['devices'])} × {item['models'][0]}: {item['problem']}"
        + item["remedy"].replace("`", "")
    )


def test_each_tile_links_to_its_devices(page, url, usage):
    bill = usage["bill"]
    costs = {label(row["state"]): row["cost"] for row in bill["states"]}

    for name, cost in (costs | {"Wasted per month": bill["wasted"]}).items():
        open_view(page, f"{url}#view=overview")
        cells = follow(page, stat(page, name).get_by_role("link"))

        # One device is partly running and partly not, so both tiles show it.
        assert len(cells) == ceil(cost["devices"]), name


@pytest.mark.parametrize(("title", "field"), [("Waste", "waste"), ("Not waste", "notWaste")])
def test_each_item_links_to_its_devices_and_its_problem(page, url, usage, title, field):
    for index, item in enumerate(usage[field]):
        open_view(page, f"{url}#view=overview")
        cells = follow(page, all_items(page, title).nth(index).get_by_role("link"))

        assert len(cells) == ceil(item["cost"]["devices"]), item
        assert {node for node, _ in cells} == set(item["nodes"])
        expect(region(page, "Only the devices of this item")).to_contain_text(item_text(item))
        expect(region(page, "Device").get_by_role("heading").nth(1)).to_contain_text(cells[0][0])


def test_link_of_an_item_that_is_gone_shows_no_device(page, url):
    open_view(page, f"{url}#view=devices&kind=NotRunning&owner=Pod/default/busy")

    expect(page.get_by_role("main")).to_contain_text("no longer lists Pod/default/busy")
    expect(page.locator("canvas")).to_have_count(0)
    assert len(follow(page, page.get_by_role("link", name="Show all devices"))) == 38


@pytest.mark.parametrize("theme", ["light", "dark"])
def test_each_state_has_a_legend_a_filter_and_its_own_shape(page, url, theme):
    page.emulate_media(color_scheme=theme)
    open_view(page, f"{url}#view=devices")
    shapes = {}

    for state in CardState:
        expect(page.locator(".legend")).to_contain_text(label(state))
        page.get_by_role("combobox", name="Show").select_option(label=label(state))
        expect(page.locator(".state b")).to_have_text(
            # The first device that counts as not running does so only in part.
            "Running." if state is CardState.NOT_RUNNING else f"{label(state)}."
        )
        shapes[state] = page.evaluate(SHOWN_CELLS)[-1][1]

    # These two are plain, and differ in lightness.
    assert shapes.pop(CardState.IDLE) == shapes[CardState.RUNNING]
    assert len(set(shapes.values())) == len(shapes)


def test_healthy_cluster_has_no_other_state_and_no_doubts(page, tmp_path):
    items = [cloud_node("h100-0", "p5.48xlarge", 8), holder("train", "h100-0", 8)]
    (tmp_path / "cluster.json").write_text(json.dumps({"kind": "List", "items": items}))
    assert run(["ui", str(tmp_path), "--export", str(tmp_path / "report.html")]) == 0

    open_view(page, (tmp_path / "report.html").as_uri())

    expect(page.locator(".tiles dt")).to_have_text(["Wasted", "Running"])
    expect(region(page, "Waste")).to_contain_text("WasteRunning pods have all 8 devices.")
    expect(region(page, "Not waste")).to_have_count(0)
    stat(page, "Running").get_by_role("link").click()
    expect(page.locator(".legend span")).to_have_text(["Running"])
    expect(page.locator(".state")).to_have_text("Running. A running pod has it.")
    expect(page.locator(".fault")).to_have_count(0)
    page.get_by_role("link", name="Capacity").click()
    expect(region(page, "Scale-down")).not_to_contain_text("Prometheus")


@pytest.mark.parametrize(
    ("selection", "texts"),
    [
        ("q=busy&show=Running", ["It works now.", "Peak use97%", "in use20,480 of 81,920 MiB"]),
        ("q=nightly&show=Running", ["A sample last showed work 5", "Peak use100%"]),
        ("q=notebook&show=Unused", ["No sample has shown work in the last 4 days."]),
        ("q=blind&show=Unused", ["but maybe not of this one."]),
        ("q=crashing&show=NotRunning", ["Not running.", "The pod is in CrashLoopBackOff."]),
        ("q=disputed&show=Running", ["Prometheus shows work, although no pod should run"]),
        ("q=neighbor&show=Running", ["Another holder's part is wasted.", "neighbor: The pod is"]),
    ],
)
def test_device_panel_has_the_fault_and_the_samples(page, url, selection, texts):
    open_view(page, f"{url}#view=devices&{selection}")

    for text in texts:
        expect(region(page, "Device")).to_contain_text(text)


def test_unused_device_names_its_pod_only_if_that_is_known(page, url):
    open_view(page, f"{url}#view=devices&show=Unused")

    pods = [row[0] for row in rows(page, "Pods on these devices")]
    assert pods == ["default/quiet", "default/notebook"]
    expect(region(page, "Device")).to_contain_text("It is not known which of the node's pods")
    expect(region(page, "Device")).not_to_contain_text("default/")


def test_scale_down_warns_of_work_that_only_the_samples_show(page, url):
    open_view(page, f"{url}#view=capacity")

    expect(region(page, "Scale-down")).to_contain_text("Prometheus shows work on odd-0, stray-0")


@pytest.mark.parametrize("theme", ["light", "dark"])
def test_overview_and_devices_are_accessible_and_fit_a_phone(page, url, theme):
    page.emulate_media(color_scheme=theme)
    page.set_viewport_size({"width": 390, "height": 844})

    for view in "overview", "devices&kind=NotRunning&owner=Pod/default/crashing":
        open_view(page, f"{url}#view={view}")
        expect(page).to_have_title(f"{view.partition('&')[0].title()} · Springtide")
        page.wait_for_selector("main[aria-busy=false]")
        results = Axe().run(page)

        assert not results.violations_count, results.generate_report()
        assert (
            page.locator("html, .panel").evaluate_all(
                "(all) => all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.ariaLabel)"
            )
            == []
        )
