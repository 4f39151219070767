"""What commands make of the stored data of 0.7.0, as cases for `harness/command_cases.py`."""

from tests.compat.checks.commands_0_6_0 import objects_of
from tests.compat.freezing.writers_0_6_0 import INJECT
from tests.compat.freezing.writers_0_7_0 import CHAT, FIXTURES, TARGET_LOAD
from tests.compat.harness.autoscaler import COMPANION_STATUS
from tests.compat.harness.command_cases import JSON, report_of, with_and_without
from tests.compat.harness.files import read_json
from tests.compat.harness.stored_clusters import stored_objects, without_fields


def injected_items():
    return read_json(FIXTURES / "stored/injected-leader.json.gz")["items"]


def target_load(sources):
    command = f"{INJECT} {TARGET_LOAD}".split()
    variants = {
        "chart": [*command, "-f", CHAT, *JSON],
        "output": [*command, *sources.file(injected_items()), *JSON],
    }
    yield "objects: replicas inject --target-load", variants, objects_of


def drains(sources):
    stored = stored_objects(FIXTURES, "drains")

    def drifted(done):
        return [[node["name"], node["reason"]] for node in report_of(done)["driftedNodes"]]

    flags = ["--status-config-map-name", COMPANION_STATUS, *sources.live(stored), *JSON]
    yield "stored: driftedNodes", {"with": ["autoscaler", "status", *flags]}, drifted

    def removable(done):
        return [node["name"] for node in report_of(done)["removable"]]

    items = without_fields(stored, "budgets")
    variants = with_and_without("consolidate", sources.live, items, "scaleDown")
    yield "stored: scaleDown of only the groups that a companion drains", variants, removable
