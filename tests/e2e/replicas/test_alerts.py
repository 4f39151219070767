"""Alert rules and scrape relabelling on a real Prometheus."""

import json
import shutil
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from springtide.replicas.apps.manifests.alerts import AlertScope, rule_file, scope_of
from springtide.replicas.apps.manifests.options import ScaleDownBehavior
from springtide.replicas.apps.manifests.pod_monitor import build_pod_monitor
from tests.support.builders.replica_manifests import resolved_options, settings
from tests.support.fakes.metrics_exporter import serve_metrics
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tests.support.harness.processes import Processes

WORKLOAD: Final = 'k8s_namespace_name="game",hpa_target_name="chat"'
OTHER: Final = 'k8s_namespace_name="game",hpa_target_name="lobby"'
KUBE: Final = 'namespace="game"'
WITH_SCALE_DOWN: Final = resolved_options(scale_down=ScaleDownBehavior(is_allowed=True))
SCOPES: Final = {"of all": AlertScope(), "of one": scope_of(settings(), WITH_SCALE_DOWN)}
MEMBER: Final = f'{WORKLOAD},instance="chat-0"'
ADAPTER: Final = "springtide_adapter_answers_total"

Series = dict[str, str]

pytestmark = pytest.mark.timeout(120)


@pytest.fixture(scope="module")
def promtool() -> str:
    """The path of promtool; the tests are skipped without it."""
    program = shutil.which("promtool")
    if program is None:
        pytest.skip("There is no promtool: install prometheus.")
    return program


def run_promtool(promtool: str, *arguments: str) -> str:
    """Run promtool, assert success and return its output."""
    result = subprocess.run([promtool, *arguments], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@pytest.mark.parametrize("scope", SCOPES.values(), ids=SCOPES)
def test_promtool_accepts_every_rule(scope: AlertScope, promtool: str, tmp_path: Path) -> None:
    path = tmp_path / "rules.yaml"
    path.write_text(yaml.safe_dump(rule_file(scope)))

    output = run_promtool(promtool, "check", "rules", str(path))

    assert "SUCCESS: 15 rules found" in output


GOOD: Final[Series] = {
    f'hpa_leader{{{WORKLOAD},instance="chat-0"}}': "1x60",
    f'hpa_leader{{{WORKLOAD},instance="chat-1"}}': "0x60",
    f'hpa_policy_valid{{{MEMBER},policy="cpu",direction="down"}}': "1x60",
    f"hpa_status_age_seconds{{{MEMBER}}}": "20x60",
    f"hpa_drain_overdue_seconds{{{MEMBER}}}": "0x60",
    f"hpa_clock_offset_seconds{{{MEMBER}}}": "-1x60",
    f"hpa_scale_down_frozen{{{MEMBER}}}": "0x60",
    f"hpa_expect_replicas{{{MEMBER}}}": "2x60",
    f'hpa_stateful_index{{{WORKLOAD},instance="chat-0"}}': "1x60",
    f'hpa_stateful_index{{{WORKLOAD},instance="chat-1"}}': "2x60",
    f'up{{{WORKLOAD},instance="chat-0"}}': "1x60",
    f'up{{{WORKLOAD},instance="chat-1"}}': "1x60",
    f'kube_statefulset_replicas{{{KUBE},statefulset="chat"}}': "2x60",
    f'kube_horizontalpodautoscaler_spec_max_replicas{{{KUBE},horizontalpodautoscaler="chat"}}': "40x60",
    f'{ADAPTER}{{metric="hpa_expect_replicas",reason="answered"}}': "0+60x60",
}
"""A healthy workload, with one sample a minute for an hour."""
LEADER_SERIES: Final = 'hpa_leader{{{0},instance="chat-{1}"}}'


def members(*states: tuple[str, str]) -> Series:
    """Return for each member whether it could serve, and whether it is Target."""
    series = {}
    for ordinal, (could_serve, is_target) in enumerate(states):
        labels = f'{WORKLOAD},instance="chat-{ordinal}"'
        series[f"hpa_could_serve{{{labels}}}"] = f"{could_serve}x60"
        series[f"hpa_scaling_target{{{labels}}}"] = f"{is_target}x60"
    return series


BAD: Final[dict[str, tuple[Series, set[str]]]] = {
    "nothing": ({}, set()),
    "an unknown input": (
        {f'hpa_policy_valid{{{MEMBER},policy="cpu",direction="down"}}': "0x60"},
        {"InputUnknown"},
    ),
    "a query without coverage": (
        {f'hpa_policy_never_scales_down{{{MEMBER},policy="queue"}}': "1x60"},
        {"NeverScalesDown"},
    ),
    "an old status": ({f"hpa_status_age_seconds{{{MEMBER}}}": "121x60"}, {"StatusOld"}),
    "no leader": ({LEADER_SERIES.format(WORKLOAD, 0): "0x60"}, {"NoLeader"}),
    "no target": (members(("1", "0"), ("1", "0")), {"NoTarget"}),
    "only a starting target": (members(("1", "0"), ("0", "1")), {"NoTarget"}),
    "no target for a moment": (members(("1", "1x28 0")), set()),
    "a scale-down": (members(("1", "1"), ("1", "0")), set()),
    "starting pods": (members(("0", "0")), set()),
    "drain_all or observe": (members(("_", "0")), set()),
    "two leaders": ({LEADER_SERIES.format(WORKLOAD, 1): "1x60"}, {"TwoLeaders"}),
    "a late drain": ({f"hpa_drain_overdue_seconds{{{MEMBER}}}": "301x60"}, {"DrainOverdue"}),
    "a long hold": ({f"hpa_scale_down_held{{{MEMBER}}}": "1x60"}, {"ScaleDownHeld"}),
    "a short hold": ({f"hpa_scale_down_held{{{MEMBER}}}": "0x27 1x3"}, set()),
    "a wrong deletion": ({f"hpa_scale_down_frozen{{{MEMBER}}}": "1x60"}, {"ScaleDownFrozen"}),
    "a clock behind": ({f"hpa_clock_offset_seconds{{{MEMBER}}}": "-6x60"}, {"ClockOff"}),
    "a limit that was lowered": (
        {
            'kube_horizontalpodautoscaler_spec_max_replicas{namespace="game",'
            'horizontalpodautoscaler="chat"}': "1x60"
        },
        {"IndexAboveLimit"},
    ),
    "no number": ({f"hpa_expect_replicas{{{MEMBER}}}": "_x60"}, {"NumberMissing"}),
    "an index short of one": (
        {f'hpa_stateful_index{{{WORKLOAD},instance="chat-1"}}': "_x60"},
        {"IndexMissing"},
    ),
    "no index at all": (
        {
            f'hpa_stateful_index{{{WORKLOAD},instance="chat-{ordinal}"}}': "_x60"
            for ordinal in (0, 1)
        },
        {"IndexMissing"},
    ),
    "too few replicas": (
        {f'kube_statefulset_replicas{{{KUBE},statefulset="chat"}}': "1x60"},
        {"NotFollowed"},
    ),
    "too many replicas": (
        {f'kube_statefulset_replicas{{{KUBE},statefulset="chat"}}': "9x60"},
        {"NotFollowed"},
    ),
    "no kube-state-metrics": (
        {name: "_x60" for name in GOOD if name.startswith("kube_")},
        set(),
    ),
    "an adapter that fails": (
        {f'{ADAPTER}{{metric="hpa_expect_replicas",reason="SourceUnavailable"}}': "0+6x60"},
        {"Adapter"},
    ),
    "another workload": ({f"hpa_leader{{{OTHER}}}": "1x60"}, set()),
}


@pytest.mark.parametrize("scope", SCOPES.values(), ids=SCOPES)
@pytest.mark.parametrize(("changes", "fires"), BAD.values(), ids=BAD)
def test_each_failure_fires_only_its_own_alert(
    changes: Series, fires: set[str], scope: AlertScope, promtool: str, tmp_path: Path
) -> None:
    names = [rule["alert"] for rule in rule_file(scope)["groups"][0]["rules"]]
    path = tmp_path / "rules.yaml"
    path.write_text(yaml.safe_dump(rule_file(scope)))
    series = [{"series": name, "values": values} for name, values in (GOOD | changes).items()]

    checks = [
        {"expr": f'count(ALERTS{{alertname="{name}",alertstate="firing"}})', "eval_time": "30m",
         "exp_samples": [{"labels": "{}", "value": 1}] if short_name(name) in fires else []}
        for name in names
    ]  # fmt: skip
    test = {"interval": "1m", "input_series": series, "promql_expr_test": checks}
    file = tmp_path / "test.yaml"
    file.write_text(yaml.safe_dump({"rule_files": [str(path)], "tests": [test]}))

    assert fires <= set(map(short_name, names))
    assert "SUCCESS" in run_promtool(promtool, "test", "rules", str(file))


def short_name(name: str) -> str:
    """Return the distinguishing part of an alert name."""
    return name.removeprefix("SpringtideReplicas").replace("SpringtideAdapterErrors", "Adapter")


FORGED_METRICS: Final = """\
hpa_stateful_index{k8s_namespace_name="bank",hpa_target_name="vault",instance="vault-9",job="x"} 10
hpa_leader{service_instance_id="chat-0"} 1
"""
"""A pod that claims to belong to another workload."""


def scrape_config(target: str) -> dict[str, Any]:
    """Translate our PodMonitor as prometheus-operator does, with a static target for discovery."""
    (endpoint,) = build_pod_monitor(settings(), resolved_options())["spec"]["podMetricsEndpoints"]
    labels = {"__meta_kubernetes_namespace": "game", "__meta_kubernetes_pod_name": "chat-0"}
    field_names = {"sourceLabels": "source_labels", "targetLabel": "target_label"}
    return {
        "job_name": "chat",
        "scrape_interval": "200ms",
        "scrape_timeout": "200ms",
        "honor_labels": endpoint["honorLabels"],
        "metrics_path": endpoint["path"],
        "static_configs": [{"targets": [target], "labels": labels}],
        "relabel_configs": [
            {field_names.get(key, key): value for key, value in rule.items()}
            for rule in endpoint["relabelings"]
        ],
        "metric_relabel_configs": endpoint["metricRelabelings"],
    }


def sample_labels(url: str, metric: str) -> Any:
    """Return the labels of the samples of a metric."""
    query = urllib.parse.urlencode({"query": metric})
    try:
        with urllib.request.urlopen(f"{url}/api/v1/query?{query}", timeout=5) as response:
            return [sample["metric"] for sample in json.load(response)["data"]["result"]]
    except OSError:
        return []


def test_relabelling_overrides_forged_workload_labels(tmp_path: Path) -> None:
    program = shutil.which("prometheus")
    if program is None:
        pytest.skip("There is no prometheus: install it.")
    port = free_port()
    with serve_metrics(FORGED_METRICS) as target, Processes(tmp_path / "logs") as processes:
        file = tmp_path / "prometheus.json"
        file.write_text(json.dumps({"scrape_configs": [scrape_config(target)]}))
        options = [f"--config.file={file}", f"--storage.tsdb.path={tmp_path / 'data'}"]
        processes.start("prometheus", [program, *options, f"--web.listen-address=127.0.0.1:{port}"])
        url = f"http://127.0.0.1:{port}"

        (index,) = eventually(lambda: sample_labels(url, "hpa_stateful_index"), bool)
        (leader,) = sample_labels(url, "hpa_leader")

    expected = {
        "k8s_namespace_name": "game",
        "hpa_target_kind": "StatefulSet",
        "hpa_target_name": "chat",
        "instance": "chat-0",
        "job": "chat",
    }
    assert index == {"__name__": "hpa_stateful_index", **expected}
    assert leader == {"__name__": "hpa_leader", **expected, "service_instance_id": "chat-0"}
