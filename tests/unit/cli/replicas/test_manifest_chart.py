"""`springtide replicas manifest` on a whole chart, whose sidecar was written by hand."""

import pytest
import yaml

from springtide.replicas.apps.manifests.patch import ACCOUNT_FOLDER
from springtide.wire.k8s.controllers.fields import merge, nest
from tests.support.builders import charts
from tests.support.builders.charts import LABELS, PERMISSIONS, obj, run_replicas, server, service

CONFIG = charts.CONFIG | {
    "workload": {"name": "chat", "kind": "Deployment"},
    "controller": {"enabled": True},
    "metrics": {"enabled": True},
    "deployment": {"coordination": True},
    "application": {"requests": {"url": "http://127.0.0.1:8000/metrics", "gauges": ["tasks"]}},
    "store": {"kubernetes": {"selector": "app=chat", "container": "replicas"}},
    "process": {"prestopOnMetrics": True},
}
HOOK = {"preStop": {"httpGet": {"path": "/hpa/prestop?timeout=870", "port": 9399}}}
ACCOUNT = obj("ServiceAccount", "models")


def workload(server_port="http", sidecar_port="metrics", *, has_mount=True, **pod):
    sidecar = {
        "name": "replicas",
        "args": ["replicas", "run", "--config=/config/chat.yaml"],
        "env": [{"name": "POD_NAME"}, {"name": "POD_NAMESPACE"}],
        "ports": [{"name": sidecar_port, "containerPort": 9399}],
        "lifecycle": HOOK,
        "volumeMounts": [{"name": "token", "mountPath": ACCOUNT_FOLDER}] if has_mount else [],
    }
    pod = {"automountServiceAccountToken": False} | pod
    application = server(lifecycle=HOOK, ports=[{"name": server_port, "containerPort": 8000}])
    return charts.workload(application, sidecar, terminationGracePeriodSeconds=900, **pod)


def automatic(**pod):
    """Return a workload whose account decides who gets the token."""
    return workload(has_mount=False, automountServiceAccountToken=None, **pod)


@pytest.fixture
def manifest(tmp_path, capsys):
    def call(documents, options="", config=CONFIG):
        files = {"--workload": documents, "--config": config}
        return run_replicas(tmp_path, capsys, ["manifest", "-n", "ml", *options.split()], files)

    return call


def test_sound_chart_is_silent(manifest):
    services = [
        service(clusterIP="None"),
        service(selector={"app": "router"}),
        service(selector=LABELS | {"hpa_scaling_target": "1"}),
    ]

    assert manifest([workload(), *services], "--check") == (0, "", "")


@pytest.mark.parametrize(
    ("selector", "is_printed"),
    [
        ({"matchLabels": LABELS}, False),
        ({}, False),
        ({"matchLabels": {"app": "x"}}, True),
        (None, True),
    ],
)
def test_pods_get_no_second_budget(manifest, selector, is_printed):
    budget = obj("PodDisruptionBudget", "theirs", spec={"selector": selector})

    assert ("PodDisruptionBudget" in manifest([workload(), ACCOUNT, budget]).kinds) is is_printed


@pytest.mark.parametrize(
    ("documents", "options", "is_printed"),
    [
        ([workload(serviceAccountName="chat"), obj("ServiceAccount")], "", False),
        ([workload(), ACCOUNT], "--service-account models", False),
        ([workload()], "--service-account models", True),
        ([workload(), ACCOUNT], "", False),
        ([workload()], "--without ServiceAccount", False),
    ],
)
def test_account_is_printed_unless_the_input_has_it(manifest, documents, options, is_printed):
    output = manifest(documents, options)

    assert ("ServiceAccount" in output.kinds, output.warnings) == (is_printed, "")


def test_account_that_the_input_lacks_is_not_overwritten(manifest):
    output = manifest([workload()])

    assert (output.code, output.text) == (2, "")
    assert "--without ServiceAccount; to print a bare one" in output.errors


@pytest.mark.parametrize(
    ("documents", "code", "words"),
    [
        ([workload(), service()], 0, "the Service chat keeps sending"),
        (
            [workload(), merge(workload(), nest("metadata.name", "jobs"))],
            0,
            "also matches the pods of jobs",
        ),
        (
            [merge(workload(), nest("spec.template.metadata.labels.app", "x"))],
            2,
            "store.kubernetes.selector",
        ),
        ([workload(has_mount=False)], 2, "API token off"),
        ([automatic(), ACCOUNT | {"automountServiceAccountToken": False}], 2, "API token off"),
        ([workload("metrics", "member")], 2, "--metrics-port member"),
    ],
)
def test_setup_that_cannot_work_is_named_and_still_gets_its_objects(
    manifest, documents, code, words
):
    checked, printed = (
        manifest(documents, "--check"),
        manifest(documents, "--service-account models"),
    )

    assert (checked.code, printed.code) == (code, 0)
    assert words in checked.errors
    assert words in printed.errors


def test_patch_finds_the_sidecar_mounts_its_token_and_keeps_a_longer_grace_period(manifest):
    before = workload(has_mount=False)

    patch = manifest([before], "--patch")

    assert [container["name"] for container in patch.pod["containers"]] == ["replicas"]
    assert patch.pod["terminationGracePeriodSeconds"] == 900
    assert manifest([merge(before, patch.only("Deployment"))], "--check") == (0, "", "")


def test_server_with_the_token_gets_no_role_until_the_patch_has_taken_it(manifest):
    refused = manifest([automatic(), ACCOUNT])
    assert (refused.code, refused.text) == (2, "")
    assert "apply --patch, which leaves it to the sidecar" in refused.errors

    patch = manifest([automatic(), ACCOUNT], "--patch")

    assert patch.pod["automountServiceAccountToken"] is False
    assert patch.sidecar["volumeMounts"][0]["mountPath"] == ACCOUNT_FOLDER
    patched = merge(automatic(), patch.only("Deployment"))
    assert manifest([patched, ACCOUNT], "--check") == (0, "", "")


@pytest.mark.parametrize("option", ["", "--patch"])
def test_server_that_needs_its_token_is_refused(manifest, option):
    binding = obj("RoleBinding", "own", subjects=[{"kind": "ServiceAccount", "name": "models"}])

    output = manifest([automatic(), ACCOUNT, binding], option)

    assert (output.code, output.text) == (2, "")
    assert "the application gets the token" in output.errors


def test_without_the_workload_the_patch_turns_the_token_off_and_default_is_refused(
    tmp_path, capsys
):
    def call(options):
        arguments = ["manifest", "-n", "ml", "--app-container=server", *options.split()]
        return run_replicas(tmp_path, capsys, arguments, {"--config": CONFIG})

    patch = call("--patch")

    assert patch.pod["automountServiceAccountToken"] is False
    assert [c["name"] for c in patch.pod["containers"] if "volumeMounts" in c] == ["replicas"]
    assert call("--service-account default").code == 2


def test_server_is_not_patched_as_the_member(manifest):
    output = manifest([charts.workload()], "--patch")

    assert (output.code, output.text) == (2, "")
    assert "springtide replicas inject" in output.errors


def test_deployment_without_an_autoscaler_is_named(manifest):
    assert "nothing will scale" in manifest([workload()], "--metrics-api none").errors


def test_keda_takes_the_place_of_the_hpa_and_passes_the_check(manifest):
    options = "--metrics-api keda --allow-scale-down"

    scaled = manifest([workload(), ACCOUNT], options).only(
        "ScaledObject", "HorizontalPodAutoscaler"
    )

    assert scaled["kind"] == "ScaledObject"
    assert manifest([workload(), scaled], f"{options} --check") == (0, "", "")
    assert manifest([workload(), scaled], "--check").code == 2


def test_placeholders_in_other_objects_are_no_error(manifest):
    budget = obj(
        "PodDisruptionBudget", "theirs", spec={"selector": {"matchLabels": {"app": "${APP}"}}}
    )
    account = ACCOUNT | {"automountServiceAccountToken": "${TOKEN}"}

    assert manifest([workload(), budget, account]).kinds[:5] == [*PERMISSIONS, "PodMonitor"]


def test_sidecar_without_urls_gets_the_probe(manifest):
    assert "/hpa/started" in manifest([workload()], "--patch", CONFIG | {"application": {}}).text


@pytest.mark.parametrize(("path", "warns"), [("/readyz", True), ("/hpa/started", False)])
def test_own_probe_that_does_not_wait_for_the_member_gets_a_warning(manifest, path, warns):
    probe = {"name": "replicas", "readinessProbe": {"httpGet": {"path": path, "port": 9399}}}
    probed = merge(workload(), nest("spec.template.spec.containers", [probe]))

    assert ("its own readiness probe" in manifest([probed], "--check").errors) is warns


@pytest.mark.parametrize("is_published", [True, False])
def test_ready_check_that_may_wait_for_peers_gets_warnings(manifest, is_published):
    config = CONFIG | {
        "workload": {"name": "chat", "kind": "StatefulSet"},
        "application": {"ready": "http://127.0.0.1:8000/ready"},
    }
    del config["deployment"]
    peers = service(clusterIP="None", publishNotReadyAddresses=is_published)

    warnings = manifest([workload() | {"kind": "StatefulSet"}, peers], "--check", config).errors

    assert ("its DNS name" in warnings) is not is_published
    assert "The next pod starts only once" in warnings


def test_role_is_the_same_in_every_mode(manifest):
    roles = []
    for mode in ("observe", "active", "drain_all"):
        printed = manifest([workload(), ACCOUNT], config=CONFIG | {"mode": mode}).text
        roles += [item for item in yaml.safe_load_all(printed) if item["kind"] == "Role"]

    assert roles == [roles[0]] * 3


def test_probe_uses_the_number_of_a_port_that_the_sidecar_does_not_name(manifest):
    patch = yaml.safe_load(manifest([workload(sidecar_port="other")], "--patch").text)

    sidecar = patch["spec"]["template"]["spec"]["containers"][-1]
    assert sidecar["readinessProbe"]["httpGet"]["port"] == 9399
