"""Configuration and lifecycle of the simulation server, standalone and as a subprocess."""

import asyncio
import os
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import msgspec
import pytest

from springtide.cli.main import run
from springtide.edge.serving import Listener, open_listener
from tests.support.builders.extender_config import document, write_file
from tests.support.fakes.kube_api import KubeApi, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.harness.extender import FakeCluster
from tests.support.harness.loopback import call
from tests.support.harness.simulation_server import CLIENT, SimulationPki
from tests.support.harness.simulation_service import (
    A10,
    Json,
    body,
    fitting_nodes,
    node,
    pod,
    read,
    reasons,
)

Captured = pytest.CaptureFixture[str]
TLS = {"certFile": "x", "keyFile": "y", "clientCAFile": "z"}
DEVICES = {"nvidia": {"resourceCountName": "nvidia.com/gpu"}}
PROFILE = """
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: cold}
spec:
  nodeSelector: {matchLabels: {pool: cold}}
  devices: [{vendor: NVIDIA, count: 1, slots: 10, memoryMiB: 24576, type: NVIDIA-A10}]
"""


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({}, "simulation.tls.certFile: client authentication requires TLS"),
        ({"tls": {"certFile": "x"}}, "simulation.tls.keyFile: client authentication requires TLS"),
        (
            {"tls": {"certFile": "x", "keyFile": "y"}},
            "simulation.tls.clientCAFile: no authentication method is configured",
        ),
        ({"tls": TLS}, "simulation.identities: no client is authorized"),
        ({"tls": TLS, "identities": [""]}, "simulation.identities: no client is authorized"),
        ({"tls": TLS, "identities": ["a"]}, "x cannot be read"),
        ({"tls": TLS, "identities": ["a"], "requestTimeout": "soon"}, "simulation.requestTimeout: "),
        ({"tls": TLS, "identities": ["a"], "requestTimeout": "0s"}, "simulation.requestTimeout: "),
        ({"tls": TLS, "identities": ["a"], "limits": {"burst": 0}}, "simulation.limits.burst: must be at least 1, got 0"),
        ({"identity": ["a"]}, 'simulation.identity: unknown field; did you mean "identities"?'),
        ({"tls": TLS, "identities": ["a"], "profileFiles": ["/nowhere"]}, "/nowhere"),
    ],
)  # fmt: skip
def test_rejects_an_invalid_simulation_section(
    tmp_path: Path, capsys: Captured, fields: Json, message: str
) -> None:
    path = write_file(tmp_path, document(simulation=fields))

    for arguments in (["--simulation-only"], []):
        code = run(["extender", "--config", path, *arguments])

        assert message in capsys.readouterr().err
        assert code == 2


def test_simulation_only_reports_the_missing_tls_settings(capsys: Captured) -> None:
    code = run(["extender", "--simulation-only"])

    assert "the command line: simulation.tls.certFile: " in capsys.readouterr().err
    assert code == 2


def test_rejects_profile_files_without_profiles(tmp_path: Path, capsys: Captured) -> None:
    pki = SimulationPki(tmp_path)
    empty = write_file(tmp_path, "kind: Other\n", name="empty.yaml")
    config = write_file(tmp_path, document(deviceConfig=DEVICES))

    code = run(["extender", "--config", config, *options(pki), "--profile-file", empty])

    assert "no DeviceProfile was found" in capsys.readouterr().err
    assert code == 2


def options(pki: SimulationPki) -> list[str]:
    """Return the options of a server with these certificates."""
    files = pki.files
    return [
        "--simulation-address=127.0.0.1:0",
        f"--simulation-cert-file={files.certificate}",
        f"--simulation-key-file={files.key}",
        f"--simulation-client-ca-file={files.client_authorities}",
        f"--simulation-identity={CLIENT}",
    ]


class RunningProcess:
    """A process and its log."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.process = process

    async def wait_for_log(self, event: str) -> Json:
        """Wait for a log event."""
        assert self.process.stderr is not None
        while line := await self.process.stderr.readline():
            record: Json = msgspec.json.decode(line)
            if record["event"] == event:
                return record
        raise AssertionError(f"it ended without {event}")

    async def listener(self) -> Listener:
        """Wait for the simulation server to start and return its listener."""
        record = await self.wait_for_log("simulating")
        closed = open_listener("127.0.0.1:0")
        closed.socket.close()
        return msgspec.structs.replace(closed, port=record["port"])


@asynccontextmanager
async def started(*arguments: str) -> AsyncIterator[RunningProcess]:
    """Run the command in a process of its own, without a cluster that the environment names."""
    environment = {key: value for key, value in os.environ.items() if key != "KUBECONFIG"}
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "springtide", "extender", *arguments,
        stderr=asyncio.subprocess.PIPE, env=environment,
    )  # fmt: skip
    try:
        yield RunningProcess(process)
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


@pytest.mark.exhaustive
def test_simulation_only_uses_profile_files_and_needs_no_cluster(tmp_path: Path) -> None:
    pki = SimulationPki(tmp_path)
    profile = write_file(tmp_path, PROFILE, name="profile.yaml")
    cold = node("cold", labels={"pool": "cold"})

    async def work() -> None:
        config = write_file(tmp_path, document(shutdownDelay="0s"))
        file_options = [f"--config={config}", f"--profile-file={profile}"]
        arguments = ["--simulation-only", *options(pki), *file_options]
        async with started(*arguments) as running:
            listener = await running.listener()
            request = body(pod(), cold, node("bare"))
            response = await call(
                listener, "POST", "/filter-simulation", request, tls=pki.client_context(CLIENT)
            )
            running.process.send_signal(signal.SIGTERM)
            await running.wait_for_log("stopped")

            assert fitting_nodes(read(response.body)) == ["cold"]
            assert reasons(read(response.body)) == {"bare": "node unregistered"}
            assert await running.process.wait() == 0

    asyncio.run(asyncio.wait_for(work(), 50))


@pytest.mark.linux
@pytest.mark.e2e
def test_simulation_subprocess_is_restarted_and_exits_with_the_extender(
    tmp_path: Path,
) -> None:
    pki, cluster = SimulationPki(tmp_path), FakeCluster()
    cluster.add_node("a")
    config = write_file(tmp_path, document(shutdownDelay="0s", deviceConfig=DEVICES))

    async def work() -> None:
        async with serve_api(KubeApi(cluster.store)) as url:
            arguments = (
                "--http_bind=127.0.0.1:0",
                "--metrics-bind-address=",
                f"--config={config}",
                f"--kubeconfig={kubeconfig(tmp_path / 'config', url)}",
                *options(pki),
            )
            async with started(*arguments) as running:
                first = await running.listener()
                before = await call(first, "GET", "/healthz", tls=pki.anonymous())
                os.kill(child(running.process.pid), signal.SIGKILL)
                ended = await running.wait_for_log("simulation_ended")
                second = await running.listener()
                simulated = await call(
                    second, "POST", "/filter-simulation", body(pod(), node("t", A10)),
                    tls=pki.client_context(CLIENT),
                )  # fmt: skip
                last = child(running.process.pid)
                running.process.send_signal(signal.SIGTERM)
                assert await running.process.wait() == 0

            assert before.status == 200
            assert ended["code"] == -signal.SIGKILL
            assert fitting_nodes(read(simulated.body)) == ["t"]
            assert not is_running(last)

    asyncio.run(asyncio.wait_for(work(), 50))


def child(parent: int) -> int:
    """Return the PID of the only child process."""
    children = Path(f"/proc/{parent}/task/{parent}/children").read_text(encoding="ascii")
    (only,) = children.split()
    return int(only)


def is_running(pid: int) -> bool:
    return Path(f"/proc/{pid}").exists()
