"""The alert rules under promtool, and their queries and the dashboard's against the exported metrics."""

import json
import re
import subprocess

import pytest
import yaml

from tools.chart import CHART, DEPLOY
from tools.pages import metrics

pytestmark = pytest.mark.e2e

RULES = CHART / "files/alerts.yaml"
ALERTS = [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]
PANELS = json.loads((CHART / "files/dashboard.json").read_text())["panels"]
QUERIES = [target["expr"] for panel in PANELS for target in panel["targets"]]
JOB = 'job="springtide-autoscaler"'
# The series that triggers each alert, with its healthy and its failing values.
CASES = {
    "Down": (f"up{{{JOB}}}", "1", "0"),
    "DeviceOvercommitted": ('hami_node_gpu_memory_allocated_ratio{node="a"}', "1", "1.1"),
    "BindsFailing": ('springtide_extender_binds_total{outcome="failed"}', "0+10", "0+50"),
    "ReservationsLeaked": ("springtide_extender_reservations_leaked", "0", "1"),
    "ExtenderNoLeader": ("springtide_extender_leading", "1", "0"),
    "SimulationOverloaded": ('springtide_simulation_requests_total{outcome="Overloaded"}', "0+1", "0+9"),
    "AutoscalerStalled": (f'cluster_autoscaler_last_activity{{{JOB},activity="autoscaling"}}', "0+60", "60"),
    "ScaleUpFailing": (f"cluster_autoscaler_node_group_backoff_status{{{JOB}}}", "0", "1"),
    "ScaleDownBlocked": ('springtide_autoscaler_problems{scope="ScaleDown"}', "0", "1"),
    "NodeGroupError": ('springtide_autoscaler_problems{scope="NodeGroup"}', "0", "1"),
    "NodePoolFailing": ('springtide_autoscaler_problems{scope="NodePool"}', "0", "1"),
    "CapacityBufferRejected": ('springtide_autoscaler_problems{scope="CapacityBuffer"}', "0", "1"),
    "GangNoLeader": ("springtide_gang_leader", "1", "0"),
}  # fmt: skip
HEALTHY = {
    "springtide_extender_ready": "1",
    'springtide_extender_binds_total{outcome="bound"}': "0+100",
    'springtide_simulation_requests_total{outcome="ok"}': "0+100",
    **{series: good for series, good, _ in CASES.values()},
}


def promtool(verb, document, folder):
    path = folder / "input.json"
    path.write_text(json.dumps(document))
    return subprocess.run(["promtool", verb, "rules", path], check=False).returncode


@pytest.mark.parametrize("alert", [rule["alert"] for rule in ALERTS])
def test_an_alert_fires_alone_after_a_delay_and_has_a_runbook(alert, tmp_path):
    series, _, bad = CASES[alert.removeprefix("Springtide")]
    firing = 'count by (alertname) (ALERTS{alertstate="firing"})'
    expected = {"3m": [], "25m": [{"labels": f'{{alertname="{alert}"}}', "value": 1}]}
    test = {
        "interval": "1m",
        "input_series": [
            {"series": name, "values": f"{values}x30"}
            for name, values in {**HEALTHY, series: bad}.items()
        ],
        "promql_expr_test": [
            {"expr": firing, "eval_time": time, "exp_samples": samples}
            for time, samples in expected.items()
        ],
    }

    assert promtool("test", {"rule_files": [str(RULES)], "tests": [test]}, tmp_path) == 0
    assert f"`{alert}`" in (DEPLOY.parent / "docs/guides/monitoring.md").read_text()


def test_the_dashboard_queries_parse(tmp_path):
    rules = [
        {"record": f"query_{index}", "expr": query.replace("$__rate_interval", "5m")}
        for index, query in enumerate(QUERIES)
    ]

    assert promtool("check", {"groups": [{"name": "dashboard", "rules": rules}]}, tmp_path) == 0


def test_queries_use_only_exported_metrics_and_labels():
    reference = "\n".join(metrics.pages()["reference/metrics.md"])
    exported = dict(re.findall(r"^\| `(\w+)`([^|]*)\|", reference, re.MULTILINE))

    for query in (*QUERIES, *(rule["expr"] for rule in ALERTS)):
        names = re.findall(r"\b((?:springtide|hami|cluster)_\w+?)(?:_bucket)?\b", query)
        labels = {*re.findall(r"by \((\w+)\)", query), *re.findall(r'(\w+)=~?"', query)}
        assert set(names) <= exported.keys()
        # The reference does not list the labels of HAMi's metrics.
        for label in labels - {"job", "le", "device_type"}:
            assert f"`{label}`" in exported[names[0]]
