"""`springtide extender`: configuration, validation and lifecycle."""

import asyncio
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import msgspec
import pytest

from springtide.cli.main import run
from springtide.edge.serving import open_listener
from tests.support.builders.extender_config import document, write_file
from tests.support.fakes.kube_api import KubeApi, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.extender import NODE, FakeCluster
from tests.support.harness.loopback import call

Captured = pytest.CaptureFixture[str]
DEVICES = "nvidia: {resourceCountName: nvidia.com/gpu}\n"


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"kind": "Extender"}, "kind: expected ExtenderConfiguration"),
        (
            {"schedulrName": "x"},
            'schedulrName: unknown field; did you mean "schedulerName"?',
        ),
        (
            {"tls": {"certfile": "x"}},
            'tls.certfile: unknown field; did you mean "certFile"?',
        ),
        ({"nodeLockTimeout": "5 minutes"}, "nodeLockTimeout: "),
        ({"nodeLockTimeout": "-1s"}, "nodeLockTimeout: "),
        (
            {"reservationWrittenAt": "Filter"},
            'reservationWrittenAt: "Filter" is not a supported value; did you mean "filter"?',
        ),
        ({"limits": {"bodyMib": 0}}, "limits.bodyMib: must be at least 1, got 0"),
        ({"nodeSchedulerPolicy": "spred"}, "nodeSchedulerPolicy: "),
        ({"gpuSchedulerPolicy": "spred"}, "gpuSchedulerPolicy: "),
        ({"leaderElection": {"enabled": True}}, "leaderElection.name: "),
        ({"deviceConfig": {"nvidia": {"defaultMemory": "much"}}}, "nvidia.defaultMemory"),
        (
            {"deviceConfig": {}, "deviceConfigFile": "x"},
            "deviceConfigFile: deviceConfig and deviceConfigFile are mutually exclusive",
        ),
        ({"tls": {"clientCAFile": "x"}}, "clientCAFile requires TLS"),
        ({"tls": {"certFile": "x", "keyFile": "y"}}, "x cannot be read"),
        ({"access": {"whyEnabled": False}}, "access.mode: the other access fields have no effect"),
        (
            {"access": {"mode": "restricted", "webhookClientCertificate": True}},
            "set tls.clientCAFile",
        ),
        ({"bindAddress": "here"}, '"here" is not a valid listen address'),
        ({"forceOverwriteDefaultScheduler": "yes"}, "forceOverwriteDefaultScheduler: "),
    ],
)
def test_rejects_an_invalid_configuration(
    tmp_path: Path, capsys: Captured, fields: dict[str, Any], message: str
) -> None:
    code = run(["extender", "--config", write_file(tmp_path, document(**fields))])

    assert message in capsys.readouterr().err
    assert code == 2


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--node-lock-timeout", "soon"], "'soon' is not a valid duration"),
        (["--leader-elect=perhaps"], "expected true or false"),
        (["--node-label-selector", "gpu"], 'expected key=value, got "gpu"'),
        (["--device-config-file", "/nowhere"], "/nowhere"),
        (["--http-bind", ":80"], "No such option"),
        (["--config", "/nowhere"], "/nowhere"),
    ],
)
def test_rejects_invalid_options(capsys: Captured, arguments: list[str], message: str) -> None:
    code = run(["extender", *arguments])

    assert message in capsys.readouterr().err
    assert code == 2


@pytest.mark.parametrize("text", ["", "{}", "[]", "nvidia: [", "- a"])
def test_rejects_an_empty_or_malformed_device_configuration(
    tmp_path: Path, capsys: Captured, text: str
) -> None:
    path = write_file(tmp_path, text, name="devices.yaml")

    code = run(["extender", "--device-config-file", path])

    assert path in capsys.readouterr().err
    assert code == 2


class RunningProcess:
    """A process and its log."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.process = process

    async def wait_for_log(self, event: str) -> dict[str, Any]:
        """Wait for a log event."""
        assert self.process.stderr is not None
        while line := await self.process.stderr.readline():
            record: dict[str, Any] = msgspec.json.decode(line)
            if record["event"] == event:
                return record
        raise AssertionError(f"it ended without {event}")


@asynccontextmanager
async def started(*arguments: str) -> AsyncIterator[RunningProcess]:
    """Run the command in a process of its own."""
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "springtide", "extender", *arguments, stderr=asyncio.subprocess.PIPE
    )
    try:
        yield RunningProcess(process)
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


HAMI_FLAGS = (
    "--scheduler-name=hami-scheduler", "--force-overwrite-default-scheduler=true", "-v=4",
    "--kube-qps=0.001", "--kube-burst=1", "--kube-timeout=30", "--legacy-metrics=false",
    "--enable-ascend", "--node-scheduler-policy=binpack", "--gpu-scheduler-policy=spread",
    "--leader-elect=false", "--logtostderr=true", "--vmodule=a=1", "--default-mem=1000",
    "--default-cores=0", "--default-gpu=1", "--enflame-gcu-resource-name=enflame.com/gcu",
)  # fmt: skip
"""What HAMi's chart passes, and more that its scheduler takes."""
HAMI_2_11_FLAGS = (
    "--device-plugin-namespace=kube-system", "--device-plugin-service-account=hami-device-plugin",
    "--node-affinity-score-weight=0", "--hcu-name=hygon.com/hcunum",
)  # fmt: skip


@pytest.mark.parametrize("written_at", ["bind", "filter"])
@pytest.mark.exhaustive
def test_process_started_with_the_flags_of_the_hami_chart_schedules_a_pod(
    tmp_path: Path, written_at: str
) -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    devices = write_file(tmp_path, DEVICES, name="devices.yaml")
    fields = {"shutdownDelay": "0s", "reservationWrittenAt": written_at}

    async def work() -> None:
        async with serve_api(KubeApi(cluster.store)) as url:
            arguments = (
                "--http_bind=127.0.0.1:0",
                "--metrics-bind-address=127.0.0.1:0",
                f"--config={write_file(tmp_path, document(**fields))}",
                f"--device-config-file={devices}",
                f"--kubeconfig={kubeconfig(tmp_path / 'config', url)}",
                *HAMI_FLAGS,
            )
            async with started(*arguments) as running:
                serving = await running.wait_for_log("serving")
                await running.wait_for_log("rebuilt")
                listener = open_listener("127.0.0.1:0")
                listener.socket.close()
                target = msgspec.structs.replace(listener, port=serving["port"])
                pod = cluster.add_pod("train", gpu=1)
                filter_args = {"Pod": pod, "NodeNames": ["a"]}
                filtered = await call(target, "POST", "/filter", msgspec.json.encode(filter_args))
                is_written_at_once = NODE in cluster.annotations("train")
                binding = {
                    "PodName": "train",
                    "PodNamespace": "team",
                    "PodUID": pod["metadata"]["uid"],
                    "Node": "a",
                }
                bound = await call(target, "POST", "/bind", msgspec.json.encode(binding))
                running.process.send_signal(signal.SIGTERM)
                await running.wait_for_log("stopped")

                assert msgspec.json.decode(filtered.body)["NodeNames"] == ["a"]
                assert msgspec.json.decode(bound.body) == {"Error": ""}
                assert is_written_at_once is (written_at == "filter")
                assert cluster.annotations("train")[NODE] == "a"
                assert cluster.pod("train")["spec"]["nodeName"] == "a"
                assert await running.process.wait() == 0

    asyncio.run(asyncio.wait_for(work(), 50))


@pytest.mark.exhaustive
def test_flags_of_hami_2_11_move_the_scheduling_calls_to_their_own_port(tmp_path: Path) -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    request = msgspec.json.encode({"Pod": cluster.add_pod("p", gpu=1), "NodeNames": ["a"]})
    private = open_listener("127.0.0.1:0")
    private.socket.close()

    async def work() -> None:
        async with (
            serve_api(KubeApi(cluster.store)) as url,
            started(
                "--http_bind=127.0.0.1:0",
                f"--extender-bind=127.0.0.1:{private.port}",
                "--metrics-bind-address=",
                f"--kubeconfig={kubeconfig(tmp_path / 'config', url)}",
                *HAMI_2_11_FLAGS,
            ) as running,
        ):
            port = (await running.wait_for_log("serving"))["port"]
            public = msgspec.structs.replace(private, port=port)

            filtered = await call(private, "POST", "/filter", request)

            assert msgspec.json.decode(filtered.body)["NodeNames"] == ["a"]
            assert (await call(public, "POST", "/filter", request)).status == 404
            assert (await call(public, "GET", "/healthz")).status == 200

    asyncio.run(asyncio.wait_for(work(), 50))


def test_default_port_of_hami_2_11_must_differ_from_that_of_the_simulation(
    capsys: Captured,
) -> None:
    code = run(["extender", *HAMI_2_11_FLAGS, "--simulation-identity=autoscaler"])

    assert "both use port 9444. Set --simulation-address" in capsys.readouterr().err
    assert code == 2


@pytest.mark.parametrize(
    ("flags", "value", "seconds"),
    [
        (HAMI_2_11_FLAGS, "10m", 600),
        (HAMI_2_11_FLAGS, "0s", None),
        (HAMI_2_11_FLAGS, "", None),
        ((*HAMI_2_11_FLAGS, "--node-lock-timeout=1m"), "10m", 60),
        ((*HAMI_2_11_FLAGS, "--config=extender.yaml"), "10m", None),
        (HAMI_FLAGS, "10m", None),
    ],
)
def test_lock_timeout_comes_from_the_environment_as_in_hami_2_11(
    monkeypatch, flags, value, seconds
):
    served = {}
    monkeypatch.setenv("HAMI_NODELOCK_EXPIRE", value)
    monkeypatch.setattr("springtide.cli.extender.run.serve", lambda _, given: served.update(given))

    assert run(["extender", *flags]) == 0
    assert served.get("node_lock_timeout") == seconds


def test_invalid_lock_timeout_names_its_variable(monkeypatch, capsys):
    monkeypatch.setenv("HAMI_NODELOCK_EXPIRE", "soon")

    assert run(["extender", *HAMI_2_11_FLAGS]) == 2
    assert "$HAMI_NODELOCK_EXPIRE: 'soon' is not a valid duration" in capsys.readouterr().err


def test_missing_kubeconfig_exits_with_2(tmp_path: Path, capsys: Captured) -> None:
    code = run(
        [
            "extender",
            "--http_bind=127.0.0.1:0",
            "--metrics-bind-address=",
            f"--kubeconfig={tmp_path / 'nowhere'}",
        ]
    )

    assert "nowhere" in capsys.readouterr().err
    assert code == 2


@pytest.mark.linux
@pytest.mark.exhaustive
def test_options_for_access_ascend_and_legacy_metrics_take_effect(tmp_path: Path) -> None:
    cluster = FakeCluster()
    cluster.add_node("a")
    ascend = cluster.add_pod("npu")
    ascend["spec"]["containers"][0]["resources"] = {"limits": {"huawei.com/Ascend310P": "1"}}
    request = msgspec.json.encode({"Pod": ascend, "NodeNames": ["a"]})

    async def work() -> None:
        async with (
            serve_api(KubeApi(cluster.store)) as url,
            started(
                "--http_bind=127.0.0.1:0",
                "--metrics-bind-address=",
                f"--kubeconfig={kubeconfig(tmp_path / 'config', url)}",
                "--access-mode=restricted",
                "-v=6",
                "--enable-ascend=false",
                "--enable-iluvatar=false",
                "--dcu-name=example.com/dcu",
                "--legacy-metrics=true",
            ) as running,
        ):
            listener = open_listener("127.0.0.1:0")
            listener.socket.close()
            target = msgspec.structs.replace(
                listener, port=(await running.wait_for_log("serving"))["port"]
            )

            remote = await call(target, "POST", "/filter", request, source="127.0.0.2")
            local = await call(target, "POST", "/filter", request)
            metrics = await call(target, "GET", "/metrics")

            assert (await running.wait_for_log("cluster_asked"))["level"] == "debug"
            assert remote.status == 403
            assert msgspec.json.decode(local.body)["NodeNames"] == ["a"]
            assert b'GPUDeviceMemoryLimit{nodeid="a",deviceuuid="a-0",' in metrics.body
            # Pods of disabled families pass; enabled ones find no devices on the node.
            for resource, passes in (
                ("iluvatar.ai/BI-V150-vgpu", True),
                ("example.com/dcu", False),
                ("amd.com/gpu", False),
            ):
                container = {"name": "c", "resources": {"limits": {resource: "1"}}}
                pod = {"metadata": {"name": "q", "uid": "q"}, "spec": {"containers": [container]}}
                body = msgspec.json.encode({"Pod": pod, "NodeNames": ["a"]})
                response = await call(target, "POST", "/filter", body)
                assert bool(msgspec.json.decode(response.body)["NodeNames"]) == passes

    asyncio.run(asyncio.wait_for(work(), 50))
