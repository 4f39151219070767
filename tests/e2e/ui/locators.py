"""Finds the parts of the page."""

from playwright.sync_api import expect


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


def open_view(page, url):
    page.goto(url)
    page.wait_for_selector("main[aria-busy=false]")


def expect_answer(page, text):
    """Expect that the focus is on an answer with this text, and that its start is in sight."""
    answer = page.locator(".answer:focus")
    expect(answer).to_contain_text(text)
    expect(answer.locator("p").first).to_be_in_viewport(ratio=0.99)
