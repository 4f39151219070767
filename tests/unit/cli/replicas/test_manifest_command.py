"""`springtide replicas manifest`: output, files and exit codes."""

from pathlib import Path
from typing import Any

import msgspec
import pytest
import yaml

from springtide.cli.main import run
from springtide.cli.replicas import manifest_command
from springtide.replicas.apps.manifests import ToleranceFallback
from springtide.replicas.apps.manifests.alerts import AlertScope, alerts
from springtide.replicas.apps.manifests.compose import KINDS
from springtide.replicas.apps.manifests.finding import LintRule
from tests.support.builders.replica_manifests import (
    Json,
    configuration,
    container,
    scaler,
    workload,
)

ROOT = Path(__file__).resolve().parents[4]
PAGE = (ROOT / "docs" / "reference/replicas-manifest.md").read_text(encoding="utf-8")
AUTHORITY = "-----BEGIN CERTIFICATE-----\nMII=\n-----END CERTIFICATE-----\n"
Captured = pytest.CaptureFixture[str]


def written(folder: Path, name: str, document: Json) -> str:
    """Write a document, and return its path."""
    path = folder / name
    path.write_bytes(msgspec.json.encode(document))
    return str(path)


def ends(folder: Path, *arguments: str, **fields: Any) -> int:
    """Run the command with a configuration of these fields, and return its code."""
    path = written(folder, "chat.yaml", configuration(**fields))
    return run(["replicas", "manifest", "--config", path, *arguments])


@pytest.fixture
def named() -> list[str]:
    """What must be known of a workload that is not named."""
    return ["-n", "game", "-l", "app=chat"]


def test_all_objects_are_printed_for_kubectl(
    tmp_path: Path, capsys: Captured, named: list[str]
) -> None:
    code = ends(tmp_path, *named)

    printed = capsys.readouterr()
    kinds = [each["kind"] for each in yaml.safe_load_all(printed.out)]
    assert (code, printed.err) == (0, "")
    assert kinds == [each for each in KINDS if each != "APIService"]


def test_json_is_one_list(tmp_path: Path, capsys: Captured, named: list[str]) -> None:
    authority = tmp_path / "ca.pem"
    authority.write_text(AUTHORITY)

    code = ends(tmp_path, *named, "-o", "json", "--ca-bundle", str(authority))

    found = msgspec.json.decode(capsys.readouterr().out)
    assert (code, found["kind"]) == (0, "List")
    assert [each["kind"] for each in found["items"]] == [*KINDS]


def test_a_folder_gets_a_file_for_each_and_the_patch_apart(
    tmp_path: Path, capsys: Captured, named: list[str]
) -> None:
    folder = tmp_path / "new" / "objects"

    code = ends(tmp_path, *named, "--output-dir", str(folder), "--without", "PodMonitor")

    files = sorted(str(each.relative_to(folder)) for each in folder.rglob("*.yaml"))
    printed = capsys.readouterr()
    assert (code, printed.out) == (0, "")
    assert printed.err == f"Wrote 6 objects and a patch to {folder}.\n"
    assert files == [
        "horizontalpodautoscaler.yaml",
        "patch/statefulset.yaml",
        "poddisruptionbudget.yaml",
        "prometheusrule.yaml",
        "role.yaml",
        "rolebinding.yaml",
        "serviceaccount.yaml",
    ]


def test_a_workload_says_what_no_option_does(tmp_path: Path, capsys: Captured) -> None:
    installed = written(tmp_path, "workload.yaml", workload())

    code = ends(tmp_path, "--workload", installed, "--patch")

    printed = capsys.readouterr()
    patch = yaml.safe_load(printed.out)
    assert (code, printed.err) == (0, "")
    assert (patch["kind"], patch["metadata"]["namespace"]) == ("StatefulSet", "game")


def test_a_fault_ends_it_before_anything_is_printed(tmp_path: Path, capsys: Captured) -> None:
    short = written(tmp_path, "workload.yaml", workload(pod={"terminationGracePeriodSeconds": 60}))

    code = ends(tmp_path, "--workload", short)

    printed = capsys.readouterr()
    assert (code, printed.out) == (2, "")
    assert (
        "spec.template.spec.terminationGracePeriodSeconds: a member is killed after 60 s"
        in printed.err
    )
    assert printed.err.endswith("Error: Validation failed; fix the error above.\n")


def test_what_the_patch_mends_is_only_warned_of_beside_it(tmp_path: Path, capsys: Captured) -> None:
    short = written(tmp_path, "workload.yaml", workload(pod={"terminationGracePeriodSeconds": 60}))

    code = ends(tmp_path, "--workload", short, "--patch")

    printed = capsys.readouterr()
    assert code == 0
    assert printed.err.startswith("Warning: ")
    assert "terminationGracePeriodSeconds: 185" in printed.out


def test_a_check_prints_nothing_and_holds_to_what_is_installed(
    tmp_path: Path, capsys: Captured
) -> None:
    good = written(tmp_path, "workload.yaml", workload())
    bad = written(tmp_path, "hpa.yaml", scaler(minReplicas=0))

    codes = [
        ends(tmp_path, "--workload", good, "--hpa", bad, each) for each in ("--check", "--patch")
    ]

    printed = capsys.readouterr()
    assert codes == [2, 2]
    assert ends(tmp_path, "--workload", good, "--check") == 0
    assert printed.out == ""
    assert "hpa.yaml, line 1: spec.minReplicas: " in printed.err


def test_what_applying_the_objects_mends_does_not_stop_them(
    tmp_path: Path, capsys: Captured, named: list[str]
) -> None:
    bad = written(tmp_path, "hpa.yaml", scaler(minReplicas=0))

    code = ends(tmp_path, *named, "--hpa", bad)

    printed = capsys.readouterr()
    assert code == 0
    assert "Warning: " in printed.err
    assert "minReplicas: 2" in printed.out


def test_what_the_configuration_rarely_means_is_told(
    tmp_path: Path, capsys: Captured, named: list[str]
) -> None:
    code = ends(tmp_path, *named, schedule={"period": "5s"}, controller={"enabled": True})

    assert code == 0
    assert "schedule.period: With clock skew" in capsys.readouterr().err


CLUSTER = {"kubernetes": {"selector": "app=chat"}}
ETCD = {"etcd": {"endpoints": ["http://127.0.0.1:2379"]}}


def test_members_that_meet_in_the_cluster_say_which_pods_they_are(
    tmp_path: Path, capsys: Captured
) -> None:
    code = ends(tmp_path, "-n", "game", store=CLUSTER)

    printed = capsys.readouterr()
    objects = {each["kind"]: each for each in yaml.safe_load_all(printed.out)}
    assert code == 0
    assert objects["PodMonitor"]["spec"]["selector"] == {"matchLabels": {"app": "chat"}}
    assert "process.prestopOnMetrics: the preStop hook" in printed.err


def test_members_that_meet_in_etcd_get_no_rights(
    tmp_path: Path, capsys: Captured, named: list[str]
) -> None:
    code = ends(tmp_path, *named, store=ETCD, process={"prestopOnMetrics": True})

    printed = capsys.readouterr()
    kinds = [each["kind"] for each in yaml.safe_load_all(printed.out)]
    assert (code, printed.err) == (0, "")
    assert "Role" not in kinds


def test_the_patch_protects_etcd_members_from_node_scale_down(tmp_path, capsys, named):
    ends(tmp_path, *named, "--patch", store=ETCD, process={"prestopOnMetrics": True})

    template = yaml.safe_load(capsys.readouterr().out)["spec"]["template"]
    assert template["metadata"] == {"annotations": {"springtide.io/replica": ""}}


WRONG: dict[str, tuple[list[str], dict[str, Any], str]] = {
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


@pytest.mark.parametrize(("arguments", "fields", "words"), WRONG.values(), ids=WRONG)
def test_what_is_wrong_is_told_with_the_remedy(
    arguments: list[str],
    fields: dict[str, Any],
    words: str,
    tmp_path: Path,
    capsys: Captured,
) -> None:
    code = ends(tmp_path, *arguments, **fields)

    printed = capsys.readouterr()
    assert (code, printed.out) == (2, "")
    assert words.lower() in printed.err.lower()


def test_a_file_without_a_certificate_is_no_authority(tmp_path: Path, capsys: Captured) -> None:
    path = written(tmp_path, "ca.pem", {})

    assert ends(tmp_path, "--ca-bundle", path) == 2
    assert "ca.pem contains no certificate" in capsys.readouterr().err


def test_two_configurations_are_one_too_many(tmp_path: Path, capsys: Captured) -> None:
    path = tmp_path / "two.yaml"
    path.write_text("kind: A\n---\nkind: B\n")

    assert run(["replicas", "manifest", "--config", str(path)]) == 2
    assert "contains 2 documents; expected exactly one" in capsys.readouterr().err


def test_the_words_of_options_are_those_that_are_known() -> None:
    assert manifest_command.KINDS == KINDS
    assert set(manifest_command.FALLBACKS) == {*ToleranceFallback}


@pytest.mark.parametrize("word", [*LintRule, *(each.name for each in alerts(AlertScope())), *KINDS])
def test_every_object_rule_and_alert_is_documented(word: str) -> None:
    assert f"| `{word}` |" in PAGE


SIDECAR = {"application": {"stateful": "http://127.0.0.1:8080/stateful"}}


@pytest.mark.parametrize("is_native", [False, True])
def test_the_application_of_a_sidecar_gets_the_hook_by_port_number(tmp_path, capsys, is_native):
    member, application = container(name="replicas"), {"name": "chat"}
    pod = {"containers": [member, application]}
    if is_native:
        pod = {
            "initContainers": [member | {"restartPolicy": "Always"}],
            "containers": [application],
        }

    def output(option):
        path = written(tmp_path, "workload.json", workload(pod=pod))
        assert ends(tmp_path, f"--workload={path}", "--container=replicas", option, **SIDECAR) == 0
        return capsys.readouterr()

    assert "chat gets SIGTERM before" in output("--check").err
    patched = yaml.safe_load(output("--patch").out)["spec"]["template"]["spec"]
    assert patched["initContainers" if is_native else "containers"][0]["name"] == "replicas"
    application.update(patched["containers"][-1])
    request = application["lifecycle"]["preStop"]["httpGet"]
    assert request == {"path": "/hpa/prestop?timeout=155&exit=true", "port": 9100}
    assert output("--check").err == ""
    request["port"] = "metrics"
    assert "use the number" in output("--check").err


def test_without_a_workload_the_application_container_must_be_named(tmp_path, capsys, named):
    ends(tmp_path, *named, "--patch", **SIDECAR)
    assert "--app-container" in capsys.readouterr().err

    ends(tmp_path, *named, "--patch", "--container=replicas", "--app-container=chat", **SIDECAR)
    assert "port: 9399" in capsys.readouterr().out

    assert ends(tmp_path, *named, "--patch", "--app-container=chat", **SIDECAR) == 2


def test_queries_that_span_namespaces_are_reported(tmp_path, capsys):
    path = written(tmp_path, "workload.json", workload(pod={"containers": [container(env=[])]}))

    ends(tmp_path, f"--workload={path}", "--check", policies={"cpu": {"query": "sum(cpu)"}})

    assert capsys.readouterr().err.count("(namespace)") == 2


def test_the_custom_metrics_setup_leaves_external_metrics_alone(tmp_path, capsys, named):
    authority, objects = tmp_path / "ca.pem", tmp_path / "objects.yaml"
    authority.write_text(AUTHORITY)
    ends(tmp_path, *named, "--metrics-api=custom", f"--ca-bundle={authority}")
    printed = capsys.readouterr().out
    objects.write_text(printed)

    assert "v1beta2.custom.metrics.k8s.io" in printed
    assert "external" not in printed.lower()
    assert ends(tmp_path, *named, f"--hpa={objects}", "--check") == 0
