"""A selection gets its own answer, in sight and with the keyboard's focus."""

import json
import re

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from springtide.cli.main import run
from tests.e2e.ui.locators import expect_answer, open_view, region, rows
from tests.support.builders import applied
from tests.support.builders.peak import EXAMPLES

pytestmark = pytest.mark.e2e

FILES = EXAMPLES / "ml-platform", EXAMPLES / "ml-platform-peak"
WAITING = "StatefulSet/research/protein-folding"
RUNNING = "StatefulSet/serving-prod/chat"
MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture
def url(serve):
    return serve("demo", *FILES)


@pytest.fixture(scope="module")
def export(tmp_path_factory):
    path = tmp_path_factory.mktemp("export") / "report.html"
    assert run(["ui", *map(str, FILES), "--export", str(path)]) == 0
    return path.as_uri()


@pytest.fixture(params=[360, 1400])
def screen(request, page):
    page.set_viewport_size({"width": request.param, "height": 640})
    return page


@pytest.mark.parametrize(
    ("link", "text"),
    [
        (f"waiting&job={WAITING}", "It can never start"),
        (f"waiting&job={WAITING}&cause=Failing", "It can never start"),
        (f"waiting&job={RUNNING}", "StatefulSet serving-prod/chat has been scheduled"),
        ("waiting&job=Job/vision/gone", "It was not found"),
        ("waiting&pod=vision/gone-0", "It was not found"),
        ("gangs&job=research/bert-finetune.job", "Waiting"),
        ("gangs&job=research/gone.job", "It was not found"),
        ("devices&node=gone", "gone is not among the nodes"),
        ("devices&node=ip-10-42-8-77.ec2.internal", "serving-prod/chat-1"),
        ("capacity&count=2&devices=64", "can never start"),
    ],
)
def test_a_link_opens_at_its_own_answer(screen, url, link, text):
    open_view(screen, f"{url}#view={link}")

    expect_answer(screen, text)
    assert not Axe().run(screen).violations_count


def test_the_name_in_a_link_stays_text(page, url):
    open_view(page, f"{url}#view=waiting&job=Job/a/{MARKUP}")

    expect_answer(page, "It was not found")
    expect(region(page, "Verdict").locator("h3")).to_contain_text(MARKUP)
    expect(page.locator("img")).to_have_count(0)


@pytest.mark.parametrize(
    ("job", "text"), [(RUNNING, r"It has \d+ devices"), ("Job/vision/gone", "does not say")]
)
def test_an_export_says_what_it_knows_of_a_job_that_does_not_wait(page, export, job, text):
    open_view(page, f"{export}#view=waiting&job={job}")

    expect_answer(page, re.compile(text))


def test_a_click_on_a_job_goes_to_its_answer_and_a_search_keeps_the_focus(screen, url):
    open_view(screen, f"{url}#view=waiting")
    assert screen.evaluate("scrollY") == 0

    screen.get_by_role("button", name="See the answer").click()
    expect_answer(screen, "whisper-large-v3-batch")
    screen.get_by_role("link", name="research/protein-folding").click()
    expect_answer(screen, "It can never start")

    screen.get_by_label("Search").press_sequentially("whisper")
    expect(screen.get_by_label("Search")).to_have_value("whisper")
    expect(region(screen, "Verdict")).to_contain_text("protein-folding")


@pytest.mark.parametrize("view", ["devices", f"waiting&job={WAITING}", "gangs"])
def test_a_cell_and_its_answer_are_in_sight_together(screen, url, view):
    open_view(screen, f"{url}#view={view}")
    canvas, cursor = screen.locator("canvas").first, screen.locator(".cursor")

    canvas.click(position={"x": 8, "y": 28})
    expect_answer(screen, "ip-10-42")
    expect(cursor).to_be_in_viewport()

    screen.keyboard.press("Escape")
    before = screen.url
    screen.keyboard.press("ArrowRight")
    expect(screen).not_to_have_url(before)
    expect(canvas).to_be_focused()
    expect(screen.locator(".sheet h2")).to_be_in_viewport()
    screen.keyboard.press("Enter")
    expect_answer(screen, "ip-10-42")
    screen.get_by_role("button", name="Close").click()
    expect(screen.locator(".sheet")).to_have_count(0)


@pytest.mark.parametrize(
    ("view", "text", "found"),
    [
        ("waiting", "job/bert-finetune", "research/bert-finetune"),
        ("waiting", "Job research/bert-finetune", "research/bert-finetune"),
        ("waiting", "pod/protein-folding-0", "research/protein-folding"),
        ("usage&rows=workloads", "statefulset/chat", "serving-prod/chat"),
    ],
)
def test_the_search_finds_a_name_as_the_commands_print_it(page, url, view, text, found):
    open_view(page, f"{url}#view={view}")

    page.get_by_label("Search").fill(text)

    expect(page.get_by_role("table").first.locator("tbody tr")).to_have_text([re.compile(found)])


def test_capacity_begins_with_the_groups_of_consolidate(page, serve, capsys):
    cluster = EXAMPLES / "ml-platform"
    run(["consolidate", str(cluster)])
    printed = re.findall(r"(?m)^(\S+)  +(\d+ of \d+)  +(\S+)$", capsys.readouterr().out)

    open_view(page, f"{serve('quiet', cluster)}#view=capacity")

    assert len(printed) > 1
    expect(page.get_by_role("table").first).to_have_accessible_name("Groups to scale down")
    shown = rows(page, "Groups to scale down")
    assert [(name.split()[0], count, saves.lstrip("$")) for name, count, saves in shown] == printed


def test_cells_that_a_filter_hides_are_blank_and_idle_ones_are_not(page, url):
    open_view(page, f"{url}#view=devices&show=Idle&q=l40s")
    corners = """(canvas) => [0, 1, 2, 3].map((cell) =>
        `rgb(${canvas.getContext('2d').getImageData(38 * cell + 1, 22, 1, 1).data.slice(0, 3).join(', ')})`)"""

    colors = set(page.locator("canvas").first.evaluate(corners))

    background = "(element) => getComputedStyle(element).backgroundColor"
    assert colors == {page.locator(name).first.evaluate(background) for name in (".panel", ".idle")}
    expect(page.locator(".legend")).to_contain_text("Hidden by the filters")


def test_an_export_dates_its_data_and_all_times_name_their_zone(browser, export):
    with browser.new_page(timezone_id="Asia/Tokyo", viewport={"width": 360, "height": 640}) as page:
        page.clock.set_fixed_time("2026-12-30T12:00:00Z")

        open_view(page, export)

        expect(page.get_by_role("banner")).to_contain_text("3 days old")
        expect(page.get_by_role("contentinfo")).to_contain_text("from 2026-12-27 09:30:00 UTC")
        expect(region(page, "Under way")).to_contain_text("(2026-12-27 09:05 UTC)")
        for tab in page.locator("nav a").all():
            expect(tab).to_be_in_viewport(ratio=1)


def test_an_export_without_waiting_jobs_points_to_no_form(page, tmp_path):
    (tmp_path / "cluster.json").write_text(json.dumps(applied.node("a")))
    assert run(["ui", str(tmp_path), "--export", str(tmp_path / "report.html")]) == 0

    open_view(page, f"{(tmp_path / 'report.html').as_uri()}#view=waiting")

    expect(page.get_by_role("main")).to_contain_text("pass it to springtide why")
    expect(page.get_by_role("main")).not_to_contain_text("Capacity")
