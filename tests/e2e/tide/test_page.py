"""The page shows each phase of a tide soon after the cluster has it."""

# ruff: noqa: T201

import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from playwright.sync_api import expect

from tests.e2e.support.browser import open_page
from tests.e2e.support.tide.bed import running_bed
from tests.e2e.support.tide.history import INFERENCE, TRAINING, Kind, Phase
from tests.e2e.support.tide.narration import print_record
from tests.e2e.support.tide.runner import play
from tests.e2e.support.tide.scenario import Scenario

pytestmark = [pytest.mark.linux, pytest.mark.timeout(900)]

DELAY_S_MAX = 10
POLL_MS = 250
WIDTHS_PX = (390, 1366)
TIDE, UNDER_WAY, GANGS = "Devices over time", "Under way", "Gangs"
PANELS = """() => Object.fromEntries(
  [...document.querySelectorAll("section[aria-label]")].map((e) => [e.ariaLabel, e.innerText]))"""
OVERFLOWING = """() => [document.documentElement, ...document.querySelectorAll(".panel")]
  .filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.ariaLabel ?? "the page")"""

FIRST, LAST = 0, -1
# What happens: which record of a phase says so, and what a part of the page then reads.
# Inference has 4 devices for each replica, and a shared card; two from the peak on. Training has 16.
EVERY_TIDE = {
    "training starts": ((Phase.START, Kind.POD_BOUND, TRAINING, LAST), TIDE, r"Training 16\b"),
    "service grows": ((Phase.PEAK, Kind.POD_BOUND, INFERENCE, FIRST), TIDE, r"Inference 9\b"),
    "service peaks": ((Phase.PEAK, Kind.POD_BOUND, INFERENCE, LAST), TIDE, r"Inference 1[34]\b"),
    "service shrinks": ((Phase.EBB, Kind.POD_GONE, INFERENCE, LAST), TIDE, r"Inference 6\b"),
    "replica drains": (
        (Phase.EBB, Kind.POD_DRAINS, INFERENCE, FIRST),
        UNDER_WAY,
        r"Draining replicas.*llm-2",
    ),
}
EVICTION = Phase.PEAK, Kind.POD_EVICTED, TRAINING, FIRST
RETURN = Phase.EBB, Kind.POD_BOUND, TRAINING, LAST
FULL_POOL = {
    "eviction is marked": (
        EVICTION,
        TIDE,
        r"Job default/train evicted for StatefulSet default/llm",
    ),
    "eviction is listed": (EVICTION, UNDER_WAY, r"Evicted jobs.*default/train"),
    "gang is evicted": (EVICTION, GANGS, r"[Ee]victed for StatefulSet"),
    "nodes are reserved": ((Phase.PEAK, Kind.POD_GONE, TRAINING, LAST), TIDE, r"Reserved 12\b"),
    "training returns": (RETURN, TIDE, r"Training 16 Reserved 0\b"),
    "gang runs again": (RETURN, GANGS, r"train\S* Running 2 Pending 0"),
    "nothing is under way": (RETURN, UNDER_WAY, r"^$"),
}
PURCHASE = Phase.PEAK, Kind.NODE_ADDED, "whole", FIRST
REMOVAL = Phase.EBB, Kind.NODE_REMOVED, "whole", FIRST
POOL_WITH_ROOM = {
    "purchase is marked": (PURCHASE, TIDE, r"now \+[^+]* 1 node added to whole"),
    "purchase is listed": (PURCHASE, UNDER_WAY, r"New nodes whole 1 node"),
    "purchase names its job": (PURCHASE, UNDER_WAY, r"coming: whole-\w+ For default/llm"),
    "gang keeps running": (PURCHASE, GANGS, r"train\S* Running"),
    "node is removed": (REMOVAL, TIDE, r"Idle 4 Other 0\b"),
    "nothing is under way": (REMOVAL, UNDER_WAY, r"^$"),
}
SCREENSHOTS = {
    "purchase is listed": "purchase",
    "service peaks": "peak",
    "replica drains": "ebb",
}


class Viewer:
    """Records the overview, the Gangs tab and the cluster's history by one clock."""

    def __init__(self, overview, gangs, folder):
        self.overview, self.gangs, self.folder = overview, gangs, folder
        self.records, self.readings, self.overflowing = [], [], set()
        self._phase = Phase.START

    def on_record(self, record):
        print_record(record)
        if record.kind is Kind.PHASE:
            self._phase = record.name
        self.records.append((time.monotonic(), [self._phase, record.kind, record.group]))

    def read(self):
        self.overview.wait_for_timeout(POLL_MS)
        texts = self.overview.evaluate(PANELS) | {GANGS: self.gangs.inner_text("main")}
        texts = {name: " ".join(text.split()) for name, text in texts.items()}
        with (self.folder / "page.log").open("a") as log:
            for name, text in texts.items():
                if not self.readings or self.readings[-1][1].get(name) != text:
                    print(time.strftime("%X"), self._phase, f"{name}: {text}", file=log)
        self.readings.append((time.monotonic(), texts))

    def delay_s(self, cause, part, pattern):
        """Return the time from a record until the page matched, or None if it has not."""
        *wanted, index = cause
        times_s = [at_s for at_s, record in self.records if record == wanted]
        for at_s, texts in self.readings if times_s else ():
            if at_s >= times_s[index] and re.search(pattern, texts.get(part, "")):
                return round(at_s - times_s[index], 1)
        return None

    def screenshot(self, name):
        for width in WIDTHS_PX:
            path = self.folder / f"{name}-{width}.png"
            if not path.exists():
                self.overview.set_viewport_size({"width": width, "height": 900})
                self.overview.screenshot(path=path, full_page=True)
                self.overflowing.update(self.overview.evaluate(OVERFLOWING))


@pytest.mark.parametrize("can_buy", [False, True], ids=["full", "buys"])
def test_page_shows_each_phase_within_ten_seconds(can_buy, page, browser, errors, tmp_path):
    phases = EVERY_TIDE | (POOL_WITH_ROOM if can_buy else FULL_POOL)
    with (
        running_bed(Scenario(can_buy=can_buy, has_hold=not can_buy), tmp_path) as bed,
        open_page(browser, errors) as gangs,
        page,
        ThreadPoolExecutor(1) as pool,
    ):
        url, viewer = bed.serve_page(), Viewer(page, gangs, tmp_path)
        page.goto(url)
        gangs.goto(f"{url}#view=gangs")
        expect(page.get_by_role("main")).to_have_attribute("aria-busy", "false")

        tide = pool.submit(play, bed, viewer.on_record)
        while not tide.done() or time.monotonic() < viewer.records[-1][0] + DELAY_S_MAX:
            viewer.read()
            for phase in SCREENSHOTS.keys() & phases:
                if viewer.delay_s(*phases[phase]) is not None:
                    viewer.screenshot(SCREENSHOTS[phase])
        viewer.screenshot("end")

    delays_s = {name: viewer.delay_s(*phase) for name, phase in phases.items()}
    print(f"Delays in seconds: {delays_s}\nThe screenshots and page.log are in {tmp_path}")
    assert {promise: faults for promise, faults in tide.result().items() if faults} == {}
    assert [name for name, delay in delays_s.items() if delay is None or delay > DELAY_S_MAX] == []
    assert viewer.readings[-1][1][TIDE].count("evict") == (0 if can_buy else 1)
    assert not any("Check the kubelet" in texts["Waste"] for _, texts in viewer.readings)
    assert viewer.overflowing == set()
