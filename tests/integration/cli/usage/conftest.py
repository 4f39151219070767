"""A real Prometheus with the `CASES` of a module. `--prometheus-matcher` selects one by its label."""

import json
import shutil

import numpy as np
import pytest

from springtide.base.timestamps import format_timestamp
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from tests.support.builders.card_cases import ALWAYS
from tests.support.builders.card_truth import DAY
from tests.support.builders.device_holders import (
    NO_PODS,
)
from tests.support.builders.measured_week import STALE
from tests.support.harness.prometheus_history import Series, prometheus_with


@pytest.fixture(scope="module")
def now_s():
    return int(MachineWallClock().unix_s()) // 600 * 600 - 600 + 7


@pytest.fixture(scope="module")
def url(request, tmp_path_factory, now_s):
    if (program := shutil.which("prometheus")) is None:
        pytest.skip("there is no prometheus on the path")

    def stored_series():
        for case, members in request.module.CASES.items():
            for labels, given in members:
                spans = given if isinstance(given, list) else [(ALWAYS, given)]
                minutes = np.arange(spans[0][0] - 1, -1, -1)
                values = np.zeros(len(minutes))
                for start, value in spans:
                    values[minutes < start] = STALE if value is None else value
                yield Series(labels | {"case": case}, now_s - 60 * minutes, values)

    with prometheus_with(program, tmp_path_factory.mktemp("tsdb"), stored_series()) as url:
        yield url


@pytest.fixture
def usage(url, now_s, tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(MachineWallClock, "unix_s", lambda _: now_s)

    def report(case, *items, flags=("-o", "json"), code=0, age=9 * DAY, ages=()):
        for item in items:
            if item["kind"] == "Pod":
                own_age = dict(ages).get(item["metadata"]["name"], age)
                item["status"]["startTime"] = format_timestamp(now_s - 60 * own_age)
        path = tmp_path / "cluster.json"
        path.write_text(json.dumps({"kind": "List", "items": [*items, NO_PODS]}))
        source = "--prometheus", url, "--prometheus-matcher", f"case={case}"
        assert run(["usage", str(path), *source, *flags]) == code
        output = capsys.readouterr().out
        return json.loads(output) if "json" in flags else output

    return report
