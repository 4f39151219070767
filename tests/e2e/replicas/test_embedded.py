"""Members started from a configuration file, on a real etcd."""

import asyncio
import json
import os
import shutil
import signal
import sys
from contextlib import AsyncExitStack, closing
from pathlib import Path

import pytest

from springtide.edge.http import HttpUnreachableError
from springtide.edge.http.callback_client import CallbackClient
from springtide.replicas import start_member
from springtide.replicas.store.etcd.api import key_range
from tests.e2e.support.replicas.admin_token import TOKEN_FILE
from tests.support.builders.replica_manifests import configuration
from tests.support.fakes.tcp_proxy import ProxyMode, tcp_proxy
from tests.support.harness.etcd import MISSING, EtcdOptions, program, running_etcd
from tests.support.harness.etcd_auth import enable_auth
from tests.support.harness.etcd_backend import store_at
from tests.support.harness.members import MemberLog, seconds_until
from tests.support.harness.ports import free_port
from tests.support.harness.processes import Processes
from tests.support.harness.stores import eventually

EXAMPLE = Path(__file__).parents[3] / "examples" / "echo"

pytestmark = [pytest.mark.skipif(not program(), reason=MISSING), pytest.mark.timeout(150)]


def write_config(folder, *endpoints, environment="prod", **fields):
    document = configuration(
        workload={"name": "chat", "environment": environment},
        controller={"enabled": True, "initWait": "0s", "leaseTtl": "6s", "stopGrace": "1s"},
        schedule={},
        metrics={"enabled": True, "exportInterval": "1s", "scrapeInterval": "1s"},
        replicas={"min": 3},
        policies={"cpu": {}},
        store={"etcd": {"endpoints": endpoints, "memberTtl": "6s"}},
        process={"metricsBindAddress": ""},
    )
    path = folder / f"chat-{environment}.json"
    path.write_text(json.dumps(document | fields))
    return path


async def wait_for_metric(port, name, value):
    async with CallbackClient(timeout_s=10) as client:

        async def is_exported():
            try:
                _, body = await client.request("GET", f"http://127.0.0.1:{port}/metrics")
            except HttpUnreachableError:
                return False
            return any(
                line.startswith(name + "{") and line.endswith(f" {value:.1f}")
                for line in body.decode().splitlines()
            )

        await eventually(is_exported, timeout_s=60)


@pytest.mark.skipif(not shutil.which("prometheus"), reason="there is no prometheus on the path")
def test_the_service_of_the_guide_scales_up_and_drains(tmp_path):
    port, metrics, prometheus = free_port(), free_port(), free_port()

    async def scenario(processes):
        async with running_etcd(tmp_path) as etcd:
            for name in ("replicas.yaml", "prometheus.yaml"):
                text = (EXAMPLE / name).read_text()
                for old, new in ((2379, etcd.port), (9090, prometheus), (9399, metrics)):
                    text = text.replace(f':{old}"', f':{new}"')
                (tmp_path / name).write_text(text)
            flags = [
                f"--config.file={tmp_path}/prometheus.yaml",
                f"--storage.tsdb.path={tmp_path}/tsdb",
                f"--web.listen-address=127.0.0.1:{prometheus}",
            ]
            processes.start("prometheus", [shutil.which("prometheus"), *flags])
            arguments = [
                f"{EXAMPLE}/service.py",
                f"{tmp_path}/replicas.yaml",
                "127.0.0.1",
                str(port),
            ]
            processes.start("echo", [sys.executable, *arguments], environ={"POD_NAME": "echo-0"})
            await wait_for_metric(metrics, "hpa_stateful_index", 1)
            await wait_for_metric(metrics, "hpa_policy_valid", 1)
            sessions = [await asyncio.open_connection("127.0.0.1", port) for _ in range(3)]
            await wait_for_metric(metrics, "hpa_expect_replicas", 2)

            os.kill(processes.process_id("echo"), signal.SIGTERM)
            async with CallbackClient(timeout_s=20) as client:
                status, _ = await client.request(
                    "GET", f"http://127.0.0.1:{metrics}/hpa/prestop?timeout=3"
                )
            assert status == 504
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            with closing(writer):
                assert (await reader.readline()).startswith(b"TRY")
            for reader, writer in sessions:
                with closing(writer):
                    writer.write(b"ping\n")
                    assert await reader.readexactly(11) == b"HELLO\nping\n"
            assert await asyncio.to_thread(processes.wait, "echo", timeout_s=30) == 0

    with Processes(tmp_path / "service") as processes:
        asyncio.run(scenario(processes))


def test_a_sidecar_exits_after_the_hook_of_its_application(tmp_path):
    port = free_port()

    async def scenario(processes):
        async with (
            running_etcd(tmp_path) as etcd,
            CallbackClient(timeout_s=30, token_file=TOKEN_FILE) as client,
        ):
            process = {
                "bindAddress": f"127.0.0.1:{port}",
                "metricsBindAddress": "",
                "tokenFile": TOKEN_FILE,
            }
            path = write_config(tmp_path, etcd.url, process=process)
            processes.start(
                "member",
                [
                    sys.executable,
                    "-m",
                    "springtide",
                    "replicas",
                    "run",
                    f"--config={path}",
                    "--name=chat-0",
                ],
            )
            await wait_for_metric(port, "hpa_stateful_index", 1)
            status, _ = await client.request(
                "GET", f"http://127.0.0.1:{port}/hpa/prestop?exit=true"
            )

            assert status == 200
            assert await asyncio.to_thread(processes.wait, "member", timeout_s=30) == 0

    with Processes(tmp_path / "sidecar") as processes:
        asyncio.run(scenario(processes))


def test_environments_do_not_see_or_overwrite_each_other(tmp_path, monkeypatch):
    monkeypatch.setenv("POD_NAMESPACE", "game")
    environments = ("prod", "staging", "")

    async def scenario():
        async with running_etcd(tmp_path) as etcd, AsyncExitStack() as stack:
            starting = (
                start_member(
                    write_config(tmp_path, etcd.url, environment=environment),
                    name="chat-0",
                    address=f"{environment}:80",
                    stateful=lambda: True,
                )
                for environment in environments
            )
            members = await asyncio.gather(*map(stack.enter_async_context, starting))
            await seconds_until(
                lambda: all(member.controller.select("chat") for member in members), timeout_s=30
            )

            for environment, member in zip(environments, members, strict=True):
                assert [peer.address for peer in member.controller.all_members()] == [
                    f"{environment}:80"
                ]
            assert (
                'k8s_namespace_name=~"game|"' in members[0].controller.policy("hpa_rule_cpu").query
            )
            stop = asyncio.Event()
            stop.set()
            assert not await members[0].run_until_stopped(stop), "stopGrace ends a stuck drain"

    asyncio.run(scenario())


def test_emptying_etcd_reports_only_the_member_that_really_died(tmp_path):
    lost = []

    async def scenario():
        async with running_etcd(tmp_path) as etcd, AsyncExitStack() as stack:
            path = write_config(tmp_path, etcd.url)
            members = [
                await stack.enter_async_context(
                    start_member(
                        path, name=f"chat-{ordinal}", listeners={"member_lost": lost.append}
                    )
                )
                for ordinal in range(3)
            ]
            controller = members[0].controller
            await seconds_until(lambda: len(controller.select("chat")) == 3, timeout_s=30)
            await etcd.wipe()
            await asyncio.sleep(5)
            await etcd.send("/v3/kv/deleterange", key_range("/", is_prefix=True))
            await asyncio.sleep(3)
            await members[2].controller.close()
            await seconds_until(lambda: len(lost) >= 2, timeout_s=40)

            assert [event.index for event in lost] == [3, 3]

    asyncio.run(scenario())


def test_the_leader_survives_a_hung_endpoint(tmp_path):
    events, log = [], MemberLog()

    async def scenario():
        async with running_etcd(tmp_path) as etcd, tcp_proxy(etcd.port) as first:
            path = write_config(tmp_path, f"http://127.0.0.1:{first.port}", etcd.url)
            async with start_member(
                path, name="chat-0", listeners={"leader": events.append}, log=log
            ) as member:
                await seconds_until(lambda: events and member.controller.is_ready(), timeout_s=30)
                first.freeze()
                first.set_mode(ProxyMode.SWALLOW)
                await asyncio.sleep(8)

                assert [event.is_leader for event in events] == [True]
                assert log.named("registration_lost") == []

    asyncio.run(scenario())


def test_a_keepalive_renews_an_expired_token(tmp_path):
    password = tmp_path / "password"
    password.write_text("chat-password")

    async def scenario():
        async with running_etcd(tmp_path, EtcdOptions(options=("--auth-token-ttl=1",))) as etcd:
            await enable_auth(etcd)
            async with store_at(
                etcd.url, user="chat", password_file=str(password), timeout_s=10
            ) as store:
                lock = await store.acquire("chat-0", ttl_ms=30_000)
                await asyncio.sleep(3)
                before = store.request_count
                await store.renew(lock.token)

                assert store.request_count - before == 4, "two calls, one rejection and one login"

    asyncio.run(scenario())
