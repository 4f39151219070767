"""The files `stored/NAME.cluster.json.gz`: the objects that a release left in a fake cluster."""

import json
import re
from datetime import datetime, timedelta

from tests.compat.harness.clock import DAY_S, now_s
from tests.compat.harness.files import create_json, read_json
from tests.compat.harness.objects import name_of

UNIX_TIME = re.compile(r"\b1\d{9}\b")
DATE_TIME = re.compile(r"\d{4}-\d\d-\d\d(?P<separator>[T ])\d\d:\d\d:\d\d")


def stored_objects(fixtures, name) -> list[dict]:
    """Return the objects, with their times moved forward as if they had just been written."""
    stored = read_json(fixtures / f"stored/{name}.cluster.json.gz")
    age_s = int(now_s() - stored["savedAt"])

    def move_unix_time(match):
        number = int(match[0])
        is_time = abs(number - stored["savedAt"]) < DAY_S
        return str(number + age_s) if is_time else match[0]

    def move_date_time(match):
        moved = datetime.fromisoformat(match[0]) + timedelta(seconds=age_s)
        return moved.isoformat(match["separator"])

    # The times in a replica status are compared, so they stay.
    statuses = [item for item in stored["items"] if name_of(item).endswith("-hpa-status")]
    text = json.dumps([item for item in stored["items"] if item not in statuses])
    text = UNIX_TIME.sub(move_unix_time, text)
    text = DATE_TIME.sub(move_date_time, text)
    return json.loads(text) + statuses


def store_objects(path, items, omitted_kinds=("Event", "Lease")) -> None:
    """The leader's Lease is left out by default, because an upgrade releases it."""
    kept = [item for item in items if item["kind"] not in omitted_kinds]
    create_json(path, {"savedAt": int(now_s()), "items": kept})
