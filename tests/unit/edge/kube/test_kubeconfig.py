"""Kubeconfig precedence, merging and errors."""

import json
import os
import resource
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from springtide.edge.cluster.errors import KubeconfigError
from springtide.edge.kube.kubeconfig import load_kubeconfig, replace_values


def write(path: Path, *, contexts: Mapping[str, str], current: str = "", **user: Any) -> str:
    """Write a kubeconfig with these contexts, each of the cluster and server that it is given."""
    path.parent.mkdir(parents=True, exist_ok=True)
    document = {
        "current-context": current,
        "contexts": [
            {"name": name, "context": {"cluster": name, "user": "me"}} for name in contexts
        ],
        "clusters": [
            {"name": name, "cluster": {"server": server}} for name, server in contexts.items()
        ],
        "users": [{"name": "me", "user": user}],
    }
    path.write_text(json.dumps(document), encoding="utf-8")
    return str(path)


def test_the_named_file_wins_over_the_environment(tmp_path: Path) -> None:
    named = write(tmp_path / "named", contexts={"a": "https://a"}, current="a")
    other = write(tmp_path / "other", contexts={"b": "https://b"}, current="b")

    config = load_kubeconfig(named, "", environ={"KUBECONFIG": other})

    assert config is not None
    assert (config.context, config.server) == ("a", "https://a")


def test_first_file_that_sets_a_value_wins(tmp_path: Path) -> None:
    first = write(tmp_path / "1", contexts={"a": "https://first"}, token="first")
    second = write(tmp_path / "2", contexts={"a": "https://second", "b": "https://b"}, current="b")
    third = write(tmp_path / "3", contexts={"c": "https://c"}, current="c")
    environ = {"KUBECONFIG": os.pathsep.join([first, str(tmp_path / "missing"), second, third])}

    current = load_kubeconfig("", "", environ=environ)
    named = load_kubeconfig("", "a", environ=environ)

    assert current is not None
    assert current.context == "b"
    assert current.document["users"][0]["user"] == {"token": "first"}
    assert named is not None
    assert named.server == "https://first"


def test_defaults_to_the_kubeconfig_in_the_home_folder(tmp_path: Path) -> None:
    write(tmp_path / ".kube" / "config", contexts={"a": "https://a"}, current="a")

    config = load_kubeconfig("", "", environ={"HOME": str(tmp_path)})

    assert config is not None
    assert config.context == "a"


def test_a_pipe_is_a_kubeconfig_and_can_be_loaded_again(tmp_path: Path) -> None:
    path = write(tmp_path / "config", contexts={"a": "https://a"}, current="a")
    reader, writer = os.pipe()
    with os.fdopen(writer, "wb") as file:
        file.write(Path(path).read_bytes())

    with os.fdopen(reader):
        loaded = [
            load_kubeconfig("", "", environ={"KUBECONFIG": f"/dev/fd/{reader}"}) for _ in "12"
        ]

    assert [config and config.server for config in loaded] == ["https://a"] * 2


@pytest.mark.parametrize(
    "text",
    [
        "contexts: [{name: a, context: {cluster: c}}]\ncurrent-context: b\ncurrent-context: a",
        "contexts: [{context: {cluster: c}}]",
    ],
    ids=["repeated-key", "unnamed-context"],
)
def test_a_careless_kubeconfig_is_read_as_kubectl_reads_it(tmp_path: Path, text: str) -> None:
    path = tmp_path / "config"
    path.write_text(f"clusters: [{{name: c, cluster: {{server: 'https://a'}}}}]\n{text}")

    config = load_kubeconfig(str(path), "", environ={})

    assert config is not None
    assert config.server == "https://a"


def test_no_file_at_all_is_no_kubeconfig(tmp_path: Path) -> None:
    assert load_kubeconfig("", "", environ={"HOME": str(tmp_path)}) is None


def test_paths_are_relative_to_their_kubeconfig_file(tmp_path: Path) -> None:
    command = {"apiVersion": "v1", "command": "bin/login"}
    path = write(
        tmp_path / "sub" / "config",
        contexts={"a": "https://a"},
        current="a",
        tokenFile="token",
        exec=command,
    )

    config = load_kubeconfig(path, "", environ={})

    assert config is not None
    user = config.document["users"][0]["user"]
    assert user["tokenFile"] == str(tmp_path / "sub" / "token")
    assert user["exec"]["command"] == str(tmp_path / "sub" / "bin" / "login")


def test_bare_exec_command_is_left_to_path_lookup(tmp_path: Path) -> None:
    command = {"apiVersion": "v1", "command": "login"}
    path = write(tmp_path / "config", contexts={"a": "https://a"}, current="a", exec=command)

    config = load_kubeconfig(path, "", environ={})

    assert config is not None
    assert config.document["users"][0]["user"]["exec"]["command"] == "login"


@pytest.mark.parametrize(
    ("text", "context", "message"),
    [
        ("[]", "", "not a kubeconfig"),
        ("a: [", "", "Expected a kubeconfig file."),
        (
            "{}",
            "",
            "No current context is set; specify one with --context. The file has no contexts.",
        ),
        ('{"contexts": [{"name": "prod"}]}', "", "Available contexts: prod."),
        ('{"contexts": [{"name": "prod"}]}', "prd", "Did you mean prod?"),
        ('{"contexts": [{"name": "prod"}]}', "prod", "which has no server in any kubeconfig"),
        ('{"contexts": ["prod"]}', "prod", "contexts has an entry that is not a mapping"),
    ],
)
def test_invalid_kubeconfig_is_reported_with_a_remedy(
    text: str, context: str, message: str, tmp_path: Path
) -> None:
    path = tmp_path / "config"
    path.write_text(text, encoding="utf-8")

    with pytest.raises(KubeconfigError) as caught:
        load_kubeconfig(str(path), context, environ={})

    assert message in str(caught.value)


def test_missing_explicit_file_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(KubeconfigError, match="cannot be read: No such file"):
        load_kubeconfig(str(tmp_path / "missing"), "", environ={})


def test_replacing_a_value_keeps_the_rest_of_the_text(tmp_path: Path) -> None:
    path = tmp_path / "config"
    text = "# a.b\n- id-token: %s\n- {id-token: %s, name: a.b}\n- id-token: a.bc\n- id-token: axb\n"
    path.write_text(text % ("a.b", "'a.b'"))

    replace_values(path, {("id-token", "a.b"): "y"})
    with pytest.raises(OSError, match="its id-token has changed"):
        replace_values(path, {("id-token", "a.b"): "z"})

    assert path.read_text() == text % ('"y"', '"y"')
    assert list(tmp_path.iterdir()) == [path]


def test_a_file_that_cannot_grow_keeps_its_values(tmp_path: Path) -> None:
    path, text = tmp_path / "config", "id-token: a\nname: mine\n"
    path.write_text(text)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)

    resource.setrlimit(resource.RLIMIT_FSIZE, (len(text) + 1, limits[1]))
    try:
        with pytest.raises(OSError, match="too large"):
            replace_values(path, {("id-token", "a"): "much longer"})
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)

    assert path.read_text().strip() == text.strip()


def test_values_cannot_be_saved_in_a_pipe(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "config")

    with pytest.raises(OSError, match="not a regular file"):
        replace_values(tmp_path / "config", {("id-token", "a"): "b"})
