"""`springtide replicas manifest`: output, files and exit codes."""

from pathlib import Path
from typing import Any

import msgspec
import pytest
import yaml

from springtide.cli.main import run
from springtide.cli.replicas import manifest_command
from springtide.replicas.apps.manifests import ToleranceFallback
from springtide.replicas.apps.manifests.compose import KINDS
from tests.support.builders.replica_manifests import (
    Json,
    configuration,
    container,
    hpa,
    workload,
)

ROOT = Path(__file__).resolve().parents[4]
REFERENCE_DOC = (ROOT / "docs" / "reference/replicas-manifest.md").read_text(encoding="utf-8")
CA_BUNDLE = "-----BEGIN CERTIFICATE-----\nMII=\n-----END CERTIFICATE-----\n"
POLICY_NOTES = (
    "The policy springtide-replicas.game.chat limits every user of the account chat to its own "
    "pod, ConfigMaps and Leases.\n"
    "If you may not create it, pass --without ValidatingAdmissionPolicy; a stolen token can then "
    "run code in any pod of the namespace.\n"
)
Captured = pytest.CaptureFixture[str]


def write_document(folder: Path, name: str, document: Json) -> str:
    """Write a document, and return its path."""
    path = folder / name
    path.write_bytes(msgspec.json.encode(document))
    return str(path)


def run_manifest(folder: Path, *arguments: str, **fields: Any) -> int:
    """Run the command with a configuration of these fields, and return its code."""
    path = write_document(folder, "chat.yaml", configuration(**fields))
    return run(["replicas", "manifest", "--config", path, *arguments])


@pytest.fixture
def workload_flags() -> list[str]:
    """The options that are required without --workload."""
    return ["-n", "game", "-l", "app=chat"]


@pytest.mark.exhaustive
def test_all_objects_are_printed_for_kubectl(
    tmp_path: Path, capsys: Captured, workload_flags: list[str]
) -> None:
    code = run_manifest(tmp_path, *workload_flags)

    printed = capsys.readouterr()
    kinds = [item["kind"] for item in yaml.safe_load_all(printed.out)]
    assert (code, printed.err) == (0, POLICY_NOTES)
    assert kinds == [kind for kind in KINDS if kind not in {"APIService", "ScaledObject"}]


def test_json_is_one_list(tmp_path: Path, capsys: Captured, workload_flags: list[str]) -> None:
    ca_file = tmp_path / "ca.pem"
    ca_file.write_text(CA_BUNDLE)

    code = run_manifest(tmp_path, *workload_flags, "-o", "json", "--ca-bundle", str(ca_file))

    output = msgspec.json.decode(capsys.readouterr().out)
    assert (code, output["kind"]) == (0, "List")
    assert [item["kind"] for item in output["items"]] == [
        kind for kind in KINDS if kind != "ScaledObject"
    ]


def test_output_dir_gets_one_file_per_object_and_a_separate_patch(
    tmp_path: Path, capsys: Captured, workload_flags: list[str]
) -> None:
    folder = tmp_path / "new" / "objects"

    code = run_manifest(
        tmp_path, *workload_flags, "--output-dir", str(folder), "--without", "PodMonitor"
    )

    files = sorted(str(path.relative_to(folder)) for path in folder.rglob("*.yaml"))
    printed = capsys.readouterr()
    assert (code, printed.out) == (0, "")
    assert printed.err == f"Wrote 8 objects and a patch to {folder}.\n{POLICY_NOTES}"
    assert files == [
        "horizontalpodautoscaler.yaml",
        "patch/statefulset.yaml",
        "poddisruptionbudget.yaml",
        "prometheusrule.yaml",
        "role.yaml",
        "rolebinding.yaml",
        "serviceaccount.yaml",
        "validatingadmissionpolicy.yaml",
        "validatingadmissionpolicybinding.yaml",
    ]


def test_workload_file_supplies_missing_options(tmp_path: Path, capsys: Captured) -> None:
    installed = write_document(tmp_path, "workload.yaml", workload())

    code = run_manifest(tmp_path, "--workload", installed, "--patch")

    printed = capsys.readouterr()
    patch = yaml.safe_load(printed.out)
    assert (code, printed.err) == (0, "")
    assert (patch["kind"], patch["metadata"]["namespace"]) == ("StatefulSet", "game")


def test_validation_error_exits_before_any_output(tmp_path: Path, capsys: Captured) -> None:
    short = write_document(
        tmp_path, "workload.yaml", workload(pod={"terminationGracePeriodSeconds": 60})
    )

    code = run_manifest(tmp_path, "--workload", short, "--service-account=chat")

    printed = capsys.readouterr()
    assert (code, printed.out) == (2, "")
    assert (
        "spec.template.spec.terminationGracePeriodSeconds: a member is killed after 60 s"
        in printed.err
    )
    assert printed.err.endswith("Error: Validation failed; fix the error above.\n")


def test_error_that_the_patch_fixes_is_a_warning_with_patch(
    tmp_path: Path, capsys: Captured
) -> None:
    short = write_document(
        tmp_path, "workload.yaml", workload(pod={"terminationGracePeriodSeconds": 60})
    )

    code = run_manifest(tmp_path, "--workload", short, "--patch")

    printed = capsys.readouterr()
    assert code == 0
    assert printed.err.startswith("Warning: ")
    assert "terminationGracePeriodSeconds: 185" in printed.out


def test_check_validates_installed_objects_and_prints_nothing(
    tmp_path: Path, capsys: Captured
) -> None:
    good = write_document(tmp_path, "workload.yaml", workload())
    bad = write_document(tmp_path, "hpa.yaml", hpa(minReplicas=0))

    codes = [
        run_manifest(tmp_path, "--workload", good, "--hpa", bad, flag)
        for flag in ("--check", "--patch")
    ]

    printed = capsys.readouterr()
    assert codes == [2, 2]
    assert run_manifest(tmp_path, "--workload", good, "--check") == 0
    assert printed.out == ""
    assert "hpa.yaml, line 1: spec.minReplicas: " in printed.err


def test_error_that_the_generated_objects_fix_is_a_warning(
    tmp_path: Path, capsys: Captured, workload_flags: list[str]
) -> None:
    bad = write_document(tmp_path, "hpa.yaml", hpa(minReplicas=0))

    code = run_manifest(tmp_path, *workload_flags, "--hpa", bad)

    printed = capsys.readouterr()
    assert code == 0
    assert "Warning: " in printed.err
    assert "minReplicas: 2" in printed.out


def test_suspicious_configuration_gets_a_warning(
    tmp_path: Path, capsys: Captured, workload_flags: list[str]
) -> None:
    code = run_manifest(
        tmp_path, *workload_flags, schedule={"period": "5s"}, controller={"enabled": True}
    )

    assert code == 0
    assert "schedule.period: With clock skew" in capsys.readouterr().err


CLUSTER = {"kubernetes": {"selector": "app=chat"}}
ETCD = {"etcd": {"endpoints": ["http://127.0.0.1:2379"]}}


def test_kubernetes_store_supplies_the_pod_selector(tmp_path: Path, capsys: Captured) -> None:
    code = run_manifest(tmp_path, "-n", "game", store=CLUSTER)

    printed = capsys.readouterr()
    objects = {item["kind"]: item for item in yaml.safe_load_all(printed.out)}
    assert code == 0
    assert objects["PodMonitor"]["spec"]["selector"] == {"matchLabels": {"app": "chat"}}
    assert "prestopOnMetrics" not in printed.err


def test_role_for_etcd_does_not_replace_that_of_the_kubernetes_store(
    tmp_path: Path, capsys: Captured, workload_flags: list[str]
) -> None:
    code = run_manifest(tmp_path, *workload_flags, store=ETCD, process={"prestopOnMetrics": True})

    printed = capsys.readouterr()
    names = {item["kind"]: item["metadata"]["name"] for item in yaml.safe_load_all(printed.out)}
    assert (code, printed.err) == (0, "")
    assert names["Role"] == names["RoleBinding"] == "chat-replicas-hook"


def test_the_patch_protects_etcd_members_from_node_scale_down(tmp_path, capsys, workload_flags):
    run_manifest(
        tmp_path, *workload_flags, "--patch", store=ETCD, process={"prestopOnMetrics": True}
    )

    template = yaml.safe_load(capsys.readouterr().out)["spec"]["template"]
    assert template["metadata"] == {"annotations": {"springtide.io/replica": ""}}


INVALID_USAGE: dict[str, tuple[list[str], dict[str, Any], str]] = {
    "no namespace": ([], {}, "pass --namespace"),
    "no selector": (["-n", "game"], {}, "pass --selector"),
    "no coordination": (
        ["-n", "game", "-l", "app=chat"],
        {"workload": {"name": "chat", "kind": "Deployment"}},
        "deployment.coordination: a Deployment does not delete pods in index order",
    ),
    "no limit": (["-n", "game", "-l", "app=chat"], {"replicas": {"min": 1}}, "replicas.max: "),
    "a low limit": (["-n", "game", "-l", "app=chat", "--floor", "41"], {}, "replicas.max: 40 is"),
    "no selector at all": (["-n", "game", "-l", "=="], {}, "--selector: "),
    "a selector of numbers": (["-n", "game", "-l", "a>1"], {}, "--selector: "),
    "no version": (["--kubernetes-version", "new"], {}, "--kubernetes-version: 'new' is no"),
    "an old version": (
        ["-n", "game", "-l", "app=chat", "--kubernetes-version", "v1.29.3-eks"],
        {},
        "pass --tolerance-fallback",
    ),
    "no label": (["--monitor-label", "prometheus"], {}, "expected KEY=VALUE"),
    "a bad label": (["--monitor-label", "-=x"], {}, "--monitor-label: '-=x' is not a valid label"),
    "no certificate": (["--ca-bundle", __file__.replace(".py", ".missing")], {}, "no such file"),
    "both": (["--patch", "--check"], {}, "mutually exclusive"),
    "a folder and a check": (
        ["--output-dir", "x", "--check"],
        {},
        "cannot be combined with --patch or --check",
    ),
}


@pytest.mark.parametrize(
    ("arguments", "fields", "message"), INVALID_USAGE.values(), ids=INVALID_USAGE
)
def test_invalid_usage_is_reported_with_a_remedy(
    arguments: list[str],
    fields: dict[str, Any],
    message: str,
    tmp_path: Path,
    capsys: Captured,
) -> None:
    code = run_manifest(tmp_path, *arguments, **fields)

    printed = capsys.readouterr()
    assert (code, printed.out) == (2, "")
    assert message.lower() in printed.err.lower()


def test_ca_bundle_without_a_certificate_is_rejected(tmp_path: Path, capsys: Captured) -> None:
    path = write_document(tmp_path, "ca.pem", {})

    assert run_manifest(tmp_path, "--ca-bundle", path) == 2
    assert "ca.pem contains no certificate" in capsys.readouterr().err


def test_config_with_two_documents_is_rejected(tmp_path: Path, capsys: Captured) -> None:
    path = tmp_path / "two.yaml"
    path.write_text("kind: A\n---\nkind: B\n")

    assert run(["replicas", "manifest", "--config", str(path)]) == 2
    assert "contains 2 documents; expected exactly one" in capsys.readouterr().err


def test_option_choices_match_the_known_kinds_and_fallbacks() -> None:
    assert manifest_command.KINDS == KINDS
    assert set(manifest_command.FALLBACKS) == {*ToleranceFallback}


@pytest.mark.parametrize("name", KINDS)
def test_every_object_is_documented(name: str) -> None:
    assert f"| `{name}` |" in REFERENCE_DOC


SIDECAR = {"application": {"stateful": "http://127.0.0.1:8080/stateful"}}


@pytest.mark.parametrize("is_native", [False, True])
def test_the_application_of_a_sidecar_gets_the_hook_by_port_number(tmp_path, capsys, is_native):
    mount = {"name": "token", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}
    member, application = container(name="replicas", volumeMounts=[mount]), {"name": "chat"}
    pod = {"containers": [member, application]}
    if is_native:
        pod = {
            "initContainers": [member | {"restartPolicy": "Always"}],
            "containers": [application],
        }
    pod["automountServiceAccountToken"] = False

    def output(option):
        path = write_document(tmp_path, "workload.json", workload(pod=pod))
        assert (
            run_manifest(tmp_path, f"--workload={path}", "--container=replicas", option, **SIDECAR)
            == 0
        )
        return capsys.readouterr()

    assert "chat gets SIGTERM before" in output("--check").err
    patched = yaml.safe_load(output("--patch").out)["spec"]["template"]["spec"]
    assert patched["initContainers" if is_native else "containers"][0]["name"] == "replicas"
    application.update(patched["containers"][-1])
    request = application["lifecycle"]["preStop"]["httpGet"]
    assert request == {"path": "/hpa/prestop?timeout=155", "port": 9100}
    assert output("--check").err == ""
    request["port"] = "metrics"
    assert "use the number" in output("--check").err


def test_without_a_workload_the_application_container_must_be_named(
    tmp_path, capsys, workload_flags
):
    run_manifest(tmp_path, *workload_flags, "--patch", **SIDECAR)
    assert "--app-container" in capsys.readouterr().err

    run_manifest(
        tmp_path,
        *workload_flags,
        "--patch",
        "--container=replicas",
        "--app-container=chat",
        **SIDECAR,
    )
    assert "port: 9399" in capsys.readouterr().out

    assert (
        run_manifest(tmp_path, *workload_flags, "--patch", "--app-container=chat", **SIDECAR) == 2
    )


def test_queries_that_span_namespaces_are_reported(tmp_path, capsys):
    path = write_document(
        tmp_path, "workload.json", workload(pod={"containers": [container(env=[])]})
    )

    run_manifest(tmp_path, f"--workload={path}", "--check", policies={"cpu": {"query": "sum(cpu)"}})

    assert capsys.readouterr().err.count("(namespace)") == 2


def test_the_custom_metrics_setup_leaves_external_metrics_alone(tmp_path, capsys, workload_flags):
    ca_file, objects = tmp_path / "ca.pem", tmp_path / "objects.yaml"
    ca_file.write_text(CA_BUNDLE)
    run_manifest(tmp_path, *workload_flags, "--metrics-api=custom", f"--ca-bundle={ca_file}")
    printed = capsys.readouterr().out
    objects.write_text(printed)

    assert "v1beta2.custom.metrics.k8s.io" in printed
    assert "external" not in printed.lower()
    assert run_manifest(tmp_path, *workload_flags, f"--hpa={objects}", "--check") == 0


@pytest.mark.parametrize(
    ("arguments", "api"),
    [
        (["--ca-bundle=ca.pem"], "external"),
        (["--metrics-api=custom"], "custom"),
        (["--ca-bundle=ca.pem", "--without=APIService"], ""),
        (["--metrics-api=custom", "--patch", "--container=chat"], ""),
    ],
)
def test_output_that_could_take_a_metrics_api_warns(tmp_path, capsys, monkeypatch, arguments, api):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "ca.pem").write_text(CA_BUNDLE)

    assert run_manifest(tmp_path, "-n", "game", "-l", "app=chat", *arguments) == 0

    warning = capsys.readouterr().err.removesuffix(POLICY_NOTES)
    assert f"takes {api}.metrics.k8s.io from any other server" in warning if api else not warning


@pytest.mark.exhaustive
@pytest.mark.parametrize("version", ["1.30", "1.33", "1.37"])
def test_without_a_metrics_api_there_is_no_hpa(tmp_path, capsys, workload_flags, version):
    flags = [*workload_flags, "--metrics-api=none", f"--kubernetes-version={version}"]

    code = run_manifest(tmp_path, *flags)

    printed = capsys.readouterr()
    kinds = {item["kind"] for item in yaml.safe_load_all(printed.out)}
    assert (code, printed.err) == (0, POLICY_NOTES)
    assert set(KINDS) - kinds == {"APIService", "HorizontalPodAutoscaler", "ScaledObject"}
    assert run_manifest(tmp_path, *flags, "--ca-bundle=ca.pem") == 2
    assert "remove --ca-bundle" in capsys.readouterr().err


REQUESTS = {"requests": {"url": "http://127.0.0.1:8000/metrics", "gauges": ["running"]}}


@pytest.mark.parametrize(
    ("application", "own_probe", "path"),
    [
        (REQUESTS, None, "/hpa/started"),
        (REQUESTS, {"exec": {"command": ["true"]}}, None),
        ({"ready": "http://127.0.0.1:8000/ready"}, None, "/hpa/started"),
        ({}, None, None),
    ],
    ids=["unmodified server", "own probe", "application with peers", "embedded"],
)
def test_patch_makes_an_update_wait_for_the_labels(tmp_path, capsys, application, own_probe, path):
    manifest = workload()
    manifest["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = own_probe
    file = write_document(tmp_path, "workload.yaml", manifest)

    assert run_manifest(tmp_path, "--workload", file, "--patch", application=application) == 0

    member = yaml.safe_load(capsys.readouterr().out)["spec"]["template"]["spec"]["containers"][0]
    assert member.get("readinessProbe", {}).get("httpGet", {}).get("path") == path
