"""`--namespace` with a name that the input does not have."""

from pathlib import Path

import pytest
import yaml

from springtide.cli.main import run
from tests.support.fakes.list_objects import NODE, pod, write_list
from tests.support.fakes.list_server import PATHS, Object, api_server, kubeconfig, status

COMMANDS = ["why", "plan", "usage"]


def namespace(name: str) -> Object:
    return {"kind": "Namespace", "metadata": {"name": name, "uid": name}}


def dump(folder: Path, *objects: Object) -> str:
    stored = pod("research", "train")
    stored["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    items = [NODE, stored, *objects]
    return write_list(folder / "dump.json", [{"apiVersion": "v1", **item} for item in items])


@pytest.mark.parametrize("command", ["why", "plan"])
def test_a_misspelt_namespace_exits_with_2_and_gets_a_suggestion(command, tmp_path, capsys):
    assert run([command, "-f", dump(tmp_path), "-n", "reserch"]) == 2
    assert capsys.readouterr().err == (
        "Error: The input has nothing in namespace reserch. Did you mean research?\n"
    )


@pytest.mark.parametrize("command", COMMANDS)
def test_an_empty_namespace_passes(command, tmp_path):
    assert run([command, "-f", dump(tmp_path, namespace("empty")), "-n", "empty"]) == 0


def test_usage_of_a_team_that_runs_nothing_succeeds_with_a_warning(tmp_path, capsys):
    assert run(["usage", "-f", dump(tmp_path), "-n", "vision", "-o", "csv"]) == 0
    printed = capsys.readouterr()
    (header,) = printed.out.splitlines()
    assert header.startswith("name,pods,devices")
    assert printed.err == "Warning: The input has nothing in namespace vision.\n"


def test_usage_exits_with_2_if_the_dump_lists_namespaces_and_lacks_this_one(tmp_path, capsys):
    assert run(["usage", "-f", dump(tmp_path, namespace("research")), "-n", "reserch"]) == 2
    assert "Did you mean research?" in capsys.readouterr().err


def test_the_default_namespace_needs_no_object(tmp_path):
    assert run(["why", "-f", dump(tmp_path), "-n", "default"]) == 0


def test_a_namespace_with_only_a_quota_passes(tmp_path):
    quota = {"kind": "ResourceQuota", "metadata": {"name": "q", "namespace": "new", "uid": "q"}}

    assert run(["why", "-f", dump(tmp_path, quota), "-n", "new"]) == 0


def test_a_manifest_in_a_new_namespace_gets_its_verdict(tmp_path, capsys):
    manifest = {**pod("", "job"), "apiVersion": "v1", "metadata": {"name": "job"}}
    path = write_list(tmp_path / "job.json", [manifest])

    assert run(["why", "-f", dump(tmp_path), "-f", path, "-n", "new"]) == 0
    assert "new/job" in capsys.readouterr().out


def test_a_name_with_its_own_namespace_ignores_the_option(tmp_path):
    assert run(["why", "-f", dump(tmp_path), "-n", "other", "research/train"]) == 0


@pytest.mark.parametrize("command", COMMANDS)
def test_a_namespace_that_the_cluster_lacks_exits_with_2(command, tmp_path, capsys):
    with api_server([NODE, namespace("research")]) as server:
        flags = ["--kubeconfig", kubeconfig(tmp_path / "config", server.url)]

        assert run([command, *flags, "-n", "research"]) == 0
        assert run([command, *flags, "-n", "reserch"]) == 2
    assert "The cluster has no namespace reserch. Did you mean research?" in capsys.readouterr().err


def test_a_user_who_may_not_list_namespaces_gets_no_error(tmp_path):
    with api_server([NODE, namespace("research")]) as server:
        server.scripted[PATHS["Namespace"]] = [status(403)]

        assert run(["why", "--kubeconfig", kubeconfig(tmp_path / "c", server.url), "-n", "x"]) == 0


def test_the_namespace_of_the_context_is_not_checked(tmp_path):
    with api_server([NODE, namespace("research")]) as server:
        path = Path(kubeconfig(tmp_path / "config", server.url))
        config = yaml.safe_load(path.read_text())
        config["contexts"][0]["context"]["namespace"] = "gone"
        path.write_text(yaml.safe_dump(config))

        assert run(["why", "--kubeconfig", str(path)]) == 0
