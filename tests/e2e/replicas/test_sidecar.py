"""`springtide replicas run`: configuration errors and shutdown."""

import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import msgspec
import pytest

from tests.e2e.support.replicas.admin_token import TOKEN_FILE
from tests.e2e.support.replicas.backends import SharedBackends
from tests.e2e.support.replicas.member_group import STEADY_ROOMS, member_group
from tests.e2e.support.replicas.member_process import SidecarProcess, document, merged
from tests.support.fakes.prometheus_api import PromReply, prometheus
from tests.support.harness.polling import consistently, eventually

pytestmark = pytest.mark.timeout(120)

RUN_S = 30.0
USAGE = 2
SAMPLE = '{"metric":{"hpa_q":"v"},"value":[@,"%s"]}'
DUPLICATE_SAMPLES = (
    SAMPLE.replace('"v"', '"v","a":"1"') % 1 + "," + SAMPLE.replace('"v"', '"v","a":"2"') % 2
)
BODIES = {
    SAMPLE % "NaN": "nan",
    SAMPLE % "+Inf": "nan",
    "": "no_data",
    DUPLICATE_SAMPLES: "ambiguous",
    SAMPLE % "-1": "negative",
}
"""The elements of a vector, and the resulting unknown reason."""
VALID_SAMPLES = (
    '{"metric":{"hpa_q":"v"},"value":[@,"20"]},{"metric":{"hpa_q":"n"},"value":[@,"2"]},'
    '{"metric":{"hpa_q":"age"},"value":[@,"1"]}'
)

ERROR_REPLIES = (
    (PromReply(status=500, body=b"<html>"), "http_500"),
    (PromReply(body=b"<html>"), "parse"),
    (
        PromReply(status=422, body=b'{"status":"error","errorType":"execution","error":"many"}'),
        "api_execution",
    ),
)
"""Responses that are no vector, and the resulting unknown reason."""


def vector(elements: str, *, extra: str = "") -> PromReply:
    """Return a response with these elements and the current timestamp."""
    data = f'{{"resultType":"vector","result":[{elements}]}}'
    text = f'{{"status":"success",{extra}"data":{data}}}'
    return PromReply(body=text.replace("@", f"{time.time_ns() / 1e9:.3f}").encode())


def wait_for_unknown(leader: SidecarProcess, up: str, down: str) -> None:
    """Wait until the metric is unknown for these reasons."""

    def poll() -> tuple[str, str]:
        (metric,) = leader.status()["inputs"]
        return metric["upUnknown"], metric["downUnknown"]

    eventually(poll, lambda reasons: reasons == (up, down), timeout_s=RUN_S)


def run(*options: str) -> subprocess.CompletedProcess[str]:
    """Run the command to its end."""
    command = [sys.executable, "-m", "springtide", "replicas", *options]
    return subprocess.run(command, capture_output=True, text=True, timeout=RUN_S, check=False)


@pytest.mark.parametrize(
    ("overrides", "field", "remedy"),
    [
        ({}, "store", "store.etcd or store.kubernetes"),
        ({"store": {"etcd": {"endpoints": ["etcd:2379"]}}}, "store.etcd.endpoints[0]", "use the form"),
        (
            {"store": {"etcd": {"endpoints": ["http://e:1"], "memberTtl": "1s"}}},
            "store.etcd.memberTtl",
            "use at least 2s",
        ),
        ({"controller": {"leaseTtl": "1500ms"}}, "controller.leaseTtl", "use at least 2s"),
        ({"replicas": {"min": 9, "max": 2}}, "replicas.min", "lower it"),
        ({"scheduel": {}}, "scheduel", "schedule"),
    ],
)  # fmt: skip
def test_invalid_configuration_is_rejected_with_its_field_and_remedy(
    tmp_path: Path, overrides: dict[str, Any], field: str, remedy: str
) -> None:
    file = tmp_path / "replicas.yaml"
    file.write_bytes(msgspec.json.encode(merged(document("chat", {}), overrides)))

    result = run("run", f"--config={file}", "--name=chat-0")

    assert result.returncode == USAGE
    assert str(file) in result.stderr
    assert field in result.stderr
    assert remedy in result.stderr
    assert "Traceback" not in result.stderr


def test_second_signal_stops_a_member_that_still_holds_state(backends: SharedBackends) -> None:
    with member_group(backends, "hurried", 1) as group:
        (member,) = group.members

        member.terminate()
        group.wait_for(lambda status: status["isStopping"], member)
        member.terminate()
        code = member.wait()

        assert code == 1
        assert not member.log_entries("stopped")[-1]["was_drained"]
        assert group.records() == [1], "the protection record remains"


def test_member_starts_without_etcd_and_joins_once_it_is_reachable(
    backends: SharedBackends,
) -> None:
    with member_group(backends, "early", 1, autostart=False) as group:
        (member,) = group.members
        member.cut()

        member.start()
        eventually(member.status, lambda status: status.get("storeFault"), timeout_s=RUN_S)
        disconnected = consistently(member.status, lambda status: not status["isReady"], for_s=1)
        member.heal()
        group.wait_for_count(1)

        assert (disconnected["isTarget"], disconnected["isReady"], disconnected["round"]) == (
            False,
            False,
            None,
        )
        assert "etcd cannot be reached" in disconnected["storeFault"]
        assert member.status()["storeFault"] == ""


def test_status_and_order_commands_control_a_running_member(backends: SharedBackends) -> None:
    with member_group(backends, "shown", 2) as group:
        leader = group.leader()
        other = next(member for member in group.members if member is not leader)

        token = f"--token-file={TOKEN_FILE}"
        denied = run("override", "9", "--force", f"--url={leader.url}")
        status = run("status", token, f"--url={leader.url}")
        rejected = run("override", "3", token, f"--url={other.url}")
        ordered = run("override", "3", "--force", token, f"--url={leader.url}")
        group.wait_for_count(3)
        unreachable = run("status", "--url=http://127.0.0.1:9")

        assert (denied.returncode, status.returncode) == (4, 0)
        for text in ("Target yes", "Ready yes", "leader", "rooms", other.name):
            assert text in status.stdout
        assert (rejected.returncode, ordered.returncode, unreachable.returncode) == (1, 0, 3)
        assert leader.name in rejected.stderr


def test_invalid_prometheus_responses_never_change_the_replica_count(
    backends: SharedBackends,
) -> None:
    """Bodies like those from proxies, older versions and partly scraped workloads."""
    with prometheus() as api, member_group(backends, "garbled", 2, autostart=False) as group:
        for member in group.members:
            text = member.file.read_text(encoding="utf-8")
            proxy_url = f"http://127.0.0.1:{member.proxies.prometheus.port}"
            member.file.write_text(text.replace(proxy_url, api.url), encoding="utf-8")
        api.fails_with = vector(VALID_SAMPLES.replace('"20"', f'"{2 * STEADY_ROOMS}"'))
        group.start_and_wait()
        leader = group.leader()
        for body, reason in BODIES.items():
            api.fails_with = vector(body)
            wait_for_unknown(leader, reason, reason)
        api.fails_with = vector(VALID_SAMPLES, extra='"warnings":["a store is away"],')
        wait_for_unknown(leader, "", "warning")
        for reply, reason in ERROR_REPLIES:
            api.fails_with = reply
            wait_for_unknown(leader, reason, reason)

        assert [status["expect_replicas"] for status in group.history()] == [2]
