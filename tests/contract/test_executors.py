"""The executor contract, with real processes, commands and servers."""

import asyncio
import json
import signal
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, Final

import pytest

from springtide.edge.kube.transport import ApiRequest, ApiResponse, Query
from springtide.replicas.executors import (
    ActionFailedError,
    CommandExecutor,
    CommandExecutorConfig,
    CountExecutor,
    IndexExecutor,
    KubeScaleExecutor,
    ObservationError,
    OutcomeUnknownError,
    ProcessExecutor,
    ProcessExecutorConfig,
    ScaleTargetRef,
    SystemdExecutor,
    SystemdExecutorConfig,
    WebhookExecutor,
    WebhookExecutorConfig,
)
from springtide.replicas.executors.webhook import ACCEPTED_MAX
from springtide.replicas.model.execution import InstanceState, MemberObservation, ScaleRequest
from tests.support.fakes.member_processes import MemberProcesses, ReplicaCountFile, members
from tests.support.fakes.scripted_server import Body, ScriptedReply, ScriptedServer, scripted_server
from tests.support.harness.polling import eventually

TIMEOUT_S: Final = 10.0
HANG_S: Final = 2.0
"""The timeout of a backend that hangs. Its other calls must still succeed on a busy machine."""
STATUS: Final = Path("/proc/self/status")

MakeByIndex = Callable[[MemberProcesses], IndexExecutor]


def processes(fleet: MemberProcesses, *, is_stubborn: bool = False) -> ProcessExecutor:
    """Return an executor of processes."""
    command = fleet.command(ignores_sigterm=is_stubborn)
    folder = fleet.folder / "state"
    return ProcessExecutor(
        ProcessExecutorConfig(command=command, folder=folder, timeout_s=TIMEOUT_S)
    )


def units(fleet: MemberProcesses, *, is_stubborn: bool = False) -> SystemdExecutor:
    """Return an executor of units."""
    environ = fleet.systemctl(ignores_sigterm=is_stubborn)
    return SystemdExecutor(
        SystemdExecutorConfig(template="chat@.service", environ=environ, timeout_s=TIMEOUT_S)
    )


BY_INDEX: Final = {"processes": processes, "units": units}


@pytest.fixture
def fleet(tmp_path: Path) -> Iterator[MemberProcesses]:
    """Members that end with the test."""
    with members(tmp_path) as fleet:
        yield fleet


@pytest.fixture(params=sorted(BY_INDEX))
def make_executor(request: pytest.FixtureRequest) -> Callable[..., IndexExecutor]:
    """Return a factory for each executor that manages members by index."""
    return BY_INDEX[request.param]  # type: ignore[return-value]


def states(executor: IndexExecutor | CountExecutor) -> dict[int, InstanceState]:
    """Return member states by index."""
    observation = asyncio.run(executor.observe())
    return {member.index: member.state for member in observation.members}


@pytest.mark.linux
@pytest.mark.exhaustive
def test_start_is_idempotent_and_visible_to_another_executor(
    make_executor: Callable[..., IndexExecutor], fleet: MemberProcesses
) -> None:
    first, second = make_executor(fleet), make_executor(fleet)
    assert states(first) == {}

    asyncio.run(first.start(2))
    asyncio.run(first.start(1))
    asyncio.run(first.start(2))
    asyncio.run(second.start(1))

    eventually(fleet.running, lambda indexes: indexes == [1, 2])
    assert states(second) == {1: InstanceState.RUNNING, 2: InstanceState.RUNNING}
    assert sorted(fleet.started()) == [1, 2]


@pytest.mark.linux
@pytest.mark.exhaustive
def test_stopped_member_disappears_after_it_exits(
    make_executor: Callable[..., IndexExecutor], fleet: MemberProcesses
) -> None:
    executor = make_executor(fleet)
    asyncio.run(executor.start(1))
    eventually(fleet.started, lambda indexes: indexes == [1])

    asyncio.run(executor.stop(1))

    eventually(lambda: states(executor), lambda actual: actual == {})
    assert [index for index, _ in fleet.log_entries("sigterm")] == [1]
    asyncio.run(executor.stop(1))
    asyncio.run(executor.kill(1))


@pytest.mark.linux
@pytest.mark.exhaustive
def test_member_that_ignores_stop_is_stopping_until_killed(
    make_executor: Callable[..., IndexExecutor], fleet: MemberProcesses
) -> None:
    executor = make_executor(fleet, is_stubborn=True)
    asyncio.run(executor.start(1))
    eventually(fleet.started, lambda indexes: indexes == [1])

    asyncio.run(executor.stop(1))
    eventually(lambda: fleet.log_entries("sigterm"), lambda entries: len(entries) == 1)
    stopping = states(make_executor(fleet, is_stubborn=True))
    asyncio.run(executor.kill(1))

    assert stopping == {1: InstanceState.STOPPING}
    eventually(lambda: states(executor), lambda actual: actual == {})


@pytest.mark.linux
@pytest.mark.exhaustive
def test_stopped_member_can_be_restarted(
    make_executor: Callable[..., IndexExecutor], fleet: MemberProcesses
) -> None:
    executor = make_executor(fleet)
    asyncio.run(executor.start(1))
    eventually(fleet.started, lambda indexes: indexes == [1])
    asyncio.run(executor.stop(1))
    eventually(lambda: states(executor), lambda actual: actual == {})

    asyncio.run(executor.start(1))

    eventually(fleet.started, lambda indexes: indexes == [1, 1])
    assert states(executor) == {1: InstanceState.RUNNING}


@pytest.mark.linux
def test_start_fails_when_the_command_or_unit_is_missing(fleet: MemberProcesses) -> None:
    config = ProcessExecutorConfig(command=("nothing-of-this-name",), folder=fleet.folder / "state")
    broken = SystemdExecutor(
        SystemdExecutorConfig(template="other@.service", environ=fleet.systemctl())
    )

    for executor, message in ((ProcessExecutor(config), "No such file"), (broken, "not found")):
        with pytest.raises(ActionFailedError, match=message):
            asyncio.run(executor.start(1))
        # The child that failed to exec may still be exiting.
        eventually(partial(states, executor), lambda actual: actual == {})


def test_observe_fails_without_systemctl() -> None:
    executor = SystemdExecutor(
        SystemdExecutorConfig(template="chat@.service", environ={"PATH": "nowhere"})
    )

    with pytest.raises(ObservationError, match="cannot be run"):
        asyncio.run(executor.observe())


@pytest.mark.linux
@pytest.mark.exhaustive
def test_member_output_is_appended_to_its_log_file(tmp_path: Path) -> None:
    config = ProcessExecutorConfig(
        command=("echo", "{index} in", "$PWD"),
        folder=tmp_path / "state",
        directory=str(tmp_path),
        log=str(tmp_path / "chat-{index}.log"),
    )

    asyncio.run(ProcessExecutor(config).start(3))

    log = tmp_path / "chat-3.log"
    eventually(lambda: log.read_text() if log.exists() else "", lambda text: text == "3 in $PWD\n")


class FakeWebhook:
    """A replica count webhook with idempotency keys. It can apply a request and not respond."""

    def __init__(self, replicas: int) -> None:
        self.replicas = replicas
        self.keys: list[str] = []
        self.requests: list[Body] = []
        self.hangs = self.rejects = False
        self.server: ScriptedServer | None = None

    def respond(self, path: str, request: Body) -> ScriptedReply | Body:
        """Respond to one request."""
        if path == "/members":
            return {"replicas": self.replicas}
        assert self.server is not None
        if self.rejects:
            return ScriptedReply(status=422)
        key = self.server.headers[-1]["Idempotency-Key"]
        if key not in self.keys:
            self.keys.append(key)
            self.requests.append(request)
            self.replicas = request["desired"]
        return ScriptedReply(hangs=True) if self.hangs else {}


class ScaleApi:
    """An API server with one scale."""

    def __init__(self, replicas: int) -> None:
        self.spec = self.status = replicas
        self.version = 1
        self.code = 200
        self.pods_code = 403
        self.pod_statuses: list[dict[str, Any]] = []
        self.lists = 0

    async def send(self, request: ApiRequest) -> ApiResponse:
        """Read or write the scale, or list its pods."""
        if request.path == "/api/v1/namespaces/game/pods":
            assert request.query == (("labelSelector", "app=chat"),)
            self.lists += 1
            pods = {"items": [{"status": status} for status in self.pod_statuses]}
            return ApiResponse(status=self.pods_code, body=json.dumps(pods).encode())
        assert request.path == "/apis/apps/v1/namespaces/game/statefulsets/chat/scale"
        if request.method == "PATCH":
            return self._patched(dict(request.body or {}))
        document = {
            "metadata": {"resourceVersion": str(self.version)},
            "spec": {"replicas": self.spec},
            "status": {"replicas": self.status, "selector": "app=chat"},
        }
        return ApiResponse(status=200, body=json.dumps(document).encode())

    def _patched(self, body: dict[str, Any]) -> ApiResponse:
        if self.code in {200, 504} and body["metadata"]["resourceVersion"] != str(self.version):
            return ApiResponse(status=409, body=b"{}")
        if self.code in {200, 504}:
            self.spec = body["spec"]["replicas"]
            self.version += 1
        return ApiResponse(status=self.code, body=b"{}")

    def stream(self, path: str, query: Query) -> Any:
        """Fail: executors do not watch."""
        raise AssertionError("an executor follows nothing")


def scale_request(desired: int, *, current: int = 2, keep: tuple[int, ...] = ()) -> ScaleRequest:
    """Return a request of generation 8."""
    return ScaleRequest(generation=8, desired=desired, current=current, keep=keep)


class CommandHarness:
    """Commands that keep the replica count in a file."""

    def __init__(self, folder: Path) -> None:
        self.file = ReplicaCountFile(folder, 2)
        self.timeout_s = TIMEOUT_S

    def run(self, work: Callable[[CountExecutor], Any]) -> Any:
        config = CommandExecutorConfig(
            workload="chat",
            command=self.file.command("scale"),
            observe=self.file.command("observe"),
            timeout_s=self.timeout_s,
        )
        return asyncio.run(work(CommandExecutor(config)))

    def reject(self) -> None:
        self.file.put(rejects=True)

    def hang(self) -> None:
        self.file.put(hangs=True)
        self.timeout_s = HANG_S


class WebhookHarness:
    """A webhook that keeps the replica count."""

    def __init__(self) -> None:
        self.webhook = FakeWebhook(2)

    def run(self, work: Callable[[CountExecutor], Any]) -> Any:
        async def run_against(url: str) -> Any:
            config = WebhookExecutorConfig(
                workload="chat",
                url=f"{url}/scale",
                observe_url=f"{url}/members",
                timeout_s=HANG_S if self.webhook.hangs else TIMEOUT_S,
            )
            async with WebhookExecutor(config) as executor:
                return await work(executor)

        with scripted_server(self.webhook.respond) as server:
            self.webhook.server = server
            return asyncio.run(run_against(server.url))

    def reject(self) -> None:
        self.webhook.rejects = True

    def hang(self) -> None:
        self.webhook.hangs = True


class ScaleHarness:
    """The scale of a workload in a cluster."""

    def __init__(self) -> None:
        self.api = ScaleApi(2)

    def run(self, work: Callable[[CountExecutor], Any]) -> Any:
        target = ScaleTargetRef(namespace="game", name="chat")
        return asyncio.run(work(KubeScaleExecutor(self.api, target)))

    def reject(self) -> None:
        self.api.code = 403

    def hang(self) -> None:
        self.api.code = 504


Harness = CommandHarness | WebhookHarness | ScaleHarness


@pytest.fixture(params=["commands", "webhook", "scale"])
def harness(request: pytest.FixtureRequest, tmp_path: Path) -> Harness:
    """Return each executor that takes a replica count, with its fake backend."""
    match request.param:
        case "commands":
            return CommandHarness(tmp_path)
        case "webhook":
            return WebhookHarness()
        case _:
            return ScaleHarness()


@pytest.mark.exhaustive
def test_scale_sets_the_replica_count_and_is_idempotent(harness: Harness) -> None:
    async def work(executor: CountExecutor) -> tuple[MemberObservation, MemberObservation]:
        before = await executor.observe()
        await executor.scale(scale_request(3))
        between = await executor.observe()
        await executor.scale(scale_request(3))
        assert await executor.observe() == between
        return before, between

    before, after = harness.run(work)

    assert (before.replicas, after.replicas) == (2, 3)


@pytest.mark.exhaustive
def test_rejected_scale_request_has_no_effect(harness: Harness) -> None:
    harness.reject()

    async def work(executor: CountExecutor) -> MemberObservation:
        await executor.observe()
        with pytest.raises(ActionFailedError):
            await executor.scale(scale_request(3))
        return await executor.observe()

    assert harness.run(work).replicas == 2


@pytest.mark.exhaustive
def test_timed_out_scale_request_has_an_unknown_outcome(harness: Harness) -> None:
    harness.hang()

    async def work(executor: CountExecutor) -> MemberObservation:
        await executor.observe()
        with pytest.raises(OutcomeUnknownError):
            await executor.scale(scale_request(3))
        return await executor.observe()

    assert harness.run(work).replicas == 3


def test_a_webhook_that_is_called_twice_creates_once() -> None:
    harness = WebhookHarness()

    async def work(executor: CountExecutor) -> None:
        await executor.scale(scale_request(3, keep=(1, 2)))
        await executor.scale(scale_request(3, keep=(1, 2)))

    harness.run(work)

    assert harness.webhook.keys == ["chat/8/3"]
    assert harness.webhook.requests == [
        {"workload": "chat", "generation": 8, "desired": 3, "current": 2, "keep": [1, 2]}
    ]


def test_command_receives_the_scale_request_in_its_environment(tmp_path: Path) -> None:
    harness = CommandHarness(tmp_path)

    harness.run(lambda executor: executor.scale(scale_request(3, keep=(1, 2))))

    assert harness.file.invocations == [["chat", "8", "3", "2", "1,2"]]


@pytest.mark.real_time
async def test_unreachable_webhook_is_a_definite_failure() -> None:
    config = WebhookExecutorConfig(
        workload="chat", url="http://127.0.0.1:9/", observe_url="http://127.0.0.1:9/"
    )

    async with WebhookExecutor(config) as executor:
        with pytest.raises(ActionFailedError, match="cannot be reached"):
            await executor.scale(scale_request(3))
        with pytest.raises(ObservationError):
            await executor.observe()


def test_concurrent_scale_update_is_not_overwritten() -> None:
    harness = ScaleHarness()

    async def work(executor: CountExecutor) -> None:
        await executor.observe()
        harness.api.version += 1
        with pytest.raises(ActionFailedError, match="Read it again and retry"):
            await executor.scale(scale_request(3))

    harness.run(work)


def test_scale_subresource_reports_starting_and_stopping_pods() -> None:
    harness = ScaleHarness()
    harness.api.spec, harness.api.status = 1, 2
    down = harness.run(lambda executor: executor.observe())
    harness.api.spec, harness.api.status = 3, 2
    up = harness.run(lambda executor: executor.observe())

    assert [member.state for member in down.members] == [
        InstanceState.RUNNING,
        InstanceState.STOPPING,
    ]
    assert [member.state for member in up.members][2:] == [InstanceState.STARTING]


WAITING = {"state": {"waiting": {"reason": "ImagePullBackOff"}}}


@pytest.mark.parametrize(
    ("status", "unstarted"),
    [
        (None, 1),
        ({"phase": "Pending"}, 1),
        ({"phase": "Pending", "containerStatuses": [WAITING]}, 1),
        ({"phase": "Pending", "containerStatuses": [WAITING, {"state": {"running": {}}}]}, 0),
        ({"phase": "Pending", "initContainerStatuses": [{**WAITING, "restartCount": 1}]}, 0),
        ({"phase": "Unknown"}, 0),
        ({}, 0),
    ],
)
def test_only_a_pod_in_which_nothing_ever_ran_is_unstarted(status, unstarted) -> None:
    harness = ScaleHarness()
    harness.api.pods_code = 200
    harness.api.pod_statuses = [{"phase": "Running"}, *([] if status is None else [status])]

    assert harness.run(lambda executor: executor.observe()).unstarted == unstarted


@pytest.mark.parametrize(("code", "lists"), [(200, 2), (403, 2), (500, 3)])
def test_pods_are_listed_again_only_after_a_change_or_a_failure(code, lists) -> None:
    harness = ScaleHarness()
    harness.api.pods_code = code
    harness.api.pod_statuses = [{"phase": "Running" if code == 200 else "Pending"}] * 2

    async def work(executor: CountExecutor) -> list[int]:
        observations = [await executor.observe(), await executor.observe()]
        harness.api.version += 1
        return [item.unstarted for item in (*observations, await executor.observe())]

    assert harness.run(work) == [0, 0, 0]
    assert harness.api.lists == lists


@pytest.mark.linux
def test_member_starts_with_default_signal_dispositions(tmp_path: Path) -> None:
    config = ProcessExecutorConfig(
        command=("grep", "-E", "Sig(Ign|Blk)", "/proc/self/status"),
        folder=tmp_path / "state",
        log=str(tmp_path / "signals.log"),
    )

    asyncio.run(ProcessExecutor(config).start(1))

    log = tmp_path / "signals.log"
    text = eventually(
        lambda: log.read_text() if log.exists() else "", lambda content: content.count("\n") == 2
    )
    blocked, ignored = (int(line.split()[1], 16) for line in text.splitlines())
    # Python ignores two signals; others are inherited from the caller, as under nohup.
    inherited = [
        int(line.split()[1], 16) for line in STATUS.read_text().splitlines() if "SigIgn" in line
    ]
    by_python = sum(1 << number - 1 for number in (signal.SIGPIPE, signal.SIGXFSZ))
    assert by_python & inherited[0] == by_python
    assert (blocked, ignored & ~(inherited[0] & ~by_python)) == (0, 0)


@pytest.mark.parametrize(("is_observed", "tries"), [(True, 1), (False, ACCEPTED_MAX)])
def test_a_webhook_replaces_a_lost_member(is_observed, tries):
    harness = WebhookHarness()

    async def work(executor):
        await executor.scale(scale_request(3))
        if is_observed:
            await executor.observe()
        harness.webhook.replicas = 2
        await executor.observe()
        for _ in range(tries):
            await executor.scale(scale_request(3))
        assert harness.webhook.replicas == 3
        await executor.scale(scale_request(3))

    harness.run(work)

    assert len(harness.webhook.keys) == 2
