"""The alert rules under promtool, and their queries and the dashboard's against the exported metrics."""

import json
import re
import subprocess

import pytest
import yaml

from tests.e2e.support.helm_cluster import helm
from tools.chart import CHART, DEPLOY
from tools.pages import metrics

pytestmark = pytest.mark.e2e

RULES = CHART / "files/alerts.yaml"
ALERTS = [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]
PANELS = json.loads((CHART / "files/dashboard.json").read_text())["panels"]
QUERIES = [target["expr"] for panel in PANELS for target in panel["targets"]]
JOB = 'job="springtide-autoscaler"'
COMPONENTS = (
    "extender",
    "simulation",
    "autoscaler",
    "gang",
    "replicas-adapter",
    "replicas-guard",
    "replicas-executor-chat",
)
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
    "GangErrors": ('springtide_gang_errors_total{operation="bind"}', "0 3 9 9", "0+1"),
    "InferenceWaiting": ('springtide_gang_inference_wait_seconds{namespace="ml"}', "8 stale 5 20 60 120 170 9", "0+60"),
    "DevicePodsPending": ('springtide_extender_device_pod_wait_seconds{namespace="ml"}', "0+60x17 120", "0+60"),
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


def rendered_rules(folder, *arguments):
    values = f"--values={CHART}/ci/all-values.yaml,{CHART}/ci/executor-values.yaml"
    options = "--set=certificates.mode=certManager", "--show-only=templates/monitoring.yaml"
    text = helm("template", CHART, values, *options, *arguments).stdout
    (rules,) = (item for item in yaml.safe_load_all(text) if item["kind"] == "PrometheusRule")
    path = folder / "rendered.json"
    path.write_text(json.dumps(rules["spec"]))
    return path


def assert_samples(rules, series, query, expected, folder):
    samples = [{"labels": labels, "value": value} for labels, value in expected.items()]
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [{"expr": query, "eval_time": "30m", "exp_samples": samples}],
    }
    assert promtool("test", {"rule_files": [str(rules)], "tests": [test]}, folder) == 0


def assert_ever_fired(rules, series, alerts, folder):
    query = 'count by (alertname, job) (max_over_time(ALERTS{alertstate="firing"}[1h]))'
    assert_samples(rules, series, query, dict.fromkeys(alerts, 1), folder)


def installation(*, without=None):
    """Return the series of a healthy installation, except those of one component."""
    series = HEALTHY | {up(component): "1" for component in COMPONENTS}
    return {
        name: f"{values}x30"
        for name, values in series.items()
        if not without or without not in name
    }


def up(component):
    return f'up{{job="springtide-{component}"}}'


def down(component):
    return f'{{alertname="SpringtideDown", job="springtide-{component}"}}'


@pytest.mark.parametrize("component", COMPONENTS)
def test_an_absent_component_raises_one_alert(component, tmp_path):
    rendered, others = rendered_rules(tmp_path), installation(without=component)

    assert_ever_fired(rendered, others, [down(component)], tmp_path)
    for rules in (rendered, RULES):
        for values in ("1 stale", "0x30"):
            assert_ever_fired(rules, others | {up(component): values}, [down(component)], tmp_path)


def test_a_restart_and_the_loss_of_one_replica_raise_no_alert(tmp_path):
    series = installation() | {
        up("replicas-executor-chat"): "1x5 stale _ 0 1x22",
        'up{job="springtide-gang", instance="b"}': "0x30",
    }

    for rules in (rendered_rules(tmp_path), RULES):
        assert_ever_fired(rules, series, [], tmp_path)


@pytest.mark.parametrize("value", ["replicas=0", "enabled=false"])
def test_a_component_that_is_turned_off_raises_no_alert(value, tmp_path):
    series = installation(without="gang") | {up("gang"): "1x5 stale"}

    assert_ever_fired(rendered_rules(tmp_path, f"--set=gang.{value}"), series, [], tmp_path)


def test_a_crash_loop_that_is_sometimes_scraped_has_no_leader(tmp_path):
    series = installation(without="gang") | {up("gang"): " ".join(["0 0 0 1"] * 8)}

    assert_ever_fired(RULES, series, ['{alertname="SpringtideGangNoLeader"}'], tmp_path)


@pytest.mark.parametrize("servers", [["autoscaler"], ["autoscaler", "extender"]])
def test_a_pending_pod_raises_one_alert_beside_hamis_chart(servers, tmp_path):
    series = installation(without="extender")
    for server in servers:
        labels = f'namespace="ml", instance="{server}"'
        series[f"springtide_{server}_device_pod_wait_seconds{{{labels}}}"] = "0+60x30"
    rules = rendered_rules(tmp_path, "--set=extender.enabled=false")

    assert_ever_fired(rules, series, ['{alertname="SpringtideDevicePodsPending"}'], tmp_path)


def test_the_dashboard_counts_ready_replicas_that_are_no_target_as_draining(tmp_path):
    (panel,) = (panel for panel in PANELS if panel["title"] == "Draining replicas")
    series = {}
    for index, (ready, target) in enumerate([(1, 1), (1, 0), (0, 1), (0, 0)]):
        labels = f'{{hpa_target_name="chat", instance="chat-{index}"}}'
        series[f"hpa_scaling_ready{labels}"] = f"{ready}x30"
        series[f"hpa_scaling_target{labels}"] = f"{target}x30"

    assert_samples(
        RULES, series, panel["targets"][0]["expr"], {'{hpa_target_name="chat"}': 1}, tmp_path
    )


def test_training_that_waits_and_replicas_that_wait_briefly_raise_no_alert(tmp_path):
    series = installation() | {
        'springtide_gang_waiting_jobs{reason="NotEnoughResources"}': "5x30",
        'springtide_gang_waiting_inference_pods{namespace="ml"}': "3x30",
        'springtide_gang_inference_wait_seconds{namespace="ml"}': "20x30",
    }

    assert_ever_fired(RULES, series, [], tmp_path)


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
        names = re.findall(
            r"\b((?:springtide|hami|cluster|hpa(?!_target_name))_\w+?)(?:_bucket)?\b", query
        )
        labels = {*re.findall(r"by \((\w+)\)", query), *re.findall(r'(\w+)=~?"', query)}
        assert set(names) <= exported.keys()
        # The reference does not list the labels of HAMi's metrics.
        for label in labels - {"job", "le", "device_type", "alertname", "alertstate"}:
            assert f"`{label}`" in exported[names[0]]
