"""The form "What if" in Chromium: whose answer it shows, when, and for which input."""

import json
from pathlib import Path

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from springtide.cli.main import run
from tests.e2e.ui.locators import open_view, region
from tests.support.builders import applied
from tests.support.builders.workloads import as_list

pytestmark = pytest.mark.e2e

EXAMPLE = Path(__file__).parents[3] / "examples/ml-platform"
MARKUP = "<img src=x onerror=alert(1)>"
OUTDATED = "Outdated"


@pytest.fixture
def form(page, serve):
    open_view(page, f"{serve('example', EXAMPLE)}#view=capacity")
    return region(page, "What if")


def paste(form, *objects):
    form.get_by_role("link", name="A manifest").click()
    form.get_by_role("textbox").fill(as_list(objects))
    form.get_by_role("button", name="Check").click()


def test_a_broken_job_is_reported_beside_one_that_starts(page, form, tmp_path, capsys):
    broken, with_claim = applied.job(name="broken"), applied.job(0, name="reader")
    limits = broken["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]
    limits["memory"] = MARKUP
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    with_claim["spec"]["template"]["spec"]["volumes"] = [volume]
    objects = applied.service(1, applied.template(0)), broken, with_claim
    (tmp_path / "new.json").write_text(as_list(objects))
    run(["why", "-f", str(EXAMPLE), "-f", str(tmp_path / "new.json"), "-o", "json"])
    jobs = json.loads(capsys.readouterr().out)["jobs"]

    paste(form, *objects)

    expect(form.locator(".lead")).to_contain_text([job["answer"][2:] for job in jobs])
    assert [job["verdict"] for job in jobs] == ["StartsNow", "Unknown", "Unknown"]
    expect(form.locator("div.warning")).to_contain_text(f'"{MARKUP}" is not a quantity')
    expect(form.get_by_text("Not evaluated: volumes.persistentVolumeClaim")).to_be_visible()
    expect(page.locator("img")).to_have_count(0)
    assert not Axe().run(page).violations_count


def test_the_plan_is_requested_only_when_its_section_opens(page, form):
    paths = []
    page.on("request", lambda request: paths.append(request.url.split("?")[0].split("/", 3)[3]))

    form.get_by_role("button", name="Check").click()
    summary = form.get_by_text("The plan for all pending pods")
    expect(summary).to_be_visible()
    assert paths == ["what-if"]

    for _ in range(3):
        summary.click()
    expect(form.get_by_text("Pending pods", exact=True)).to_be_visible()
    assert paths == ["what-if", "what-if/plan"]


def test_a_changed_field_outdates_the_answer_until_it_is_changed_back_or_checked(page, form):
    form.get_by_label("Pods", exact=True).fill("1")
    form.get_by_label("Devices each").fill("2")
    form.get_by_role("button", name="Check").click()
    expect(form.locator(".lead")).to_contain_text("starts now")
    expect(form).not_to_contain_text(OUTDATED)

    form.get_by_label("Model").select_option("NVIDIA-A10G")
    expect(form).to_contain_text(OUTDATED)
    assert not Axe().run(page).violations_count
    form.get_by_label("Model").select_option("Any")
    expect(form).not_to_contain_text(OUTDATED)

    form.get_by_label("Model").select_option("NVIDIA-A10G")
    form.get_by_role("button", name="Check").click()
    for _ in "asked", "reloaded":
        expect(form.locator(".lead")).to_contain_text("can never start")
        expect(form.get_by_label("Model")).to_have_value("NVIDIA-A10G")
        expect(form).not_to_contain_text(OUTDATED)
        page.reload()


def test_typed_text_survives_other_views_and_outdates_its_answer(page, form):
    paste(form, applied.job(0))
    expect(form.locator(".lead")).to_contain_text("starts now")
    form.get_by_role("textbox").fill("kind: half typed")
    form.get_by_role("link", name="More pods").click()
    expect(form.locator(".lead")).to_have_count(0)
    form.get_by_label("CPUs each").press_sequentially(".5")
    cpus = form.get_by_label("CPUs each").input_value()

    page.get_by_role("link", name="Usage", exact=True).click()
    page.get_by_role("link", name="Capacity", exact=True).click()

    expect(form.get_by_label("CPUs each")).to_have_value(cpus)
    assert "." in cpus
    form.get_by_role("link", name="A manifest").click()
    expect(form.get_by_role("textbox")).to_have_value("kind: half typed")
    expect(form).to_contain_text(OUTDATED)


def test_a_slow_answer_does_not_replace_that_of_a_later_question(page, form):
    held = []
    page.route("**/what-if?*count=1&*", lambda route: held.append(route))  # noqa: PLW0108 - Playwright marks its handlers
    for count in "1", "3":
        form.get_by_label("Pods", exact=True).fill(count)
        form.get_by_role("button", name="Check").click()
    expect(form.locator(".lead")).to_contain_text("3 pods")

    with page.expect_request_finished():
        held[0].continue_()
    form.get_by_text("The plan for all pending pods").click()

    expect(form.locator(".lead").first).to_contain_text("3 pods")


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ("count=0", "The count of pods must be a whole number from 1 to 10,000."),
        ("count=1&cpu=two", '"two" is not a quantity; use a value such as 500m or 16Gi.'),
        ("count=1&devices=1&model=B200", "use one of"),
    ],
)
def test_a_link_with_a_bad_field_gets_a_sentence(page, serve, errors, fields, message):
    page.goto(f"{serve('example', EXAMPLE)}#view=capacity&{fields}")

    expect(region(page, "What if").locator(".warning")).to_contain_text(message)
    assert "400" in errors.pop()
