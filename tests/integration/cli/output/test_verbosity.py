"""Verbosity levels and secret redaction."""

from pathlib import Path

import pytest

from springtide.base.verbosity import LogLevel, NullLogger
from springtide.cli.main import run
from springtide.cli.output.verbosity import format_event, verbose_logger
from tests.support.fakes.scripted_server import Body, scripted_server

ROOT = Path(__file__).resolve().parents[4]
EXAMPLE = str(ROOT / "examples" / "warm-group")
LICENSED = """
apiVersion: v1
kind: Node
metadata: {name: a1}
status: {allocatable: {cpu: "8", memory: 32Gi, pods: "110"}}
---
apiVersion: v1
kind: Pod
metadata:
  name: solver
  namespace: lab
  annotations: {kubectl.kubernetes.io/last-applied-configuration: "tell-no-one-1"}
spec:
  containers:
  - name: main
    command: [solve, --password=tell-no-one-2]
    env:
    - {name: PASSWORD, value: tell-no-one-3}
    - {name: HOST, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
    livenessProbe: {httpGet: {port: 80, httpHeaders: [{name: Authorization, value: tell-no-one-4}]}}
    resources: {limits: {example.com/licence: "1"}}
---
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
extenders:
- urlPrefix: ADDRESS
  filterVerb: filter
  managedResources: [{name: example.com/licence, ignoredByScheduler: true}]
"""

Captured = pytest.CaptureFixture[str]


def events(text: str) -> list[str]:
    """The names of the events."""
    return [line.split(" ", 1)[0] for line in text.splitlines()]


@pytest.mark.exhaustive
@pytest.mark.parametrize("level", [[], ["-v0"], ["-v", "1"]])
def test_logs_nothing_below_level_2(level: list[str], capsys: Captured) -> None:
    run(["plan", EXAMPLE, *level])

    assert capsys.readouterr().err == ""


@pytest.mark.exhaustive
@pytest.mark.parametrize("level", [["-v2"], ["-v", "2"], ["-v=2"], ["--v=2"], ["-v", "3"]])
def test_level_2_logs_one_decision_per_line(level: list[str], capsys: Captured) -> None:
    plain = run(["plan", EXAMPLE, "-o", "json"]), capsys.readouterr().out

    code = run(["plan", EXAMPLE, "-o", "json", *level])

    printed = capsys.readouterr()
    assert (code, printed.out) == plain
    assert events(printed.err) == ["nodes_filled", "group_grown", "pods_stuck"]
    scale_up = printed.err.splitlines()[1]
    assert scale_up.startswith("group_grown step=1 group=a100-80g nodes=2->3 pods=3 why=")


def test_level_4_logs_the_reasons_for_decisions(capsys: Captured) -> None:
    run(["plan", EXAMPLE, "-v4"])

    stderr = capsys.readouterr().err
    assert stderr.startswith("input_read objects=37 problems=0 seconds=")
    assert "group_rejected step=1 group=h100 why=" in stderr
    assert "pod_placed step=1 pod=team-a/train-0 node=a100-80g-new-3" in stderr


def test_raising_a_group_to_its_minimum_logs_its_own_event(
    tmp_path: Path, capsys: Captured
) -> None:
    groups = tmp_path / "groups.yaml"
    groups.write_text(
        "apiVersion: springtide.io/v1alpha1\n"
        "kind: NodeGroups\n"
        "groups:\n"
        "- {name: web, minSize: 2, maxSize: 3, template: {capacity: {cpu: 4}}}\n"
    )

    run(["plan", str(groups), "--enforce-node-group-min-size", "-v2"])

    stderr = capsys.readouterr().err
    assert "group_raised step=1 group=web nodes=0->2 pods=0 why=" in stderr


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("arguments", "first"),
    [
        (["why", "-f", EXAMPLE], "pods_explained pods=2 first=team-a/train-0 fits=false why="),
        (["headroom", EXAMPLE], "room_counted ask="),
        (["replay", EXAMPLE], "replayed policy="),
    ],
)
def test_other_commands_log_their_decisions(
    arguments: list[str], first: str, capsys: Captured
) -> None:
    run([*arguments, "-v2"])

    stderr = capsys.readouterr().err
    assert stderr.startswith(first)
    assert len(set(events(stderr))) == 1


@pytest.mark.parametrize("level", ["-1", "1.5", "much"])
def test_levels_are_those_of_kubectl(level: str, capsys: Captured) -> None:
    code = run(["plan", EXAMPLE, "-v", level])

    assert code == 2
    assert "use a number from 0 to 9." in capsys.readouterr().err


@pytest.mark.parametrize(
    ("level", "expected"),
    [
        ("-v4", []),
        ("-v6", ["extender_called"]),
        ("-v8", ["extender_called", "extender_request", "extender_answer"]),
    ],
)
def test_level_6_logs_requests_and_level_8_their_bodies(
    level: str, expected: list[str], tmp_path: Path, capsys: Captured
) -> None:
    with scripted_server(accept_all) as server:
        run(["plan", folder(tmp_path, server.url), "--call-extenders", level])
        request_count = len(server.requests)

    names = events(capsys.readouterr().err)
    assert request_count == 1
    assert [name for name in names if name.startswith("extender_")] == expected


def test_secrets_are_never_logged(tmp_path: Path, capsys: Captured) -> None:
    with scripted_server(accept_all) as server:
        address = server.url.replace("://", "://me:tell-no-one-5@")
        run(["plan", folder(tmp_path, address), "--call-extenders", "-v9", "-o", "name"])

    stderr = capsys.readouterr().err
    assert "tell-no-one" not in stderr
    assert "PASSWORD" in stderr
    assert "fieldPath" in stderr
    assert f"url={server.url}/filter" in stderr


def test_unreachable_extender_is_logged(tmp_path: Path, capsys: Captured) -> None:
    with scripted_server(accept_all) as server:
        pass

    run(["plan", folder(tmp_path, server.url), "--call-extenders", "-v6"])

    called = capsys.readouterr().err.splitlines()[1]
    assert called.startswith("extender_called ")
    assert "Connection refused" in called


def test_values_are_quoted_where_they_have_to_be() -> None:
    fields: dict[str, str | float] = {"plain": "a/b-1", "said": 'a "b"\nc', "count": 3, "empty": ""}

    line = format_event("it_happened", fields)

    assert line == 'it_happened plain=a/b-1 said="a \\"b\\"\\nc" count=3 empty=""'


def test_verbose_logger_enables_only_the_requested_levels() -> None:
    assert isinstance(verbose_logger(1), NullLogger)
    assert not NullLogger().hears(LogLevel.DECISION)
    assert verbose_logger(2).hears(LogLevel.DECISION)
    assert not verbose_logger(2).hears(LogLevel.DEBUG)


def accept_all(_path: str, request: Body) -> Body:
    """Lets every node pass."""
    return {"Nodes": request["Nodes"]}


def folder(path: Path, address: str) -> str:
    (path / "cluster.yaml").write_text(LICENSED.replace("ADDRESS", address))
    return str(path)
