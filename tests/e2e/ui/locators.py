"""Finds the parts of the page."""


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
