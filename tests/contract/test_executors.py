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
SOON_S: Final = 0.3
STATUS: Final = Path("/proc/self/status")

MakeByIndex = Callable[[MemberProcesses], IndexExecutor]


def processes(found: MemberProcesses, *, is_stubborn: bool = False) -> ProcessExecutor:
    """Return an executor of processes."""
    command = found.command(is_stubborn=is_stubborn)
    folder = found.folder / "state"
    return ProcessExecutor(
        ProcessExecutorConfig(command=command, folder=folder, timeout_s=TIMEOUT_S)
    )


def units(found: MemberProcesses, *, is_stubborn: bool = False) -> SystemdExecutor:
    """Return an executor of units."""
    environ = found.systemctl(is_stubborn=is_stubborn)
    return SystemdExecutor(
        SystemdExecutorConfig(template="chat@.service", environ=environ, timeout_s=TIMEOUT_S)
    )


BY_INDEX: Final = {"processes": processes, "units": units}


@pytest.fixture
def world(tmp_path: Path) -> Iterator[MemberProcesses]:
    """Members that end with the test."""
    with members(tmp_path) as found:
        yield found


@pytest.fixture(params=sorted(BY_INDEX))
def make(request: pytest.FixtureRequest) -> Callable[..., IndexExecutor]:
    """What makes one of the executors by index."""
    return BY_INDEX[request.param]  # type: ignore[return-value]


def states(executor: IndexExecutor | CountExecutor) -> dict[int, InstanceState]:
    """Return member states by index."""
    observation = asyncio.run(executor.observe())
    return {each.index: each.state for each in observation.members}


def test_members_are_started_once_and_found_by_the_next_executor(
    make: Callable[..., IndexExecutor], world: MemberProcesses
) -> None:
    first, second = make(world), make(world)
    assert states(first) == {}

    asyncio.run(first.start(2))
    asyncio.run(first.start(1))
    asyncio.run(first.start(2))
    asyncio.run(second.start(1))

    eventually(world.running, lambda found: found == [1, 2])
    assert states(second) == {1: InstanceState.RUNNING, 2: InstanceState.RUNNING}
    assert sorted(world.born()) == [1, 2]


def test_a_member_that_is_asked_to_end_is_gone_when_it_has(
    make: Callable[..., IndexExecutor], world: MemberProcesses
) -> None:
    executor = make(world)
    asyncio.run(executor.start(1))
    eventually(world.born, lambda found: found == [1])

    asyncio.run(executor.stop(1))

    eventually(lambda: states(executor), lambda found: found == {})
    assert [index for index, _ in world.told("asked")] == [1]
    asyncio.run(executor.stop(1))
    asyncio.run(executor.kill(1))


def test_a_member_that_does_not_end_is_seen_stopping_and_can_be_killed(
    make: Callable[..., IndexExecutor], world: MemberProcesses
) -> None:
    executor = make(world, is_stubborn=True)
    asyncio.run(executor.start(1))
    eventually(world.born, lambda found: found == [1])

    asyncio.run(executor.stop(1))
    eventually(lambda: world.told("asked"), lambda found: len(found) == 1)
    stopping = states(make(world, is_stubborn=True))
    asyncio.run(executor.kill(1))

    assert stopping == {1: InstanceState.STOPPING}
    eventually(lambda: states(executor), lambda found: found == {})


def test_a_member_that_was_stopped_is_started_anew(
    make: Callable[..., IndexExecutor], world: MemberProcesses
) -> None:
    executor = make(world)
    asyncio.run(executor.start(1))
    eventually(world.born, lambda found: found == [1])
    asyncio.run(executor.stop(1))
    eventually(lambda: states(executor), lambda found: found == {})

    asyncio.run(executor.start(1))

    eventually(world.born, lambda found: found == [1, 1])
    assert states(executor) == {1: InstanceState.RUNNING}


def test_what_cannot_be_run_is_not_done(world: MemberProcesses) -> None:
    pool = ProcessExecutorConfig(command=("nothing-of-this-name",), folder=world.folder / "state")
    broken = SystemdExecutor(
        SystemdExecutorConfig(template="other@.service", environ=world.systemctl())
    )

    for executor, words in ((ProcessExecutor(pool), "No such file"), (broken, "not found")):
        with pytest.raises(ActionFailedError, match=words):
            asyncio.run(executor.start(1))
        # The child that failed to exec may still be exiting.
        eventually(partial(states, executor), lambda found: found == {})


def test_without_systemctl_nothing_is_seen() -> None:
    executor = SystemdExecutor(
        SystemdExecutorConfig(template="chat@.service", environ={"PATH": "nowhere"})
    )

    with pytest.raises(ObservationError, match="cannot be run"):
        asyncio.run(executor.observe())


def test_what_a_member_prints_is_added_to_its_file(tmp_path: Path) -> None:
    pool = ProcessExecutorConfig(
        command=("echo", "{index} in", "$PWD"),
        folder=tmp_path / "state",
        directory=str(tmp_path),
        log=str(tmp_path / "chat-{index}.log"),
    )

    asyncio.run(ProcessExecutor(pool).start(3))

    log = tmp_path / "chat-3.log"
    eventually(lambda: log.read_text() if log.exists() else "", lambda text: text == "3 in $PWD\n")


class Numbers:
    """A server of a number, which remembers keys; it may act and not answer."""

    def __init__(self, replicas: int) -> None:
        self.replicas = replicas
        self.keys: list[str] = []
        self.orders: list[Body] = []
        self.hangs = self.refuses = False
        self.server: ScriptedServer | None = None

    def answer(self, path: str, request: Body) -> ScriptedReply | Body:
        """Answer one request."""
        if path == "/members":
            return {"replicas": self.replicas}
        assert self.server is not None
        if self.refuses:
            return ScriptedReply(status=422)
        key = self.server.headers[-1]["Idempotency-Key"]
        if key not in self.keys:
            self.keys.append(key)
            self.orders.append(request)
            self.replicas = request["desired"]
        return ScriptedReply(hangs=True) if self.hangs else {}


class ScaleApi:
    """An API server with one scale."""

    def __init__(self, replicas: int) -> None:
        self.spec = self.status = replicas
        self.version = 1
        self.code = 200

    async def send(self, request: ApiRequest) -> ApiResponse:
        """Read or write the scale."""
        assert request.path == "/apis/apps/v1/namespaces/game/statefulsets/chat/scale"
        if request.method == "PATCH":
            return self._patched(dict(request.body or {}))
        document = {
            "metadata": {"resourceVersion": str(self.version)},
            "spec": {"replicas": self.spec},
            "status": {"replicas": self.status},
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
        """Follow nothing."""
        raise AssertionError("an executor follows nothing")


def order(desired: int, *, current: int = 2, keep: tuple[int, ...] = ()) -> ScaleRequest:
    """Return an order of generation 8."""
    return ScaleRequest(generation=8, desired=desired, current=current, keep=keep)


class CommandSide:
    """Commands that keep a number in a file."""

    def __init__(self, folder: Path) -> None:
        self.file = ReplicaCountFile(folder, 2)

    def run(self, work: Callable[[CountExecutor], Any]) -> Any:
        called = CommandExecutorConfig(
            workload="chat",
            command=self.file.command("scale"),
            observe=self.file.command("observe"),
            timeout_s=2.0,
        )
        return asyncio.run(work(CommandExecutor(called)))

    def refuse(self) -> None:
        self.file.put(refuses=True)

    def hang(self) -> None:
        self.file.put(hangs=True)


class WebhookSide:
    """A server that keeps a number."""

    def __init__(self) -> None:
        self.numbers = Numbers(2)

    def run(self, work: Callable[[CountExecutor], Any]) -> Any:
        async def opened(url: str) -> Any:
            hook = WebhookExecutorConfig(
                workload="chat", url=f"{url}/scale", observe_url=f"{url}/members", timeout_s=SOON_S
            )
            async with WebhookExecutor(hook) as executor:
                return await work(executor)

        with scripted_server(self.numbers.answer) as server:
            self.numbers.server = server
            return asyncio.run(opened(server.url))

    def refuse(self) -> None:
        self.numbers.refuses = True

    def hang(self) -> None:
        self.numbers.hangs = True


class ScaleSide:
    """The scale of a workload in a cluster."""

    def __init__(self) -> None:
        self.api = ScaleApi(2)

    def run(self, work: Callable[[CountExecutor], Any]) -> Any:
        place = ScaleTargetRef(namespace="game", name="chat")
        return asyncio.run(work(KubeScaleExecutor(self.api, place)))

    def refuse(self) -> None:
        self.api.code = 403

    def hang(self) -> None:
        self.api.code = 504


Side = CommandSide | WebhookSide | ScaleSide


@pytest.fixture(params=["commands", "webhook", "scale"])
def side(request: pytest.FixtureRequest, tmp_path: Path) -> Side:
    """One of the executors by number, with what stands behind it."""
    match request.param:
        case "commands":
            return CommandSide(tmp_path)
        case "webhook":
            return WebhookSide()
        case _:
            return ScaleSide()


def test_a_number_is_taken_and_the_same_twice_has_one_effect(side: Side) -> None:
    async def work(executor: CountExecutor) -> tuple[MemberObservation, MemberObservation]:
        before = await executor.observe()
        await executor.scale(order(3))
        between = await executor.observe()
        await executor.scale(order(3))
        assert await executor.observe() == between
        return before, between

    before, after = side.run(work)

    assert (before.replicas, after.replicas) == (2, 3)


def test_a_number_that_is_refused_has_no_effect(side: Side) -> None:
    side.refuse()

    async def work(executor: CountExecutor) -> MemberObservation:
        await executor.observe()
        with pytest.raises(ActionFailedError):
            await executor.scale(order(3))
        return await executor.observe()

    assert side.run(work).replicas == 2


def test_f_23_who_acts_and_does_not_answer_in_time_may_have_acted(side: Side) -> None:
    side.hang()

    async def work(executor: CountExecutor) -> MemberObservation:
        await executor.observe()
        with pytest.raises(OutcomeUnknownError):
            await executor.scale(order(3))
        return await executor.observe()

    assert side.run(work).replicas == 3


def test_f_10_a_webhook_that_is_called_twice_creates_once() -> None:
    side = WebhookSide()

    async def work(executor: CountExecutor) -> None:
        await executor.scale(order(3, keep=(1, 2)))
        await executor.scale(order(3, keep=(1, 2)))

    side.run(work)

    assert side.numbers.keys == ["chat/8/3"]
    assert side.numbers.orders == [
        {"workload": "chat", "generation": 8, "desired": 3, "current": 2, "keep": [1, 2]}
    ]


def test_a_command_finds_the_order_in_its_environment(tmp_path: Path) -> None:
    side = CommandSide(tmp_path)

    side.run(lambda executor: executor.scale(order(3, keep=(1, 2))))

    assert side.file.orders == [["chat", "8", "3", "2", "1,2"]]


def test_a_server_that_is_not_there_was_told_nothing() -> None:
    hook = WebhookExecutorConfig(
        workload="chat", url="http://127.0.0.1:9/", observe_url="http://127.0.0.1:9/"
    )

    async def work() -> None:
        async with WebhookExecutor(hook) as executor:
            with pytest.raises(ActionFailedError, match="cannot be reached"):
                await executor.scale(order(3))
            with pytest.raises(ObservationError):
                await executor.observe()

    asyncio.run(work())


def test_a_scale_that_somebody_else_wrote_is_not_written_over() -> None:
    side = ScaleSide()

    async def work(executor: CountExecutor) -> None:
        await executor.observe()
        side.api.version += 1
        with pytest.raises(ActionFailedError, match="Read it again and retry"):
            await executor.scale(order(3))

    side.run(work)


def test_a_scale_tells_pods_that_come_and_go() -> None:
    side = ScaleSide()
    side.api.spec, side.api.status = 1, 2
    going = side.run(lambda executor: executor.observe())
    side.api.spec, side.api.status = 3, 2
    coming = side.run(lambda executor: executor.observe())

    assert [each.state for each in going.members] == [InstanceState.RUNNING, InstanceState.STOPPING]
    assert [each.state for each in coming.members][2:] == [InstanceState.STARTING]


def test_a_member_has_its_signals_as_they_are_by_default(tmp_path: Path) -> None:
    pool = ProcessExecutorConfig(
        command=("grep", "-E", "Sig(Ign|Blk)", "/proc/self/status"),
        folder=tmp_path / "state",
        log=str(tmp_path / "signals.log"),
    )

    asyncio.run(ProcessExecutor(pool).start(1))

    log = tmp_path / "signals.log"
    text = eventually(
        lambda: log.read_text() if log.exists() else "", lambda found: found.count("\n") == 2
    )
    blocked, ignored = (int(line.split()[1], 16) for line in text.splitlines())
    # Python ignores two signals; others are inherited from the caller, as under nohup.
    ours = [
        int(line.split()[1], 16) for line in STATUS.read_text().splitlines() if "SigIgn" in line
    ]
    pythons = sum(1 << each - 1 for each in (signal.SIGPIPE, signal.SIGXFSZ))
    assert pythons & ours[0] == pythons
    assert (blocked, ignored & ~(ours[0] & ~pythons)) == (0, 0)


@pytest.mark.parametrize(("is_observed", "tries"), [(True, 1), (False, ACCEPTED_MAX)])
def test_a_webhook_replaces_a_lost_member(is_observed, tries):
    side = WebhookSide()

    async def work(executor):
        await executor.scale(order(3))
        if is_observed:
            await executor.observe()
        side.numbers.replicas = 2
        await executor.observe()
        for _ in range(tries):
            await executor.scale(order(3))
        assert side.numbers.replicas == 3
        await executor.scale(order(3))

    side.run(work)

    assert len(side.numbers.keys) == 2
