"""The files `stored/NAME.cluster.json.gz`: the objects that a release left in a fake cluster."""

import json
import re
from datetime import datetime, timedelta

from tests.compat.harness.clock import DAY_S, now_s
from tests.compat.harness.files import read_json, write_json
from tests.compat.harness.objects import name_of

UNIX_TIME = re.compile(r"\b1\d{9}\b")
DATE_TIME = re.compile(r"\d{4}-\d\d-\d\d(?P<separator>[T ])\d\d:\d\d:\d\d")


def stored_objects(fixtures, name, *, moves_replica_status=False) -> list[dict]:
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

    # Most checks of a replica status compare its times, so they stay.
    statuses = []
    if not moves_replica_status:
        statuses = [item for item in stored["items"] if name_of(item).endswith("-hpa-status")]
    text = json.dumps([item for item in stored["items"] if item not in statuses])
    text = UNIX_TIME.sub(move_unix_time, text)
    text = DATE_TIME.sub(move_date_time, text)
    return json.loads(text) + statuses


def without_fields(value, *names):
    """Return a control: a copy without these keys, also in the JSON that its strings contain."""
    if isinstance(value, dict):
        return {key: without_fields(value[key], *names) for key in value if key not in names}
    if isinstance(value, list):
        return [without_fields(each, *names) for each in value]
    if isinstance(value, str) and value.startswith(('{"', '[{"')):
        return json.dumps(without_fields(json.loads(value), *names))
    return value


def stored_check(subject, omitted):
    if omitted:
        return f"stored: {subject}, without {' and '.join(omitted)}"
    return f"stored: {subject}"


def store_objects(path, items, omitted_kinds=("Event", "Lease")) -> None:
    """The leader's Lease is left out by default, because an upgrade releases it."""
    kept = [item for item in items if item["kind"] not in omitted_kinds]
    write_json(path, {"savedAt": int(now_s()), "items": kept})
