"""`inject --target-load`, and `inject` and `manifest` with `scaler: leader`."""

import json
import shlex

import pytest

from springtide.replicas.apps.inject.modes import CHECKSUM
from springtide.replicas.member.configuration import read_configuration
from tests.support.builders.charts import (
    CONFIG,
    LABELS,
    PERMISSIONS,
    autoscaler,
    obj,
    run_replicas,
    server,
    service,
    workload,
)

SCALING = "--target-load 10 --min 2 --max 6"
LEADER = f"--server vllm {SCALING}"
FILE = {"kind": "ReplicasConfiguration"}
WITHOUT_SOURCE = {name: value for name, value in CONFIG.items() if name != "prometheus"}
LEADER_FILE = WITHOUT_SOURCE | {"scaler": "leader"}
PRIVATE = obj("ServiceAccount", "models", automountServiceAccountToken=False)
SERVING = {"hpa_scaling_target": "1", "hpa_scaling_ready": "1"}


def chart(kind="Deployment", **spec):
    target = workload(server(ports=[{"name": "http", "containerPort": 8000}]), kind=kind)
    target["spec"] |= spec
    return [PRIVATE, service(ports=[{"port": 80, "targetPort": "http"}]), target]


def written(output):
    return json.loads(output.only("ConfigMap")["data"]["configuration.json"])


def commands(output):
    return [line.strip() for line in output.errors.splitlines() if line.startswith("   kubectl")]


def assert_refused(output, message):
    assert (output.code, output.text) == (2, "")
    assert message in " ".join(output.errors.split())


@pytest.mark.parametrize(
    "source", ["--server vllm", "--proxy", "--metrics-url http://127.0.0.1:8000/m --gauge rooms"]
)
def test_target_load_needs_no_file_namespace_or_custom_resource(inject, source, tmp_path):
    output = inject(chart(), f"{source} {SCALING}")

    assert output.kinds[2:] == [*PERMISSIONS, "ConfigMap", "Deployment"]
    assert not output.warnings
    assert not {"schedule", "scaleUp", "scaleDown"} & written(output).keys()
    path = tmp_path / "mounted.json"
    path.write_text(json.dumps(written(output)))
    settings = read_configuration(str(path)).settings
    assert settings.leader_scales
    assert (settings.limits.minimum, settings.limits.maximum) == (2, 6)
    assert [(p.up_per_replica, p.down_per_replica) for p in settings.custom] == [(10, 10)]
    assert inject(output.text, f"{source} {SCALING}").text == output.text


def test_options_override_the_file_and_keep_its_other_fields(inject):
    policy = {"metric": "hpa_inflight_requests", "thresholds": {"up": 9}, "stepMax": {"up": 2}}
    config = FILE | {
        "application": {"events": "http://127.0.0.1:8081/events"},
        "replicas": {"min": 3, "max": 4},
        "policies": {"custom": [policy]},
    }
    options = "--server vllm --target-load 0.5 --max 9 --scale-down-window 0s"

    result = written(inject(chart(), options, config))

    assert result["replicas"] == {"min": 3, "max": 9}
    assert result["policies"] == {"custom": [policy | {"thresholds": {"up": 0.5, "down": 0.5}}]}
    assert result["scaleDown"] == {"window": "0s"}
    assert result["application"].keys() >= {"events", "requests"}


@pytest.mark.parametrize(
    ("options", "config", "message"),
    [
        *((f"{LEADER} --target-load={n}", None, "is not a load") for n in (0, -1, "nan", "inf")),
        ("--proxy --target-load 1", None, "--target-load needs --max"),
        ("--proxy --max 3", None, "--max needs --config or --target-load"),
        (f"{LEADER} --min 7", None, "--min: 7 is above max (6)"),
        (f"{LEADER} --metrics-url page", None, "--metrics-url: "),
        (f"{LEADER} --gauge a{{", None, "--gauge: "),
        (f"{LEADER} --drain-url page", None, "--drain-url: "),
        (f"{LEADER} --no-deletion-cost", None, "need the Role"),
        (f"{LEADER} --scale-down-pods 1", None, "set scaleDown.stepMax"),
        ("--proxy --metrics-api keda", LEADER_FILE, "--metrics-api is for scaling through an HPA"),
        (SCALING, None, "Pass --proxy, --server"),
        (SCALING, FILE, "a sidecar must count the load"),
        (LEADER, CONFIG, "prometheus: with `scaler: leader`"),
        (LEADER, FILE | {"policies": {"custom": [{"metric": "queue"}]}}, "the pods report only"),
        (LEADER, FILE | {"policies": [{"metric": "queue"}]}, "policies: "),
    ],
)
def test_invalid_request_is_refused_with_its_option_or_field(inject, options, config, message):
    assert_refused(inject(chart(), options, config), message)


@pytest.mark.parametrize("kind", ["HorizontalPodAutoscaler", "ScaledObject"])
def test_autoscaler_is_refused_only_if_it_scales_the_workload(inject, kind):
    refused = inject([*chart(), autoscaler(kind)], LEADER)
    assert_refused(refused, "delete it from the cluster")
    other = autoscaler(kind, scaleTargetRef={"kind": "Deployment", "name": "web"})
    assert inject([*chart(), other], LEADER).only(kind) == other


@pytest.mark.parametrize(
    ("api", "kind"), [("external", "horizontalpodautoscaler"), ("keda", "scaledobject")]
)
def test_workload_changes_from_an_hpa_to_the_leader_and_back(inject, api, kind):
    options = f"--server vllm --metrics-api {api}"
    first = inject(chart(), options, CONFIG)

    second = inject(first.text, LEADER)

    assert second.documents == inject(chart(), LEADER).documents
    assert commands(second)[0].startswith("kubectl delete podmonitor/")
    assert f"{kind}/chat" in commands(second)[0]
    assert inject(second.text, options, CONFIG).documents == first.documents


def test_checksum_changes_with_the_scaler_but_not_with_its_default(inject):
    def checksum(config):
        template = inject(chart(), config=config).only("Deployment")["spec"]["template"]
        return template["metadata"]["annotations"][CHECKSUM]

    assert checksum(WITHOUT_SOURCE) == checksum(WITHOUT_SOURCE | {"scaler": "external"})
    assert checksum(WITHOUT_SOURCE) != checksum(LEADER_FILE)


def test_configuration_whose_load_is_never_known_is_accepted_with_a_warning(inject):
    assert "can never be known" in inject(chart(), config=WITHOUT_SOURCE).warnings
    assert not inject(chart(), config=LEADER_FILE).warnings


def test_steps_change_the_service_after_the_rollout(inject):
    output = inject(chart(), f"{LEADER} -n ml")

    rollout, patch = commands(output)
    assert rollout == "kubectl rollout status deployment/chat -n ml"
    assert patch.startswith("kubectl patch service chat -n ml -p ")
    assert json.loads(shlex.split(patch)[-1]) == {"spec": {"selector": SERVING}}
    assert '\n   hpa_scaling_target: "1"\n   hpa_scaling_ready: "1"\n' in output.errors
    assert all(len(line) <= 80 for line in output.errors.splitlines() if "kubectl" not in line)


def test_service_that_has_the_labels_needs_no_step(inject):
    output = inject([PRIVATE, workload(), service(selector=LABELS | SERVING)], LEADER)
    assert commands(output) == ["kubectl rollout status deployment/chat"]


@pytest.mark.parametrize("name", [None, "$(NAME)", "--all", "chat\n"])
def test_missing_or_invalid_service_name_becomes_a_placeholder(inject, name):
    services = [service() | {"metadata": {"name": name}}] if name else []
    output = inject([PRIVATE, workload(), *services], LEADER)
    assert commands(output)[1].startswith("kubectl patch service NAME -p ")


@pytest.mark.parametrize("strategy", [{"type": "OnDelete"}, {"rollingUpdate": {"partition": 1}}])
def test_manual_update_is_not_awaited_with_rollout_status(inject, strategy):
    output = inject(chart("StatefulSet", updateStrategy=strategy), LEADER)
    assert "1. Replace every old pod" in output.errors
    assert "rollout status" not in output.errors


@pytest.mark.parametrize(
    ("rule", "is_open"),
    [
        ({"ports": [{"port": 8000}]}, False),
        ({"ports": [{"port": 9399, "protocol": "UDP"}]}, False),
        ({"from": [{"podSelector": {"matchLabels": {"app": "web"}}}]}, False),
        ({"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}, False),
        ({"ports": [{"port": 9399}], "from": [{"podSelector": {"matchLabels": LABELS}}]}, True),
        ({"ports": [{"port": "springtide"}]}, True),
    ],
)
def test_network_policy_gets_a_warning_unless_it_admits_the_peers(inject, rule, is_open):
    policy = obj("NetworkPolicy", spec={"podSelector": {}, "ingress": [rule]})
    warnings = inject([*chart(), policy], LEADER).warnings
    assert ("reach each other on the port 9399" in warnings) != is_open


@pytest.fixture
def manifest(tmp_path, capsys):
    def call(injected, documents, *options):
        files = {"--config": written(injected)} | ({"--workload": documents} if documents else {})
        return run_replicas(tmp_path, capsys, ["manifest", *options], files)

    return call


@pytest.mark.parametrize("source", ["--server vllm", "--proxy"])
def test_manifest_check_accepts_the_output_but_no_workload_without_a_sidecar(
    inject, manifest, source
):
    output = inject(chart(), f"{source} {SCALING}")

    (warning,) = manifest(output, output.text, "--check").warnings.splitlines()
    assert warning.endswith("(service)")
    assert_refused(manifest(output, chart(), "--check"), "`scaler: leader`")
    assert_refused(manifest(output, [*output.documents, autoscaler()]), "would yield to it")


def test_manifest_prints_nothing_for_an_hpa_and_refuses_its_options(inject, manifest):
    injected = inject(chart(), LEADER)

    output = manifest(injected, None)

    assert output.kinds == ["ServiceAccount", *PERMISSIONS, "PodDisruptionBudget"]
    assert_refused(manifest(injected, None, "--scale-down-window=60s"), "set scaleDown.window")
