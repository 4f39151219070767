"""`springtide plan` on a live cluster: source selection and exit codes."""

import asyncio
import gzip
import json
import os
import signal
import subprocess
import sys
from operator import itemgetter
from pathlib import Path

import pytest

from springtide.cli.main import run
from springtide.cli.options import ClusterOptions
from springtide.cli.usage.run import SKIPPED_KINDS
from springtide.edge.kube.connection import ConnectionOptions
from springtide.edge.kube.session import run_connected
from springtide.wire.k8s.installation import INSTALLATION_RESOURCES
from tests.support.fakes.list_objects import NODE, pod, write_list
from tests.support.fakes.list_server import PATHS, ListReply, Object, api_server, kubeconfig, status

ROOT = Path(__file__).resolve().parents[3]
DUMP = ROOT / "tests" / "recorded" / "cluster-dump"
STORAGE = "storage.k8s.io/v1"
Captured = pytest.CaptureFixture[str]

# A shell starts background jobs with SIGINT ignored, and the tests may run in one.
INTERRUPTIBLE_MAIN = """
import signal, sys
from springtide.cli.main import main
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.argv[0] = "springtide"
main()
"""


def report(printed: str) -> dict[str, object]:
    document = json.loads(printed)
    assert isinstance(document, dict)
    return document


def recorded_objects() -> list[Object]:
    dump = json.loads(gzip.decompress((DUMP / "after.json.gz").read_bytes()))
    return [item for item in dump["items"] if item["kind"] in PATHS]


@pytest.mark.exhaustive
@pytest.mark.parametrize("command", ["plan", "why", "headroom", "consolidate"])
def test_live_cluster_and_its_dump_give_the_same_report(
    command: str, tmp_path: Path, capsys: Captured
) -> None:
    objects = recorded_objects()
    # Both must have the same present, by which a step is overdue.
    node = next(item for item in objects if item["kind"] == "Node")
    node["metadata"]["creationTimestamp"] = "2100-01-01T00:00:00Z"
    with api_server(objects, page_size=50) as server:
        server.date = "Fri, 01 Jan 2100 00:00:00 GMT"
        path = kubeconfig(tmp_path / "c", server.url)
        live_code = run([command, "--kubeconfig", path, "-o", "json"])
    live = report(capsys.readouterr().out)
    file_code = run([command, write_list(tmp_path / "dump.json", objects), "-o", "json"])

    assert (live_code, live) == (file_code, report(capsys.readouterr().out))
    assert live["input"]["objects"] == len(objects)


@pytest.mark.exhaustive
def test_usage_is_the_same_without_the_kinds_that_it_skips(tmp_path, capsys):
    objects = recorded_objects()
    # The dump must be as old as the cluster, or its pods still have time to start.
    for node in (item for item in objects if item["kind"] == "Node"):
        node["status"]["conditions"][-1]["lastHeartbeatTime"] = "2100-01-01T00:00:00Z"
    for kind, version, fields in (
        ("CSIDriver", STORAGE, {"spec": {"storageCapacity": True}}),
        ("CSIStorageCapacity", STORAGE, {"storageClassName": "fast", "capacity": "0"}),
        ("VolumeAttachment", STORAGE, {"spec": {"attacher": "d", "nodeName": "a", "source": {}}}),
        ("CSINode", STORAGE, {"spec": {"drivers": [{"name": "d", "allocatable": {"count": 0}}]}}),
        ("PodDisruptionBudget", "policy/v1", {"spec": {"maxUnavailable": 0, "selector": {}}}),
        ("NodeClaim", "karpenter.sh/v1", {"spec": {}}),
    ):
        metadata = {"name": "extra", "namespace": "default", "uid": kind}
        objects.append({"apiVersion": version, "kind": kind, "metadata": metadata, **fields})
    command = ["usage", "-l", "!absent", "-ojson"]

    with api_server(objects) as server:
        live_code = run([*command, "--kubeconfig", kubeconfig(tmp_path / "c", server.url)])
    live = report(capsys.readouterr().out)
    file_code = run([*command, write_list(tmp_path / "dump.json", objects)])
    complete = report(capsys.readouterr().out)

    assert not any(server.count(PATHS[kind]) for kind in SKIPPED_KINDS)
    assert (
        complete["input"].pop("kinds").keys() - live["input"].pop("kinds").keys() == SKIPPED_KINDS
    )
    del complete["input"]["objects"], live["input"]["objects"]
    assert (live_code, live) == (file_code, complete)
    assert live["nodes"]


@pytest.mark.exhaustive
def test_expired_list_is_read_again_without_its_earlier_pages(tmp_path, capsys):
    manifest = write_list(tmp_path / "new.json", [{"apiVersion": "v1", **pod("t", "new")}])
    deleted = {"kind": "PodList", "apiVersion": "v1", "metadata": {"continue": "1"}}
    deleted["items"] = [pod("t", "deleted")]

    with api_server([NODE, pod("t", "kept")]) as server:
        server.scripted[PATHS["Pod"]] = [ListReply(body=json.dumps(deleted).encode()), status(410)]
        run(["plan", manifest, "--kubeconfig", kubeconfig(tmp_path / "c", server.url), "-ojson"])

    document = report(capsys.readouterr().out)
    assert [entry["pod"] for entry in document["fitting"]] == ["t/kept", "t/new"]
    assert not document.get("problems")


@pytest.mark.exhaustive
@pytest.mark.parametrize("command", [["why", "p", "-n", "t"], ["doctor"]], ids=itemgetter(0))
def test_command_logs_in_once_and_lists_nodes_and_pods_once(command, tmp_path, capsys):
    version = "client.authentication.k8s.io/v1"
    credential = {"apiVersion": version, "kind": "ExecCredential", "status": {"token": "t"}}
    logins = tmp_path / "logins"
    script = f"echo >> {logins}; echo '{json.dumps(credential)}'"
    plugin = {"apiVersion": version, "command": "sh", "args": ["-c", script]}

    with api_server([NODE, pod("t", "p")]) as server:
        server.scripted["/version"] = [ListReply(body=b'{"gitVersion": "v1.37.2"}')]
        for resource in INSTALLATION_RESOURCES:
            server.scripted[resource.path("v1")] = [ListReply(body=b'{"kind": "List"}')]
        path = kubeconfig(tmp_path / "config", server.url, user={"exec": plugin})
        code = run([*command, "--kubeconfig", path])

    assert code in {0, 1}, capsys.readouterr().err
    assert logins.read_text() == "\n"
    assert (server.count(PATHS["Node"]), server.count(PATHS["Pod"])) == (1, 1)


@pytest.mark.exhaustive
def test_files_are_merged_with_the_cluster(tmp_path: Path, capsys: Captured) -> None:
    manifest = tmp_path / "pod.json"
    manifest.write_text(
        '{"apiVersion":"v1","kind":"Pod","metadata":{"name":"new"},'
        '"spec":{"containers":[{"name":"main"}]}}'
    )

    with api_server([NODE, pod("t", "old")]) as server:
        path = kubeconfig(tmp_path / "config", server.url)
        code = run(["plan", str(manifest), "--kubeconfig", path, "-o", "json"])

    document = report(capsys.readouterr().out)
    assert code == 0
    assert document["fitting"] == [
        {"pod": "t/old", "node": "a"},
        {"pod": "default/new", "node": "a"},
    ]


@pytest.mark.exhaustive
@pytest.mark.parametrize("flags", [[], ["-A"], ["-n", "t"], ["--context", "test"]])
def test_the_current_cluster_is_read_if_there_is_nothing_else(
    flags: list[str], tmp_path: Path
) -> None:
    with api_server([NODE, pod("t", "p")]) as server:
        environ = {**os.environ, "KUBECONFIG": kubeconfig(tmp_path / "config", server.url)}
        done = subprocess.run(
            [sys.executable, "-m", "springtide", "plan", *flags],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
            env=environ,
        )

    assert (done.returncode, done.stderr) == (0, b"")
    assert b"1 pod is pending" in done.stdout


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "command", [["why", "-f"], ["plan", "-f"], ["snapshot"]], ids=itemgetter(0)
)
@pytest.mark.parametrize("has_node", [False, True])
@pytest.mark.parametrize("is_piped", [False, True])
def test_all_namespaces_checks_a_manifest_against_the_cluster_but_not_a_dump(
    command, has_node, is_piped, tmp_path, monkeypatch
):
    items = [{"apiVersion": "v1", **item} for item in (pod("t", "new"), *[NODE] * has_node)]
    path = write_list(tmp_path / "input.json", items)

    with api_server([NODE]) as server, Path(path).open() as pipe:
        monkeypatch.setenv("KUBECONFIG", kubeconfig(tmp_path / "config", server.url))
        monkeypatch.setattr(sys, "stdin", pipe)
        monkeypatch.chdir(tmp_path)
        code = run([*command, "-" if is_piped else path, "-A"])

    assert (code, not server.requests) == (0, has_node)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("flag", "is_live"), [("--groups", True), ("-f", False)])
def test_node_groups_describe_a_cluster_unless_they_come_from_their_flag(
    flag, is_live, tmp_path, monkeypatch
):
    manifest = write_list(tmp_path / "new.json", [{"apiVersion": "v1", **pod("t", "new")}])
    group = {"name": "g", "nodeSelector": {"matchLabels": {"pool": "g"}}, "maxSize": 1}
    group["template"] = {"capacity": {"cpu": 4}}
    document = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}
    groups = write_list(tmp_path / "groups.json", [document])

    with api_server([NODE]) as server:
        monkeypatch.setenv("KUBECONFIG", kubeconfig(tmp_path / "config", server.url))
        code = run(["plan", "-A", "-f", manifest, flag, groups])

    assert (code, bool(server.requests)) == (0, is_live)


@pytest.mark.exhaustive
def test_piped_dump_takes_precedence_over_the_current_cluster(tmp_path: Path) -> None:
    stored = {"apiVersion": "v1", **pod("t", "p")}
    stored["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    piped = json.dumps(stored).encode()
    with api_server([NODE]) as server:
        environ = {**os.environ, "KUBECONFIG": kubeconfig(tmp_path / "config", server.url)}
        done = subprocess.run(
            [sys.executable, "-m", "springtide", "plan", "-n", "t", "-f", "-"],
            input=piped,
            capture_output=True,
            check=False,
            env=environ,
        )

    assert done.returncode == 1
    assert b"1 pod is pending" in done.stdout
    assert server.requests == []


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (["-A"], b"No kubeconfig found, and not running in a cluster"),
        (["--context", "prod"], b'No kubeconfig found for context "prod"'),
    ],
)
def test_missing_kubeconfig_is_explained(flags: list[str], message: bytes, tmp_path: Path) -> None:
    environ = {key: value for key, value in os.environ.items() if not key.startswith("KUBE")}

    done = subprocess.run(
        [sys.executable, "-m", "springtide", "plan", *flags],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
        env={**environ, "HOME": str(tmp_path)},
    )

    assert done.returncode == 2
    assert message in done.stderr


def test_interrupt_while_reading_exits_with_130(tmp_path: Path) -> None:
    with api_server([NODE]) as server:
        server.scripted[PATHS["Node"]] = [ListReply(hangs=True)]
        command = [sys.executable, "-c", INTERRUPTIBLE_MAIN, "plan", "--kubeconfig"]
        with subprocess.Popen(
            [*command, kubeconfig(tmp_path / "config", server.url)], stderr=subprocess.PIPE
        ) as process:
            assert server.has_hung.wait(30)
            process.send_signal(signal.SIGINT)
            _, stderr = process.communicate(timeout=30)

    assert process.returncode == 130
    assert b"Traceback" not in stderr


def test_only_the_first_interrupt_while_reading_is_handled(tmp_path: Path) -> None:
    async def interrupt(_) -> None:
        signal.raise_signal(signal.SIGINT)
        await asyncio.Event().wait()

    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        options = ConnectionOptions(
            kubeconfig=kubeconfig(tmp_path / "config", "http://127.0.0.1:1")
        )
        with pytest.raises(KeyboardInterrupt):
            run_connected(options, interrupt)
    finally:
        handler = signal.signal(signal.SIGINT, previous)

    assert handler is signal.SIG_DFL


@pytest.mark.exhaustive
def test_only_pods_of_the_namespace_are_planned_for(tmp_path: Path, capsys: Captured) -> None:
    objects = [NODE, pod("t", "p", cpu="3"), pod("other", "q", cpu="3")]

    with api_server(objects) as server:
        path = kubeconfig(tmp_path / "config", server.url)
        code = run(["plan", "--kubeconfig", path, "-n", "t"])

    printed = capsys.readouterr().out
    assert code == 0
    assert "1 pending pod outside namespace t is ignored" in printed


def test_namespace_filters_the_pods_of_files_without_a_cluster(
    tmp_path: Path, capsys: Captured
) -> None:
    dump = tmp_path / "dump.json"
    objects = [
        {"apiVersion": "v1", **item} for item in (NODE, pod("t", "p"), pod("other", "q", cpu="9"))
    ]
    dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    whole = run(["plan", str(dump)])
    capsys.readouterr()
    part = run(["plan", str(dump), "-n", "t"])

    assert (whole, part) == (1, 0)
    assert "1 pod is pending" in capsys.readouterr().out


@pytest.mark.exhaustive
def test_unread_kinds_are_listed_in_the_input_notes(tmp_path: Path, capsys: Captured) -> None:
    with api_server([NODE, pod("t", "p")]) as server:
        server.scripted[PATHS["StorageClass"]] = [status(403)]
        del server.lists[PATHS["CSIStorageCapacity"]]
        code = run(["plan", "--kubeconfig", kubeconfig(tmp_path / "c", server.url), "-o", "json"])

    document = report(capsys.readouterr().out)
    assert code == 0
    assert isinstance(document["input"], dict)
    assert document["input"]["notes"] == [
        (
            "Not read, because listing them cluster-wide is forbidden: "
            "storageclasses.storage.k8s.io. Grant the list permission to include them."
        ),
        "Not read, because this cluster does not serve them: csistoragecapacities.storage.k8s.io.",
    ]


@pytest.mark.parametrize(
    ("reply", "code", "message"),
    [
        (status(403, "nodes is forbidden"), 4, "request cluster-wide RBAC permission to list them"),
        (status(401, "Unauthorized"), 4, "Log in again"),
        (ListReply(body=b"<html>"), 3, "Check that the kubeconfig points to an API server"),
        (status(429, retry_after="99"), 3, "Retry later"),
    ],
)
def test_cluster_error_prints_one_line_and_sets_the_exit_code(
    reply: ListReply, code: int, message: str, tmp_path: Path, capsys: Captured
) -> None:
    with api_server([NODE]) as server:
        server.scripted[PATHS["Node"]] = [reply]
        exit_code = run(["plan", "--kubeconfig", kubeconfig(tmp_path / "config", server.url)])

    printed = capsys.readouterr()
    assert exit_code == code
    assert printed.out == ""
    assert printed.err.startswith("Error: ")
    assert message in printed.err
    assert len(printed.err.splitlines()) == 1


def test_unreachable_cluster_exits_with_3(tmp_path: Path, capsys: Captured) -> None:
    with api_server() as server:
        path = kubeconfig(tmp_path / "config", server.url)

    code = run(["plan", "--kubeconfig", path])

    assert code == 3
    assert "cannot be reached" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["-n", "t", "-A"], "are mutually exclusive"),
        (["--request-timeout", "soon"], "'soon' is not a valid duration; use a value such as 30s"),
        (["--kubeconfig", "nowhere/config"], "the kubeconfig cannot be read"),
    ],
)
def test_usage_error_exits_with_2(arguments: list[str], message: str, capsys: Captured) -> None:
    code = run(["plan", *arguments])

    printed = capsys.readouterr()
    assert code == 2
    assert message in printed.err


def test_namespace_alone_does_not_select_the_cluster_when_files_are_given() -> None:
    assert not ClusterOptions(namespace="t").is_selected(has_paths=True)
    assert not ClusterOptions().is_selected(has_paths=False)
    assert ClusterOptions(context="c").is_selected(has_paths=True)


@pytest.mark.exhaustive
@pytest.mark.parametrize("command", ["plan", "why", "headroom", "replay", "snapshot"])
def test_cluster_requests_are_logged_without_credentials(
    command: str, tmp_path: Path, capsys: Captured
) -> None:
    with api_server([NODE, pod("lab", "p")]) as server:
        path = kubeconfig(tmp_path / "c", server.url)
        run([command, "--kubeconfig", path, "-v6"])

    stderr = capsys.readouterr().err
    assert "cluster_asked path=/api/v1/nodes status=200 bytes=" in stderr
    assert "t0ken" not in stderr


@pytest.mark.parametrize("command", ["doctor", "gang plan", "gang status", "autoscaler status"])
def test_commands_beside_the_reports_log_their_requests(
    command: str, tmp_path: Path, capsys: Captured
) -> None:
    with api_server([NODE]) as server:
        run([*command.split(), "--kubeconfig", kubeconfig(tmp_path / "c", server.url), "-v6"])

    assert "cluster_asked path=/" in capsys.readouterr().err


@pytest.mark.exhaustive
def test_cluster_requests_are_not_logged_below_verbosity_6(
    tmp_path: Path, capsys: Captured
) -> None:
    with api_server([NODE]) as server:
        run(["plan", "--kubeconfig", kubeconfig(tmp_path / "c", server.url), "-v5"])

    assert "cluster_asked" not in capsys.readouterr().err
