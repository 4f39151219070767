"""The Waiting view beside `springtide why`, and every view on a phone."""

import json
import re
from pathlib import Path

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from springtide.cli.main import run
from tests.e2e.ui.locators import open_view, region, rows
from tests.support.builders.waiting_list import long_waiting_list

pytestmark = pytest.mark.e2e

EXAMPLE = Path(__file__).parents[3] / "examples/ml-platform"
MARKUP = "<img src=x onerror=alert(1)>"
PHONE_WIDTH = 360


@pytest.fixture
def url(serve):
    return serve("example", EXAMPLE)


@pytest.fixture
def why(capsys):
    def output(path, *arguments):
        run(["why", "-f", str(path), *arguments])
        return capsys.readouterr().out

    return output


def cells(text, pattern):
    return [re.split(r"  +", line) for line in text.splitlines() if re.search(pattern, line)]


def test_list_and_timelines_read_as_those_of_why(page, url, why):
    open_view(page, f"{url}#view=waiting")

    shown = rows(page, "Waiting jobs")

    assert shown[0][1:4] == ["1 × 8 H100", "13d", "Failing"]
    assert [[row[0].split()[0], *row[1:3], row[3].lower()] for row in shown[1:]] == cells(
        why(EXAMPLE), " × "
    )
    for name, kind in (row[0].split() for row in shown):
        page.get_by_role("link", name=name).click()
        expect(region(page, "Verdict").locator("h3").first).to_contain_text(name)
        timeline = cells(why(EXAMPLE, f"{kind}/{name}", "-o", "wide"), r"^\d{4}-\d\d-\d\dT")
        assert [row[::2] for row in timeline] == [[r[0], r[-1]] for r in rows(page, "Timeline")]


def test_cause_and_advice_of_a_job_of_one_pod_are_said_once(page, url):
    open_view(page, f"{url}#view=waiting&job=StatefulSet/research/protein-folding")

    text = page.get_by_role("main").text_content().lower()

    for phrase in "the largest eligible node has 1", "1 instead of 2", "drop the selector":
        assert text.count(phrase) == 1, phrase


def test_selected_job_of_a_long_list_has_the_advice_of_why(page, serve, why, tmp_path):
    path = tmp_path / "cluster.json"
    path.write_text(json.dumps(long_waiting_list()))
    open_view(page, f"{serve('long', path)}#view=waiting")

    for name in "default/train-0", "default/train-2":
        page.get_by_role("link", name=name).click()

        (job,) = json.loads(why(path, f"Job/{name}", "-o", "json"))["jobs"]
        expect(region(page, "Verdict").locator("h3").first).to_contain_text(name)
        advice = page.get_by_role("list", name="What would help").get_by_role("listitem")
        expect(advice).to_have_text([item["text"] for item in job["advice"]])
        expect(region(page, "Verdict")).not_to_contain_text("the whole job")


def test_event_in_a_timeline_stays_text(page, tmp_path):
    cluster = long_waiting_list()
    pod = cluster["items"][2]["metadata"]
    pod["creationTimestamp"] = "2026-01-01T00:00:00Z"
    event = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "e", "namespace": "default"},
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": pod["name"]},
        "type": "Warning",
        "reason": "NotTriggerScaleUp",
        "message": MARKUP,
        "source": {"component": "cluster-autoscaler"},
        "lastTimestamp": "2026-01-01T00:01:00Z",
    }
    cluster["items"].append(event)
    (tmp_path / "cluster.json").write_text(json.dumps(cluster))
    assert run(["ui", str(tmp_path), "--export", str(tmp_path / "report.html")]) == 0

    open_view(page, f"{(tmp_path / 'report.html').as_uri()}#view=waiting&pod=default/train-0")

    expect(page.get_by_role("table", name="Timeline")).to_contain_text(MARKUP)
    expect(page.locator("img")).to_have_count(0)
    # An export cannot check the advice of a long list.
    expect(region(page, "Verdict")).to_contain_text("To check what would start the whole job")


@pytest.mark.parametrize(
    ("view", "essential"),
    [
        ("overview", ".waste b"),
        ("usage", "[data-label='Cost per hour']"),
        ("usage&rows=nodes", "[data-label='Cost per hour']"),
        ("devices", "canvas"),
        ("waiting", "[data-label='Verdict'] .badge"),
        ("capacity", ".figures dd"),
    ],
)
def test_phone_shows_verdicts_and_costs_without_scrolling_sideways(page, url, view, essential):
    page.set_viewport_size({"width": PHONE_WIDTH, "height": 844})

    open_view(page, f"{url}#view={view}")

    boxes = [item.bounding_box() for item in page.locator(essential).all()]
    assert 0 < max(box["x"] + box["width"] for box in boxes) <= PHONE_WIDTH
    assert len({tab.bounding_box()["y"] for tab in page.locator("nav a").all()}) == 1
    assert page.locator("html, .panel").evaluate_all(
        "(all) => all.every((each) => each.scrollWidth <= each.clientWidth)"
    )
    results = Axe().run(page)
    assert not results.violations_count, results.generate_report()
