"""The panel "Under way" and the waiting ranks, in Chromium."""

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from tests.e2e.ui.locators import open_view, region, rows, stat
from tests.support.builders.peak import (
    EVENT,
    EXAMPLES,
    HOMES,
    RANKS,
    RECORDS,
    STATUS,
    dump,
    peak,
    reword,
)

pytestmark = pytest.mark.e2e

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture
def demo(serve):
    return serve("demo", EXAMPLES / "ml-platform", EXAMPLES / "ml-platform-peak")


@pytest.mark.parametrize("width", [1366, 390])
def test_demo_has_something_under_way_for_each_system(page, demo, width):
    page.set_viewport_size({"width": width, "height": 900})
    open_view(page, demo)
    panel = region(page, "Under way")

    expect(panel.locator("h3")).to_have_text(["New nodes", "Evicted jobs", "Draining replicas"])
    expect(panel).to_contain_text("For serving-prod/qwen-72b-instruct")
    expect(panel).to_contain_text(f"{HOMES[0]} Reserved used by serving-prod/chat")
    expect(panel).to_contain_text("chat-1: 12 requests left")
    expect(page.get_by_text("Incomplete")).to_have_count(0)
    assert panel.evaluate("(panel) => panel.scrollWidth <= panel.clientWidth")
    assert Axe().run(page).response["violations"] == []


def test_quiet_cluster_has_no_panel(page, serve):
    open_view(page, serve("quiet", EXAMPLES / "ml-platform"))

    expect(region(page, "Waste")).to_be_visible()
    expect(region(page, "Under way")).to_have_count(0)


def test_evicted_job_links_to_its_waiting_ranks(page, demo):
    open_view(page, demo)
    region(page, "Under way").get_by_role("link", name="research/bert-finetune").click()

    assert [row[2:] for row in rows(page, "Waiting ranks")] == [["Waiting", n] for n in HOMES]
    expect(stat(page, "Pending")).to_have_text("2")
    expect(page.get_by_text("Incomplete")).to_have_count(0)


@pytest.mark.parametrize("width", [1366, 390])
def test_gangs_view_lists_the_recent_evictions(page, demo, width):
    page.set_viewport_size({"width": width, "height": 900})
    page.goto(f"{demo}#view=gangs")
    panel = region(page, "Recent evictions")

    expect(panel).to_contain_text("~ is assumed")
    assert [row[1:] for row in rows(page, "Evicted workloads")] == [
        ["research/bert-finetune Job", "serving-prod/chat StatefulSet", "Preempt", "2", "8", "~4"]
    ]
    assert panel.evaluate("(panel) => panel.scrollWidth <= panel.clientWidth")
    assert Axe().run(page).response["violations"] == []


def test_a_damaged_list_of_evictions_is_reported_and_spoils_nothing_else(page, serve, tmp_path):
    objects = peak()
    objects[RECORDS]["data"]["recentEvictions"] = "{"
    (tmp_path / "cluster.json").write_bytes(dump(objects))
    page.goto(f"{serve('damaged', tmp_path)}#view=gangs")

    expect(region(page, "Recent evictions")).to_contain_text("cannot be read")
    expect(region(page, "Ranks")).to_be_visible()
    expect(page.get_by_text("Incomplete")).to_have_count(0)


def test_markup_in_an_event_and_in_the_record_of_a_job_without_pods_is_text(page, serve, tmp_path):
    objects = peak(STATUS, *RANKS, "Job/bert-finetune")
    objects[EVENT]["message"] += MARKUP
    reword(objects[RECORDS], "StatefulSet/serving-prod/chat", MARKUP)
    (tmp_path / "cluster.json").write_bytes(dump(objects))
    open_view(page, serve("markup", tmp_path))
    panel = region(page, "Under way")

    expect(panel.get_by_text(MARKUP)).to_have_count(2)
    panel.get_by_role("link", name="research/bert-finetune").click()
    expect(region(page, "Ranks")).to_contain_text(MARKUP)
    expect(region(page, "Recent evictions")).to_contain_text("img src=x")
    expect(page.locator("img")).to_have_count(0)
    assert [row[1:] for row in rows(page, "Waiting ranks")] == [["No pod yet", n] for n in HOMES]
