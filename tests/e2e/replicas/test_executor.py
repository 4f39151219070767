"""The executor with member processes: scale-up, drains, kills and delayed servers."""

import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.support.replicas.executor_process import LIMIT_S, ExecutorProcess, publish_metrics
from tests.support.fakes.member_processes import MemberProcesses, ReplicaCountFile, members
from tests.support.fakes.prometheus_api import FakePrometheus, PromReply, prometheus
from tests.support.fakes.scripted_server import Body, ScriptedReply, ScriptedServer, scripted_server
from tests.support.harness.polling import consistently, eventually

ALL = {1, 2, 3, 4}
DOWN = PromReply(status=503, body=b'{"status":"error","errorType":"unavailable","error":"down"}')

pytestmark = pytest.mark.timeout(120)


@pytest.fixture
def api() -> Iterator[FakePrometheus]:
    with prometheus() as server:
        yield server


@pytest.fixture
def workers(tmp_path: Path) -> Iterator[MemberProcesses]:
    """Members that end with the test."""
    with members(tmp_path) as running:
        yield running


def process_config(workers: MemberProcesses, *, is_stubborn: bool = False) -> dict[str, object]:
    return {"process": {"command": list(workers.command(ignores_sigterm=is_stubborn))}}


def wait_for_starts(workers: MemberProcesses, count: int) -> None:
    """Wait until `count` members have started."""
    end_s = time.monotonic() + LIMIT_S
    while len(workers.started()) < count:
        assert time.monotonic() < end_s, f"only {workers.started()} started"
        time.sleep(0.001)


def wait_until_running(workers: MemberProcesses, indexes: list[int]) -> None:
    """Wait until these members have logged their start, which lags behind their PID."""
    eventually(workers.running, lambda running: running == indexes, timeout_s=LIMIT_S)


@pytest.mark.linux
def test_scales_up_and_down_without_stopping_serving_members(
    tmp_path: Path, api: FakePrometheus, workers: MemberProcesses
) -> None:
    publish_metrics(api, expect=1, generation=1)
    with ExecutorProcess(tmp_path, api, process_config(workers)) as executor:
        executor.start()
        executor.wait_for_status(phase="Steady", observed=1)
        publish_metrics(api, expect=3, generation=2, members=1, serving={1})
        executor.wait_for_status(phase="Steady", observed=3)
        assert executor.get("/readyz") == executor.get("/healthz") == b"ok"
        publish_metrics(api, expect=4, generation=3, members=3, serving={1, 2, 3})
        executor.wait_for_status(phase="Steady", observed=4)
        wait_until_running(workers, [1, 2, 3, 4])

        publish_metrics(api, expect=2, generation=4, members=4, serving=ALL)
        executor.wait_for_reason("expected 2, floor 4")
        publish_metrics(api, expect=2, generation=4, members=4, serving={1, 2, 3})
        executor.wait_for_status(phase="Steady", observed=3)
        wait_until_running(workers, [1, 2, 3])
        publish_metrics(api, expect=2, generation=4, members=3, serving={1, 2})
        executor.wait_for_status(phase="Steady", observed=2)

        wait_until_running(workers, [1, 2])
        assert sorted(workers.started()) == [1, 2, 3, 4]
        assert [index for index, _ in workers.log_entries("sigterm")] == [4, 3]
        assert executor.metric("hpa_executor_desired") == 2
        assert executor.metric("hpa_executor_observed") == 2
        assert executor.metric("hpa_executor_forced_kills_total") == 0


@pytest.mark.linux
def test_cold_start_and_host_restart_need_no_metrics_and_spare_a_member_started_by_hand(
    tmp_path: Path, api: FakePrometheus, workers: MemberProcesses
) -> None:
    bounds = {"min": 2, "max": 8}
    with ExecutorProcess(tmp_path, api, process_config(workers), bounds=bounds) as executor:
        executor.start()
        wait_until_running(workers, [1, 2])
        publish_metrics(api, expect=4, generation=1, members=2, serving={1, 2})
        wait_until_running(workers, [1, 2, 3, 4])
        executor.stop(signal.SIGKILL)
        for _, pid in workers.log_entries("started"):
            os.kill(pid, signal.SIGKILL)
        wait_until_running(workers, [])
        api.samples = []
        api.put_member("hpa_member_index", 3, member="by-hand", target="chat")

        executor.start()
        executor.wait_for_reason("Not starting member 3")
        wait_until_running(workers, [1, 2, 4])
        api.samples = []
        wait_until_running(workers, [1, 2, 3, 4])


@pytest.mark.linux
def test_repeated_executor_kills_neither_duplicate_nor_stop_members(
    tmp_path: Path, api: FakePrometheus, workers: MemberProcesses
) -> None:
    publish_metrics(api, expect=6, generation=7)
    with ExecutorProcess(tmp_path, api, process_config(workers)) as executor:
        for count in range(1, 6):
            executor.start()
            wait_for_starts(workers, count)
            executor.stop(signal.SIGKILL)
        executor.start()
        executor.wait_for_status(phase="Steady", observed=6)
        wait_until_running(workers, [1, 2, 3, 4, 5, 6])
        assert executor.stop(signal.SIGTERM) == 0

        assert sorted(workers.started()) == [1, 2, 3, 4, 5, 6]
        wait_until_running(workers, [1, 2, 3, 4, 5, 6])
        assert executor.events("stopped")


@pytest.mark.linux
def test_applied_generation_survives_a_kill_and_an_older_one_is_rejected(
    tmp_path: Path, api: FakePrometheus, workers: MemberProcesses
) -> None:
    publish_metrics(api, expect=2, generation=8)
    with ExecutorProcess(tmp_path, api, process_config(workers)) as executor:
        executor.start()
        executor.wait_for_status(phase="Steady", observed=2)
        wait_until_running(workers, [1, 2])
        executor.stop(signal.SIGKILL)
        publish_metrics(api, expect=5, generation=7, members=2, serving={1, 2})
        executor.start()
        eventually(lambda: executor.events("refused"), bool)

        wait_until_running(workers, [1, 2])
        assert (
            "Generation 7 is older than the applied generation 8"
            in executor.events("refused")[0]["message"]
        )
        assert executor.metric("hpa_executor_refused_total") >= 1


@pytest.mark.linux
def test_a_second_executor_of_the_same_state_does_not_run(
    tmp_path: Path, api: FakePrometheus, workers: MemberProcesses
) -> None:
    publish_metrics(api, expect=2, generation=8)
    with (
        ExecutorProcess(tmp_path, api, process_config(workers)) as first,
        ExecutorProcess(tmp_path, api, process_config(workers), name="second") as second,
    ):
        first.start()
        first.wait_for_status(phase="Steady", observed=2)
        second.start()

        assert second.wait() == 2
        wait_until_running(workers, [1, 2])
        assert "Another executor has" in second.log.read_text()
        assert sorted(workers.started()) == [1, 2]


@pytest.mark.linux
def test_no_member_is_started_or_stopped_while_prometheus_is_down(
    tmp_path: Path, api: FakePrometheus, workers: MemberProcesses
) -> None:
    publish_metrics(api, expect=2, generation=8)
    with ExecutorProcess(tmp_path, api, process_config(workers)) as executor:
        executor.start()
        executor.wait_for_status(phase="Steady", observed=2)
        wait_until_running(workers, [1, 2])
        publish_metrics(api, expect=1, generation=9, members=2)
        api.fails_with = DOWN
        status = executor.wait_for_reason("The desired count is unknown")

        assert "down" in status["why"]
        wait_until_running(workers, [1, 2])
        api.fails_with = None
        executor.wait_for_status(phase="Steady", observed=1)


@pytest.mark.linux
def test_member_that_ignores_stop_is_killed_only_with_force_after(
    tmp_path: Path, api: FakePrometheus, workers: MemberProcesses
) -> None:
    publish_metrics(api, expect=2, generation=1)
    stubborn = process_config(workers, is_stubborn=True)
    with ExecutorProcess(tmp_path, api, stubborn, grace="500ms") as graceful:
        graceful.start()
        graceful.wait_for_status(phase="Steady", observed=2)
        wait_until_running(workers, [1, 2])
        publish_metrics(api, expect=1, generation=2, members=2, serving={1})
        graceful.wait_for_reason("after the stop request. Inspect it, or set forceAfter.")
        wait_until_running(workers, [1, 2])
    with ExecutorProcess(tmp_path, api, stubborn, grace="500ms", forceAfter="1s") as forcing:
        forcing.start()
        forcing.wait_for_status(phase="Steady", observed=1)

        assert forcing.metric("hpa_executor_forced_kills_total") == 1
        assert [entry["number"] for entry in forcing.events("forced_kill")] == [2]


@pytest.mark.linux
def test_systemd_units_scale_up_and_drain(
    tmp_path: Path, api: FakePrometheus, workers: MemberProcesses
) -> None:
    publish_metrics(api, expect=3, generation=1)
    unit = {"systemd": {"template": "chat@.service"}}
    with ExecutorProcess(tmp_path, api, unit) as executor:
        executor.environ = workers.systemctl()
        executor.start()
        executor.wait_for_status(phase="Steady", observed=3)
        wait_until_running(workers, [1, 2, 3])
        executor.stop(signal.SIGKILL)
        publish_metrics(api, expect=1, generation=2, members=3, serving={1, 2})
        executor.start()
        executor.wait_for_status(phase="Steady", observed=2)

        wait_until_running(workers, [1, 2])
        assert sorted(workers.started()) == [1, 2, 3]


def test_exec_command_receives_the_desired_count(tmp_path: Path, api: FakePrometheus) -> None:
    file = ReplicaCountFile(tmp_path, 1)
    publish_metrics(api, expect=3, generation=8, members=1, serving={1})
    command, observe = list(file.command("scale")), list(file.command("observe"))
    config = {"exec": {"command": command, "observe": observe}}
    with ExecutorProcess(tmp_path, api, config) as executor:
        executor.start()
        executor.wait_for_status(phase="Steady", observed=3)
        publish_metrics(api, expect=1, generation=9, members=3, serving={1})
        executor.wait_for_status(phase="Steady", observed=1)

        assert file.invocations == [
            ["chat", "8", "3", "1", "1"], ["chat", "9", "2", "3", "1"], ["chat", "9", "1", "2", "1"],
        ]  # fmt: skip


class Provisioner:
    """A provisioning server without idempotency keys, whose responses can be delayed."""

    def __init__(self) -> None:
        self.members = 1
        self.calls: list[Body] = []
        self.is_late = True

    def handle(self, path: str, request: Body) -> ScriptedReply | Body:
        """Apply the request, then respond or hang."""
        if path == "/members":
            return {"replicas": self.members}
        self.calls.append(request)
        self.members += request["desired"] - request["current"]
        return ScriptedReply(hangs=True) if self.is_late else {}


def webhook_config(server: ScriptedServer) -> dict[str, object]:
    return {"webhook": {"url": f"{server.url}/scale", "observeUrl": f"{server.url}/members"}}


def test_webhook_that_acts_but_times_out_creates_nothing_twice(
    tmp_path: Path, api: FakePrometheus
) -> None:
    provisioner = Provisioner()
    publish_metrics(api, expect=3, generation=8)
    with (
        scripted_server(provisioner.handle) as server,
        ExecutorProcess(tmp_path, api, webhook_config(server)) as executor,
    ):
        executor.start()
        executor.wait_for_status(phase="Steady", observed=3)

        consistently(lambda: [call["desired"] for call in provisioner.calls], [3].__eq__, for_s=1)
        assert provisioner.members == 3
        assert executor.metric("hpa_executor_unknown_outcome_total") == 1
        assert executor.status()["orders"][0]["outcome"].startswith("unknown")


def test_an_executor_that_is_killed_while_it_waits_creates_nothing_twice(
    tmp_path: Path, api: FakePrometheus
) -> None:
    provisioner = Provisioner()
    publish_metrics(api, expect=3, generation=8)
    with (
        scripted_server(provisioner.handle) as server,
        ExecutorProcess(tmp_path, api, webhook_config(server)) as executor,
    ):
        executor.start()
        eventually(lambda: provisioner.calls, lambda calls: len(calls) == 1)
        executor.stop(signal.SIGKILL)
        executor.start()
        executor.wait_for_status(phase="Steady", observed=3)

        assert [call["desired"] for call in provisioner.calls] == [3]
        assert {
            headers["Idempotency-Key"] for headers in server.headers if "Idempotency-Key" in headers
        } == {"chat/8/3"}
