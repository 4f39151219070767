"""The reports find the current cluster and impersonate as kubectl does."""

import json
import sys
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.builders.queued_jobs import gpu_node
from tests.support.builders.statuses import stored_pod
from tests.support.fakes.list_server import api_server, kubeconfig

MANIFEST = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "new"},
    "spec": {"containers": [{"name": "main", "image": "image"}]},
}
GROUPS = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [{"name": "g", "maxSize": 1, "template": {"capacity": {"cpu": 4}}}],
}


@pytest.fixture
def server(tmp_path, monkeypatch):
    """Return the server of the current context, in a directory with some inputs."""
    files = {"pod": MANIFEST, "node": gpu_node("b"), "groups": GROUPS}
    for name, content in files.items():
        (tmp_path / f"{name}.json").write_text(json.dumps(content))
    monkeypatch.chdir(tmp_path)
    with api_server([gpu_node("a")]) as server:
        monkeypatch.setenv("KUBECONFIG", kubeconfig(tmp_path / "config", server.url))
        yield server


@pytest.mark.exhaustive
@pytest.mark.parametrize("command", ["why", "plan", "headroom", "usage", "consolidate"])
def test_a_manifest_alone_is_evaluated_in_the_current_cluster(command, server, capsys):
    code = run([command, "-f", "pod.json", "-o", "json"])

    assert code == 0
    assert json.loads(capsys.readouterr().out)["input"]["nodes"] == 1


@pytest.mark.parametrize("command", ["why", "plan", "headroom", "usage", "consolidate"])
@pytest.mark.usefixtures("server")
def test_groups_add_to_the_current_cluster(command, capsys):
    code = run([command, "-f", "pod.json", "--groups", "groups.json", "-o", "json"])

    assert (code, json.loads(capsys.readouterr().out)["input"]["nodes"]) == (0, 1)


SIZE = {"name": "h", "nodeSelector": {"matchLabels": {"pool": "h"}}, "maxSize": 2, "price": 3}
OVERLAY = {"apiVersion": "karpenter.sh/v1alpha1", "kind": "NodeOverlay", "metadata": {"name": "o"}}


@pytest.mark.parametrize(
    ("document", "is_live"),
    [
        (GROUPS, False),
        (GROUPS | {"groups": [SIZE | {"instanceType": "g5.xlarge"}]}, False),
        (GROUPS | {"groups": [SIZE]}, True),
        (GROUPS | {"groups": [*GROUPS["groups"], SIZE]}, True),
        (OVERLAY | {"spec": {"requirements": [], "price": "1"}}, True),
    ],
    ids=["template", "instance type", "size and price", "mixed", "overlay"],
)
def test_a_file_that_only_annotates_a_cluster_does_not_replace_it(document, is_live, server):
    Path("more.json").write_text(json.dumps(document))

    assert (run(["plan", "-f", "pod.json", "-f", "more.json"]), bool(server.requests)) == (
        0,
        is_live,
    )


def test_without_a_kubeconfig_groups_are_a_cluster_without_nodes(server, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", "/dev/null")

    assert (run(["plan", "pod.json", "--groups", "groups.json"]), server.requests) == (0, [])


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "arguments",
    [
        ["why", "-f", "pod.json", "-f", "node.json"],
        ["plan", "pod.json", "groups.json"],
        ["plan", "pod.json", "node.json", "--groups", "groups.json"],
        ["snapshot", "pod.json"],
    ],
    ids=" ".join,
)
def test_input_that_suffices_leaves_the_cluster_alone(arguments, server):
    assert (run(arguments), server.requests) == (0, [])


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("piped", "arguments"),
    [
        ("", []),
        ('{"apiVersion": "v1", "kind": "List", "items": []}', []),
        (json.dumps(stored_pod("train")), ["default/train"]),
    ],
    ids=["failed-kubectl", "empty-list", "dump"],
)
def test_a_pipe_from_kubectl_is_never_replaced_by_the_cluster(
    piped, arguments, server, tmp_path, monkeypatch
):
    (tmp_path / "pipe").write_text(piped)
    with (tmp_path / "pipe").open() as pipe:
        monkeypatch.setattr(sys, "stdin", pipe)
        code = run(["why", "-f", "-", *arguments])

    assert code != 0
    assert server.requests == []


def impersonated(server):
    """Return the impersonation headers, which must be the same in every request."""
    (headers,) = {
        tuple(item for item in request.headers.items() if item[0].startswith("Impersonate-"))
        for request in server.requests
    }
    return {name.removeprefix("Impersonate-"): value for name, value in headers}


@pytest.mark.exhaustive
@pytest.mark.parametrize("command", [["why", "-f", "pod.json"], ["doctor"]], ids=" ".join)
def test_every_request_impersonates(command, server):
    run([*command, "--as", "alice", "--as-group", "a", "--as-group", "b", "--as-uid", "7"])

    assert impersonated(server) == {"User": "alice", "Group": "a, b", "Uid": "7"}


@pytest.mark.exhaustive
def test_each_flag_overrides_its_field_of_the_kubeconfig(server, tmp_path):
    user = {"as": "bob", "as-groups": ["ops"], "as-user-extra": {"acme.com/reason": ["x", "y"]}}
    kubeconfig(tmp_path / "config", server.url, user=user)

    assert run(["plan", "pod.json", "--as", "alice"]) == 0
    assert impersonated(server) == {
        "User": "alice",
        "Group": "ops",
        "Extra-acme.com%2Freason": "x, y",
    }


@pytest.mark.parametrize(
    ("user", "flags", "message"),
    [
        ({}, ["--as-group", "a"], "needs a user (--as)"),
        ({}, ["--as", "a\r\nImpersonate-Group: b"], "control characters"),
        ({"as": "a", "as-groups": "b"}, [], "as-groups"),
    ],
)
def test_invalid_impersonation_sends_nothing(user, flags, message, server, capsys):
    kubeconfig(Path("config"), server.url, user={"token": "t0ken", **user})

    assert (run(["plan", "pod.json", *flags]), server.requests) == (2, [])
    assert message in capsys.readouterr().err
